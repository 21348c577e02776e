// The health and the order of Services.
import { Endpoint, Registry, Service } from "../../api/types";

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

export function addressesOf({ ip, ports }: Endpoint): string[] {
  return ports.map(({ port }) => (ip.includes(":") ? `[${ip}]:${port}` : `${ip}:${port}`));
}

function searchText(endpoint: Endpoint): string {
  const { ip, pod, zone, registration } = endpoint;
  const labels = Object.entries({ zone, version: registration?.version, ...registration?.labels }).filter(([, value]) => value);
  return [ip, pod, registration?.host, registration?.service, ...addressesOf(endpoint), ...labels.map((label) => label.join("="))].join(" ");
}

/** Those that have every word of the filter in an address or a label, with the unready ones first. */
export function shownEndpoints(endpoints: Endpoint[], filter: string): Endpoint[] {
  const words = filter.toLowerCase().split(/\s+/);
  return endpoints.filter((endpoint) => words.every((word) => searchText(endpoint).toLowerCase().includes(word)))
    .sort((a, b) => Number(a.ready) - Number(b.ready));
}
