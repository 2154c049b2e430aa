// The dashboard shows and keeps what the node records about a value: whether it is a lock, its type, and its moves.
import { readFile } from "node:fs/promises";
import { connect } from "cairn-client";
import { checkAccess, choose, equal, field, good, limitOperations, open, panel, routePlanWrites, row } from "./harness.mjs";
import { scenario, startCluster, toast, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const dialog = (page) => page.getByRole("dialog");
const go = (page, hash) => page.evaluate((wanted) => (location.hash = wanted), hash);
const timeline = (page) => page.getByRole("region", { name: "History" });
const as_lock = { create: true, ttl: "1h" };

async function begin(browser, hash = "#/values") {
  const cluster = await startCluster(1);
  return { cairn: connect(cluster.base), ...(await open(browser, cluster, hash, { bypassCSP: true })) };
}

async function lists(page, expected) {
  const names = () => page.locator(".virtual-row .cell-name").evaluateAll((cells) => cells.map(({ title }) => title).join());
  await until(`the rows ${expected}`, async () => (await names()) === expected);
}

function written(cairn, name, text) {
  return until(`${name} is ${text}`, async () => {
    const found = await cairn.get(name);
    return found?.value === text && found;
  });
}

async function show(page, name, version) {
  await go(page, `#/values?name=${name}${version ? `&version=${version}` : ""}`);
  await panel(page, name).getByRole("region", { name: "History" }).waitFor();
}

// The page knows the cluster's clock to 1.5 s, and a write takes a moment.
const expiresAlike = (one, other) => Math.abs(Date.parse(one.expire) - Date.parse(other.expire)) < 10_000;

scenario("marks: the node's mark makes a lock, not a name or a TTL", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await cairn.set("backup", "host-1", { create: true, ttl: "90d" });
  await cairn.set("job.lock", "on", { ttl: "4m" });
  await cairn.set("plain", "1");
  await row(page, "plain").waitFor();
  for (const source of ["stream", "list"]) {
    await row(page, "backup").locator(".lock-badge").waitFor();
    equal(await page.locator(".virtual-row .lock-badge").count(), 1, `marks from the ${source}`);
    await page.reload();
  }
  await show(page, "backup");
  for (const part of [".facts", ".timeline"]) await panel(page).locator(`${part} .lock-badge`).waitFor();
  await checkAccess(page, "an open lock");
  await go(page, "#/locks");
  await lists(page, "backup");
  await button(page, "Settings").click();
  await lists(page, "job.lock");
  await row(page, "job.lock").click();
  await button(panel(page), "Delete…").waitFor();
  await button(page, "All").click();
  await lists(page, "backup,job.lock");
  await close();
});

scenario("marks: the Locks view finds and follows locks behind many settings", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await cairn.txn(Array.from({ length: 300 }, (_, i) => ({ put: { name: `beat/${i}`, value: "", ttl: "1h" } })));
  await cairn.set("x", "host", as_lock);
  await go(page, "#/locks");
  await lists(page, "x");
  await cairn.txn([{ put: { name: "y", value: "host", ...as_lock } }, { delete: { name: "x" } }]);
  await lists(page, "y");
  await close();
});

scenario("marks: a new value is a setting, and an edit keeps the mark", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await button(page, "Create value").first().click();
  await page.getByLabel("Name", { exact: true }).last().fill("promo");
  await field(page).fill("on");
  await page.getByLabel("TTL").fill("4m");
  await button(page, "Create").click();
  equal((await written(cairn, "promo", "on")).lock, undefined, "the new value's mark");
  await button(toast(page), "Undo").waitFor();
  await cairn.set("job", "host", as_lock);
  for (const [name, lock] of [["promo", undefined], ["job", true]]) {
    for (const ttl of ["", "2h"]) {
      await show(page, name);
      await field(page).fill(`edited${ttl}`);
      await page.getByLabel("TTL").fill(ttl);
      await button(page, "Save").click();
      const saved = await written(cairn, name, `edited${ttl}`);
      equal(saved.lock, lock, `the mark of ${name}`);
      await page.getByText(`Saved. The index is now ${saved.index}.`).waitFor();
    }
  }
  await field(page).fill("permanent");
  await page.getByRole("checkbox", { name: /Never expires/ }).check();
  await button(page, "Save").click();
  equal((await written(cairn, "job", "permanent")).lock, undefined, "the mark of a lock that was made permanent");
  await close();
});

