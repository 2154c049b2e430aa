// The dialogs that write: beside other writers, without a response, as commands, and while the leader changes.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { connect } from "cairn-client";
import { choose, clusterOf, equal, good, is_long_run } from "./harness.mjs";
import { longScenario, open, routePlanWrites, row, scenario } from "./harness.mjs";
import { startCluster, toast, until, watchCopies, writeAll } from "./harness.mjs";
import { same } from "./units.mjs";

const headers = { "Content-Type": "application/json" };
const dialog = (page) => page.getByRole("dialog");
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const press = (page, name) => button(dialog(page), name).click();
const says = (page, text) => dialog(page).getByText(text).waitFor();
const told = (page, text) => toast(page).getByText(text).waitFor();
const act = (page, item) => choose(page, "Actions for this list", item);
const go = (page, hash) => page.evaluate((hash) => (location.hash = hash), hash);
const fill = (cairn, names, value = "1") => cairn.txn(names.map((name) => ({ put: { name, value } })));

async function contents(cairn) {
  const values = [];
  for await (const { name, value } of cairn.list("")) values.push(`${name}=${value}`);
  return values.join(" ");
}

async function begin(browser, names, hash, nodes = 1) {
  const cluster = await startCluster(nodes);
  const cairn = connect(Object.values(cluster.bases));
  const { index } = await fill(cairn, names);
  return { cluster, cairn, index, ...(await open(browser, cluster, hash)) };
}

function post({ base, token }, path, body) {
  return connect(base, { token }).request({ method: "POST", path, headers, body: JSON.stringify(body) });
}

async function signedIn(browser, cluster, grants, hash, options) {
  const { token } = await post(cluster, "/v1/tokens", { name: "team", grants });
  const opened = await open(browser, cluster, hash, options);
  await opened.page.getByLabel("Access token").fill(token);
  await opened.page.keyboard.press("Enter");
  return opened;
}

async function compare(page, action, target) {
  await act(page, action);
  await dialog(page).locator("input[list]").fill(target);
  await page.keyboard.press("Enter");
}

async function offerFile(page, ...names) {
  await act(page, "Import…");
  const buffer = Buffer.from(names.map((name) => JSON.stringify({ name, value: "file" })).join("\n"));
  await page.getByLabel("File to import").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer });
}

async function askToDelete(page, name) {
  await row(page, name).getByRole("checkbox").check();
  await page.getByRole("button", { name: /^Delete( \d.*)?…?$/ }).click();
}

async function askToRevert(page, prefix, index) {
  await go(page, `#/values?prefix=${prefix}&at=${index}`);
  await button(page, "Revert to this…").click();
}

async function undoFromPalette(page, offer, author) {
  await dialog(page).waitFor({ state: "detached" });
  await page.keyboard.press("Control+k");
  await page.keyboard.type("undo");
  await page.getByRole("option", { name: offer }).click();
  if (author) await says(page, `by ${author} matches it`).then(() => press(page, /^Undo \d/));
  await told(page, /^Undid/);
}

async function runCopied(page, label = "Copy as command") {
  await page.evaluate(() => (window.copied = ""));
  await press(page, label);
  const copied = () => page.evaluate(() => window.copied);
  await promisify(execFile)("bash", ["-c", (await until("the command", copied)).replace(/^cairn/, '"$CAIRN"')]);
  await page.keyboard.press("Escape");
}

