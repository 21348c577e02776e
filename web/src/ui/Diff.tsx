import { diffArrays } from "diff";
import { useMemo } from "react";
import { t } from "../lib/preferences";
import { Plain } from "./text";

const CONTEXT = 3;
/** The comparison takes quadratic time. If more lines differ, all of them count as replaced. */
const COMPARE_LIMIT = 2000;
const LINE_LIMIT = 2000;

interface Line {
  kind: "same" | "removed" | "added" | "skipped";
  text: string;
  before?: number;
  after?: number;
}

function compare(before: string[], after: string[]): Line[] {
  const shorter = Math.min(before.length, after.length);
  let head = 0;
  let tail = 0;
  while (head < shorter && before[head] === after[head]) head++;
  while (head + tail < shorter && before.at(-1 - tail) === after.at(-1 - tail)) tail++;
  const removed = before.slice(head, before.length - tail);
  const added = after.slice(head, after.length - tail);
  const changes: { value: string[]; added?: boolean; removed?: boolean }[] = [
    { value: before.slice(0, head) },
    ...(removed.length + added.length > COMPARE_LIMIT
      ? [{ value: removed, removed: true }, { value: added, added: true }]
      : diffArrays(removed, added)),
    { value: before.slice(before.length - tail) },
  ];
  let left = 0;
  let right = 0;
  return changes.flatMap((change) =>
    change.value.map((text): Line => {
      if (change.added) return { kind: "added", text, after: ++right };
      if (change.removed) return { kind: "removed", text, before: ++left };
      return { kind: "same", text, before: ++left, after: ++right };
    }),
  );
}

function withContext(lines: Line[]): Line[] {
  const kept: Line[] = [];
  lines.forEach((line, at) => {
    const near = lines.slice(Math.max(0, at - CONTEXT), at + CONTEXT + 1).some((other) => other.kind !== "same");
    if (near) kept.push(line);
    else if (kept.at(-1)?.kind !== "skipped") kept.push({ kind: "skipped", text: "" });
  });
  return kept;
}

const SIGNS = { same: "", removed: "−", added: "+", skipped: "⋯" };

/** A unified diff of two texts. */
export function Diff({ label, before, after }: { label: string; before: string; after: string }): JSX.Element {
  const lines = useMemo(() => {
    const split = (text: string): string[] => (text === "" ? [] : text.split("\n"));
    return withContext(compare(split(before), split(after)));
  }, [before, after]);
  return (
    <figure className="diff">
      <figcaption>
        {label}
        <span className="diff-added">+{lines.filter((line) => line.kind === "added").length}</span>
        <span className="diff-removed">−{lines.filter((line) => line.kind === "removed").length}</span>
      </figcaption>
      {before === after ? (
        <p className="muted">{t.common.noDifference}</p>
      ) : (
        <table>
          <tbody>
            {lines.slice(0, LINE_LIMIT).map((line, at) => (
              <tr key={at} className={line.kind}>
                <td className="line-number">{line.before}</td>
                <td className="line-number">{line.after}</td>
                <td className="sign">{SIGNS[line.kind]}</td>
                <td><Plain text={line.text} whole /></td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {lines.length > LINE_LIMIT && <p className="muted">{t.common.moreLines(lines.length - LINE_LIMIT)}</p>}
    </figure>
  );
}
