// The health and the order of Services.
import { Registry, Service } from "../../api/types";

export type Health = "ready" | "degraded" | "down" | "external" | "unknown";

/** Weight 0 is a choice and no fault, unless it leaves no endpoint. A Service is written and read before its endpoints. */
export function healthOf({ type, ready, drained = 0, total, held }: Service, state: Registry["state"]): Health {
  if (type === "ExternalName") return "external";
  if (state === "unread" || (state === "incomplete" && total === 0)) return "unknown";
  return ready === 0 ? "down" : ready + drained < total || held ? "degraded" : "ready";
}

const NUMERIC = new Intl.Collator("en", { numeric: true });

/** The collator takes "02" and "2" as equal. */
function naturalOrder(a: string, b: string): number {
  return a === b ? 0 : NUMERIC.compare(a, b) || (a < b ? -1 : 1);
}

export function serviceOrder(a: Service, b: Service): number {
  return naturalOrder(a.namespace, b.namespace) || naturalOrder(a.name, b.name);
}
