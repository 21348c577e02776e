import { ButtonHTMLAttributes, KeyboardEvent, ReactNode, useEffect, useId, useRef, useState } from "react";
import { count } from "../lib/format";
import { classes } from "../lib/text";
import { Icon, IconName } from "./Icon";

export type Tone = "good" | "warn" | "bad" | "accent" | "info" | "neutral";

interface ButtonProps extends ButtonHTMLAttributes<HTMLButtonElement> {
  icon?: IconName;
  kind?: "primary" | "danger" | "ghost";
  /** The name of a button that has only an icon. */
  label?: string;
}

export function Button({ icon, kind, label, children, ...rest }: ButtonProps): JSX.Element {
  const className = classes("button", kind, children === undefined && "square");
  return (
    <button type="button" className={className} aria-label={label} title={label} {...rest}>
      {icon && <Icon name={icon} />}
      {children}
    </button>
  );
}

export function Badge(props: { tone?: Tone; icon?: IconName; children: ReactNode }): JSX.Element {
  return (
    <span className={`badge ${props.tone ?? "neutral"}`}>
      {props.icon && <Icon name={props.icon} />}
      {props.children}
    </span>
  );
}

/** A horizontal bar that is filled to `share`, from 0 to 1. The figure itself is shown beside it. */
export function Bar({ share, tone = "accent" }: { share: number; tone?: Tone }): JSX.Element {
  return (
    <span className={`bar ${tone}`} aria-hidden="true">
      <span style={{ width: `${Math.min(1, share || 0) * 100}%` }} />
    </span>
  );
}

export interface Choice<Key> {
  key: Key;
  label: string;
  count?: number;
}

interface ChoicesProps<Key> {
  label: string;
  choices: Choice<Key>[];
  value: Key;
  onChange: (key: Key) => void;
}

/** One tab stop, in which the arrow keys choose. With `panel` it is a tab list, and otherwise a radio group. */
function Choices<Key extends string>(props: ChoicesProps<Key> & { panel?: string }): JSX.Element {
  const { label, choices, value, onChange, panel } = props;
  function step(event: KeyboardEvent<HTMLElement>): void {
    const at = choices.findIndex((choice) => choice.key === value);
    const to = { ArrowRight: (at + 1) % choices.length, ArrowLeft: at - 1, Home: 0, End: -1 }[event.key];
    if (to === undefined || event.altKey) return;
    event.preventDefault();
    const button = [...event.currentTarget.querySelectorAll("button")].at(to);
    button?.focus();
    button?.click();
  }
  return (
    <div className={panel ? "tabs" : "segments"} role={panel ? "tablist" : "radiogroup"} aria-label={label} onKeyDown={step}>
      {choices.map((choice) => {
        const chosen = choice.key === value;
        const state = panel
          ? { role: "tab", "aria-selected": chosen, "aria-controls": panel, id: `${panel}-${choice.key}` }
          : { role: "radio", "aria-checked": chosen };
        return (
          <button key={choice.key} type="button" tabIndex={chosen ? 0 : -1} onClick={() => onChange(choice.key)} {...state}>
            {choice.label}
            {choice.count !== undefined && <span className="counter">{count(choice.count)}</span>}
          </button>
        );
      })}
    </div>
  );
}

export function Segments<Key extends string>(props: ChoicesProps<Key>): JSX.Element {
  return <Choices {...props} />;
}

export function Tabs<Key extends string>({ children, ...props }: ChoicesProps<Key> & { children: ReactNode }): JSX.Element {
  const panel = useId();
  return (
    <>
      <Choices {...props} panel={panel} />
      <div className="tab-panel" role="tabpanel" id={panel} aria-labelledby={`${panel}-${props.value}`}>
        {children}
      </div>
    </>
  );
}

/** The key that a URL's parameter names, or else the first key. */
export function oneOf<Key extends string>(keys: readonly [Key, ...Key[]], parameter: string | null): Key {
  return keys.find((key) => key === parameter) ?? keys[0];
}

/** A text field that reports its value once typing pauses. The key "/" focuses it. */
export function FilterField(props: { label: string; value: string; onChange: (value: string) => void }): JSX.Element {
  const { label, value, onChange } = props;
  const [typed, setTyped] = useState(value);
  const timer = useRef<number>();
  useEffect(() => {
    if (timer.current === undefined) setTyped(value);
  }, [value]);
  useEffect(() => () => clearTimeout(timer.current), []);
  function type(text: string): void {
    setTyped(text);
    clearTimeout(timer.current);
    timer.current = setTimeout(() => {
      timer.current = undefined;
      onChange(text);
    }, 100);
  }
  return (
    <label className="filter">
      <Icon name="search" />
      <input type="search" data-filter aria-label={label} placeholder={label} spellCheck={false} value={typed}
        onChange={(event) => type(event.target.value)} />
      <kbd aria-hidden="true">/</kbd>
    </label>
  );
}

export function Field({ label, hint, children }: { label: string; hint?: string; children: ReactNode }): JSX.Element {
  return (
    <label className="field">
      <span>{label}</span>
      {children}
      {hint && <small>{hint}</small>}
    </label>
  );
}

export function Checkbox(props: { label: string; checked: boolean; onChange: (checked: boolean) => void }): JSX.Element {
  return (
    <label className="checkbox">
      <input type="checkbox" checked={props.checked} onChange={(event) => props.onChange(event.target.checked)} />
      {props.label}
    </label>
  );
}
