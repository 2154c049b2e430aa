// The dashboard says where you are, keeps your work, and lets you take a change back.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { connect } from "cairn-client";
import {
  ask,
  choose,
  equal,
  field,
  fieldText,
  good,
  longScenario,
  open,
  panel,
  row,
  scenario,
  startCluster,
  toast,
  until,
  watchCopies,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const go = (page, hash) => page.evaluate((next) => (location.hash = next), hash);

async function signIn(page, token) {
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  await page.locator(".account").waitFor();
}

async function openStore(page, name) {
  await page.keyboard.press("Control+k");
  await page.keyboard.type(name);
  await page.getByRole("option", { name: `${name} store`, selected: true }).waitFor();
  await page.keyboard.press("Enter");
}

scenario("orientation: commands, links and warnings name their store, and an edit outlives it", async (browser) => {
  const cluster = await startCluster(1, false, ["--cluster-name", "staging"]);
  const [cairn, acme] = [connect(cluster.base), connect(cluster.base, { store: "acme" })];
  await cairn.createStore("acme", { maxBytes: 1000 });
  for (const client of [cairn, acme]) await client.set("app/a", "acme");
  equal(await acme.set("large", "x".repeat(1000)).catch((error) => error.status), 507, "a write beyond the quota");
  await cairn.createStore("blog", { maxBytes: 1000 });
  await connect(cluster.base, { store: "blog" }).set("a", "x".repeat(650));
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/");
  await page.locator("a.incident", { hasText: "Store acme: full" }).getByText("Store blog: nearly full").waitFor();
  equal(new URL(page.url()).hash, "#/values?store=default&prefix=app/", "the address");
  const copied = await watchCopies(page);
  await choose(page, "Actions for this list", "Delete folder…");
  await page.getByRole("dialog").getByText("Cluster staging · store default").waitFor();
  await button(page, "Copy as command").click();
  const line = (await until("the command", copied)).replace(/^cairn/, '"$CAIRN"');
  await promisify(execFile)("bash", ["-c", line], { env: { ...process.env, CAIRN_STORE: "acme" } });
  same([await cairn.get("app/a"), (await acme.get("app/a"))?.value], [null, "acme"], "the values after the command");
  await page.keyboard.press("Escape");

  await openStore(page, "acme");
  await button(page, "Store acme").waitFor();
  await go(page, "#/values?store=acme&name=app/a");
  await field(page).fill("unsaved");
  await cairn.deleteStore("acme", { force: true });
  await page.getByText("The store acme is no longer available.").waitFor();
  equal(await fieldText(page), "unsaved", "the text");
  await close();
});

scenario("orientation: all views and stores work after the page's own node has died", async (browser) => {
  const cluster = await startCluster();
  await connect(cluster.base).createStore("acme");
  await connect(cluster.base, { store: "acme" }).set("of-acme", "1");
  await connect(cluster.base).set("k", "1");
  const { page, close } = await open(browser, cluster, "#/values");
  await until("the page has loaded its parts", async () => {
    const loaded = await page.evaluate(() => performance.getEntriesByType("resource").map(({ name }) => name).join());
    const parts = loaded.match(/\/dashboard\/[\w-]+\.js/g);
    const sources = await Promise.all(parts.map(async (path) => (await fetch(cluster.base + path)).text()));
    return [...sources.join().matchAll(/"\.(\/[\w-]+\.js)"/g)].every(([, file]) => loaded.includes(file) || file.startsWith("/code_editor"));
  });
  await ask({ do: "kill", node: 1 });
  await page.getByText(/Connected to node [23] · ready/).waitFor();
  // CodeMirror is only loaded on demand, so a text area takes its place.
  await row(page, "k").click();
  await page.getByText("search could not be loaded").waitFor();
  await page.locator("textarea").fill("2");
  await page.keyboard.press("Control+s");
  await page.getByText("Saved. The index is now").waitFor();
  await go(page, "#/cluster");
  await page.getByRole("article", { name: /^Node [23]$/ }).getByText("you are connected here").waitFor();
  for (const name of ["Locks", "Events", "Clients", "Tokens", "Stores"]) {
    await go(page, `#/${name.toLowerCase()}`);
    await page.getByRole("region", { name, exact: true }).waitFor();
  }
  await openStore(page, "acme");
  await row(page, "of-acme").waitFor();
  await close();
});

scenario("orientation: two clusters on one host both stay signed in, each under its name", async (browser) => {
  const staging = await startCluster(1, true, ["--cluster-name", "staging"]);
  const production = await ask({ do: "neighbor", options: ["--cluster-name", "production"] });
  const { page, close } = await open(browser, { ...staging, bases: [staging.base, production.base] }, "#/values");
  await signIn(page, staging.token);
  await page.goto(`${production.base}/#/values`);
  await signIn(page, production.token);
  const visit = async (name, { base }) => {
    await page.goto(`${base}/#/values`);
    await page.locator("header.top").getByText(name).waitFor();
    await until("the title", async () => (await page.title()) === `Values – ${name} – Cairn`);
  };
  await visit("staging", staging);
  await page.locator(".account").click();
  await button(page, "Sign out").click();
  await page.getByLabel("Access token").waitFor();
  await visit("production", production);
  await close();
});

scenario("orientation: changes offer Undo, a conflict names its author, and searches say what they cover", async (browser) => {
  const cluster = await startCluster(1, true);
  const body = JSON.stringify({ name: "deploy", grants: [{ prefix: "shop/", access: "write" }] });
  const request = { method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body };
  const { token } = await connect(cluster.base, { token: cluster.token }).request(request);
  const deploy = connect(cluster.base, { token, store: "default" });
  await deploy.set("shop/db/pool", "first");
  await deploy.set("shop/long", `${"x".repeat(20_000)} needle`);
  const { page, close } = await open(browser, cluster, "#/values?prefix=shop/&name=shop/db/pool");
  await signIn(page, cluster.token);
  const undo = async (done, changed) => {
    await toast(page).getByText(done).waitFor();
    await button(toast(page), "Undo").click();
    await toast(page).getByText(`Undid ${changed} change`).waitFor();
    equal((await deploy.get("shop/db/pool")).value, "theirs", `after the undo of "${done}"`);
  };
  await field(page).fill("mine");
  await deploy.set("shop/db/pool", "theirs");
  await page.keyboard.press("Control+s");
  await page.getByRole("dialog").getByText("Written by deploy").waitFor();
  await button(page, "Overwrite with your version").click();
  await undo("Value changed.", 1);
  await until("the editor shows the undo", async () => (await fieldText(page)) === "theirs");
  equal(await page.getByText("Saved. The index is now").count(), 0, "messages about the version that was undone");
  await choose(page, "Actions for this list", "Delete folder…");
  await button(page, "Delete 2 values").click();
  await undo("Deleted 2 values.", 2);
  await deploy.set("shop/db/pool", "newer");
  await page.keyboard.press("Control+z");
  await page.getByRole("dialog").getByText("shop/db/pool has changed since.").waitFor();
  await page.keyboard.press("Escape");

  await go(page, "#/values?search=needle");
  await page.getByText("the first 16 KiB of each value").waitFor();
  await go(page, "#/events?search=POOL");
  await row(page, "first → theirs").waitFor();
  equal(await row(page, "shop/long").count(), 0, "events of other names");
  await close();
});

longScenario("orientation: a deletion and a large import are undone, and a deep search says where it stopped", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("early", "1");
  const { page, close } = await open(browser, cluster, "#/values?name=early");
  await choose(page, "Actions for this value", "Delete…");
  await button(page, "Delete").click();
  await panel(page).waitFor({ state: "detached" });
  await button(toast(page), "Undo").click();
  await until("the value is back", () => cairn.get("early"));
  await choose(page, "Actions for this list", "Import…");
  const lines = Array.from({ length: 300 }, (_, i) => JSON.stringify({ name: `n/${i}`, value: "x".repeat(12_000) }));
  await page.locator("input[type=file]").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer: Buffer.from(lines.join("\n")) });
  await button(page, "Import 300 values").click();
  await toast(page).getByText("Imported 300 values.").waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("undo\n");
  await until("only the first value is left", async () => (await cairn.usage()).values === 1);
  await go(page, "#/events?search=early");
  await page.getByRole("link", { name: "search all of it" }).click();
  await row(page, "deleted").getByTitle("early").waitFor();
  await close();
});

scenario("unit: every kind of trouble names its stores", async () => {
  const { findStoreTroubles } = await load("stores/troubles.ts");
  const find = (...stores) => findStoreTroubles(stores.map((store) => ({ leader: 1, bytes: 0, maxBytes: 100, ...store })), { node: 1, members: [{ id: 1, http: "n:1" }] });
  const titles = (...stores) => find(...stores).map(({ title }) => title);
  same(titles({ name: "a", bytes: 79 }), [], "a healthy store");
  same(
    titles({ name: "a", leader: 0 }, { name: "b", bytes: 99, full: true }, { name: "c", damagedOn: [2] }, { name: "d", bytes: 80, short_history_seconds: 0 }),
    ["Store a: no leader", "Store b: full", "Store c: damaged", "Store d: nearly full", "Store d: short history"],
    "the kinds",
  );
  same(titles(...[..."abcdefg"].map((name) => ({ name, full: true }))), ["Stores a, b, c, d, e and 2 more: full"], "many stores");
  same(titles({ name: "default", bytes: 45 }, { name: "a", bytes: 45 }), ["The cluster is 90% full"], "the sum");
  good(find({ name: "a", full: true })[0].steps[0].command.endsWith(" --endpoint n:1"), "the command names the cluster");
});
