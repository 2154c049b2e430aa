// Changes that the node applies in steps, and what it refuses before the first write.
import { connect } from "cairn-client";
import { choose, equal, good, limitOperations, open, routePlanWrites, scenario, startCluster, toast } from "./harness.mjs";
import { same } from "./units.mjs";

const dialog = (page) => page.getByRole("dialog");
const button = (page, name) => dialog(page).getByRole("button", { name, exact: true });
const says = (page, text) => dialog(page).getByText(text).waitFor();
const numbered = (prefix, length, value = "x") =>
  Array.from({ length }, (_, i) => ({ name: `${prefix}${10_000 + i}`, value }));
const putAll = (cairn, values) => cairn.txn(values.map((put) => ({ put })));
const countOf = async (cairn, prefix) => (await cairn.usage(prefix)).values;
const logIndex = async (cairn) => (await cairn.request({ method: "GET", path: "/v1/cluster" })).commit_index;

function offer(page, values) {
  const buffer = Buffer.from(values.map((value) => JSON.stringify(value)).join("\n"));
  return page.getByLabel("File to import").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer });
}

async function compare(page, action, target) {
  await choose(page, "Actions for this list", action);
  await dialog(page).locator("input[list]").fill(target);
  await page.keyboard.press("Enter");
}

/** Clicks Stop before the page gets the response of its second write. Returns a function that counts the writes. */
async function stopAtSecondWrite(page) {
  let writes = 0;
  await routePlanWrites(page, async (route) => {
    const response = await route.fetch();
    if (response.ok() && (writes += 1) === 2) await button(page, "Stop").click();
    await route.fulfill({ response });
  });
  return () => writes;
}

async function signedIn(browser, grants, hash) {
  const cluster = await startCluster(1, true);
  const admin = connect(cluster.base, { token: cluster.token });
  const headers = { "Content-Type": "application/json" };
  const body = JSON.stringify({ name: "team", grants });
  const { token } = await admin.request({ method: "POST", path: "/v1/tokens", headers, body });
  const opened = await open(browser, cluster, hash);
  await opened.page.getByLabel("Access token").fill(token);
  await opened.page.keyboard.press("Enter");
  return { admin, ...opened };
}

scenario("steps: an import stops between two steps, and is finished later", async (browser) => {
  const cluster = await startCluster(1, false, ["--max-value-bytes", "2000"]);
  const cairn = connect(cluster.base);
  const { page, close } = await open(browser, cluster, "#/values");
  await choose(page, "Actions for this list", "Import…");
  // The lease comes after its value, and UTF-16 orders the last two names differently than UTF-8.
  const others = [{ name: "a", value: "1", lease: "z" }, { name: "z", value: "", ttl: "1h" }];
  const values = [...numbered("app/", 300, "x".repeat(1000)), ...others, ...numbered("😀", 60, "x".repeat(1500))];
  await offer(page, [...values, ...numbered("\uff21", 60, "x".repeat(1500))].reverse());
  await says(page, "This takes several transactions");
  const writes = await stopAtSecondWrite(page);
  await button(page, "Import 422 values").click();
  const [, written] = /(\d+) of 422 values were written/.exec(await dialog(page).getByText(/^Stopped/).textContent());
  same([writes(), await countOf(cairn, "")], [2, Number(written)], "writes and values");
  await button(page, "Compare again").click();
  await button(page, `Import ${422 - written} values`).click();
  await toast(page).getByText("Imported 422 values.").waitFor();
  const [tied, lease] = [await cairn.get("a"), await cairn.get("z")];
  same([await countOf(cairn, ""), tied.value, tied.type, tied.lease], [422, "1", undefined, "z"], "the values");
  good(lease.expire, "the lease expires");
  await close(/413/);
});

scenario("steps: an import of several pages writes nothing if its last value has changed", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  const { page, close } = await open(browser, cluster, "#/values");
  await limitOperations(page, 1000);
  await choose(page, "Actions for this list", "Import…");
  await offer(page, numbered("app/", 2500));
  await says(page, "This takes several transactions");
  await cairn.set("app/12499", "somebody else's");
  await button(page, "Import 2,500 values").click();
  await says(page, "app/12499 has changed since the preview. Nothing was written.");
  equal(await countOf(cairn, ""), 1, "values");
  await button(page, "Compare again").click();
  await button(page, "Import 2,499 values").waitFor();
  await cairn.set("app/12499", "isn't imported, and may change");
  await button(page, "Import 2,499 values").click();
  await toast(page).getByText("Imported 2,499 values.").waitFor();
  await close();
});

