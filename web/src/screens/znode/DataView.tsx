import { useEffect, useMemo, useRef, useState } from "react";
import { useSession } from "../../api/session";
import { Znode } from "../../api/znode";
import { detectFormat, Format, FORMATS, GUNZIP_LIMIT, hexBytes, indentJson, indentXml, saveFile } from "../../lib/data";
import { size } from "../../lib/format";
import { t } from "../../lib/preferences";
import { replaceQuery, useRoute } from "../../lib/router";
import { baseName } from "../../lib/text";
import { Badge, Button, Segments } from "../../ui/controls";
import { Editor } from "../../ui/Editor";
import { Empty, Loading } from "../../ui/states";
import { CopyButton } from "../../ui/text";
import { VirtualList } from "../../ui/VirtualList";
import { Content, contentOf } from "./content";
import { DataEditor } from "./DataEditor";

/** The most bytes that can be edited, and the longest line that is shown. Only unpacked data is this large. */
const EDITOR_LIMIT = 2 << 20;
/** How much is shown as text of data that the editor cannot show whole. */
const EXCERPT = 4096;

function useContent(znode: Znode): Content | undefined {
  const [content, setContent] = useState<Content>();
  useEffect(() => {
    let current = true;
    void contentOf(znode).then((next) => current && setContent(next));
    return () => {
      current = false;
    };
  }, [znode]);
  return content;
}

interface Props {
  znode: Znode;
  /** The znode's current ETag; undefined if it can no longer be read. */
  etag?: string;
  onEditing: (znode?: Znode) => void;
  onChange: () => void;
}

export function DataView({ znode, etag, onEditing, onChange }: Props): JSX.Element {
  const { writable } = useSession();
  const requested = useRoute().query.get("as");
  const content = useContent(znode);
  const [editing, setEditing] = useState<Content>();
  const text = content?.text ?? null;
  const detected = useMemo(() => detectFormat(znode.path, text), [znode.path, text]);
  const format = FORMATS.find((key) => key === requested) ?? detected;

  useEffect(() => {
    onEditing(editing?.znode);
    return () => onEditing(undefined);
  }, [editing, onEditing]);

  // The focus returns to the Edit button.
  const toolbar = useRef<HTMLDivElement>(null);
  const wasEditing = useRef(false);
  useEffect(() => {
    if (wasEditing.current && !editing) toolbar.current?.querySelector<HTMLElement>(":scope > button:last-child")?.focus();
    wasEditing.current = editing !== undefined;
  }, [editing]);

  if (!content) return <Loading />;
  if (editing) {
    return (
      <DataEditor initial={editing} outdated={etag !== editing.znode.etag} format={format} onChange={onChange}
        onClose={() => setEditing(undefined)} />
    );
  }
  const { bytes, packing } = content;
  const edit = writable && bytes.length <= EDITOR_LIMIT && <Button icon="edit" onClick={() => setEditing(content)}>{t.common.edit}</Button>;
  return (
    <>
      <div className="toolbar" ref={toolbar}>
        <Segments label={t.data.format} value={format} onChange={(key) => replaceQuery({ as: key })}
          choices={FORMATS.map((key) => ({ key, label: t.data.formats[key] }))} />
        {packing === "gzip" && <Badge tone="info">{t.data.unpacked(size(bytes.length))}</Badge>}
        {packing === "truncated" && <Badge tone="warn">{t.data.truncated(size(GUNZIP_LIMIT))}</Badge>}
        {packing === "corrupt" && <Badge tone="warn">{t.data.corrupt}</Badge>}
        <span className="push" />
        {!!text && <CopyButton text={text} label={t.common.copy} />}
        {bytes.length > 0 && (
          <Button kind="ghost" icon="download" label={t.data.download} onClick={() => saveFile(baseName(znode.path), znode.data ?? "")} />
        )}
        {edit}
      </div>
      {bytes.length === 0
        ? <Empty icon="file" title={t.data.none} text={znode.data === null ? t.data.isNull : t.data.isEmpty} />
        : format === "hex" ? <HexDump bytes={bytes} /> : <TextView content={content} format={format} />}
    </>
  );
}

function TextView({ content, format }: { content: Content; format: Format }): JSX.Element {
  const { bytes, text } = content;
  const whole = useMemo(() => {
    const indented = text && (format === "json" ? indentJson(text) : format === "xml" ? indentXml(text) : text);
    return indented?.split("\n").every((line) => line.length <= EDITOR_LIMIT) ? indented : null;
  }, [text, format]);
  return (
    <>
      {whole === null && bytes.length > EXCERPT && <p className="footnote padded">{t.data.excerpt(size(EXCERPT))}</p>}
      <Editor label={t.znode.tabs.data} value={whole ?? new TextDecoder().decode(bytes.subarray(0, EXCERPT))} format={format} />
    </>
  );
}

function HexDump({ bytes }: { bytes: Uint8Array }): JSX.Element {
  const width = matchMedia("(max-width: 1100px)").matches ? 8 : 16;
  return (
    <VirtualList className="hex mono" role="table" aria-label={t.data.formats.hex} count={Math.ceil(bytes.length / width)} rowHeight={22}
      row={(index, attributes) => {
        const line = bytes.subarray(index * width, (index + 1) * width);
        return (
          <div key={index} role="row" {...attributes}>
            <span role="rowheader" className="muted">{(index * width).toString(16).padStart(6, "0")}</span>
            <span role="cell">{hexBytes(line).padEnd(3 * width - 1)}</span>
            <span role="cell" className="muted">{String.fromCharCode(...line).replace(/[^ -~]/g, "·")}</span>
          </div>
        );
      }} />
  );
}
