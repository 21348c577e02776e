// Starts and ends the drains of `quoll drain`. Each request says what the visitor has seen, and the API refuses to do more.
import { useState } from "react";
import { ApiError, apiUrl } from "../../api/http";
import { useAction, useGet } from "../../api/remote";
import { DrainChange, DrainListing } from "../../api/types";
import { t } from "../../lib/preferences";
import { Checkbox, Field } from "../../ui/controls";
import { announce, Dialog } from "../../ui/Dialog";
import { Facts } from "../../ui/layout";
import { ErrorNotice, Loading, Notice } from "../../ui/states";
import { Plain } from "../../ui/text";
import { againLabel, Emptied, emptiedOf, EmptiedQuestion, isPlainSuccess, Outcome, sendChange, Waiting } from "./change";
import { drainsOf } from "./model";
import { Author, Matches, Warnings } from "./parts";

/** What the API has refused for the present target, and whether the visitor allows it. */
interface Questions {
  emptied?: Emptied;
  /** The drain that has another reason. */
  existing?: { time: number; allowed: boolean };
}

function withRefusal(questions: Questions, error: ApiError): Questions {
  const { code, params } = error;
  if (code === "last_instance") return { ...questions, emptied: emptiedOf(error) };
  if (code === "drain_exists") return { ...questions, existing: { time: Number(params.time), allowed: false } };
  return code === "outdated" ? {} : questions;
}

export function DrainDialog({ address, onClose }: { address: string; onClose: () => void }): JSX.Element {
  const action = useAction();
  const [target, setTarget] = useState(address);
  const [sentTarget, setSentTarget] = useState<string>();
  const [reason, setReason] = useState("");
  const [questions, setQuestions] = useState<Questions>({});
  const [change, setChange] = useState<DrainChange>();
  const { emptied, existing } = questions;
  function retarget(text: string): void {
    setTarget(text);
    setSentTarget(undefined);
    setQuestions({});
  }
  function ask(error: ApiError): void {
    setQuestions((before) => withRefusal(before, error));
    if (error.status === 409) setChange(undefined);
  }
  async function submit(): Promise<void> {
    setSentTarget(target);
    const result = await sendChange<DrainChange>(apiUrl("drains"), {
      target: target.trim(),
      reason: reason.trim() || undefined,
      mayEmpty: emptied?.allowed ? emptied.ports : undefined,
      shown: change?.time ?? (existing?.allowed ? existing.time : undefined),
    }, ask);
    if (!isPlainSuccess(result)) return setChange(result);
    announce(t.drains.drained(result.target, result.instances.length));
    return onClose();
  }
  return (
    <Dialog title={`${t.drains.drain}: ${change?.target ?? target}`} action={sentTarget === target ? action : { ...action, error: undefined }}
      submitLabel={change ? againLabel(change, "drain") : t.drains.drain} stored={Boolean(change)} danger={emptied?.allowed && !change}
      onSubmit={submit} onClose={onClose}>
      {change ? <Outcome change={change} kind="drain" /> : (
        <>
          <Field label={t.services.target} hint={t.drains.targetHint}>
            <input required readOnly={action.busy} value={target} onChange={(event) => retarget(event.target.value)} />
          </Field>
          <Field label={t.drains.reason}>
            <input name="reason" value={reason} onChange={(event) => setReason(event.target.value)} />
          </Field>
          <p className="muted">{t.changes.caches}</p>
          {existing && (
            <Checkbox label={t.drains.replaceReason} checked={existing.allowed}
              onChange={(allowed) => setQuestions({ ...questions, existing: { ...existing, allowed } })} />
          )}
          {emptied && <EmptiedQuestion emptied={emptied} onChange={(answer) => setQuestions({ ...questions, emptied: answer })} />}
        </>
      )}
      {action.busy && <Waiting kind="drain" />}
    </Dialog>
  );
}

/** Ends one drain: that of `target`, or else the narrowest one that covers the instance with these addresses. */
export function UndrainDialog({ target, addresses = [], onClose }: { target?: string; addresses?: string[]; onClose: () => void }): JSX.Element {
  const action = useAction();
  const [change, setChange] = useState<DrainChange>();
  const { data, error, reload } = useGet<DrainListing>(apiUrl("drains"));
  const all = data?.drains ?? [];
  const [drain, ...others] = target === undefined ? drainsOf(all, addresses) : all.filter((one) => one.name === undefined && one.target === target);
  function showNewer({ code }: ApiError): void {
    if (code !== "outdated") return;
    setChange(undefined);
    reload();
  }
  async function submit(): Promise<void> {
    const result = await sendChange<DrainChange>(apiUrl("drains"), { target: drain?.target, undo: true, shown: drain?.time }, showNewer);
    if (!isPlainSuccess(result)) return setChange(result);
    announce(`${t.changes.undrain.complete}: ${result.target}`);
    return onClose();
  }
  return (
    <Dialog title={`${t.drains.undrain}: ${drain?.target ?? target ?? addresses[0]}`} action={action}
      submitLabel={change ? againLabel(change, "undrain") : t.drains.undrain}
      stored={Boolean(change)} disabled={!drain} question={drain} onSubmit={submit} onClose={onClose}>
      {change && <Outcome change={change} kind="undrain" />}
      {!change && drain && (
        <>
          {target === undefined && (!addresses.includes(drain.target) || drain.instances.length > 1) &&
            <Notice tone="warn" title={t.drains.wider(drain.target)} text={t.drains.widerText(drain.instances.length)} />}
          <Facts facts={[
            [t.services.setBy, <Author of={drain} />],
            [t.drains.reason, drain.reason && <Plain text={drain.reason} />],
            [t.drains.matches, <Matches instances={drain.instances} limit={100} />],
          ]} />
          {others.map((other) => <Notice key={other.target} tone="warn" title={t.drains.alsoCovered(other.target)} />)}
        </>
      )}
      {!drain && data && (
        <>
          <Notice tone="info" title={target === undefined ? t.drains.noneCovers : t.drains.alreadyEnded} />
          <Warnings lines={data.warnings} />
        </>
      )}
      {!drain && !data && (error ? <ErrorNotice error={error} /> : <Loading />)}
      {action.busy && <Waiting kind="undrain" />}
    </Dialog>
  );
}