scenario("marks: the switch of a lock keeps the mark, and its Undo says why it does nothing", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await cairn.set("busy", "true", as_lock);
  await row(page, "busy").getByRole("switch").click();
  await toast(page).getByText("busy is now false.").waitFor();
  equal((await cairn.get("busy")).lock, true, "the mark");
  await button(toast(page), "Undo").click();
  await page.getByRole("dialog").getByText(/is a lock/).waitFor();
  await close();
});

scenario("marks: export and import keep settings and types, and the import leaves locks out", async (browser) => {
  const { cairn, page, close } = await begin(browser, "#/values?prefix=a/");
  await cairn.set("a/job", "host", as_lock);
  await cairn.set("a/pin", "1234", { type: "string" });
  await cairn.set("a/promo", "on", { ttl: "1h" });
  await row(page, "a/promo").waitFor();
  await choose(page, "Actions for this list", "Export");
  await page.evaluate(() => delete Window.prototype.showSaveFilePicker && delete window.showSaveFilePicker);
  const downloading = page.waitForEvent("download");
  await button(dialog(page), "Export").click();
  const buffer = await readFile(await (await downloading).path());
  await button(dialog(page).locator("footer"), "Close").click();
  await cairn.deletePrefix("a/");
  await choose(page, "Actions for this list", "Import…");
  await page.getByLabel("File to import").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer });
  await dialog(page).getByText("Locks and etcd leases are left out. To import them too, use cairn import.").waitFor();
  await button(page, "Import 2 values").click();
  await toast(page).getByText("Imported 2 values.").waitFor();
  equal(JSON.parse(buffer.toString().split("\n")[0]).lock, true, "the lock's mark in the export");
  const marks = [];
  for await (const { lock, type } of cairn.list("a/")) marks.push([lock ?? false, type ?? null]);
  same(marks, [[false, "string"], [false, null]], "the marks");
  await close();
});

scenario("marks: an import compares the marks", async (browser) => {
  const { cairn, page, close } = await begin(browser, "#/values?prefix=a/");
  const types = "cluster: type other; file: type string";
  const cases = [
    [{ type: "string" }, { type: "other" }, `change a/0 ${types}`],
    [{ type: "created", value_type: "string", moved_from: "b" }, { type: "other" }, `change a/1 ${types}`],
    [{}, as_lock, "skip a/2 is a lock"],
    [{ lock: true }, as_lock, "skip a/3 is a lock"],
    [{ type: "created" }, { type: "other" }, "same a/4 1"],
  ];
  for (const [i, [, options]] of cases.entries()) await cairn.set(`a/${i}`, "1", options);
  const lines = cases.map(([members], i) => JSON.stringify({ name: `a/${i}`, value: "1", ...members }));
  const buffer = Buffer.from(lines.join("\n"));
  await choose(page, "Actions for this list", "Import…");
  await page.getByLabel("File to import").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer });
  await page.getByLabel("Replace values that differ").check();
  await button(page, "Import 2 values").waitFor();
  same(await dialog(page).locator("summary").allTextContents(), cases.map(([, , row]) => row), "the preview");
  await close();
});

scenario("marks: an import rejects a wrong mark", async () => {
  const { readImport } = await load("folders/import_reader.ts");
  const read = (members) => readImport("a.ndjson", Buffer.from(JSON.stringify({ name: "a", value: "1", ...members })));
  equal(read({ lock: "yes" }).faults[0].text, '"lock" must be true or false', "the error");
  equal(read({ type: "number" }).faults[0].text, '"type" must be "string" or "other"', "the error for a type");
});

