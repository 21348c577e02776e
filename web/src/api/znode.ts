import { MutableRefObject, useEffect, useRef } from "react";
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

/** Counts the znode's events. A stream that ends counts as one, so that without a stream the znode is polled. */
async function countEvents(path: string, events: MutableRefObject<number>, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const lines of streamLines(apiUrl("events", path), signal)) {
        if (lines.some((line) => line.startsWith("data:"))) events.current++;
      }
    } catch {
      // The next read reports the cause.
    }
    await sleep(RECONNECT_MS, signal);
    if (!signal.aborted) events.current++;
  }
}

/** The znode, read again after its data or its children change. */
export function useZnode(path: string): Remote<Znode> {
  const events = useRef(0);
  const seen = useRef(0);
  const visible = usePageVisible();
  useEffect(() => {
    const controller = new AbortController();
    if (visible) void countEvents(path, events, controller.signal);
    return () => controller.abort();
  }, [path, visible]);
  async function load(signal: AbortSignal, previous?: Znode): Promise<Znode | null> {
    if (previous && seen.current === events.current) return null;
    seen.current = events.current;
    return readZnode(path, signal);
  }
  return useRemote(path, load, THROTTLE_MS);
}
