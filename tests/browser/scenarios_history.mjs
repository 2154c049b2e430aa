// The history: searching it, folders at an earlier moment, undo and revert, and the client's methods for it.
import { connect, nameFromBytes } from "cairn-client";
import { checkAccess, choose, equal, good, limitOperations, longScenario, open, panel, quickScenario, routePlanWrites, row, scenario, startCluster, toast, until, watchCopies, writeAll } from "./harness.mjs";
import { load, same } from "./units.mjs";

const odd_name = `shop/${nameFromBytes(Uint8Array.of(0xff))} &+\n`;

const dialog = (page) => page.getByRole("dialog");
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const go = (page, hash) => page.evaluate((next) => (location.hash = next), hash);
const names = (page) => page.locator(".virtual-row .cell-name").evaluateAll((cells) => cells.map(({ title }) => title));
const shows = (page, expected) => until(`rows ${expected}`, async () => (await names(page)).join() === expected);
const counts = async (page) => (await dialog(page).locator(".preview-counts button").allTextContents()).join();
const json = (path, body) => ({ method: "POST", path, headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

const contents = async (cairn, prefix, options) => (await all(cairn.list(prefix, options))).map(({ name, value }) => `${name}=${value}`).join();

async function fill(cairn, prefix, count) {
  for (let from = 0; from < count; from += 5000) {
    await cairn.txn(Array.from({ length: Math.min(5000, count - from) }, (_, i) => ({ put: { name: prefix + (10_000 + from + i), value: "x" } })));
  }
}

async function enter(page, label, text) {
  await page.getByLabel(label, { exact: true }).fill(text);
  await page.keyboard.press("Enter");
}

async function askToUndo(page, index) {
  await go(page, `#/events?name=&version=${index}`);
  await button(panel(page, `Write at index ${index}`), "Undo…").click();
}

async function signIn(page, token) {
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
}

scenario("history: unit: moments and names as people type them", async () => {
  const { fixedMoment, parseMoment, searchedPrefix, typedMoment } = await load("base/moments.ts", "events/event_filters.tsx");
  const now_ms = new Date(2026, 11, 26, 15).getTime();
  const shown = (typed) => typedMoment(parseMoment(typed, now_ms));
  same(["57", "1h 30min ago", "14:05", "16:05:09", "2026-12-24"].map(shown), ["57", "1h30m ago", "2026-12-26 14:05:00", "2026-12-25 16:05:09", "2026-12-24 00:00:00"], "moments");
  equal(parseMoment("2026-12-26 14:05:00.250+01:00", now_ms), "2026-12-26T13:05:00.250Z", "a time with a zone");
  for (const typed of ["soon", "-1", "24:00", "14:60", "14:05:60", "2026-02-30", "2026-02-30T10:00Z", "2026-12-26T25:00Z", "10x"]) equal(parseMoment(typed, now_ms), null, typed);
  equal(Date.parse(parseMoment("15:00:00", now_ms)), now_ms + 999, "a shown time covers its second");
  equal(Date.parse(fixedMoment("10m", now_ms)), now_ms - 600_000, "a duration as a time");
  equal(searchedPrefix({ prefix: "shop/", search: "\\xff &+␊" }), odd_name, "a name as it is shown");
});

scenario("history: a revert leaves out locks and leases, and takes back overrides", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  const putAll = (values) => cairn.txn(Object.entries(values).map(([name, more]) => ({ put: { name: `a/${name}`, value: "1", ...more } })));
  await cairn.set("lease", "");
  const { index } = await putAll({ gone: {}, lock: { ttl: "1h", create: true }, same: {}, taken: {}, tied: { lease: "lease" }, override: {} });
  await cairn.txn(["gone", "lock", "taken", "tied"].map((name) => ({ delete: { name: `a/${name}` } })));
  await putAll({ holder: {}, live: { lease: "a/holder", create: true }, new: {}, same: {}, taken: { ttl: "1h", create: true }, override: { value: "debug", ttl: "1h" } });
  const { page, close } = await open(browser, cluster, `#/values?prefix=a/&at=${index}`);
  await button(page, "Revert to this…").click();
  await button(page, "Revert 4 changes").waitFor();
  const rows = await dialog(page).locator("summary").evaluateAll((found) => found.map(({ children }) => `${children[0].textContent} ${children[1].textContent}`));
  equal(rows.join(), "delete a/new,change a/override,restore a/gone,restore a/tied,skip a/holder,skip a/live,skip a/lock,skip a/taken", "rows");
  await dialog(page).getByText("loses its TTL").waitFor();
  await close();
});

scenario("history: the client reads changes and earlier moments, page by page", async () => {
  const { base } = await startCluster(1);
  const asked = [];
  const cairn = connect(base, { fetch: (url, init) => asked.push(new URL(url).searchParams) && fetch(url, init) });
  const first = await cairn.set(odd_name, Uint8Array.of(0xff), { ttl: "1h" });
  await fill(cairn, "many/", 1100);
  const second = await cairn.set(odd_name, "text");
  await cairn.delete(odd_name);
  await cairn.deletePrefix("many/");
  const [deleted, updated, created] = await all(cairn.changes({ prefix: odd_name }));
  same([deleted, updated, created].map(({ type, name }) => [type, name]), ["deleted", "updated", "created"].map((type) => [type, odd_name]), "changes");
  same([deleted.value, updated.index, [...updated.previous.value], updated.previous.expire], ["text", second.index, [0xff], created.expire], "their members");
  same(await all(cairn.changes({ since: second.index - 1, until: second.index })), [updated], "one write");
  equal((await all(cairn.changes({ by: "nobody" }))).length, 0, "by another token");
  equal((await all(cairn.changes({ prefix: "many/", since: "1h" }))).length, 2200, "several pages");
  good(parseInt(asked.at(-1).get("since")) > 3_600_000, "a duration keeps its moment on later pages");
  for (const at of [created.index, String(created.index), created.time, new Date(created.time)]) {
    equal((await cairn.get(odd_name, { at })).index, first.index, `a value at ${at}`);
  }
  equal(await cairn.get(odd_name, { at: first.index - 1 }), null, "before it was created");
  same(await all(cairn.names("shop/", { at: second.index })), [odd_name], "names");
  equal((await all(cairn.list("many/", { at: second.index }))).length, 1100, "a list of several pages");
  equal((await cairn.get("x", { at: "1000h" }).catch((error) => error)).status, 410, "before the history");
  const wrong = [{ at: -1 }, { at: 1.5 }, { at: "" }, { at: new Date(NaN) }, { at: null }, { at: 5, search: "x" }];
  for (const options of wrong) good((await all(cairn.list("", options)).catch((error) => error)) instanceof TypeError, JSON.stringify(options));
});

scenario("history: an added TTL is listed and undone, under the cluster's name", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.txn([{ put: { name: "first", value: "0" } }]);
  const { index } = await cairn.set("kept", "1");
  const { page, close } = await open(browser, cluster, "#/events");
  const status = await cairn.request({ method: "GET", path: "/v1/cluster" });
  await shows(page, "kept,first");
  await cairn.request({ ...json("/v1/values/kept", { ttl: "1h" }), method: "PATCH" });
  const [added] = await all(cairn.changes({ since: index }));
  same([added.expiryChanged, added.valueIndex], [true, index], "the client's change");
  await cairn.set("other", "2");
  await row(page, "TTL added").click();
  await button(panel(page), "Undo…").click();
  await dialog(page).getByText("loses its TTL").waitFor();
  await dialog(page).getByRole("button", { name: /^Undo/ }).click();
  await until("a permanent value", async () => (await cairn.get("kept")).expire === undefined);
  await page.route(/\/v1\/cluster(\?|$)/, (route) => route.fulfill({ json: { ...status, cluster_name: "staging" } }));
  await page.locator("header.top").getByText("staging").waitFor();
  await until("the title", async () => (await page.title()) === "Events – staging – Cairn");
  await close();
});

