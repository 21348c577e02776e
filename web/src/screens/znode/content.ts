import { Znode } from "../../api/znode";
import { decodeText, gunzip, isGzip, toHex } from "../../lib/data";

/** A znode with its data unpacked and decoded. */
export interface Content {
  znode: Znode;
  bytes: Uint8Array;
  /** Null if the bytes are binary. */
  text: string | null;
  packing: "none" | "gzip" | "truncated" | "corrupt";
}

export async function contentOf(znode: Znode): Promise<Content> {
  const stored = znode.data ?? new Uint8Array();
  if (!isGzip(stored)) return { znode, bytes: stored, text: decodeText(stored), packing: "none" };
  try {
    const { bytes, truncated } = await gunzip(stored);
    return { znode, bytes, text: decodeText(bytes), packing: truncated ? "truncated" : "gzip" };
  } catch {
    return { znode, bytes: stored, text: null, packing: "corrupt" };
  }
}

/** The content as the editor and the diff show it. */
export function editableText(content: Content, hex: boolean): string {
  return hex || content.text === null ? toHex(content.bytes) : content.text;
}
