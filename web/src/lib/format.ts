import { language } from "./preferences";

export const UNKNOWN = "–";

type Maybe = number | null | undefined;

const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

export function count(value: Maybe): string {
  return typeof value === "number" ? whole.format(value) : UNKNOWN;
}

/** Three significant digits: 0.4, 980, 41.2k. */
export function compact(value: Maybe): string {
  return typeof value === "number" ? short.format(Math.round(value * 100) / 100).replace("K", "k") : UNKNOWN;
}

export function millis(value: Maybe): string {
  return typeof value === "number" ? `${compact(value)} ms` : UNKNOWN;
}

export function size(bytes: Maybe): string {
  if (typeof bytes !== "number") return UNKNOWN;
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const scaled = bytes / 1024 ** power;
  return `${scaled.toFixed(power > 0 && scaled < 100 ? 1 : 0)} ${units[power]}`;
}

function two(value: number): string {
  return String(value).padStart(2, "0");
}

export function clock(ms: number): string {
  const date = new Date(ms);
  return `${two(date.getHours())}:${two(date.getMinutes())}:${two(date.getSeconds())}`;
}

/** Local time, in the same order in every language. */
export function dateTime(ms: number): string {
  const date = new Date(ms);
  return `${date.getFullYear()}-${two(date.getMonth() + 1)}-${two(date.getDate())} ${clock(ms)}`;
}

const UNITS: [Intl.RelativeTimeFormatUnit, number][] = [
  ["year", 365 * 86400],
  ["month", 30 * 86400],
  ["day", 86400],
  ["hour", 3600],
  ["minute", 60],
];

export function ago(ms: number, now: number): string {
  const seconds = Math.max(0, (now - ms) / 1000);
  const [unit, length] = UNITS.find(([, limit]) => seconds >= limit) ?? ["second", 1];
  const format = new Intl.RelativeTimeFormat(language.get(), { numeric: unit === "second" ? "auto" : "always" });
  return format.format(-Math.floor(seconds / length), unit);
}