scenario("marks: a restored version has its expiry and type, and is never a lock", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await cairn.set("cert", "123", { ttl: "90d", type: "string" });
  const good_cert = await cairn.get("cert");
  for (const spoil of [() => cairn.set("cert", "bad"), () => cairn.delete("cert")]) {
    await spoil();
    await show(page, "cert", good_cert.index);
    await page.reload();
    await button(page, "Restore").click();
    const restored = await written(cairn, "cert", "123");
    same([expiresAlike(restored, good_cert), restored.type, restored.lock], [true, "string", undefined], "the certificate");
    await page.getByText(`Saved. The index is now ${restored.index}.`).waitFor();
  }
  await cairn.set("job", "host", as_lock);
  await cairn.delete("job");
  await cairn.set("offer", "sale", { ttl: "1ms" });
  await until("the offer expires", async () => (await cairn.history("offer")).versions[0].expired);
  for (const [name, reason] of [["job", "This value was a lock."], ["offer", "Its time of expiry has passed"]]) {
    await show(page, name);
    await panel(page).getByText(reason).waitFor();
    good(await button(page, "Restore").isDisabled(), `${name} can be restored`);
  }
  const { index } = await cairn.txn(["brief", "clock"].map((name) => ({ put: { name, value: "old", ttl: "2s" } })));
  await cairn.set("brief", "new");
  await until("its time is over", async () => !(await cairn.get("clock")));
  await show(page, "brief", index);
  await button(page, "Restore").click();
  await panel(page).getByRole("status").getByText(/expir/).waitFor();
  equal((await cairn.get("brief")).value, "new", "the value");
  await close();
});

scenario("marks: a version of an earlier name replaces no lease", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  const { index } = await cairn.set("old", "1", { ttl: "1h" });
  await cairn.set("old", "2");
  await cairn.rename("old", "owner");
  await cairn.set("tied", "1", { lease: "owner" });
  await show(page, "owner", index);
  await button(page, "Restore").click();
  await panel(page).getByText("owner is the lease of other values.").waitFor();
  equal((await cairn.get("owner")).value, "2", "the lease");
  await close();
});

scenario("marks: typed text brings a deleted setting back with its expiry, but no lock", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  const recreate = async (name, options) => {
    await cairn.set(name, "old", options);
    await show(page, name);
    await field(page).fill("typed");
    const deleted = await cairn.get(name);
    await cairn.delete(name);
    await page.keyboard.press("Control+s");
    await button(page, "Create again from your version").click();
    return deleted;
  };
  const deleted = await recreate("promo", { ttl: "4m" });
  const promo = await written(cairn, "promo", "typed");
  same([expiresAlike(promo, deleted), promo.lock], [true, undefined], "the setting");
  await page.getByText(/^Saved\. The index is now/).waitFor();
  await recreate("job", as_lock);
  await panel(page).getByText("This value was a lock.").waitFor();
  equal(await cairn.get("job"), null, "the lock");
  await close();
});

scenario("marks: an undo restores a setting with a TTL, says what it skips, and can be undone", async (browser) => {
  const { cairn, page, close } = await begin(browser, "#/values?prefix=a/");
  await cairn.set("a/cert", "pem", { ttl: "90d" });
  await cairn.set("a/job", "host", as_lock);
  await row(page, "a/job").waitFor();
  await choose(page, "Actions for this list", "Delete folder…");
  await button(page, "Delete 2 values").click();
  await button(toast(page), "Undo").click();
  await dialog(page).getByText("Locks are never restored, changed or deleted.").waitFor();
  await button(page, "Undo 1 change").click();
  good((await written(cairn, "a/cert", "pem")).expire, "the certificate is permanent");
  equal(await cairn.get("a/job"), null, "the lock");
  await toast(page).getByText("Undid 1 change").waitFor();
  await button(toast(page), "Undo").click();
  await until("the undo is undone", async () => !(await cairn.get("a/cert")));
  await close();
});

scenario("marks: undoing the other changes splits no move, also in several transactions", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  await limitOperations(page, 3);
  await cairn.txn(["w", "x", "y", "z"].map((name) => ({ put: { name: `old/${name}`, value: name } })));
  const { index } = await cairn.rename("old/", "new/");
  await cairn.set("old/w", "somebody else's");
  await cairn.set("new/x", "newer");
  const sent = [];
  await routePlanWrites(page, async (route) => {
    const response = await route.fetch();
    sent.push((await response.json()).changes.map(({ name }) => name).sort().join());
    await route.fulfill({ response });
  });
  await go(page, `#/events?name=new/y&version=${index}`);
  for (const text of ["moved from old/y", "moved to new/y"]) await panel(page).getByText(text).waitFor();
  await button(page, "Undo…").click();
  await dialog(page).getByText("A move is undone as a whole or not at all.").waitFor();
  await dialog(page).getByText("moved from new/y").waitFor();
  await button(page, "Undo 4 other changes").click();
  await toast(page).getByText("Undid 4 changes in 2 transactions. Left out 4.").waitFor();
  same(sent.sort(), ["new/y,old/y", "new/z,old/z"], "the transactions");
  const values = [];
  for await (const { name, value } of cairn.list()) values.push(`${name}=${value}`);
  same(values, ["new/w=w", "new/x=newer", "old/w=somebody else's", "old/y=y", "old/z=z"], "the values");
  await close();
});

