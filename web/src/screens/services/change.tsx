// What the dialogs for drains and for weight rules share.
import { ApiError, asApiError, write } from "../../api/http";
import { Change } from "../../api/types";
import { t } from "../../lib/preferences";
import { Checkbox } from "../../ui/controls";
import { InView } from "../../ui/Dialog";
import { Notice } from "../../ui/states";
import { Plain } from "../../ui/text";
import { Warnings } from "./parts";

export type ChangeKind = "drain" | "undrain" | "weight" | "reset";

/** Resolves with every change that is stored, whatever its effect. */
export async function sendChange<T extends Change>(url: string, body: Record<string, unknown>, onRefusal: (error: ApiError) => void): Promise<T> {
  return write<T>("POST", url, body).catch((caught) => {
    const error = asApiError(caught);
    if (error.change) return error.change as T;
    onRefusal(error);
    throw error;
  });
}

export function isPlainSuccess({ effect, warnings }: Change): boolean {
  return effect === "complete" && warnings.length === 0;
}

/** The label of the button that repeats a change, if there is one. A removal cannot be checked again: it has deleted
 * the record of what it waited for, so a second request would find nothing, or report a success. */
export function againLabel({ effect }: Change, kind: ChangeKind): string | undefined {
  return effect === "complete" || kind === "undrain" || kind === "reset" ? undefined : t.changes.checkAgain;
}

export function Outcome({ change: { effect, remaining, warnings }, kind }: { change: Change; kind: ChangeKind }): JSX.Element {
  const texts = t.changes[kind];
  return (
    <>
      {effect === "complete"
        ? <Notice tone="info" title={texts.complete} text={kind === "undrain" ? undefined : t.changes.caches} />
        : <Notice tone="bad" title={texts[effect]} text={texts.next} />}
      {remaining.map((text) => <p key={text} className="remaining"><Plain text={text} /></p>)}
      <Warnings lines={warnings} />
    </>
  );
}

export function Waiting({ kind }: { kind: ChangeKind }): JSX.Element {
  return (
    <InView>
      <p className="waiting muted" role="status"><span className="spinner" />{kind === "undrain" ? t.changes.awaitsInstances : t.changes.awaitsCaches}</p>
    </InView>
  );
}

/** The ports that would lose their last ready instance, and whether the visitor allows it. */
export interface Emptied {
  ports: string[];
  allowed: boolean;
}

export function emptiedOf({ params }: ApiError): Emptied {
  return { ports: String(params.ports).split(", "), allowed: false };
}

export function EmptiedQuestion({ emptied, onChange }: { emptied: Emptied; onChange: (emptied: Emptied) => void }): JSX.Element {
  return (
    <>
      <Checkbox label={t.services.forceDrain} checked={emptied.allowed} onChange={(allowed) => onChange({ ...emptied, allowed })} />
      <span className="chips">{emptied.ports.map((port) => <span key={port} className="chip"><Plain text={port} /></span>)}</span>
    </>
  );
}