quickScenario("history: a transaction is found by name, time and token, and undone", async (browser) => {
  const cluster = await startCluster(1, true);
  const admin = connect(cluster.base, { token: cluster.token });
  const { token } = await admin.request(json("/v1/tokens", { name: "deploy", grants: [{ prefix: "shop/", access: "write" }] }));
  const deploy = connect(cluster.base, { token });
  await admin.txn([{ put: { name: "shop/host", value: "db-1" } }, { put: { name: odd_name, value: Uint8Array.of(0xff, 0) } }]);
  const before = await contents(admin, "shop/");
  const { index } = await deploy.txn([
    { put: { name: "shop/host", value: "db-2" } },
    { delete: { name: odd_name } },
    { put: { name: "shop/new", value: "1" } },
    { put: { name: "shop/lock", value: "me", ttl: "1h", create: true } },
  ]);
  await admin.set("other", "1");
  const { page, close } = await open(browser, cluster, "#/events", { bypassCSP: true });
  await signIn(page, cluster.token);
  await shows(page, "other,shop/…,shop/…");
  await enter(page, "Until", String(index - 1));
  await page.getByText("Not live · 2 events").waitFor();
  await button(page, "Clear filters").click();
  await enter(page, "Since", "soon");
  await page.getByRole("alert").getByText("Enter a time").waitFor();
  await enter(page, "Since", "10m");
  await enter(page, "By", "deploy");
  await page.getByLabel("Search").fill("shop/h");
  await until("the address", () => page.url().endsWith("#/events?search=shop/h&since=10m&by=deploy"));
  await page.reload();
  await shows(page, "shop/host");
  await admin.set("shop/hidden", "by another token", { ttl: "1h" });
  await deploy.set("shop/hot", "live", { ttl: "1h" });
  await shows(page, "shop/hot,shop/host");

  await row(page, "db-1 → db-2").click();
  await panel(page).locator(".removed", { hasText: "db-1" }).waitFor();
  await panel(page).getByText("4 changes").waitFor();
  await checkAccess(page, "a transaction");
  await button(page, "Undo…").click();
  await until("the preview", async () => (await counts(page)) === "1 to delete,1 to change,1 to restore,1 left out");
  await checkAccess(page, "the preview of an undo");
  await button(page, "Undo 3 changes").click();
  await toast(page).getByText(/^Undid 3 changes in a new write at index \d+\. Left out 1\.$/).waitFor();
  await button(page, "Undo…").click();
  await dialog(page).getByText("already what they were").waitFor();
  await page.keyboard.press("Escape");
  for (const name of ["shop/lock", "shop/hot", "shop/hidden"]) good(await admin.delete(name), `${name} has stayed`);
  equal(await contents(admin, "shop/"), before, "the folder after the undo");

  // Neither a write before the preview nor one after it is overwritten.
  const both = await admin.txn(["shop/a", "shop/b"].map((name) => ({ put: { name, value: "1" } })));
  await askToUndo(page, both.index);
  await button(page, "Undo 2 changes").waitFor();
  await admin.set("shop/b", "newer");
  await button(page, "Undo 2 changes").click();
  await dialog(page).getByText("shop/b has changed since the preview. Nothing was written.").waitFor();
  await button(page, "Compare again").click();
  await dialog(page).getByText("shop/b has changed since. Undo never").waitFor();
  equal((await admin.get("shop/a")).index, both.index, "the other value");
  await button(page, "Undo 1 other change").click();
  await toast(page).getByText(/^Undid 1 change .* Left out 1\.$/).waitFor();
  same([await admin.get("shop/a"), (await admin.get("shop/b")).value], [null, "newer"], "after the undo of the rest");
  await close();
});

