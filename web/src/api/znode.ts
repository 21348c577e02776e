import { useEffect } from "react";
import { decodeBase64 } from "../lib/data";
import { apiUrl, get, streamLines } from "./http";
import { Remote, sleep, usePageVisible, useRemote } from "./remote";
import { Stat } from "./types";

export interface Znode {
  path: string;
  etag: string;
  stat: Stat;
  data: Uint8Array | null;
}

export async function readZnode(path: string, signal?: AbortSignal): Promise<Znode> {
  const url = apiUrl("node", path, { format: "json" });
  const { etag, stat, data } = await get<{ etag: string; stat: Stat; data: string | null }>(url, signal);
  return { path, etag, stat, data: data === null ? null : decodeBase64(data) };
}

/** A busy znode is read at most once in this time. */
const THROTTLE_MS = 500;
const RECONNECT_MS = 3000;

/** The znode, read again after each of its events. If there is no event stream, it is polled. */
export function useZnode(path: string): Remote<Znode> {
  const remote = useRemote(path, (signal) => readZnode(path, signal));
  const { reload } = remote;
  const visible = usePageVisible();
  useEffect(() => {
    if (!visible) return undefined;
    const controller = new AbortController();
    const { signal } = controller;
    void (async () => {
      while (!signal.aborted) {
        try {
          for await (const lines of streamLines(apiUrl("events", path), signal)) {
            if (!lines.some((line) => line.startsWith("data:"))) continue;
            await sleep(THROTTLE_MS, signal);
            reload();
          }
        } catch {
          // The read below reports the cause.
        }
        await sleep(RECONNECT_MS, signal);
        if (!signal.aborted) reload();
      }
    })();
    return () => controller.abort();
  }, [path, visible, reload]);
  return remote;
}
