import { Chart, Filler, LinearScale, LineController, LineElement, PointElement, Tooltip } from "chart.js";
import { useEffect, useRef } from "react";
import { clock } from "../lib/format";
import { theme } from "../lib/preferences";
import { useStore } from "../lib/store";

Chart.register(Filler, LinearScale, LineController, LineElement, PointElement, Tooltip);

export interface Point {
  x: number;
  /** NaN leaves a gap. */
  y: number;
}

interface Props {
  label: string;
  points: Point[];
  /** The CSS variable that holds the line's colour. */
  colour: string;
  format: (value: number) => string;
}

/** The time axis is at least this long, so that the first points do not fill the chart. */
const SPAN_MS = 60_000;

export function TimeChart({ label, points, colour, format }: Props): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  const chart = useRef<Chart<"line", Point[]>>();
  const themeName = useStore(theme);

  useEffect(() => {
    if (!canvas.current) return undefined;
    const style = getComputedStyle(canvas.current);
    const variable = (name: string): string => style.getPropertyValue(name).trim();
    const ticks = { color: variable("--muted"), font: { family: style.fontFamily, size: 11 } };
    const line = { borderColor: variable(colour), backgroundColor: `${variable(colour)}1f`, borderWidth: 1.75 };
    const created = new Chart<"line", Point[]>(canvas.current, {
      type: "line",
      data: { datasets: [{ data: [], fill: true, pointRadius: 0, cubicInterpolationMode: "monotone", ...line }] },
      options: {
        animation: false,
        maintainAspectRatio: false,
        parsing: false,
        interaction: { mode: "index", intersect: false },
        scales: {
          x: {
            type: "linear",
            grid: { display: false, drawBorder: false },
            afterBuildTicks: (axis) => {
              axis.ticks = [{ value: axis.min }, { value: axis.max }];
            },
            ticks: { ...ticks, align: "inner", maxRotation: 0, callback: (value) => clock(Number(value)) },
          },
          y: {
            beginAtZero: true,
            grace: "10%",
            grid: { color: variable("--line"), drawBorder: false, drawTicks: false },
            ticks: { ...ticks, maxTicksLimit: 4, padding: 6, callback: (value) => format(Number(value)) },
          },
        },
        plugins: {
          tooltip: {
            displayColors: false,
            callbacks: { title: ([item]) => clock(item?.parsed.x ?? 0), label: (item) => format(item.parsed.y) },
          },
        },
      },
    });
    chart.current = created;
    return () => created.destroy();
  }, [themeName, colour, format]);

  useEffect(() => {
    const dataset = chart.current?.data.datasets[0];
    const axis = chart.current?.options.scales?.x;
    if (!dataset || !axis) return;
    const last = points.at(-1)?.x ?? Date.now();
    dataset.data = points;
    axis.max = last;
    axis.min = Math.min(points[0]?.x ?? last, last - SPAN_MS);
    chart.current?.update();
  }, [points, themeName, colour, format]);

  return (
    <div className="chart">
      <canvas ref={canvas} role="img" aria-label={label} />
    </div>
  );
}