scenario("steps: a rename stops between two steps, and is finished without the unticked value", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await putAll(cairn, numbered("a/", 50));
  const { page, close } = await open(browser, cluster, "#/values?prefix=a/");
  await limitOperations(page, 20);
  await stopAtSecondWrite(page);
  await compare(page, "Rename…", "b/");
  await page.getByLabel("Move 10001").uncheck();
  await says(page, "This takes several transactions");
  await button(page, "Rename 49 values").click();
  await says(page, "Stopped. 20 of 49 values are done. No value is lost.");
  same([await countOf(cairn, "a/"), await countOf(cairn, "b/")], [30, 20], "after the stop");
  await button(page, "Compare again").click();
  await button(page, "Rename 29 values").click();
  await toast(page).getByText("Renamed 49 values from a/ to b/.").waitFor();
  same([(await cairn.get("a/10001")).value, await countOf(cairn, "b/")], ["x", 49], "at the end");
  await close();
});

scenario("steps: a quota refuses an import and a copy before any write, but not a part that fits", async (browser) => {
  const grants = [{ access: "write", prefix: "app/", max_bytes: 6000 }];
  const { admin, page, close } = await signedIn(browser, grants, "#/values?prefix=app/a/");
  await putAll(admin, numbered("app/a/", 3, "x".repeat(1000)));
  const before = await logIndex(admin);
  await choose(page, "Actions for this list", "Import…");
  await offer(page, numbered("app/a/new-", 2, "x".repeat(1000)));
  await says(page, 'allows at most 6000 bytes under "app/"');
  good(await button(page, "Import 2 values").isDisabled(), "the import is possible");
  await button(page, "Cancel").click();
  await compare(page, "Copy to…", "app/b/");
  await page.getByLabel("Copy 10000").uncheck();
  await says(page, 'allows at most 6000 bytes under "app/"');
  good(await button(page, "Copy 2 values").isDisabled(), "the copy is possible");
  equal(await logIndex(admin), before, "the log index");
  await page.getByLabel("Copy 10001").uncheck();
  await button(page, "Copy 1 value").click();
  await toast(page).getByText("Copied 1 value").waitFor();
  await close(/401/);
});

scenario("steps: missing rights refuse an import and a copy before any write, but not an allowed part", async (browser) => {
  const grants = [{ access: "read", prefix: "app/" }, { access: "write", prefix: "app/b/own" }];
  const { admin, page, close } = await signedIn(browser, grants, "#/values?prefix=app/b/");
  await putAll(admin, [{ name: "app/a/own", value: "1" }, { name: "app/a/theirs", value: "2" }]);
  const before = await logIndex(admin);
  await choose(page, "Actions for this list", "Import…");
  await offer(page, [{ name: "app/b/own", value: "1" }, { name: "app/b/theirs", value: "2" }]);
  await says(page, `Line 2: Your token doesn't allow writing "app/b/theirs".`);
  good(await button(page, "Import 2 values").isDisabled(), "the import is possible");
  await button(page, "Cancel").click();
  await page.evaluate(() => (location.hash = "#/values?prefix=app/a/"));
  await page.locator('.crumbs [aria-current][href*="prefix=app/a/"]').waitFor();
  await compare(page, "Copy to…", "app/b/");
  await says(page, `Your token doesn't allow writing "app/b/theirs".`);
  good(await button(page, "Copy 2 values").isDisabled(), "the copy is possible");
  equal(await logIndex(admin), before, "the log index");
  await page.getByLabel("Copy theirs").uncheck();
  await button(page, "Copy 1 value").click();
  await toast(page).getByText("Copied 1 value").waitFor();
  await close(/401/);
});

scenario("steps: a token imports its own names, although it can't read their whole folder", async (browser) => {
  const grants = [{ access: "write", prefix: "app/db-" }];
  const { admin, page, close } = await signedIn(browser, grants, "#/values?prefix=app/db-");
  await choose(page, "Actions for this list", "Import…");
  await offer(page, numbered("app/db-", 2));
  await button(page, "Import 2 values").or(dialog(page).locator(".task-result.bad")).waitFor();
  equal(await dialog(page).locator(".task-result").textContent(), "", "the error");
  await button(page, "Import 2 values").click();
  await toast(page).getByText("Imported 2 values.").waitFor();
  equal(await countOf(admin, ""), 2, "values");
  await close(/401/);
});

scenario("steps: an import of several pages skips a value whose lease doesn't exist", async (browser) => {
  const { page, close } = await open(browser, await startCluster(1), "#/values");
  await choose(page, "Actions for this list", "Import…");
  await offer(page, [{ name: "app/0", value: "x", lease: "app/gone" }, ...numbered("app/", 1500)]);
  const action = dialog(page).getByRole("button", { name: /^Import \d/ });
  equal(await action.textContent(), "Import 1,500 values", "the button");
  await says(page, "would be tied to a lease that doesn't exist");
  await action.click();
  await toast(page).getByText("Imported 1,500 values.").waitFor();
  await close();
});
