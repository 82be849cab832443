// The rules for the project's JavaScript and TypeScript. javascript.sh runs ESLint with them.

import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

export default [
  js.configs.recommended,
  ...typescript.configs.recommended.map((config) => ({ ...config, files: ["**/*.ts", "**/*.mts"] })),
  {
    linterOptions: { reportUnusedDisableDirectives: "error" },
    rules: {
      eqeqeq: "error",
      "max-len": ["error", 120],
      "max-lines": ["error", 500],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-var": "error",
      "prefer-const": "error",
      semi: "error",
    },
  },
  {
    files: ["web/**"],
    languageOptions: { globals: globals.browser },
    rules: {
      "max-lines-per-function": ["error", 60],
      "no-restricted-properties": ["error", ...["innerHTML", "outerHTML", "insertAdjacentHTML"].map((property) =>
        ({ property, message: "Build elements with h() from lib/dom.js, so that text stays text." }))],
    },
  },
  { files: ["npm/**"], languageOptions: { globals: globals.node } },
  // Browser tests run in Node.js, and pass functions to the page.
  { files: ["tools/**"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
