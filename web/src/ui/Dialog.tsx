import { FormEvent, ReactNode, useId, useLayoutEffect, useRef } from "react";
import { Action } from "../api/remote";
import { t } from "../lib/preferences";
import { stayDuring } from "../lib/router";
import { Store, useStore } from "../lib/store";
import { classes, visible } from "../lib/text";
import { Button } from "./controls";
import { Icon } from "./Icon";
import { ErrorNotice } from "./states";

interface Props {
  title: string;
  wide?: boolean;
  action: Action;
  submitLabel: string;
  danger?: boolean;
  disabled?: boolean;
  onSubmit: () => Promise<void>;
  onClose: () => void;
  children: ReactNode;
}

/** A modal form. The browser traps the focus in it, and closes it on Escape.
 * A write cannot be cancelled, so the dialog stays open until its outcome is known. */
export function Dialog(props: Props): JSX.Element {
  const { title, wide, action, submitLabel, danger, disabled, onSubmit, onClose, children } = props;
  const element = useRef<HTMLDialogElement>(null);
  const heading = useId();
  useLayoutEffect(() => {
    const dialog = element.current;
    dialog?.showModal();
    return () => dialog?.close(); // returns the focus to where it was
  }, []);
  useLayoutEffect(() => {
    const dialog = element.current;
    const closed = (): void => (action.busy ? dialog?.showModal() : onClose());
    dialog?.addEventListener("close", closed);
    return () => dialog?.removeEventListener("close", closed);
  }, [action.busy, onClose]);
  function submit(event: FormEvent): void {
    event.preventDefault();
    if (!disabled) action.run(() => stayDuring(onSubmit));
  }
  return (
    <dialog ref={element} className={classes(wide && "wide")} aria-labelledby={heading}>
      <form onSubmit={submit}>
        <h2 id={heading}>{visible(title)}</h2>
        <div className="dialog-body">{children}</div>
        <ErrorNotice error={action.error} />
        <footer>
          <Button disabled={action.busy} onClick={onClose}>{t.common.cancel}</Button>
          <Button type="submit" kind={danger ? "danger" : "primary"} disabled={disabled} aria-busy={action.busy}>
            {submitLabel}
          </Button>
        </footer>
      </form>
    </dialog>
  );
}

const toast = new Store("");
let toastTimer: number | undefined;

/** Confirms a finished action for a few seconds. */
export function announce(message: string): void {
  toast.set(message);
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => toast.set(""), 5000);
}

export function Toast(): JSX.Element {
  const message = useStore(toast);
  return (
    <div className="toast-region" role="status">
      {message && <div className="toast"><Icon name="ok" />{visible(message)}</div>}
    </div>
  );
}
