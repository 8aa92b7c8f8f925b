// Run from the root of the repository, because ESLint ignores files outside its directory.

import js from "@eslint/js";
import globals from "globals";

export default [
  js.configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "max-len": ["error", { code: 100 }],
      "no-eval": "error",
      "no-implied-eval": "error",
      "no-var": "error",
      "prefer-const": "error",
    },
  },
  { files: ["sidecar/ui/**"], languageOptions: { globals: globals.browser } },
  {
    // The tests pass functions to the browser.
    files: ["tests/ui/**/*.js", "tests/ui/serve", "tests/ui/pictures"],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
  },
];
