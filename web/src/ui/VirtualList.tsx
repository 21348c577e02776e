// A list of any length that renders only the rows in view. It is one tab stop, and the arrow keys move a cursor.
import { CSSProperties, HTMLAttributes, KeyboardEvent, ReactNode, useEffect, useId, useLayoutEffect, useRef, useState } from "react";
import { flushSync } from "react-dom";
import { classes } from "../lib/text";

/** Browsers limit an element's height: Firefox to 17.9 million pixels, and Chromium to 33.5 million divided by
 * the zoom. In a longer list, a pixel of the scrollbar stands for more than a pixel of rows. */
const HEIGHT_LIMIT = 10_000_000;
const OVERSCAN = 12;

export interface RowAttributes {
  id: string;
  className: string;
  style: CSSProperties;
}

interface Props extends HTMLAttributes<HTMLDivElement> {
  count: number;
  rowHeight: number;
  /** Returns an element with a key and with these attributes. */
  row: (index: number, attributes: RowAttributes) => ReactNode;
  /** A row of `rowHeight` that stays at the top. */
  header?: ReactNode;
  /** The row that has the keyboard's cursor, or -1. */
  cursor?: number;
  onCursor?: (index: number) => void;
  /** The cursor is scrolled into view when this value changes. */
  reveal?: unknown;
  onRange?: (first: number, end: number) => void;
}

export function VirtualList(props: Props): JSX.Element {
  const { count, rowHeight, row, header, cursor = -1, onCursor, reveal, onRange, onKeyDown, className, ...rest } = props;
  const id = useId();
  const element = useRef<HTMLDivElement>(null);
  const [scrollTop, setScrollTop] = useState(0);
  const [clientHeight, setClientHeight] = useState(0);

  const viewHeight = Math.max(0, clientHeight - (header ? rowHeight : 0));
  const height = Math.min(count * rowHeight, HEIGHT_LIMIT);
  const scale = height < HEIGHT_LIMIT ? 1 : (count * rowHeight - viewHeight) / (height - viewHeight);
  const top = Math.max(0, Math.min(scrollTop, height - viewHeight));
  const offset = top * scale;
  const first = Math.max(0, Math.floor(offset / rowHeight) - OVERSCAN);
  const end = Math.min(count, Math.ceil((offset + viewHeight) / rowHeight) + OVERSCAN);

  useLayoutEffect(() => {
    const list = element.current;
    if (!list) return undefined;
    const observer = new ResizeObserver(() => setClientHeight(list.clientHeight));
    observer.observe(list);
    setClientHeight(list.clientHeight);
    return () => observer.disconnect();
  }, []);

  useEffect(() => onRange?.(first, end), [onRange, first, end]);

  function scrollToRow(index: number, centre: boolean): void {
    const above = index * rowHeight;
    const below = above + rowHeight - viewHeight;
    if (!element.current || (offset <= above && offset >= below)) return;
    const nearest = offset > above ? Math.floor(above / scale) : Math.ceil(below / scale);
    element.current.scrollTop = centre ? (above + below) / 2 / scale : nearest;
    setScrollTop(element.current.scrollTop);
  }

  const revealed = useRef<unknown>();
  useLayoutEffect(() => {
    if (revealed.current === reveal || cursor < 0 || viewHeight === 0) return;
    revealed.current = reveal;
    scrollToRow(cursor, true);
  });

  function move(event: KeyboardEvent<HTMLDivElement>): void {
    const page = Math.max(1, Math.floor(viewHeight / rowHeight) - 1);
    const steps = { ArrowDown: 1, ArrowUp: -1, PageDown: page, PageUp: -page, Home: -count, End: count };
    const step = steps[event.key as keyof typeof steps] as number | undefined;
    if (step === undefined || !onCursor || count === 0) {
      onKeyDown?.(event);
      return;
    }
    event.preventDefault();
    const index = Math.max(0, Math.min(count - 1, cursor + step));
    onCursor(index);
    scrollToRow(index, false);
  }

  const rows: ReactNode[] = [];
  for (let index = first; index < end; index++) {
    const style = { top: Math.round(index * rowHeight - offset + top), height: rowHeight };
    rows.push(row(index, { id: `${id}${index}`, className: classes("row", index === cursor && "cursor"), style }));
  }
  return (
    <div {...rest} ref={element} className={classes("virtual", className)} tabIndex={0} onKeyDown={move}
      aria-activedescendant={cursor >= first && cursor < end ? `${id}${cursor}` : undefined}
      onScroll={({ currentTarget }) => flushSync(() => setScrollTop(currentTarget.scrollTop))}>
      {header && <div className="virtual-header" role="presentation" style={{ height: rowHeight }}>{header}</div>}
      <div className="virtual-rows" role="presentation" style={{ height }}>{rows}</div>
    </div>
  );
}
