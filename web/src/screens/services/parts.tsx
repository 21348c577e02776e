// What the list of Services and the page of one Service share.
import { DrainedInstance, Port, Registry } from "../../api/types";
import { t } from "../../lib/preferences";
import { href, Link } from "../../lib/router";
import { Badge } from "../../ui/controls";
import { Notice } from "../../ui/states";
import { Ago, Plain } from "../../ui/text";

export const HEALTH_LOOKS = {
  ready: { tone: "good", icon: "ok" },
  degraded: { tone: "warn", icon: "warning" },
  down: { tone: "bad", icon: "error" },
  external: { tone: "neutral", icon: "globe" },
  unknown: { tone: "neutral", icon: "clock" },
} as const;

export function portText({ port, protocol }: Port): string {
  return protocol === "TCP" ? String(port) : `${port}/${protocol}`;
}

/** A sync that has lost its source leaves the election, and so its cluster is also among those without a sync. */
function SyncNotices({ registry: { withoutSync, sourceLost } }: { registry: Registry }): JSX.Element {
  const stopped = withoutSync?.split(", ").filter((cluster) => !sourceLost?.split(", ").includes(cluster)).join(", ");
  return (
    <>
      {sourceLost && <Notice tone="warn" title={t.services.sourceLost(sourceLost)} text={t.services.sourceLostText} />}
      {stopped && <Notice tone="warn" title={t.services.noSync(stopped)} text={t.services.noSyncText} />}
    </>
  );
}

export function RegistryNotice({ registry }: { registry: Registry }): JSX.Element | null {
  if (registry.stale) return <Notice tone="warn" title={t.services.stale} />;
  if (registry.withoutSync || registry.sourceLost) return <SyncNotices registry={registry} />;
  if (registry.state === "incomplete") return <Notice tone="info" title={t.services.incomplete} />;
  return registry.state === "partial" ? <Notice tone="warn" title={t.services.partial} text={t.services.partialText} /> : null;
}

export function MatchesNothing(): JSX.Element {
  return <Badge tone="warn" icon="warning">{t.drains.matchesNothing}</Badge>;
}

export function Matches({ instances, limit }: { instances: DrainedInstance[]; limit: number }): JSX.Element {
  if (instances.length === 0) return <MatchesNothing />;
  return (
    <>
      {instances.slice(0, limit).map(({ name, address }) => (
        <div key={`${name} ${address}`}>
          <Link to={href("services", `/${name.split(".").reverse().join("/")}`)}><Plain text={name} /></Link> <span className="mono">{address}</span>
        </div>
      ))}
      {instances.length > limit && <div className="muted">{t.drains.more(instances.length - limit)}</div>}
    </>
  );
}

export function Author({ of: { by, time } }: { of: { by: string; time: number } }): JSX.Element {
  return <><Plain text={by} />, <Ago ms={time} /></>;
}

/** `line` names the callers that still call a drained instance, and the remedy. */
export function Ignored({ line }: { line?: string }): JSX.Element | null {
  if (line === undefined) return null;
  return (
    <div className="ignored">
      <Badge tone="bad" icon="error">{t.changes.drain.ignored}</Badge>
      <div className="muted"><Plain text={line} /></div>
    </div>
  );
}

export function Warnings({ lines }: { lines: string[] }): JSX.Element {
  return <>{lines.map((text) => <Notice key={text} tone="warn" title={t.drains.warning} text={text} />)}</>;
}
