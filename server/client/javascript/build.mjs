// Compiles the package as ES modules and as CommonJS: build.mjs [OUTPUT_DIRECTORY [PATH_OF_TSC]].
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const here = dirname(fileURLToPath(import.meta.url));
const [output = join(here, "dist"), compiler = createRequire(import.meta.url).resolve("typescript/bin/tsc")] = process.argv.slice(2);

/** @param {string[]} options */
function compile(...options) {
  const { status } = spawnSync(process.execPath, [compiler, "--project", here, "--skipLibCheck", ...options], { stdio: "inherit" });
  if (status !== 0) process.exit(1);
}

compile("--outDir", output);
compile("--outDir", join(output, "commonjs"), "--module", "commonjs", "--moduleResolution", "node10", "--noCheck");
// Node.js and TypeScript take a file's format from the nearest package.json.
writeFileSync(join(output, "commonjs", "package.json"), '{ "type": "commonjs" }\n');
