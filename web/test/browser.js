// The parts of a browser that the modules use when they are loaded. Each test file imports this first.
import { webcrypto } from "node:crypto";

const ignore = () => undefined;

Object.assign(globalThis, {
  addEventListener: ignore,
  matchMedia: () => ({ matches: false, addEventListener: ignore }),
  localStorage: { getItem: (key) => (key === "quoll.language" ? "en" : null) },
  location: new URL("https://ops.example.net/a/ui/b/ui/tree/app?tab=acl"),
  document: {
    currentScript: { src: "https://ops.example.net/a/ui/b/ui/console.js" },
    documentElement: { dataset: {} },
    addEventListener: ignore,
  },
});
globalThis.crypto ??= webcrypto; // Debian 12 has Node.js 18, which lacks this global
