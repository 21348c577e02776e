// The theme and the language: the visitor's choice, or else the browser's.
import { en, Messages } from "../locales/en";
import { zh } from "../locales/zh";
import { Store } from "./store";

export type Theme = "light" | "dark";
export type Language = "en" | "zh-CN";

// Storage throws if the visitor has blocked it. A choice then lasts until the page is closed.
function saved(key: string): string | null {
  try {
    return localStorage.getItem(`quoll.${key}`);
  } catch {
    return null;
  }
}

function save(key: string, value: string): void {
  try {
    localStorage.setItem(`quoll.${key}`, value);
  } catch {
    // See above.
  }
}

const systemIsDark = matchMedia("(prefers-color-scheme: dark)");

function preferredTheme(): Theme {
  return (saved("theme") ?? (systemIsDark.matches ? "dark" : "light")) === "dark" ? "dark" : "light";
}

export const theme = new Store<Theme>(preferredTheme());
export const language = new Store<Language>((saved("language") ?? navigator.language).startsWith("zh") ? "zh-CN" : "en");

/** The messages in the current language. `App` renders everything again when it changes. */
export let t: Messages = en;

function apply(): void {
  document.documentElement.dataset.theme = theme.get();
  document.documentElement.lang = language.get();
  t = language.get() === "en" ? en : zh;
}

apply();
theme.subscribe(apply);
language.subscribe(apply);
systemIsDark.addEventListener("change", () => theme.set(preferredTheme()));

export function toggleTheme(): void {
  theme.set(theme.get() === "dark" ? "light" : "dark");
  save("theme", theme.get());
}

export function toggleLanguage(): void {
  language.set(language.get() === "en" ? "zh-CN" : "en");
  save("language", language.get());
}
