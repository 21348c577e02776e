import { FormEvent, useState } from "react";
import { t } from "../lib/preferences";
import { Button } from "./controls";

/** The path without empty segments, and with "." and ".." resolved, which are not znode names. */
function normalise(typed: string): string {
  const names: string[] = [];
  for (const name of typed.split("/")) {
    if (name === "..") names.pop();
    else if (name !== "" && name !== ".") names.push(name);
  }
  return `/${names.join("/")}`;
}

/** A field for a path, which is absolute or relative to `base`. */
export function PathForm({ label, base, onOpen }: { label: string; base: string; onOpen: (path: string) => void }): JSX.Element {
  const [typed, setTyped] = useState("");
  function submit(event: FormEvent): void {
    event.preventDefault();
    if (typed !== "") onOpen(normalise(typed.startsWith("/") ? typed : `${base}/${typed}`));
    setTyped("");
  }
  return (
    <form className="path-form" onSubmit={submit}>
      <input aria-label={label} placeholder={label} spellCheck={false} autoCapitalize="none" value={typed}
        onChange={(event) => setTyped(event.target.value)} />
      <Button type="submit">{t.common.open}</Button>
    </form>
  );
}