/** Each opens a dialog in app/, and returns its action and a part of the offer to undo it. */
const dialogs = {
  import: (page) => offerFile(page, "app/new").then(() => ["Import 1 value", /import/i]),
  copy: (page) => compare(page, "Copy to…", "to/").then(() => ["Copy 2 values", /cop.* app\/ to to\//i]),
  ticked: (page) => askToDelete(page, "app/a").then(() => ["Delete", /delet/i]),
  folder: (page) => act(page, "Delete folder…").then(() => ["Delete 2 values", /delet/i]),
  rename: (page) => compare(page, "Rename…", "to/").then(() => ["Rename 2 values", /renam.* app\/ to to\//i]),
  revert: (page, index) => askToRevert(page, "app/", index - 1).then(() => ["Revert 2 changes", /revert/i]),
};

scenario("dialogs: an undo keeps the only copy of a moved value, and its advice reverts no other name", async (browser) => {
  const { cairn, page, close } = await begin(browser, ["r/a", "r/b", "r/c"], "#/values?prefix=r/");
  await compare(page, "Rename…", "rn/");
  await press(page, "Rename 3 values");
  await told(page, "Renamed 3 values");
  const { index } = await cairn.get("rn/a");
  await fill(cairn, ["r/a", "elsewhere"], "2");
  await cairn.delete("rn/c");
  await button(toast(page), "Undo").click();
  await press(page, /^Undo \d other changes$/);
  await told(page, /^Undid/);
  good((await contents(cairn)).includes("rn/a=1"), "the only copy stays");
  await go(page, `#/events?prefix=rn/&name=rn/a&version=${index}`);
  await button(page, "Undo…").click();
  await press(page, "Revert these names…");
  await press(page, /^Revert \d changes$/);
  await told(page, /^Reverted/);
  equal(await contents(cairn), "elsewhere=2 r/a=1 r/b=1 r/c=1", "after the revert");
  await close();
});

longScenario("dialogs: Stop leaves each of 6,000 moved values with one name", async (browser) => {
  const names = Array.from({ length: 6000 }, (_, i) => `r/${i}`);
  const { cairn, page, close } = await begin(browser, names, "#/values?prefix=r/");
  await compare(page, "Rename…", "rn/");
  await press(page, "Rename 6,000 values");
  await told(page, "Renamed 6,000 values");
  await routePlanWrites(page, (route) => press(page, "Stop").then(() => route.continue()));
  await button(toast(page), "Undo").click();
  await writeAll(page, "Undo 12,000 changes");
  await says(page, /^Stopped\. Changed/);
  const values = (await contents(cairn)).split(" ");
  same([values.length, new Set(values.map((value) => value.split("/")[1])).size], [6000, 6000], "values");
  await close();
});

scenario("dialogs: what others write meanwhile stops a deletion, and is named by a rename and a revert", async (browser) => {
  const { cairn, index, page, close } = await begin(browser, ["app/a", "app/b"], "#/values?prefix=app/");
  await act(page, "Delete folder…");
  for (const [name, size] of [["app/a", 2], ["app/c", 2]]) {
    await button(page, `Delete ${size} values`).click({ trial: true });
    await cairn.set(name, "2");
    await press(page, `Delete ${size} values`);
    await says(page, `${name} has changed meanwhile. Nothing was deleted.`);
  }
  await page.route(/\/v1\/txn/, (route) => cairn.set("app/late", "3").then(() => route.continue()), { times: 1 });
  await press(page, "Delete 3 values");
  await told(page, "Deleted 3 values. app/late was created meanwhile, and stays.");
  await compare(page, "Rename…", "to/");
  await says(page, "This is one transaction");
  await cairn.set("app/later", "4");
  await press(page, "Rename 1 value");
  await told(page, "Renamed 1 value from app/ to to/. app/later was created meanwhile, and stays.");
  await askToRevert(page, "app/", index);
  await says(page, "This is one transaction");
  await cairn.set("app/last", "5");
  await press(page, "Revert 3 changes");
  await told(page, "app/last was written meanwhile, and stays.");
  equal(await contents(cairn), "app/a=1 app/b=1 app/last=5 to/late=3", "the values");
  await close();
});

scenario("dialogs: Undo takes back the write that got no response, and its offer names it", async (browser) => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  const grants = ["app/", "to/"].map((prefix) => ({ access: "write", prefix }));
  const { page, close } = await signedIn(browser, cluster, grants, "#/values?prefix=app/");
  await page.getByText("Your prefixes").waitFor();
  // An error that the client doesn't retry saves waiting for its timeout.
  const lost = { status: 520, json: { status: 520, detail: "The response was lost.", outcome: "unknown" } };
  let is_losing = false;
  await page.route(/\/v1\/(txn|values|revert|copy|rename|sync)\?/, async (route) => {
    const request = route.request();
    if (!is_losing || request.method() === "GET" || request.postDataJSON()?.dry_run) return route.continue();
    await route.fetch();
    return route.fulfill(lost);
  });
  for (const [name, openDialog] of Object.entries(dialogs)) {
    await cairn.deletePrefix("app/");
    const { index } = await fill(cairn, ["app/a", "app/b"]);
    await go(page, "#/values?prefix=app/");
    await page.reload();
    const [action, offer] = await openDialog(page, index);
    is_losing = true;
    await press(page, action);
    await told(page, offer);
    is_losing = false;
    // The import finds its write in the dialog, and the others in the undo.
    if (name === "import") await press(page, "Compare again").then(() => told(page, "Imported 1 value."));
    else await page.keyboard.press("Escape");
    await cairn.set("other", name);
    await undoFromPalette(page, offer, "team");
    equal(await contents(cairn), `app/a=1 app/b=1 other=${name}`, name);
  }
  await close(/401/);
});

scenario("dialogs: a write without a response isn't mistaken for another token's write", async (browser) => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  const { page, close } = await signedIn(browser, cluster, [{ access: "write", prefix: "" }], "#/values?prefix=app/");
  await page.locator(".account").waitFor();
  const others = {
    ticked: () => cairn.set("app/a", "2").then(() => cairn.delete("app/a")),
    copy: () => fill(cairn, ["to/a", "to/b"]),
    folder: () => cairn.deletePrefix("app/"),
  };
  for (const [name, write] of Object.entries(others)) {
    await fill(cairn, ["app/a", "app/b"]);
    await page.reload();
    await page.route(/\/v1\/(txn|copy)\?/, async (route) => {
      if (route.request().postDataJSON().dry_run) return route.continue();
      await write();
      return route.fulfill({ status: 520, json: { status: 520, detail: "The response was lost.", outcome: "unknown" } });
    });
    await press(page, (await dialogs[name](page))[0]);
    await told(page, "unconfirmed");
    await page.unrouteAll();
    await page.keyboard.press("Escape");
    await button(toast(page), "Undo").click();
    await says(page, "The change was not applied");
  }
  await close(/401/);
});

scenario("dialogs: a busy folder can be deleted anyway, but not with a tied value that wasn't shown", async (browser) => {
  const { cairn, page, close } = await begin(browser, ["app/a"], "#/values?prefix=app/");
  await cairn.set("app/lease", "1", { ttl: "10m" });
  await askToDelete(page, "app/a");
  await says(page, "The value is deleted only if");
  await page.keyboard.press("Escape");
  await act(page, "Delete folder…");
  await says(page, "No other values are tied");
  await cairn.set("app/a", "2");
  await press(page, "Delete 2 values");
  await dialog(page).getByLabel("Changed names").getByText("app/a").waitFor();
  await says(page, "No other values are tied");
  // The value is tied after the click, so that no poll of the dialog shows it first.
  await button(page, "Delete anyway").evaluate((element) => element.addEventListener("click", () => {
    const request = new XMLHttpRequest();
    request.open("POST", "/v1/txn", false);
    request.setRequestHeader("Content-Type", "application/json");
    request.send(JSON.stringify({ operations: [{ put: { name: "out", value: "1", lease: "app/lease" } }] }));
  }, { capture: true, once: true }));
  await press(page, "Delete anyway");
  await says(page, "More values have been tied");
  await says(page, /^out$/);
  await page.route(/\/v1\/txn/, (route) => cairn.set("app/a", "3").then(() => route.continue()));
  await press(page, "Delete anyway");
  await told(page, "Deleted 2 values");
  equal(await contents(cairn), "", "the values");
  await close();
});

scenario("dialogs: a copied command does what its dialog shows", async (browser) => {
  const { cairn, index, page, close } = await begin(browser, ["app/a", "app/b", "apple"], "#/values?prefix=app/");
  const all = await contents(cairn);
  await watchCopies(page);
  await askToDelete(page, "app/a");
  await runCopied(page, "Copy as curl");
  equal(await contents(cairn), "app/b=1 apple=1", "ticked values");
  await act(page, "Delete folder…");
  await runCopied(page);
  equal(await contents(cairn), "apple=1", "a folder");
  for (const prefix of ["app/", "app", ""]) {
    await cairn.deletePrefix(prefix || "a");
    await askToRevert(page, prefix, index);
    await says(page, "This is one transaction");
    await runCopied(page);
    equal(await contents(cairn), all, `the revert of "${prefix}"`);
  }
  await go(page, "#/values?prefix=app/");
  await compare(page, "Rename…", "to/");
  const unroute = await routePlanWrites(page, (route) => route.fetch().then(() => route.fulfill({ status: 520 })));
  await press(page, "Rename 2 values");
  await says(page, /check whether/i);
  await unroute();
  await page.keyboard.press("Escape");
  await cairn.set("to/b", "2");
  await button(toast(page), "Undo").click();
  await button(page, "Undo 2 other changes").waitFor();
  await runCopied(page);
  equal(await contents(cairn), "app/a=1 apple=1 to/b=2", "the undo of a write without a response");
  await close();
});

scenario("dialogs: a reader learns first why it can't write, and errors have local times", async (browser) => {
  const cluster = await startCluster(1, true);
  const admin = connect(cluster.base, { token: cluster.token });
  await admin.set("a/x", "1");
  const { index } = await admin.set("b/x", "2");
  const grants = [{ access: "read", prefix: "" }];
  const { page, close } = await signedIn(browser, cluster, grants, "#/values?prefix=a/", { timezoneId: "Asia/Tokyo" });
  await compare(page, "Copy to…", "b/");
  await says(page, "You can still compare.");
  await page.keyboard.press("Escape");
  await go(page, `#/values?prefix=a/&at=${index}`);
  await page.getByText("Your token can't change these values, so you can't revert them.").waitFor();
  await post(cluster, "/v1/cluster/forget", { before: String(index) });
  for (const hash of ["#/values?prefix=a/&at=2020-01-01T00:00:00Z", "#/events?until=2200-01-01T00:00:00Z"]) {
    await go(page, hash);
    await page.reload();
    const text = await page.getByText(/history.* \d{4}-\d\d-\d\d|in the future/i).first().textContent();
    good(/\d{4}-\d\d-\d\d \d\d:\d\d/.test(text) && !/\dZ/.test(text), text);
  }
  await close(/401/);
});

scenario("dialogs: each one writes once although the leader changes, and is undone", async (browser) => {
  const { cluster, cairn, page, close } = await begin(browser, ["other"], "#/values", 3);
  const changeLeader = async () => {
    const { leader } = await until("a leader", () => clusterOf(cluster.base).then((now) => now.leader && now));
    const id = leader === 2 ? 3 : 2;
    const body = JSON.stringify({ id });
    const transfer = () => fetch(`${cluster.base}/v1/cluster/leader`, { method: "POST", headers, body });
    await until("another leader", async () => (await transfer()).ok);
  };
  let is_armed = false;
  // The old leader applies the write, and the new one gets the retry.
  await page.route(/\/v1\/(txn|undo|revert|copy|rename|sync)\?/, async (route) => {
    if (!is_armed || route.request().postDataJSON()?.dry_run !== undefined) return route.continue();
    is_armed = false;
    await route.fetch();
    await changeLeader();
    return route.abort();
  });
  // A copy is sent like a rename, and a revert like each undo.
  const variants = is_long_run ? [] : ["copy", "revert"];
  for (const [name, openDialog] of Object.entries(dialogs).filter(([each]) => !variants.includes(each))) {
    await cairn.deletePrefix("app/");
    const { index } = await fill(cairn, ["app/a", "app/b"]);
    await go(page, "#/values?prefix=app/");
    await page.reload();
    const [action, offer] = await openDialog(page, index);
    await button(dialog(page), action).click({ trial: true });
    await changeLeader();
    is_armed = true;
    await press(page, action);
    await told(page, offer);
    good(!is_armed, `${name} has written`);
    is_armed = true;
    await undoFromPalette(page, offer);
    equal(await contents(cairn), "app/a=1 app/b=1 other=1", name);
  }
  await close(/ERR_FAILED/);
});
