// The JavaScript client's package in each module system, and the manual's programs in strict TypeScript.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { CairnError } from "cairn-client";
import { longScenario, scenario, startCluster } from "./harness.mjs";

const strict_tsc = [`${process.env.DASHBOARD}/node_modules/typescript/bin/tsc`, "--strict", "--skipLibCheck", "--target", "es2025"];
// By default, Jest can't require an ES module.
const as_in_jest = "--no-require-module";

function node(...command) {
  const { status, stdout, stderr } = spawnSync(process.execPath, command, { encoding: "utf8" });
  assert.equal(status, 0, stdout + stderr);
  return stdout;
}

scenario("client package: it loads with require(), and its errors match the imported class", async () => {
  assert.equal(node(as_in_jest, "-p", 'typeof require("cairn-client").connect'), "function\n");
  const required = createRequire(import.meta.url)("cairn-client");
  assert.ok(new required.CairnError("", { code: "INTERNAL" }) instanceof CairnError);
  assert.ok(!(new Error() instanceof CairnError));
});

longScenario("client package: TypeScript compiles a program for CommonJS", async () => {
  const { base } = await startCluster(1);
  mkdirSync("commonjs", { recursive: true });
  const program = `import { connect } from "cairn-client"; connect("${base}").get("k").then((found) => console.log(found));`;
  writeFileSync("commonjs/use.cts", program);
  for (const module of ["node16", "commonjs"]) node(...strict_tsc, "--module", module, "commonjs/use.cts");
  assert.equal(node(as_in_jest, "commonjs/use.cjs"), "null\n");
});

scenario("client package: the manual's programs pass strict TypeScript", async () => {
  const docs = `${process.env.REPOSITORY}/server/docs`;
  const guides = readdirSync(`${docs}/guides`).filter((name) => name.endsWith(".md"));
  const programs = new Map();
  for (const page of ["javascript.md", ...guides.map((name) => `guides/${name}`)]) {
    let file;
    for (const [, code] of readFileSync(`${docs}/${page}`, "utf8").matchAll(/```js\n(.*?)```/gs)) {
      // An example without imports continues the one before.
      if (!file || code.startsWith("import ")) file = `manual/${page.replace(/\W/g, "_")}_${programs.size}.mts`;
      programs.set(file, (programs.get(file) ?? "") + code);
    }
  }
  assert.ok(programs.size >= 7, "the examples were found");
  mkdirSync("manual", { recursive: true });
  for (const [file, code] of programs) writeFileSync(file, code);
  node(...strict_tsc, "--module", "nodenext", "--types", "node", "--noEmit", ...programs.keys());
  // `tsc --init` sets this option. The types of OpenFeature's own packages don't pass it.
  const ours = [...programs].filter(([, code]) => !code.includes("@openfeature/")).map(([file]) => file);
  node(...strict_tsc, "--exactOptionalPropertyTypes", "--module", "nodenext", "--types", "node", "--noEmit", ...ours);
});
