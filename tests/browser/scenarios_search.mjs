// A key acts on the results of the text that is shown, however late they come.
import { connect } from "cairn-client";
import { equal, field, good, open, panel, row, scenario, startCluster, toast, until } from "./harness.mjs";

const searches = /\/v1\/(values|changes)\?/;
const options = (page) => page.locator('[role="option"] > span:not(.sign)').allTextContents();

async function begin(browser, hash, names, page_options) {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.txn(names.map((name) => ({ put: { name, value: "1" } })));
  return { cairn, ...(await open(browser, cluster, hash, page_options)) };
}

/** Types `text` and presses `keys` while no search gets a response. */
async function typeAhead(page, input, text, keys, meanwhile) {
  let release;
  const released = new Promise((done) => (release = done));
  await page.route(searches, (route) => released.then(() => route.continue()));
  await input.fill(text);
  for (const key of keys) await page.keyboard.press(key);
  await meanwhile?.();
  release();
  await page.unrouteAll({ behavior: "wait" });
}

scenario("search: the palette opens what was typed, and says when it can't search", async (browser) => {
  const crowd = Array.from({ length: 60 }, (_, i) => `admin/${i}/web/port`);
  const names = ["staging/db/host", "prod/db/host", "web/port", "zz/timeout", ...crowd];
  const { cairn, page, close } = await begin(browser, "#/values", names);
  await cairn.txn(crowd.map((name) => ({ put: { name, value: "see zz/timeout" } })));
  const input = page.getByRole("combobox");
  const find = async (text, first) => {
    await page.getByRole("button", { name: "Find anything" }).click();
    await input.fill(text);
    await until(`${first} comes first`, async () => (await options(page))[0] === first);
  };
  await find("staging/db/host", "staging/db/host");
  const searching = page.getByRole("dialog").getByText("Searching…");
  await typeAhead(page, input, "prod/db/host", ["Enter"], () => searching.waitFor());
  await panel(page, "prod/db/host").waitFor();
  await find("web/port", "web/port");
  await typeAhead(page, input, "db/host", ["ArrowDown", "Enter"]);
  await field(panel(page, "staging/db/host")).fill("2");
  await page.keyboard.press("Control+s");
  await toast(page).getByRole("button", { name: "Undo" }).waitFor();

  await find("timeout", "zz/timeout");
  await input.fill("undo");
  await page.getByRole("option", { name: /^Undo.*staging\/db\/host/ }).waitFor();
  await page.route(searches, (route) => route.abort());
  await input.fill("staging/db/host");
  await page.keyboard.press("Enter");
  await page.getByText("The search for values has failed.").waitFor();
  equal((await options(page)).join(), "", "a name doesn't find the Undo of its change");
  await page.unrouteAll();
  await page.keyboard.press("Enter");
  await input.waitFor({ state: "detached" });
  await find("web/port", "web/port");
  await input.fill("long".repeat(2000));
  await page.getByText("Nothing found.").waitFor();
  await close();
});

scenario("search: Enter and Down in a list's search act on its results", async (browser) => {
  const { cairn, page, close } = await begin(browser, "#/values", ["admin/web/port", "db/host", "db/pool", "web/port"]);
  const input = page.getByLabel("Search");
  await row(page, "pool").waitFor();
  for (const [text, keys, name] of [
    ["web/port", ["Enter"], "web/port"],
    ["db/", ["ArrowDown", "Enter"], "db/host"],
    ["db", ["ArrowDown", "ArrowDown", "Enter"], "db/pool"],
  ]) {
    await typeAhead(page, input, text, keys);
    await panel(page, name).getByRole("button", { name: "Close" }).click();
    await until("the step back to the list", () => page.evaluate(() => window.navigation.canGoForward));
  }
  await typeAhead(page, input, "admin", ["ArrowDown"]);
  await page.locator(".virtual:focus .at", { hasText: "admin" }).waitFor();
  await typeAhead(page, input, "later", ["Enter"]);
  await page.getByText("No values match your search.").waitFor();
  await cairn.set("later", "1");
  await row(page, "later").waitFor();
  equal(await panel(page).count(), 0, "a search without results forgets its Enter");

  const { index } = await cairn.set("db/host", "2", { comment: "INC-42" });
  await cairn.set("web/port", "2", { comment: "INC-42" });
  await page.getByRole("link", { name: "Events" }).click();
  await page.getByRole("button", { name: "Pause" }).waitFor();
  await typeAhead(page, input, "db INC-42", ["Enter"]);
  await panel(page, `Write at index ${index}`).waitFor();
  await close();
});

scenario("search: a phone shows the comment of a transaction", async (browser) => {
  const { cairn, page, close } = await begin(browser, "#/events", ["a"], { viewport: { width: 390, height: 800 } });
  const isWhole = (comment) => {
    const [own, around] = [comment, comment.parentElement].map((element) => element.getBoundingClientRect());
    return comment.scrollWidth <= comment.clientWidth && own.right <= around.right + 1 && own.bottom <= around.bottom + 1;
  };
  const write = (comment) => cairn.txn(["db/host", "db/pool"].map((name) => ({ put: { name, value: "1" } })), { comment });
  await write("INC-42: move to the new database");
  await write(`INC-43: ${"the old database is out of disk space, ".repeat(4)}so move`);
  await row(page, "INC-43").waitFor();
  await row(page, "INC-43").click();
  await panel(page).locator(".comment").waitFor();
  good(await panel(page).locator(".comment").evaluate(isWhole), "the panel shows a long comment");
  await panel(page).getByRole("button", { name: "Close" }).click();
  good(await row(page, "INC-42").locator(".comment").evaluate(isWhole), "the list shows a short comment");
  await close();
});
