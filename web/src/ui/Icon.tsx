// Line icons on a grid of 24 by 24.

function circle(x: number, y: number, r: number): string {
  return `M${x - r} ${y}a${r} ${r} 0 1 0 ${2 * r} 0a${r} ${r} 0 1 0 ${-2 * r} 0`;
}

function box(x: number, y: number, width: number, height: number): string {
  const [w, h] = [width - 4, height - 4];
  return `M${x + 2} ${y}h${w}q2 0 2 2v${h}q0 2-2 2h${-w}q-2 0-2-2v${-h}q0-2 2-2z`;
}

const RING = circle(12, 12, 9);

const PATHS = {
  overview: `${circle(12, 5.5, 2.5)}${circle(5.5, 18, 2.5)}${circle(18.5, 18, 2.5)}M10.8 8l-4 7.5M13.2 8l4 7.5M8.5 18h7`,
  services: "M12 3l8 4.5v9L12 21l-8-4.5v-9zM4.5 7.8L12 12l7.5-4.2M12 12v8.5",
  tree: `${box(3, 3, 8, 5)}${box(13, 10, 8, 4.5)}${box(13, 17, 8, 4.5)}M7 8v9q0 2.2 2 2.2h4M7 12.2h6`,
  activity: "M3 12h4l3-8 4 16 3-8h4",
  config: `M4 7h8M17 7h3M4 17h3M12 17h8${circle(14.5, 7, 2.5)}${circle(9.5, 17, 2.5)}`,
  sun: `${circle(12, 12, 4)}M12 2.5v2M12 19.5v2M2.5 12h2M19.5 12h2M5.3 5.3l1.4 1.4M17.3 17.3l1.4 1.4M5.3 18.7l1.4-1.4M17.3 6.7l1.4-1.4`,
  moon: "M20 14.5A8.5 8.5 0 1 1 9.5 4a7 7 0 0 0 10.5 10.5z",
  globe: `${RING}M3 12h18M12 3q-7 9 0 18M12 3q7 9 0 18`,
  search: `${circle(10.5, 10.5, 6.5)}M15.5 15.5L20 20`,
  filter: "M4 6h16M7 12h10M10 18h4",
  chevron: "M9.5 6l6 6-6 6",
  close: "M6 6l12 12M18 6L6 18",
  check: "M5 12.5l4.5 4.5L19 7.5",
  ok: `${RING}M8 12.3l2.8 2.8L16 9.5`,
  info: `${RING}M12 11v5.5M12 7.7v.1`,
  error: `${RING}M9 9l6 6M15 9l-6 6`,
  warning: "M12 4l9.5 16h-19zM12 10v4.5M12 17.3v.1",
  lock: `${box(5, 10.5, 14, 10)}M8 10.5V8a4 4 0 0 1 8 0v2.5`,
  copy: `${box(8.5, 8.5, 12, 12)}M15.5 5.5q0-2-2-2h-8q-2 0-2 2v8q0 2 2 2`,
  edit: "M4 20l1-4.5L16.5 4 20 7.5 8.5 19zM14 6.5l3.5 3.5",
  plus: "M12 5v14M5 12h14",
  trash: "M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5",
  download: "M12 4v11M7.5 11l4.5 4.5 4.5-4.5M5 20h14",
  upload: "M12 16V5M7.5 9L12 4.5 16.5 9M5 20h14",
  undo: "M8 4.5L4 8.5l4 4M4.5 8.5H14a5.5 5.5 0 0 1 0 11H8",
  refresh: "M19.5 12a7.5 7.5 0 1 1-2.4-5.5L19.5 9M19.5 4v5h-5",
  play: "M8 5l11 7-11 7z",
  pause: "M9 6v12M15 6v12",
  stop: box(6, 6, 12, 12),
  folder: "M3 7q0-2 2-2h4l2 2.5h8q2 0 2 2V17q0 2-2 2H5q-2 0-2-2z",
  file: "M7.5 3H14l4.5 4.5V19q0 2-2 2h-9q-2 0-2-2V5q0-2 2-2zM13.5 3.5V8H18",
  clock: `${RING}M12 7v5l3 2`,
  crown: "M4 8l4.5 4L12 5.5l3.5 6.5L20 8l-1.5 10h-13z",
  server: `${box(3.5, 4, 17, 7)}${box(3.5, 13, 17, 7)}M7.5 7.5h.1M7.5 16.5h.1`,
  offline: "M9 3v4M15 3v4M6 7h12v4a6 6 0 0 1-12 0zM12 17v4M3 3l18 18",
  eye: `M2.5 12q9.5-13 19 0-9.5 13-19 0z${circle(12, 12, 2.5)}`,
  logout: "M10 4H6q-2 0-2 2v12q0 2 2 2h4M15.5 7.5L20 12l-4.5 4.5M9.5 12h10",
  empty: "M3.5 13L6 5h12l2.5 8v5q0 1.5-1.5 1.5H5q-1.5 0-1.5-1.5zM3.5 13h5l1 2.5h5l1-2.5h5",
};

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { name: IconName }): JSX.Element {
  return (
    <svg className={`icon icon-${name}`} viewBox="0 0 24 24" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}
