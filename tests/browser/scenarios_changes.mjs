// Whole changes in the dashboard: one transaction with a comment, and its undo after a reload.
import { connect } from "cairn-client";
import { checkAccess, choose, equal, field, good, limitOperations, longScenario, open, panel, row, scenario, startCluster, toast, until, writeAll } from "./harness.mjs";
import { same } from "./units.mjs";

const dialog = (page) => page.getByRole("dialog");
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const comment = (scope) => scope.getByLabel("Comment", { exact: true });
const go = (page, hash) => page.evaluate((next) => (location.hash = next), hash);
const numbered = (prefix, length, more) => Array.from({ length }, (_, i) => ({ name: `${prefix}${10_000 + i}`, value: `${i}`, ...more }));
const putAll = (cairn, values, options) => cairn.txn(values.map((put) => ({ put })), options);

async function prepare(browser, hash, options) {
  const cluster = await startCluster(1);
  return { cairn: connect(cluster.base, { timeout: "60s" }), ...(await open(browser, cluster, hash, options)) };
}

/** The number of changes of the newest write, and its comment. */
async function lastWrite(cairn) {
  const changes = [];
  for await (const change of cairn.changes()) {
    if (changes.length > 0 && change.index !== changes[0].index) break;
    changes.push(change);
  }
  return [changes.length, changes[0].comment];
}

async function confirm(page, text, action) {
  await comment(dialog(page)).fill(text);
  await writeAll(page, action);
  await dialog(page).waitFor({ state: "detached" });
}

async function offerImport(page, values) {
  await choose(page, "Actions for this list", "Import…");
  const buffer = Buffer.from(values.map((value) => JSON.stringify(value)).join("\n"));
  await page.getByLabel("File to import").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer });
}

async function compare(page, action, target) {
  await choose(page, "Actions for this list", action);
  await dialog(page).locator("input[list]").fill(target);
  await page.keyboard.press("Enter");
}

async function paletteOptions(page) {
  await page.locator(".crumbs").waitFor();
  await page.keyboard.press("Control+k");
  await page.getByRole("option", { name: /Create value/ }).waitFor();
  return page.getByRole("option", { name: /Undo/ });
}

scenario("changes: a save has a comment, which the value, its versions and Events show as text", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?name=pool", { bypassCSP: true });
  await cairn.set("pool", "10", { comment: "first\u202e\nline" });
  await panel(page).locator(".facts").getByText("first\ufffd␊line").waitFor();
  const markup = "<img src=x onerror=alert(1)> **more**";
  await field(page).fill("20");
  await comment(page).fill("ä".repeat(251));
  await page.getByText("The comment has 502 bytes; the limit is 500.").waitFor();
  good(await button(page, "Save").isDisabled(), "a long comment is refused");
  await comment(page).fill(markup);
  await page.keyboard.press("Enter");
  for (const part of [".facts", ".timeline"]) await panel(page).locator(part).getByText(markup).waitFor();
  await checkAccess(page, "a value with comments");
  await field(page).fill("30");
  await page.keyboard.press("Control+s");
  await until("the next save", async () => (await cairn.get("pool")).value === "30");
  same(await lastWrite(cairn), [1, undefined], "a comment is used once");
  await panel(page).locator(".timeline").getByText(markup).click();
  await panel(page).locator(".version").getByText(markup).waitFor();
  await comment(page).fill("30 was too much");
  await button(page, "Restore").click();
  await until("the restore", async () => (await lastWrite(cairn))[1] === "30 was too much");
  await choose(page, "Actions for this value", "Delete…");
  await confirm(page, "unused", "Delete");
  same(await lastWrite(cairn), [1, "unused"], "the deletion");
  await go(page, "#/events?search=onerror");
  await row(page, markup).click();
  equal(await page.locator(".virtual-row").count(), 1, "events with that word");
  await panel(page).locator(".facts").getByText(markup).waitFor();
  equal(await page.locator("#main img").count(), 0, "elements from a comment");
  await checkAccess(page, "an event with a comment");
  await close();
});

scenario("changes: each dialog writes one transaction with its comment", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/");
  const write = async (text, action, changes) => {
    await confirm(page, text, action);
    same(await lastWrite(cairn), [changes, text], text);
  };
  await offerImport(page, numbered("a/", 600));
  await write("import", "Import 600 values", 600);
  const { index } = await cairn.get("a/10000");
  await compare(page, "Copy to…", "b/");
  await write("copy", "Copy 600 values", 600);
  await compare(page, "Rename…", "c/");
  await write("rename", "Rename 600 values", 1200);
  await row(page, "c/10000").waitFor();
  await choose(page, "Actions for this list", "Delete folder…");
  await page.getByLabel("Type c/ to confirm").fill("c/");
  await write("delete", "Delete 600 values", 600);
  await go(page, `#/values?prefix=a/&at=${index}`);
  await button(page, "Revert to this…").click();
  await write("revert", "Revert 600 changes", 600);
  await go(page, `#/events?name=&version=${(await cairn.get("b/10000")).index}`);
  await button(page, "Undo…").click();
  await write("undo", "Undo 600 changes", 600);
  await go(page, "#/values?prefix=a/");
  await row(page, "a/10000").click({ modifiers: ["Control"] });
  await page.getByRole("treegrid").evaluate((list) => (list.scrollTop = 200 * list.querySelector(".virtual-row").offsetHeight));
  await row(page, "a/10204").click({ modifiers: ["Shift"] });
  await page.locator(".mark-bar").getByRole("button", { name: /^Delete/ }).click();
  await write("marked", "Delete", 205);
  await close();
});

