// Decoding and formatting of a znode's bytes.
import { INVISIBLE } from "./text";

/** Unpacked gzip data is cut off here, since a megabyte can unpack to a gigabyte. */
export const GUNZIP_LIMIT = 16 << 20;
/** Indentation grows with the depth, so deeper levels are not indented further. */
const INDENT_LIMIT = 32;
const INVISIBLE_LIMIT = 2000;

export const FORMATS = ["text", "json", "yaml", "xml", "hex"] as const;
export type Format = typeof FORMATS[number];

// TypeScript 4.8 does not know these classes.
type GzipStream = new (format: "gzip") => TransformStream<Uint8Array, Uint8Array>;
declare const CompressionStream: GzipStream;
declare const DecompressionStream: GzipStream;

export function encodeText(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

/** The editor renders an element for each invisible character and each tab of a line, so many would hang the page. */
function isMostlyVisible(text: string): boolean {
  const invisibles = text.replace(/\r?\n|\t/g, "").match(INVISIBLE)?.length ?? 0;
  return invisibles <= INVISIBLE_LIMIT && text.split("\n").every((line) => line.split("\t").length <= INVISIBLE_LIMIT);
}

/** The bytes as text, or null if they are binary. A byte order mark is kept, so that an edit preserves it. */
export function decodeText(bytes: Uint8Array): string | null {
  if (bytes.includes(0)) return null;
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return isMostlyVisible(text) ? text : null;
  } catch {
    return null;
  }
}

export function decodeBase64(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (character) => character.charCodeAt(0));
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && a.every((byte, at) => byte === b[at]);
}

export function isGzip(bytes: Uint8Array): boolean {
  return bytes[0] === 0x1f && bytes[1] === 0x8b;
}

function streamOf(bytes: Uint8Array): ReadableStream<Uint8Array> {
  return new Blob([bytes]).stream() as unknown as ReadableStream<Uint8Array>;
}

export async function gzip(bytes: Uint8Array): Promise<Uint8Array> {
  return new Uint8Array(await new Response(streamOf(bytes).pipeThrough(new CompressionStream("gzip"))).arrayBuffer());
}

/** Rejects if the data is corrupt. */
export async function gunzip(bytes: Uint8Array): Promise<{ bytes: Uint8Array; truncated: boolean }> {
  const reader = streamOf(bytes).pipeThrough(new DecompressionStream("gzip")).getReader();
  const chunks: Uint8Array[] = [];
  let length = 0;
  while (length <= GUNZIP_LIMIT) {
    const { value } = await reader.read();
    if (!value) break;
    chunks.push(value);
    length += value.length;
  }
  await reader.cancel();
  const kept = await new Blob(chunks).slice(0, GUNZIP_LIMIT).arrayBuffer();
  return { bytes: new Uint8Array(kept), truncated: length > GUNZIP_LIMIT };
}

/** Why the text is invalid JSON, or null. */
export function jsonError(text: string): string | null {
  try {
    JSON.parse(text.replace(/^\ufeff/, ""));
    return null;
  } catch (error) {
    return (error as Error).message;
  }
}

export function detectFormat(name: string, text: string | null): Format {
  if (text === null) return "hex";
  if (/^\s*[{[]/.test(text) && jsonError(text) === null) return "json";
  if (/^\s*<[?!\w]/.test(text) && text.trimEnd().endsWith(">")) return "xml";
  const keys = text.slice(0, 4096).match(/^ *(- )?[\w.-]+:( |\r?$)/gm) ?? [];
  return /\.ya?ml$/.test(name) || text.startsWith("---") || keys.length >= 2 ? "yaml" : "text";
}

function newLine(depth: number): string {
  return `\n${"  ".repeat(Math.max(0, Math.min(depth, INDENT_LIMIT)))}`;
}

/** Indents valid JSON token by token. Parsing it would round 64-bit numbers and drop duplicate keys.
 * A byte order mark and the white space at the end are kept. */
export function indentJson(text: string): string {
  if (jsonError(text) !== null) return text;
  let depth = 0;
  const value = text.trimEnd();
  const indented = value.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[ \t\r\n]+/g, (token) => {
    if (token === "{" || token === "[") return token + newLine(++depth);
    if (token === "}" || token === "]") return newLine(--depth) + token;
    if (token === ",") return token + newLine(depth);
    if (token === ":") return ": ";
    return token.startsWith('"') ? token : token.replace(/\s/g, "");
  });
  return indented + text.slice(value.length);
}

/** Breaks XML that is stored on one line between its tags. It is never parsed into a document. */
export function indentXml(text: string): string {
  if (text.trim().includes("\n") || text.includes("<![CDATA[")) return text;
  let depth = 0;
  const lines = text.split(/(?<=>)(?=<)/).map((part) => {
    if (part.startsWith("</")) return newLine(--depth) + part;
    const opens = /^<\w/.test(part) && !part.endsWith("/>") && !part.includes("</");
    return newLine(opens ? depth++ : depth) + part;
  });
  return lines.join("").slice(1);
}

export function hexBytes(bytes: Uint8Array): string {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

/** Sixteen bytes to a line, as the editor shows binary data. */
export function toHex(bytes: Uint8Array): string {
  const lines: string[] = [];
  for (let start = 0; start < bytes.length; start += 16) lines.push(hexBytes(bytes.subarray(start, start + 16)));
  return lines.join("\n");
}

/** Null unless the text is pairs of hex digits and white space. A lone digit would shift all bytes after it. */
export function fromHex(text: string): Uint8Array | null {
  const pairs = /[0-9a-f]{2}/gi;
  if (text.replace(pairs, "").trim() !== "") return null;
  return Uint8Array.from(text.match(pairs) ?? [], (pair) => parseInt(pair, 16));
}

export function saveFile(name: string, content: BlobPart): void {
  const link = document.createElement("a");
  link.href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}