scenario("marks: an undo explains that it keeps the only copy of a value", async (browser) => {
  const { cairn, page, close } = await begin(browser);
  const { index } = await cairn.set("new", "1");
  // Only history from before cluster version 26 has this conflict.
  const conflicts = [{ name: "new", reason: "only_copy", detail: "has the only copy", prev_value: { value: "1", index } }];
  await page.route(/\/v1\/undo/, (route) => route.fulfill({ json: { index, changes: [], conflicts, unchanged: 0 } }));
  await go(page, `#/events?name=new&version=${index}`);
  await button(page, "Undo…").click();
  await dialog(page).getByText("Undo keeps new, because it would delete the only copy of a value.").waitFor();
  good(await button(dialog(page), "Undo").isDisabled(), "it can be undone");
  await close();
});

scenario("marks: the history continues across moves, as far as the token can read", async (browser) => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  await cairn.set("secret/a", "hidden");
  await cairn.rename("secret/a", "team/b");
  const { index } = await cairn.set("team/b", "7", { ttl: "1h", type: "string" });
  const earlier = await cairn.get("team/b");
  await cairn.set("team/b", "8");
  await cairn.rename("team/b", "team/c");
  await cairn.set("team/b", "another value");
  const body = JSON.stringify({ name: "team", grants: [{ prefix: "team/", access: "write" }] });
  const headers = { "Content-Type": "application/json" };
  const team = await cairn.request({ method: "POST", path: "/v1/tokens", headers, body });
  const views = [
    [cluster.token, "Current value,moved,updated,updated,moved,created"],
    [team.token, "Current value,moved,updated,updated,created"],
  ];
  for (const [token, kinds] of views) {
    const { page, close } = await open(browser, cluster, "#/values?prefix=team/&name=team/c", { bypassCSP: true });
    await page.getByLabel("Access token").fill(token);
    await button(page, "Sign in").click();
    await timeline(page).getByText("moved from team/b").waitFor();
    equal((await timeline(page).locator("b").allTextContents()).join(), kinds, "the versions");
    equal((await timeline(page).textContent()).includes("secret/a"), token === cluster.token, "the first name is shown");
    await checkAccess(page, "a history with moves");
    if (token === team.token) {
      await timeline(page).locator(`button:has(small:text-is("${index}"))`).click();
      await button(page, "Restore").click();
      const restored = await written(cairn, "team/c", "7");
      same([expiresAlike(restored, earlier), restored.type, restored.lock], [true, "string", undefined], "the version");
      equal((await cairn.get("team/b")).value, "another value", "the old name");
    }
    await close();
  }
});

scenario("marks: the history follows a limited number of moves, and lists each write once", async () => {
  const { namedVersions, withEarlierNames } = await load("editor/versions.ts");
  const follow = async (name, read) => {
    const { versions, truncated } = await withEarlierNames({ versions: namedVersions(name, await read(name)) }, read);
    return [versions.map((version) => `${version.name}@${version.index}`).join(), Boolean(truncated)];
  };
  const chain = async (name) => ({ versions: [{ index: Number(name), value: "", movedFrom: String(name - 1) }] });
  const [listed, is_truncated] = await follow("99", chain);
  same([listed.split(",").length, is_truncated], [9, true], "an endless chain");
  const there_and_back = {
    a: [{ index: 4, value: "2", movedFrom: "b" }, { index: 2, value: null, movedTo: "b" }, { index: 1, value: "1" }],
    b: [{ index: 4, value: null, movedTo: "a" }, { index: 3, value: "2" }, { index: 2, value: "1", movedFrom: "a" }],
  };
  same(await follow("a", async (name) => ({ versions: there_and_back[name] })), ["a@4,b@3,a@2,a@1", false], "a move back");
});