longScenario("changes: an import with too many values takes several transactions", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/&name=a/x");
  await limitOperations(page);
  await field(page).waitFor();
  await offerImport(page, numbered("a/", 200));
  await dialog(page).getByText("This takes several transactions").waitFor();
  await button(page, "Import 200 values").click();
  await toast(page).getByText("Imported 200 values.").waitFor();
  same(await lastWrite(cairn), [72, undefined], "the last step");
  await close();
});

scenario("changes: an import that a proxy refuses takes steps, after another click", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/");
  await page.route("**/v1/sync?*", (route) => (route.request().postData().length > 40_000 ? route.fulfill({ status: 413, body: "" }) : route.continue()));
  await offerImport(page, numbered("a/", 100, { value: "x".repeat(1000) }));
  await button(page, "Import 100 values").click();
  await dialog(page).getByText("This is too much for one transaction. Nothing was written.").waitFor();
  await button(page, "Import 100 values").click();
  await toast(page).getByText("Imported 100 values.").waitFor();
  equal((await cairn.usage()).values, 100, "values");
  await close(/413/);
});

scenario("changes: Undo outlasts a reload, but not a sign-out, and stays in its store", async (browser) => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  await cairn.createStore("other");
  await cairn.set("a/10000", "old", { ttl: "2h" });
  const { page, close } = await open(browser, cluster, "#/values?store=default");
  const signIn = () => page.getByLabel("Access token").fill(cluster.token).then(() => page.keyboard.press("Enter"));
  const visit = (store) => page.goto("about:blank").then(() => page.goto(`${cluster.base}/#/values?store=${store}`));
  await signIn();
  await offerImport(page, numbered("a/", 3, { ttl: "1h" }));
  await page.getByLabel("Replace values that differ").check();
  await confirm(page, "", "Import 3 values");
  await page.reload();
  await button(toast(page), "Undo").click();
  await toast(page).getByText("Undid 3 changes").waitFor();
  const { value, expire } = await cairn.get("a/10000");
  same([(await cairn.usage()).values, value, Date.parse(expire) > Date.now() + 3_600_000], [1, "old", true], "after the undo");
  await offerImport(page, numbered("b/", 1));
  await confirm(page, "", "Import 1 value");
  await visit("other");
  equal(await (await paletteOptions(page)).count(), 0, "undos in another store");
  await visit("default");
  await (await paletteOptions(page)).waitFor();
  await page.keyboard.press("Escape");
  await page.locator(".account").click();
  await button(page, "Sign out").click();
  await page.getByLabel("Access token").waitFor();
  good(!(await page.evaluate(() => JSON.stringify(sessionStorage))).includes("Imported"), "the change is forgotten");
  await close(/401/);
});

scenario("changes: a value that is already back doesn't keep the others from being undone", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/");
  await putAll(cairn, [...numbered("a/", 3, { value: "new" }), ...numbered("b/", 3)]);
  await compare(page, "Copy to…", "b/");
  await page.getByLabel("All new and changed values").check();
  await confirm(page, "", "Copy 3 values");
  await cairn.set("b/10001", "1");
  await button(toast(page), "Undo").click();
  await toast(page).getByText(/^Undid 2 changes in a new write at index \d+\.$/).waitFor();
  await close();
});

scenario("changes: a transaction of 10,000 changes is one event, which opens and is undone", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/events");
  await page.getByText("No events yet.").waitFor();
  await putAll(cairn, numbered("a/", 10_000), { comment: "all at once" });
  await row(page, "10,000 changes at once").getByText("all at once").waitFor();
  equal(await page.locator(".virtual-row").count(), 1, "rows");
  await button(page, "Changes").click();
  await until("its last change", () => page.locator(".virtual").press("End").then(() => row(page, "a/19999").count()));
  await row(page, "a/19999").click();
  await panel(page).getByText("10,000 changes").waitFor();
  await button(page, "Undo…").click();
  await confirm(page, "", "Undo 10,000 changes");
  await toast(page).getByText("Undid 10,000 changes in a new write").waitFor();
  equal((await cairn.usage()).values, 0, "values");
  await close();
});

longScenario("changes: a rename beyond one transaction takes steps, and so does its undo", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/");
  await putAll(cairn, numbered("a/", 6000));
  await compare(page, "Rename…", "b/");
  await dialog(page).getByText("This takes several transactions").waitFor();
  await confirm(page, "move", "Rename 6,000 values");
  same(await lastWrite(cairn), [2000, "move"], "the last step");
  await button(toast(page), "Undo").click();
  await confirm(page, "", "Undo 12,000 changes");
  same([(await cairn.usage("a/")).values, (await cairn.usage("b/")).values], [6000, 0], "after the undo");
  await close();
});

longScenario("changes: a rename of 28 MiB is undone", async (browser) => {
  const { cairn, page, close } = await prepare(browser, "#/values?prefix=a/");
  for (const { name, value } of numbered("a/", 28)) await cairn.set(name, value.padEnd(1 << 20, "x"));
  await compare(page, "Rename…", "b/");
  await confirm(page, "", "Rename 28 values");
  await button(toast(page), "Undo").click();
  await confirm(page, "", "Undo 56 changes");
  same([(await cairn.usage("a/")).values, (await cairn.usage("b/")).values], [28, 0], "after the undo");
  await close(/409/);
});
