// The editor writes only what it has shown, and Undo takes back the last write, also if its response was lost.
import { connect } from "cairn-client";
import { ask, choose, clusterOf, equal, field, fieldText, good, open, panel, row, scenario } from "./harness.mjs";
import { startCluster, toast, until } from "./harness.mjs";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const dialog = (page) => page.getByRole("dialog");
const writes = /\/v1\/(values\/|txn|revert)/;
const isWrite = (request) => ["PUT", "POST"].includes(request.method()) && !request.postDataJSON().dry_run;

async function begin(browser, values, has_tokens = false) {
  const cluster = await startCluster(1, has_tokens);
  const cairn = connect(cluster.base, { token: cluster.token ?? undefined });
  await cairn.txn(Object.entries(values).map(([name, value]) => ({ put: { name, value } })));
  const { page, close } = await open(browser, cluster, "#/values");
  if (has_tokens) {
    await page.getByLabel("Access token").fill(cluster.token);
    await page.keyboard.press("Enter");
    await page.getByLabel("Access token").waitFor({ state: "detached" });
  }
  const show = async (name, version = "") => {
    await page.evaluate((hash) => (location.hash = hash), `#/values?name=${name}${version && `&version=${version}`}`);
    await panel(page, name).getByRole("region", { name: "History" }).waitFor();
  };
  const holds = (name, text) => until(`${name} is ${text}`, async () => ((await cairn.get(name))?.value ?? null) === text);
  return { cairn, page, close, show, holds };
}

async function save(page, text) {
  await field(page).fill(text);
  await button(page, "Save").click();
}

async function undoFromPalette(page) {
  await page.keyboard.press("Control+k");
  await dialog(page).getByRole("combobox").fill("undo");
  await page.getByRole("option", { name: /^Undo/ }).click();
}

scenario("saving: a conflict shows a third version before it replaces or deletes it", async (browser) => {
  const { cairn, page, close, show, holds } = await begin(browser, { k: "first" });
  const force = async (action, third) => {
    await button(page, action).waitFor();
    await cairn.set("k", third);
    await button(page, action).dblclick({ delay: 100 });
    await dialog(page).getByText("It has changed again").waitFor();
    equal(await page.locator(".sides pre").first().textContent(), third, "the current version");
    await holds("k", third);
    await button(page, action).click();
  };
  await show("k");
  await field(page).fill("mine");
  await cairn.set("k", "second");
  await button(page, "Save").click();
  await force("Overwrite with your version", "third");
  await page.getByText(/^Saved\./).waitFor();
  await choose(page, "Actions for this value", "Delete…");
  await cairn.set("k", "fourth");
  await button(page, "Delete").click();
  await force("Delete current version", "fifth");
  await holds("k", null);
  await close();
});

scenario("saving: Undo takes back the write whose response was lost, and no earlier one", async (browser) => {
  const { cairn, page, close, show, holds } = await begin(browser, { a: "old", b: "old", flag: "false" }, true);
  // The client retries a lost connection for 10 seconds. This error ends the call at once, with the same outcome.
  const lose = async (name, act, is_applied = true) => {
    await page.route(writes, async (route) => {
      if (!isWrite(route.request())) return route.continue();
      if (is_applied) await route.fetch();
      return route.fulfill({ status: 400, json: { detail: "Lost.", outcome: "unknown" } });
    });
    await act();
    await toast(page).getByText(new RegExp(`\\b${name}\\b.* applied`)).waitFor();
    await page.unroute(writes);
  };
  const undo = async (name, written, before) => {
    await holds(name, written);
    await undoFromPalette(page);
    await dialog(page).getByText(/by \S+ matches it/).waitFor();
    await holds(name, written);
    await button(page, "Undo 1 change").click();
    await holds(name, before);
    await toast(page).getByText("Undid 1 change").waitFor();
  };
  await show("a");
  await save(page, "kept");
  await toast(page).getByText("Value changed.").waitFor();
  await show("b");
  await lose("b", () => save(page, "new"));
  await undo("b", "new", "old");
  await lose("flag", () => row(page, "flag").getByRole("switch").click());
  await undo("flag", "true", "false");
  await show("b", (await cairn.history("b")).versions[1].index);
  await lose("b", () => button(page, "Restore").click());
  await undo("b", "new", "old");
  await show("flag");
  await choose(page, "Actions for this value", "Delete…");
  await lose("flag", () => button(page, "Delete").click());
  await button(page, "Delete").click();
  await toast(page).getByText("already deleted").waitFor();
  await undo("flag", null, "false");
  // On a busy machine, the page's last poll can be older than its own writes.
  const { applied_index } = await cairn.request({ method: "GET", path: "/v1/cluster" });
  await page.route(/\/v1\/cluster(\?|$)/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, json: { ...(await response.json()), applied_index } });
  });
  await button(page, "Create value").first().click();
  await panel(page).getByLabel("Name").fill("c");
  await lose("c", () => button(page, "Create").click());
  await undo("c", "", null);
  // This write doesn't arrive, and somebody else makes another in its place.
  await lose("c", () => button(page, "Create").click(), false);
  await cairn.set("c", "theirs");
  await button(toast(page), "Undo").click();
  await dialog(page).getByText("The change was not applied").waitFor();
  await holds("a", "kept");
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close(/401/);
});

