// Bundles the dashboard and the client: build.mjs OUTPUT_DIRECTORY. Makes index.html, app.js, app.css, inter.woff2, icon.svg,
// cairn.js, and a file for each part that the page loads with import().
//
// Everything a page needs is in these files; nothing is loaded from elsewhere. The page links to the manual at
// CAIRN_MANUAL_URL, if that variable is set.
import { build } from "esbuild";
import { copyFile, mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import subsetFont from "subset-font";

const here = import.meta.dirname;
const output = process.argv[2];
if (!output) {
  console.error("usage: build.mjs OUTPUT_DIRECTORY");
  process.exit(2);
}
const manual_url = process.env.CAIRN_MANUAL_URL ?? "";
if (!/^(https?:\/\/[^\s"<>]+)?$/.test(manual_url)) {
  console.error("CAIRN_MANUAL_URL must be an http:// or https:// URL, without spaces or quotes");
  process.exit(2);
}
const help_link = manual_url && `<link rel="help" href="${manual_url.replaceAll("&", "&amp;")}">`;
await mkdir(output, { recursive: true });

// CodeMirror adds its styles with a <style> element, which the Content-Security-Policy forbids. In a shadow root it uses a
// constructed style sheet, which is allowed. This makes it do the same in a document.
const constructed_styles = {
  name: "constructed-styles",
  setup(bundler) {
    bundler.onLoad({ filter: /style-mod\.js$/ }, async ({ path }) => {
      const source = await readFile(path, "utf8");
      const contents = source.replace("!root.head && root.adoptedStyleSheets", "root.adoptedStyleSheets");
      if (contents === source) throw new Error(`${path} has changed; adapt constructed_styles in build.mjs`);
      return { contents };
    });
  },
};
const options = {
  outdir: output,
  bundle: true,
  minify: true,
  format: "esm",
  target: ["es2025"],
  jsx: "automatic",
  jsxImportSource: "preact",
  // The page asks for the font by this name before the style sheet has come (index.html).
  loader: { ".woff2": "file" },
  assetNames: "inter",
  legalComments: "eof",
  logLevel: "warning",
};
await build({ ...options, entryPoints: { app: join(here, "src/main.tsx") }, splitting: true, plugins: [constructed_styles] });
await build({ ...options, entryPoints: { cairn: "cairn-client/index" } });

// Without the weights that the page doesn't use, the font is a quarter smaller.
const font = join(output, "inter.woff2");
const all_characters = Array.from({ length: 0x2400 }, (_, code) => String.fromCharCode(code)).join("");
const weights = { wght: { min: 400, max: 700 } };
await writeFile(font, await subsetFont(await readFile(font), all_characters, { targetFormat: "woff2", variationAxes: weights }));
await copyFile(join(here, "icon.svg"), join(output, "icon.svg"));
const page = await readFile(join(here, "index.html"), "utf8");
await writeFile(join(output, "index.html"), page.replace("</head>", (end) => help_link + end));