scenario("history: a deleted folder is viewed as it was, and reverted in steps", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await fill(cairn, "shop/prod/", 150);
  const object = `shop/${"a-long-name-".repeat(6)}deployment`;
  await cairn.set(object, Buffer.from("k8s\0\n\x15\n\x07apps/v1\x12\nDeployment\x12\x01\xff", "latin1"));
  await cairn.set("shop/session", "1");
  const before = await contents(cairn, "shop/");
  await cairn.set("shop/holder", "1");
  await cairn.set("tied", "1", { lease: "shop/holder" });
  await cairn.deletePrefix("shop/prod/");
  const { page, close } = await open(browser, cluster, "#/values?prefix=shop/", { bypassCSP: true });
  await limitOperations(page);
  await row(page, "Deployment (apps/v1), 30 B").waitFor();
  good(await row(page, object).locator(".head").evaluate((head) => head.scrollWidth <= head.clientWidth), "a long name is cut");
  await choose(page, "Actions for this list", "View earlier state");
  for (const expected of [`${object},shop/holder,shop/prod/,shop/session`, `${object},shop/prod/,shop/session`]) {
    await button(page, "Go before it").click();
    if (expected.includes("holder")) await button(page, "Collapse shop/prod/").click();
    await shows(page, expected);
  }
  await page.getByText(/^As of index \d+ · read-only/).waitFor();
  await row(page, "prod/").click();
  await row(page, "10000").click();
  await panel(page, "shop/prod/10000").getByText("deleted since").waitFor();
  equal(await page.locator(".text-field").count(), 0, "fields for editing");
  await checkAccess(page, "an earlier moment");
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  await page.getByRole("treegrid").press("ArrowLeft");
  await row(page, "session").waitFor();
  await cairn.set("shop/session", "2");
  await button(page, "Revert to this…").click();
  await dialog(page).getByText("This takes several transactions.").waitFor();
  equal(await counts(page), "1 to change,150 to restore,1 left out", "the preview");
  await writeAll(page, "Revert 151 changes");
  await toast(page).getByText("Reverted 151 changes in 2 transactions. Left out 1.").waitFor();
  good((await cairn.delete("tied")) && (await cairn.delete("shop/holder")), "the lease and its value have stayed");
  equal(await contents(cairn, "shop/"), before, "the folder after the revert");
  await go(page, "#/values?at=1");
  await page.getByText("This folder had no values then.").waitFor();
  await button(page, "Revert to this…").click();
  const copied = await watchCopies(page);
  await button(page, "Copy as command").click();
  equal(await until("the command", copied), `cairn revert --all --to 1 --store default --endpoint ${cluster.base}`, "the command for all names");
  await page.keyboard.press("Escape");

  const { index } = await cairn.request(json("/v1/cluster/forget", { before: String((await cairn.set("shop/last", "1")).index) }));
  await enter(page, "As of", String(index - 1));
  await page.locator(".empty .bad", { hasText: String(index) }).waitFor();
  await go(page, "#/events?since=1");
  await page.getByText(`after index ${index}. Earlier changes are no longer kept.`).waitFor();
  await close();
});