scenario("saving: the leader dies before it responds, and Undo takes back that one write", async (browser) => {
  const cluster = await startCluster(3);
  const cairn = connect(Object.values(cluster.bases));
  await cairn.set("k", "old");
  const { leader } = await clusterOf(cluster.base);
  const { page, close } = await open(browser, { ...cluster, base: cluster.bases[leader] }, "#/values?name=k");
  let is_first = true;
  await page.route(writes, async (route) => {
    if (!isWrite(route.request()) || !is_first) return route.continue();
    is_first = false;
    await route.fetch();
    await ask({ do: "kill", node: leader });
    return route.abort();
  });
  await save(page, "new");
  // On a busy machine, the election can outlast the client's retries.
  await page.getByText(/^Saved\.|Your earlier save was applied/).waitFor();
  equal((await cairn.history("k")).versions.length, 2, "versions");
  await undoFromPalette(page);
  await until("the undo", async () => (await fieldText(page)) === "old");
  await close();
});

scenario("saving: a restore shows what happens to the expiry, and has an Undo", async (browser) => {
  const { cairn, page, close, show, holds } = await begin(browser, { flag: "false" });
  const permanent = await cairn.get("flag");
  const { index } = await cairn.set("flag", "true", { ttl: "2h" });
  await show("flag", permanent.index);
  await panel(page).getByText(/expires in .* If you restore this version, it never expires\./).waitFor();
  await button(page, "Restore").click();
  await page.getByText(/^Saved\./).waitFor();
  await show("flag", index);
  await panel(page).getByText(/If you restore this version, it expires in \d/).waitFor();
  await button(toast(page), "Undo").click();
  await holds("flag", "true");
  good((await cairn.get("flag")).expire, "the undo has lost the TTL");
  await close();
});

scenario("saving: Ctrl+S needs an edit, and a discarded draft returns with its comment", async (browser) => {
  const { cairn, page, close, show } = await begin(browser, { k: "old" });
  const comment = panel(page).getByLabel("Comment");
  await show("k");
  await field(page).press("Control+s");
  await save(page, "new");
  await page.getByText(/^Saved\./).waitFor();
  equal((await cairn.history("k")).versions.map(({ value }) => value).join(), "new,old", "versions");
  await field(page).fill("draft");
  await comment.fill("why");
  await cairn.set("k", "theirs");
  await button(page, "Compare").click();
  await button(page, "Use current version").click();
  equal(await comment.inputValue(), "", "the comment of the discarded draft");
  for (const meanwhile of [() => {}, () => cairn.delete("k")]) {
    await button(page, "Bring it back").click();
    await button(panel(page), "Close").click();
    await button(page, "Discard").click();
    await panel(page).waitFor({ state: "detached" });
    await meanwhile();
    await show("k");
  }
  await button(page, "Restore").waitFor();
  await button(page, "Bring it back").click();
  equal(`${await fieldText(page)} ${await comment.inputValue()}`, "draft why", "the draft");
  await close();
});

scenario("saving: odd names get a warning, the title keeps the name, and the focus stays", async (browser) => {
  const { cairn, page, close } = await begin(browser, { other: "x" });
  await cairn.delete("other");
  const name = `${"a-long-folder/".repeat(12)}timeout`;
  const focusIsIn = (selector) =>
    until(`the focus in ${selector}`, () => page.evaluate((own) => document.activeElement.closest(own) !== null, selector));
  await button(page, "Create value").first().click();
  const warning = panel(page).getByText(/^This name (has two slashes|starts with a slash)/);
  for (const [typed, is_odd] of [["shop//x", true], ["shop/x", false], ["/shop/x", true], [name, false]]) {
    await panel(page).getByLabel("Name").fill(typed);
    await warning.waitFor({ state: is_odd ? "visible" : "detached" });
  }
  await button(page, "Create").press("Enter");
  await button(page, "Save").waitFor();
  await focusIsIn(".side-panel");
  const title = panel(page).getByRole("heading", { level: 2 });
  const [whole, own] = [await title.boundingBox(), await title.getByText("timeout").boundingBox()];
  good(own.x > whole.x && own.x + own.width <= whole.x + whole.width + 1, "the title cuts off the value's own name");
  await save(page, "new");
  await page.getByText(/^Saved\./).waitFor();
  await focusIsIn(".side-panel");
  await choose(page, "Actions for this value", "Delete…");
  await button(page, "Delete").click();
  await panel(page).waitFor({ state: "detached" });
  await page.locator(".virtual").waitFor({ state: "detached" });
  await focusIsIn("#main");
  await close();
});

scenario("saving: the list hides a private key and the password of a command line", async (browser) => {
  const pem = "-----BEGIN EC PRIVATE KEY-----\nhunter2\n-----END EC PRIVATE KEY-----\n";
  const values = { pem, command: "run --password hunter2 --port 1", args: '["--api-key", "hunter2"]' };
  const { page, close } = await begin(browser, values);
  await row(page, "--port 1").waitFor();
  equal(await row(page, "hunter2").allTextContents().then(String), "", "rows with a secret");
  await close();
});
