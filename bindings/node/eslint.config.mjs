// ESLint runs in the root of the repository, so that it can reach the programs under tests/.
import typescript from "typescript-eslint";

const sources = ["bindings/node/src/**/*.ts"];
const scripts = [
  "bindings/node/**/*.mjs",
  "tests/bench/node/*.mjs",
  "tests/conformance/drivers/*.mjs",
  "tests/lib/node/*.mjs",
  "tests/system/chaos/workloads/*.mjs",
];
const globals = Object.fromEntries(Object.getOwnPropertyNames(globalThis).map((it) => [it, false]));

export default typescript.config(
  { ignores: ["**/dist/"] },
  {
    files: sources,
    extends: [typescript.configs.strictTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      "@typescript-eslint/no-confusing-void-expression": ["error", { ignoreArrowShorthand: true }],
      "@typescript-eslint/restrict-template-expressions": ["error", { allowNumber: true }],
    },
  },
  {
    files: scripts,
    extends: [typescript.configs.recommended],
    languageOptions: { globals },
    rules: { "no-undef": "error" },
  },
  {
    files: [...sources, ...scripts],
    rules: { "eqeqeq": "error", "max-len": ["error", 100], "prefer-const": "error" },
  },
);
