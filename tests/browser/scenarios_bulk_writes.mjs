// Runs each row of bulk_writes.json against every command and dialog that writes many values.
//
// A row turns the folder app/ from `now` into `wanted`. Both map the start of names to [count, bytes of each value].
// `temporary` adds values of 100 kB outside the folder. With `refusal`, the log must not grow.
// `except` is for imports: they delete nothing, and the command keeps the order of its file.
// The node decides each row, so only the `dialogs` of a row are regular. The other dialogs run it in the long tier.
// A small --max-value-bytes limits a request to 77 kB, so that the changes take several transactions.
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "cairn-client";
import { choose, equal, good, longScenario, open, scenario, startCluster, toast, until, writeAll } from "./harness.mjs";

const rows = JSON.parse(await readFile(join(process.env.REPOSITORY, "tests/browser/bulk_writes.json"), "utf8"));

const valuesOf = (groups = {}) =>
  Object.entries(groups).flatMap(([start, [length, bytes]]) => Array.from({ length }, (_, i) => ({ name: `app/${start}${100 + i}`, value: "x".repeat(bytes) })));

const exportOf = (values) => values.map(({ name, value }) => `${JSON.stringify({ name, value })}\n`).join("");

const statusOf = (client) => client.request({ method: "GET", path: "/v1/cluster" });

/** Values that count as about `bytes` toward a quota. */
const fillers = (prefix, bytes, more) => Array.from({ length: bytes / 2000 }, (_, i) => ({ name: `${prefix}${100 + i}`, value: "x".repeat(1790), ...more }));

async function fill(client, values) {
  for (let i = 0; i < values.length; i += 32) await client.txn(values.slice(i, i + 32).map((put) => ({ put })));
  return (await statusOf(client)).commit_index;
}

async function prepare(cluster, admin, store, row) {
  await admin.deletePrefix("filler/");
  await admin.createStore(store);
  const client = connect(cluster.base, { token: cluster.token, store });
  const wanted = valuesOf(row.wanted);
  const then = await fill(client, wanted);
  await client.request({ method: "DELETE", path: "/v1/values?prefix=app/" });
  const last = await fill(client, valuesOf(row.now));
  if (row.temporary) {
    await client.set("lease", "");
    await fill(client, fillers("temporary/", 100_000, row.temporary));
  }
  if (row.other_store_bytes) await until("the space is free", () => fill(admin, fillers("filler/", row.other_store_bytes)).catch((error) => equal(error.status, 507, "the status")));
  if (row.store_bytes) {
    await admin.updateStore(store, { maxBytes: row.store_bytes });
    await until("the quota applies", async () => (await client.usage()).maxBytes === row.store_bytes);
  }
  const grants = [{ access: "read", prefix: "" }, { access: "write", prefix: row.writable ?? "app/", max_bytes: row.token_bytes }];
  const request = { method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ name: "team", grants }) };
  const { token } = row.other_store_bytes ? cluster : await client.request(request);
  return { cluster, client, store, token, wanted, then, last };
}

/** Each tool returns its error, or "" after a success, and the log index before it began. */
async function command({ cluster, client, store, token }, words, input = "") {
  const { commit_index } = await statusOf(client);
  const all = [...words, "--endpoint", cluster.base, "--store", store];
  const error = await new Promise((done) => {
    execFile(process.env.CAIRN, all, { env: { CAIRN_TOKEN: token } }, (failure, _, stderr) => done(failure ? stderr : "")).stdin.end(input);
  });
  return { error, commit_index };
}

async function dialog({ cluster, client, store, token }, browser, query, begin) {
  const { page, close } = await open(browser, cluster, `#/values?prefix=app/&store=${store}${query}`);
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  await page.locator(".crumbs").waitFor();
  const { commit_index } = await statusOf(client);
  await begin(page);
  const confirm = page.getByRole("dialog").getByRole("button", { name: /^(Import|Revert) \d/, disabled: false });
  const failure = page.getByRole("dialog").getByText(/is full|allows at most|token doesn't allow|\d of \d+ values( were written)?\./);
  await confirm.or(failure).waitFor();
  if (await confirm.isVisible()) await writeAll(page, await confirm.textContent());
  await toast(page).getByText(/^(Imported|Reverted)/).or(failure).waitFor();
  const error = (await failure.allInnerTexts()).join("");
  await close(/401|413|507/);
  return { error, commit_index };
}

const tools = {
  "cairn undo": (setup) => command(setup, ["undo", `${setup.then + 1}-${setup.last}`, "--keys-only"]),
  "cairn revert": (setup) => command(setup, ["revert", "app/", "--to", `${setup.then}`, "--keys-only"]),
  "cairn import": (setup) => command(setup, ["import", "--replace"], exportOf(setup.wanted)),
  "cairn sync": async (setup) => {
    const directory = await mkdtemp(join(tmpdir(), "cairn-sync-"));
    await Promise.all(setup.wanted.map(({ name, value }) => writeFile(join(directory, name.slice("app/".length)), value)));
    return command(setup, ["sync", directory, "app/", "--prune", "--keys-only"]).finally(() => rm(directory, { recursive: true }));
  },
  "dashboard revert": (setup, browser) => dialog(setup, browser, `&at=${setup.then}`, (page) => page.getByRole("button", { name: "Revert to this…" }).click()),
  "dashboard import": (setup, browser, row) =>
    dialog(setup, browser, "", async (page) => {
      await choose(page, "Actions for this list", "Import…");
      await page.getByLabel("File to import").setInputFiles({ name: "app.ndjson", mimeType: "text/plain", buffer: Buffer.from(exportOf(setup.wanted)) });
      if (row.now) await page.getByLabel("Replace values that differ").check();
    }),
};

async function runRows(browser, tool, chosen) {
  const cluster = await startCluster(1, true, ["--max-data-bytes", "1000000", "--max-value-bytes", "2000"]);
  const admin = connect(cluster.base, { token: cluster.token });
  for (const [number, row] of chosen.entries()) {
    const setup = await prepare(cluster, admin, `row-${number}`, row);
    const { error, commit_index } = await tool(setup, browser, row);
    const values = [];
    for await (const value of setup.client.list("app/")) values.push(value);
    const what = `${row.title}: ${error}`;
    if (row.refusal) {
      good(error.toLowerCase().includes(row.refusal), what);
      equal((await statusOf(setup.client)).commit_index, commit_index, `${what}: the log index`);
    } else {
      good(error === "" && exportOf(values) === exportOf(setup.wanted), what);
    }
    await admin.deleteStore(setup.store, { force: true });
  }
}

for (const [name, tool] of Object.entries(tools)) {
  const [program, action] = name.split(" ");
  const tierOf = ({ dialogs }) => (program === "cairn" || dialogs?.includes(action) ? "regular" : "long");
  const { regular, long } = Object.groupBy(rows.filter(({ except }) => !except?.includes(name)), tierOf);
  scenario(`bulk writes: ${name}`, (browser) => runRows(browser, tool, regular));
  if (long) longScenario(`bulk writes: more rows for ${name}`, (browser) => runRows(browser, tool, long));
}
