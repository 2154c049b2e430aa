// ESLint's rules. tests/lint applies them from the top of the repository.
import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

// A function, because a pattern can't select only files without an extension.
const is_script = (path) => !/\.[^/]*$/.test(path.slice(path.lastIndexOf("/")));

export default [
  js.configs.recommended,
  ...typescript.configs.recommended,
  // Scenarios run in Node.js and pass functions to a page.
  {
    files: ["**/*.{js,mjs,cjs,jsx}", is_script],
    languageOptions: { globals: { ...globals.node, ...globals.browser } },
  },
  {
    // tests/lint passes the files of length_exempt.txt, under their current paths.
    ignores: JSON.parse(process.env.CAIRN_LENGTH_EXEMPT ?? "[]"),
    rules: { "max-len": ["error", 125], "max-lines-per-function": ["error", 69] },
  },
];
