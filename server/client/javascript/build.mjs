// Compiles the package as ES modules and as CommonJS: build.mjs [OUTPUT_DIRECTORY [PATH_OF_TSC]].
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

const here = import.meta.dirname;
// TypeScript's package doesn't export its program.
const installedCompiler = () => fileURLToPath(new URL("bin/tsc", import.meta.resolve("typescript/package.json")));
const [output = join(here, "dist"), compiler = installedCompiler()] = process.argv.slice(2);

/** @param {string[]} options */
function compile(...options) {
  const { status } = spawnSync(process.execPath, [compiler, "--project", here, "--skipLibCheck", ...options], { stdio: "inherit" });
  if (status !== 0) process.exit(1);
}

compile("--outDir", output);
// For Jest, which has its own require() and needs a flag to load ES modules.
compile("--outDir", join(output, "commonjs"), "--module", "commonjs", "--moduleResolution", "bundler", "--noCheck");
// Node.js and TypeScript take a file's format from the nearest package.json.
writeFileSync(join(output, "commonjs", "package.json"), '{ "type": "commonjs" }\n');
