// No way to read, copy or rewrite a value in the client or the dashboard loses its expiry, its lease, or a colleague's change.
import { readFile } from "node:fs/promises";
import { connect } from "cairn-client";
import { ask, checkAccess, choose, equal, field, good, open, panel, row, scenario, startCluster, until, watchCopies } from "./harness.mjs";
import { same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const question = (page) => page.getByRole("dialog", { name: "When should this value expire?" });
const conflict = (page) => page.getByRole("dialog", { name: /^Conflict/ });
const ending = (value) => ({ expire: value?.expire, lease: value?.lease });
const hour_ms = 3_600_000;

/** A node with the lease "session", and a page whose clock is two days ahead. */
async function begin(browser) {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("session", "s", { ttl: "9h" });
  const { page, close } = await open(browser, cluster, "#/values", { bypassCSP: true });
  await page.evaluate((ahead_ms) => {
    const { now } = Date;
    Date.now = () => now() + ahead_ms;
  }, 48 * hour_ms);
  const show = async (name, version) => {
    await page.evaluate((hash) => (location.hash = hash), `#/values?name=${name}${version ? `&version=${version}` : ""}`);
    await panel(page, name).getByRole("region", { name: "History" }).waitFor();
  };
  /** Waits until the value has this content and the editor has nothing left to save. */
  const stored = async (name, text) => {
    const value = await until(`${name} is ${text}`, async () => {
      const found = await cairn.get(name);
      return found?.value === text && found;
    });
    await page.locator("form.editor button.primary:disabled", { hasText: /^Save$/ }).waitFor();
    return value;
  };
  return { cairn, page, close, show, stored };
}

const hoursLeft = ({ expire }) => (expire ? Math.round((Date.parse(expire) - Date.now()) / hour_ms) : null);

scenario("expiry: the client shows the lease everywhere, and keepExpiry keeps it", async () => {
  const cairn = connect((await startCluster(1)).base);
  const { index: cursor } = await cairn.set("session", "s");
  await cairn.set("k", "1", { ttl: "1h", lease: "session" });
  const expected = ending(await cairn.get("k"));
  good(expected.expire && expected.lease === "session", JSON.stringify(expected));
  const first = async (items) => {
    for await (const item of items) return item;
  };
  const ways = {
    list: () => first(cairn.list("k")),
    watch: () => first(cairn.watch("k")),
    events: () => first(cairn.events("k", { cursor: String(cursor) })),
    txn: async () => (await cairn.txn([{ get: { name: "k" } }])).results[0],
    set: () => cairn.set("k", "2", { keepExpiry: true }).then(() => cairn.get("k")),
    update: () => cairn.update("k", "3", { keepExpiry: true }).then(() => cairn.get("k")),
    put: () => cairn.txn([{ put: { name: "k", value: "4", keepExpiry: true } }]).then(() => cairn.get("k")),
  };
  for (const [way, read] of Object.entries(ways)) same(ending(await read()), expected, way);
  equal((await cairn.history("k")).versions[0].lease, "session", "history");
  equal((await cairn.delete("k")).lease, "session", "delete");
  good(await cairn.set("k", "5", { keepExpiry: true }).then(() => false, ({ outcome }) => outcome === "not_applied"), "a missing value");
});

scenario("expiry: saving, overwriting, restoring and copying keep the deadline and the lease", async (browser) => {
  const { cairn, page, close, show, stored } = await begin(browser);
  const { index } = await cairn.set("k", "first", { lease: "session" });
  await row(page, "with lease").waitFor();
  await show("k");
  await panel(page).getByText("lease session").waitFor();
  // The page doesn't hear of this.
  await cairn.renew("k", "2h", index);
  const expected = ending(await cairn.get("k"));
  await field(page).fill("saved");
  await button(page, "Save").click();
  same(ending(await stored("k", "saved")), expected, "saved");
  await field(page).fill("overwritten");
  await cairn.set("k", "theirs", { keepExpiry: true });
  await button(page, "Save").click();
  await conflict(page).getByText("If you overwrite it, it stays tied.").waitFor();
  await button(page, "Overwrite with your version").click();
  same(ending(await stored("k", "overwritten")), expected, "overwritten");
  await show("k", index);
  await button(page, "Restore").click();
  same(ending(await stored("k", "first")), expected, "restored");
  const copied = await watchCopies(page);
  await choose(page, "Actions for this value", "Copy PUT as curl");
  good((await until("a line", copied)).includes('{"value":"first","keep_expiry":true}'), await copied());
  await row(page, "first").click({ modifiers: ["Control"] });
  const downloading = page.waitForEvent("download");
  await button(page, "Export").click();
  same(ending(JSON.parse(await readFile(await (await downloading).path(), "utf8"))), expected, "exported");
  await close();
});

scenario("expiry: a new TTL keeps the lease, which only its checkbox removes", async (browser) => {
  const { cairn, page, close, show, stored } = await begin(browser);
  const save = async (text, ttl) => {
    await field(page).fill(text);
    await page.getByLabel("TTL").fill(ttl);
    await button(page, "Save").click();
  };
  const result = async (text) => stored("k", text).then((value) => [hoursLeft(value), value.lease ?? null]);
  await cairn.set("k", "0", { lease: "session" });
  await show("k");
  await save("1", "2h");
  same(await result("1"), [2, "session"], "a new TTL");
  // A colleague ties it to another lease while the conflict is shown.
  await field(page).fill("2");
  await cairn.set("k", "theirs");
  await save("2", "3h");
  await conflict(page).waitFor();
  await cairn.set("other", "s");
  await cairn.set("k", "theirs", { lease: "other" });
  await button(page, "Overwrite with your version").click();
  await conflict(page).getByText("tied to the lease other").waitFor();
  await button(page, "Overwrite with your version").click();
  same(await result("2"), [3, "other"], "overwritten with a new TTL");
  await page.getByLabel("Never expires (removes the lease)").check();
  await save("3", "");
  same(await result("3"), [null, null], "permanent");
  await close();
});

scenario("expiry: a deleted value gets its old expiry, or else the person chooses one", async (browser) => {
  const { cairn, page, close, show, stored } = await begin(browser);
  const restore = async (name, options) => {
    await cairn.set(name, "old", options);
    await cairn.delete(name);
    await show(name);
    await button(page, "Restore").click();
  };
  await restore("ttl", { ttl: "1h" });
  equal(hoursLeft(await stored("ttl", "old")), 1, "the old expiry");
  await restore("tied", { lease: "session" });
  equal((await stored("tied", "old")).lease, "session", "tied again");
  // The same from the editor, when the value goes with its lease.
  await field(page).fill("typed");
  await cairn.delete("session");
  await button(page, "Save").click();
  await button(page, "Create again from your version").click();
  await question(page).getByText("session, which no longer exists").waitFor();
  await checkAccess(page, "the question");
  await page.keyboard.press("Escape");
  await button(page, "Create again from your version").click();
  equal(await cairn.get("tied"), null, "after Escape");
  await question(page).getByLabel("TTL").fill("3h");
  await page.keyboard.press("Enter");
  const again = await stored("tied", "typed");
  same([hoursLeft(again), again.lock], [3, undefined], "created again");
  await page.route(/\/v1\/revert/, (route) => route.fulfill({ status: 410, body: "{}" }));
  await restore("long-ago", {});
  await question(page).getByText("may have had a TTL or a lease").waitFor();
  await button(page, "Make permanent").click();
  equal((await stored("long-ago", "old")).expire, undefined, "permanent");
  await close();
});

scenario("editor: however a conflict is closed, the next save overwrites nothing", async (browser) => {
  const { cairn, page, close, show } = await begin(browser);
  await cairn.set("k", "original");
  await show("k");
  await field(page).fill("mine");
  await cairn.set("k", "theirs");
  await button(page, "Compare").click();
  const ways = [
    () => page.keyboard.press("Escape"),
    () => conflict(page).getByRole("button", { name: "Close" }).click(),
    () => button(page, "Back to editor").click(),
    () => conflict(page).evaluate((dialog) => dialog.close()),
  ];
  for (const dismiss of ways) {
    await conflict(page).waitFor();
    await dismiss();
    await page.locator("dialog").waitFor({ state: "detached" });
    await button(page, "Save").click();
  }
  await conflict(page).waitFor();
  equal((await cairn.get("k")).value, "theirs", "the value");
  await close();
});

scenario("editor: an index of a cluster that was set up anew is no condition", async (browser) => {
  const { cairn, page, close, show } = await begin(browser);
  await cairn.set("vanishes", "x");
  const { index } = await cairn.set("k", "original");
  await show("k");
  await field(page).fill("mine");
  await page.context().setOffline(true);
  for (const step of ["kill", "wipe", "start"]) await ask({ do: step, node: 1 });
  // Usually the same index comes up again.
  while ((await cairn.set("k", "of the new cluster")).index < index);
  await page.context().setOffline(false);
  await row(page, "of the new cluster").waitFor();
  equal(await row(page, "vanishes").count(), 0, "rows of vanished values");
  await button(page, "Compare").waitFor();
  await button(page, "Save").click();
  await conflict(page).waitFor();
  equal((await cairn.get("k")).value, "of the new cluster", "the value");
  await close();
});
