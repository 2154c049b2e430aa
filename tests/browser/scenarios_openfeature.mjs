// OpenFeature's own providers, and the examples of the guide to feature flags.
import { deepEqual } from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { connect } from "cairn-client";
import { equal, openPage, quickScenario, scenario, startCluster, until } from "./harness.mjs";

// Not all of these packages can be imported as modules.
const require = createRequire(import.meta.url);
const guide = await readFile(`${process.env.REPOSITORY}/server/docs/guides/feature-flags.md`, "utf8");
const example = (number, base) => [...guide.matchAll(/```js\n(.*?)```/gs)][number][1].replace("http://127.0.0.1:8080", base);

async function serverClient({ base, token }) {
  const { OpenFeature } = require("@openfeature/server-sdk");
  const { OFREPProvider } = require("@openfeature/ofrep-provider");
  await OpenFeature.setProviderAndWait(new OFREPProvider({ baseUrl: base, headers: { Authorization: `Bearer ${token}` } }));
  return OpenFeature.getClient();
}

function flagd(document) {
  const core = new (require("@openfeature/flagd-core").FlagdCore)();
  core.setConfigurations(document);
  return (key, context) => core.resolveBooleanEvaluation(key, false, context).value;
}

quickScenario("OpenFeature's provider for Node.js gets each type and each error", async () => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  const values = { "new-checkout": "100%", "a/on": "True\n", pool: "20", color: "blue", limits: '{"a":[1]}', bad: Uint8Array.of(255) };
  for (const [key, value] of Object.entries(values)) await cairn.set(`flags/${key}`, value);
  await cairn.set("flags/half", "50%");
  const flags = await serverClient({ ...cluster, base: `${cluster.base}/` });
  equal(await flags.getBooleanValue("a/on", false), true, "a boolean");
  equal(await flags.getNumberValue("pool", 0), 20, "a number");
  equal(await flags.getStringValue("color", ""), "blue", "a string");
  deepEqual(await flags.getObjectValue("limits", {}), { a: [1] });
  const errors = { none: "FLAG_NOT_FOUND", bad: "PARSE_ERROR", half: "TARGETING_KEY_MISSING", pool: "TYPE_MISMATCH" };
  for (const [key, code] of Object.entries(errors)) equal((await flags.getBooleanDetails(key, false)).errorCode, code, key);

  const env = { ...process.env, CAIRN_TOKEN: cluster.token };
  const { stdout } = await promisify(execFile)("node", ["--input-type=module", "-e", example(0, cluster.base)], { env });
  equal(stdout, "true\n", "the guide's example");
});

scenario("OpenFeature percentages choose the same users as flagd", async () => {
  const cluster = await startCluster(1, true);
  const flags = await serverClient(cluster);
  for (const percent of [0, 25, 60, 100]) {
    await connect(cluster.base, { token: cluster.token }).set("flags/new", `${percent}%`);
    const targeting = { fractional: [["on", percent], ["off", 100 - percent]] };
    const flag = { state: "ENABLED", variants: { on: true, off: false }, defaultVariant: "off", targeting };
    const reference = flagd(JSON.stringify({ flags: { new: flag } }));
    for (let user = 0; user < 200; user += 1) {
      const context = { targetingKey: "u".repeat(user % 7) + user };
      const wanted = reference("new", context);
      equal(await flags.getBooleanValue("new", !wanted, context), wanted, `${context.targetingKey} at ${percent}%`);
    }
  }
  const rules = flagd(/flags\.json '(\{.*?)'/s.exec(guide)[1]);
  deepEqual(["CA", "US"].map((country) => rules("free-shipping", { country })), [true, false]);
});

scenario("OpenFeature's provider for browsers follows a flag from another origin", async (browser) => {
  const site = createServer((_, response) => response.setHeader("Content-Type", "text/html").end("<title>shop</title>"));
  await new Promise((done) => site.unref().listen(0, "127.0.0.1", done));
  const origin = `http://127.0.0.1:${site.address().port}`;
  const cluster = await startCluster(1, true, ["--allowed-origin", origin]);
  const cairn = connect(cluster.base, { token: cluster.token });
  await cairn.set("web-flags/bad", Uint8Array.of(255));
  await cairn.set("web-flags/new-checkout", "100%");

  const contents = example(1, cluster.base).replace("TOKEN", cluster.token).replace("10_000", "100");
  const { build } = createRequire(`${process.env.DASHBOARD}/package.json`)("esbuild");
  const { outputFiles } = await build({ stdin: { contents, resolveDir: process.cwd() }, bundle: true, format: "esm", write: false });
  const { page, context, faults } = await openPage(browser, origin, [origin, cluster.base]);
  const lines = [];
  page.on("console", (message) => lines.push(message.text()));
  const unchanged = page.waitForResponse((response) => response.status() === 304);
  await page.addScriptTag({ type: "module", content: outputFiles[0].text });
  await unchanged;
  await cairn.set("web-flags/new-checkout", "false");
  await until("the change", () => lines.at(-1) === "false");
  deepEqual([lines, faults], [["true", "false"], []]);
  await context.close();
  site.close();
});