longScenario("history: tokens undo and revert only what they can see and write", async (browser) => {
  const cluster = await startCluster(1, true);
  const admin = connect(cluster.base, { token: cluster.token });
  const grants = [{ prefix: "own/", access: "write" }, { prefix: "read/", access: "read" }];
  const { token } = await admin.request(json("/v1/tokens", { name: "team", grants }));
  const write = async (...written) => (await admin.txn(written.map((name) => ({ put: { name, value: "1" } })))).index;
  const [partly, read_only, mixed] = [await write("own/a", "secret"), await write("read/a"), await write("own/b", "read/b")];
  const { page, close } = await open(browser, cluster, "#/events?prefix=own/");
  await signIn(page, token);
  for (const [index, reason] of [[partly, "also changed 1 value that your token can't read"], [read_only, "can't change these values"]]) {
    await go(page, `#/events?prefix=own/&name=&version=${index}`);
    await panel(page).getByText(reason).waitFor();
    good(await button(page, "Undo…").isDisabled(), reason);
  }
  await askToUndo(page, mixed);
  await dialog(page).getByText(`Your token doesn't allow writing "read/b".`).waitFor();
  await page.keyboard.press("Escape");
  await go(page, `#/values?prefix=read/&at=${read_only}`);
  await shows(page, "read/a");
  equal(await button(page, "Revert to this…").count(), 0, "buttons for a revert");
  await go(page, `#/values?prefix=secret&at=${partly}`);
  await page.getByText("Your token can't read names that start with secret").waitFor();
  await close();
});

longScenario("history: a revert stops at a newer change and goes on; one that is too large is a command", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await fill(cairn, "a/", 1200);
  const { index } = await cairn.set("mark", "1");
  await cairn.deletePrefix("a/");
  const { page, close } = await open(browser, cluster, `#/values?prefix=a/&at=${index}`);
  await limitOperations(page);
  await until("the last page", () => page.getByRole("treegrid").press("End").then(() => row(page, "11199").count()));
  await button(page, "Revert to this…").click();
  await button(page, "Revert 1,200 changes").waitFor();
  let is_first = true;
  await routePlanWrites(page, async (route) => {
    if (is_first) {
      is_first = false;
      await cairn.set("a/10200", "newer");
    }
    await route.continue();
  });
  await writeAll(page, "Revert 1,200 changes");
  await dialog(page).getByText("a/10200 has changed since the preview. Changed 128 of 1,200 values.").waitFor();
  await button(page, "Compare again").click();
  await dialog(page).locator(".removed", { hasText: "newer" }).waitFor();
  await writeAll(page, "Revert 1,072 changes");
  await toast(page).getByText("Reverted 1,200 changes in 10 transactions.").waitFor();
  equal(await contents(cairn, "a/"), await contents(cairn, "a/", { at: index }), "the folder");
  await fill(cairn, "a/more/", 50_001);
  await button(page, "Revert to this…").click();
  await dialog(page).locator("pre", { hasText: `cairn revert a/ --to ${index} --store default --endpoint ${cluster.base}` }).waitFor();
  await close();
});

longScenario("history: events that were erased before the page read them leave a line at their place", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("g/before", "1");
  const { page, close } = await open(browser, cluster, "#/events?prefix=g/");
  await row(page, "g/before").waitFor();
  await page.getByRole("link", { name: "Cluster" }).click();
  await page.locator(".card").waitFor();
  const { index } = await cairn.set("g/missed", "1");
  await cairn.request(json("/v1/cluster/forget", { before: String(index) }));
  await cairn.set("g/after", "1");
  await page.getByRole("link", { name: "Events" }).click();
  await page.getByText("Events are missing here").waitFor();
  await page.getByText("2 events · 1 gap").waitFor();
  await shows(page, "g/after,g/before");
  await close();
});
