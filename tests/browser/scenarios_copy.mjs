// Copying, comparing and renaming values and folders.
import { connect } from "cairn-client";
import { checkAccess, choose, equal, good, limitOperations, open, panel, quickScenario, routePlanWrites, row, scenario, startCluster, toast, until, writeAll } from "./harness.mjs";
import { load, same } from "./units.mjs";

async function fill(client, values) {
  const puts = Object.entries(values).map(([name, value]) => ({ put: { name, value } }));
  for (let i = 0; i < puts.length; i += 128) await client.txn(puts.slice(i, i + 128));
}

async function contents(client, prefix = "") {
  const values = {};
  for await (const { name, value } of client.list(prefix)) values[name] = typeof value === "string" ? value : [...value];
  return values;
}

const dialog = (page) => page.getByRole("dialog");
const press = (page, name) => dialog(page).getByRole("button", { name, exact: true }).click();
const says = (page, text) => dialog(page).getByText(text).waitFor();
const tickAll = (page) => page.getByLabel(/^All (new and changed values|values of the source)$/).check();
const numbered = (prefix, length) => Object.fromEntries(Array.from({ length }, (_, i) => [`${prefix}${1000 + i}`, `${i}`]));

async function compareWith(page, target) {
  await dialog(page).locator("input[list]").fill(target);
  await page.keyboard.press("Enter");
}

async function begin(page, action, target, menu = "Actions for this list") {
  await choose(page, menu, action);
  await compareWith(page, target);
}

/** An undo in several transactions needs a click on its `action`. */
async function undo(page, action) {
  await toast(page).getByRole("button", { name: "Undo" }).click();
  if (action) await writeAll(page, action);
  await toast(page).getByText(/^Undid/).waitFor();
}

async function prepare(browser, values, hash, options) {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await fill(client, values);
  return { client, ...(await open(browser, cluster, hash, options)) };
}

quickScenario("copy: a folder is compared, what is ticked is applied, and one undo takes it back", async (browser) => {
  const stage = { "stage/same": "1", "stage/host": "db-2", "stage/empty": "", "stage/password": "hunter2", "stage/url": "redis://u:hunter3@b", "stage/kept": "new", "stage2/x": "" };
  const prod = { "prod/same": "1", "prod/host": "db-1", "prod/password": "hunter1", "prod/url": "redis://u:hunter4@a", "prod/kept": "old", "prod/old": "x", "prod/older": "y" };
  const { client, page, close } = await prepare(browser, { ...stage, ...prod, "stage/\udcff": new Uint8Array([0, 255]) }, "#/values?prefix=stage/", { bypassCSP: true });
  await client.set("stage/offer", "sale", { ttl: "1h" });
  await client.set("stage/lock", "me", { ttl: "4m", create: true });
  await client.set("stage/lease", "");
  await client.set("stage/tied", "", { lease: "stage/lease" });
  const before = await contents(client);
  await begin(page, "Copy to…", "prod");
  await says(page, "This is one transaction");
  same(await page.locator(".preview-counts button").allTextContents(), ["4 changed", "4 new", "2 only there", "2 left alone", "1 equal"], "counts");
  for (const name of ["password", "url"]) await page.locator(".copy-row .preview-name").getByText(name).click();
  await says(page, "Passwords are hidden.");
  good(!(await dialog(page).innerHTML()).includes("hunter"), "no password is shown");
  await checkAccess(page, "the comparison");
  await tickAll(page);
  await page.getByLabel("Copy kept").uncheck();
  await page.getByLabel("Delete old", { exact: true }).check();
  const began_ms = Date.now();
  await press(page, "Copy 7 values, delete 1");
  await toast(page).getByText("Copied 7 values from stage/ to prod/. Deleted 1 value in prod/.").waitFor();
  const wanted = { empty: "", host: "db-2", kept: "old", offer: "sale", older: "y", password: "hunter2", same: "1", tied: "", url: "redis://u:hunter3@b", "\udcff": [0, 255] };
  same(Object.entries(await contents(client, "prod/")), Object.entries(wanted).map(([name, value]) => [`prod/${name}`, value]), "the target");
  const [original, copy] = await Promise.all(["stage/offer", "prod/offer"].map(async (name) => Date.parse((await client.get(name)).expire)));
  // The page knows the cluster's clock to 1.5 s.
  good(Math.abs(copy - original) <= Date.now() - began_ms + 1500, `the copy expires ${copy - original} ms later`);
  await undo(page);
  same(await contents(client), before, "after the undo");
  await close();
});

scenario("copy: nothing is written if either side changed after the preview", async (browser) => {
  const { client, page, close } = await prepare(browser, { "a/x": "1", "a/y": "2", "a/z": "3", "b/x": "0" }, "#/values?prefix=a/");
  await begin(page, "Rename…", "a/inner");
  await says(page, "a/inner/ is inside a/.");
  await compareWith(page, "b/");
  await page.getByLabel("Move z").uncheck();
  const changes = [
    ["a/x", () => client.set("a/x", "4")],
    ["b/x", () => client.set("b/x", "5")],
    ["b/y", () => client.set("b/y", "2")],
    ["a/y", () => client.set("tied", "", { lease: "a/y" })],
  ];
  for (const [name, change] of changes) {
    await says(page, "This is one transaction");
    await page.getByLabel("Move x").check();
    await change();
    const before = await contents(client);
    await press(page, "Rename 2 values");
    await says(page, `${name} has changed since the preview. Nothing was written.`);
    same(await contents(client), before, name);
    await press(page, "Compare again");
  }
  await press(page, "Rename 1 value");
  await toast(page).getByText("Renamed 1 value").waitFor();
  same(await contents(client), { "a/y": "2", "a/z": "3", "b/x": "4", "b/y": "2", tied: "" }, "what was left alone or unticked stays");
  await client.set("b/x", "6");
  await toast(page).getByRole("button", { name: "Undo" }).click();
  await says(page, "b/x has changed since. Undo never overwrites a newer change.");
  equal(await client.get("a/x"), null, "nothing is undone unasked");
  await close();
});

scenario("copy: the page follows a renamed value, whose expiry survives an undo after a reload", async (browser) => {
  const { client, page, close } = await prepare(browser, {}, "#/values?prefix=app/&name=app/tiemout");
  await client.set("app/tiemout", "5", { ttl: "1h" });
  await row(page, "app/tiemout").waitFor();
  await panel(page).getByText(/^index \d+$/).waitFor();
  await begin(page, "Rename…", "web/timeout", "Actions for this value");
  await press(page, "Rename 1 value");
  await panel(page, "web/timeout").waitFor();
  await row(page, "web/timeout").waitFor();
  same(await contents(client), { "web/timeout": "5" }, "renamed");
  await page.reload();
  await panel(page, "web/timeout").waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("undo");
  await page.getByRole("option", { name: /Undo/ }).click();
  await panel(page, "app/tiemout").waitFor();
  same(await contents(client), { "app/tiemout": "5" }, "undone");
  good((await client.get("app/tiemout")).expire, "it still expires");
  await close(/404/);
});

scenario("copy: a rename in several transactions survives a lost response and a refusal", async (browser) => {
  const values = numbered("old/", 150);
  const { client, page, close } = await prepare(browser, values, "#/values?prefix=old/");
  let writes = 0;
  await limitOperations(page);
  await routePlanWrites(page, async (route) => {
    writes += 1;
    if (writes === 1) return route.fetch().then(() => route.abort());
    if (writes !== 3) return route.continue();
    return route.fulfill({ status: 507, json: { status: 507, detail: "The store is full.", code: "QUOTA_EXCEEDED", outcome: "not_applied" } });
  });
  await begin(page, "Rename…", "new/");
  await says(page, "This takes several transactions");
  await press(page, "Rename 150 values");
  await says(page, "64 of 150 values are done.");
  same(Object.values(await contents(client)), Object.values(values), "each value exists once");
  await press(page, "Compare again");
  await press(page, "Rename 86 values");
  await toast(page).getByText("Renamed 150 values from old/ to new/.").waitFor();
  await row(page, "new/1000").waitFor();
  await undo(page, "Undo 300 changes");
  same(await contents(client), values, "after one undo");
  await row(page, "old/1000").waitFor();
  await close(/507|ERR_FAILED/);
});

scenario("copy: a TTL that comes halfway stops it, and one undo takes back what was written twice", async (browser) => {
  const { client, page, close } = await prepare(browser, { ...numbered("a/", 70), "b/1000": "old", "b/only": "stays" }, "#/values?prefix=a/");
  let writes = 0;
  await limitOperations(page, 64);
  await routePlanWrites(page, async (route) => {
    if ((writes += 1) === 1) await client.renew("a/1069", "1h", (await client.get("a/1069")).index);
    await route.continue();
  });
  await begin(page, "Copy to…", "b/");
  for (const action of ["uncheck", "check"]) await page.getByLabel("All new and changed values")[action]();
  equal(await page.getByLabel("Delete only").isChecked(), false, "a deletion is ticked");
  await press(page, "Copy 70 values");
  await says(page, "a/1069 has changed since the preview. 64 of 70 values are done.");
  await fill(client, { "a/1000": "newer", "a/1001": "newer" });
  await press(page, "Compare again");
  await says(page, "2 changed values will stay as they are.");
  await tickAll(page);
  await press(page, "Copy 8 values");
  await dialog(page).waitFor({ state: "detached" });
  await undo(page, "Undo 70 changes");
  same(await contents(client, "b/"), { "b/1000": "old", "b/only": "stays" }, "after one undo");
  await close();
});

scenario("copy: a password at the end of a long value stays hidden", async (browser) => {
  const file = (password) => `${"# comment\n".repeat(7000)}password=${password}\n`;
  const { page, close } = await prepare(browser, { "a/file": file("hunter2"), "b/file": file("hunter1") }, "#/values?prefix=a/");
  await begin(page, "Copy to…", "b/");
  await page.locator(".copy-row .preview-name").click();
  await page.locator(".copy-row details > :not(summary)").first().waitFor();
  good(!(await dialog(page).textContent()).includes("hunter"), "no password is shown");
  await press(page, "Show b/file");
  await says(page, "hunter2");
  await close();
});

scenario("copy: a password in UTF-16 stays hidden", async (browser) => {
  const file = () => Buffer.from('\ufeff<add key="password" value="hunter2"/>', "utf16le");
  const { page, close } = await prepare(browser, { "a/little": file(), "a/big": file().swap16() }, "#/values?prefix=a/");
  await begin(page, "Copy to…", "b/");
  for (const name of ["little", "big"]) await page.locator(".copy-row .preview-name").getByText(name).click();
  await page.locator(".copy-row details > :not(summary)").nth(1).waitFor();
  good(!(await dialog(page).textContent()).includes("hunter"), "no password is shown");
  await press(page, "Show b/big");
  await says(page, "hunter2");
  await close();
});

scenario("copy: one undo takes back a second attempt that got no response", async (browser) => {
  const { client, page, close } = await prepare(browser, { ...numbered("a/", 70), "b/1000": "old" }, "#/values?prefix=a/");
  let writes = 0;
  await limitOperations(page, 64);
  const unroute = await routePlanWrites(page, async (route) => {
    const response = await route.fetch();
    if ((writes += 1) > 1) return route.abort();
    await fill(client, { "a/1000": "newer", "a/1069": "newer" });
    return route.fulfill({ response });
  });
  await begin(page, "Copy to…", "b/");
  await tickAll(page);
  for (const name of ["Copy 70 values", "Compare again"]) await press(page, name);
  await says(page, "1 changed value will stay as it is.");
  await tickAll(page);
  await press(page, "Copy 7 values");
  await says(page, /check whether .* applied/i);
  await unroute();
  await page.keyboard.press("Escape");
  await undo(page, "Undo 70 changes");
  await toast(page).getByText("Undid 70 changes").waitFor();
  same(await contents(client, "b/"), { "b/1000": "old" }, "after one undo");
  await close(/ERR_FAILED/);
});

scenario("copy: a step without a response is found later, also if it moved values onto equal ones", async (browser) => {
  const values = { ...numbered("a/", 30), ...numbered("b/", 20) };
  const { client, page, close } = await prepare(browser, values, "#/values?prefix=a/");
  let writes = 0;
  await limitOperations(page, 10);
  const unroute = await routePlanWrites(page, (route) => ((writes += 1) > 1 ? route.fetch().then(() => route.abort()) : route.continue()));
  await begin(page, "Rename…", "b/");
  await press(page, "Rename 30 values");
  await says(page, /check whether .* applied\. At least \d+ of 30 values are done/i);
  await unroute();
  await press(page, "Compare again");
  await press(page, /^Rename \d+ values$/);
  await toast(page).getByText("Renamed 30 values from a/ to b/.").waitFor();
  await undo(page, /^Undo \d+ changes$/);
  same(await contents(client), values, "after one undo");
  await close(/ERR_FAILED/);
});

scenario("copy: an undo that stops halfway can be finished", async (browser) => {
  const { client, page, close } = await prepare(browser, numbered("a/", 70), "#/values?prefix=a/");
  await limitOperations(page);
  await begin(page, "Rename…", "b/");
  await press(page, "Rename 70 values");
  await dialog(page).waitFor({ state: "detached" });
  let writes = 0;
  await routePlanWrites(page, (route) => {
    if ((writes += 1) !== 2) return route.continue();
    return route.fulfill({ status: 507, json: { status: 507, detail: "The store is full.", code: "QUOTA_EXCEEDED", outcome: "not_applied" } });
  });
  await toast(page).getByRole("button", { name: "Undo" }).click();
  await writeAll(page, "Undo 140 changes");
  await says(page, "Changed 128 of 140 values. To finish, compare again.");
  await press(page, "Compare again");
  await press(page, "Undo 12 changes");
  await toast(page).getByText("Undid 140 changes").waitFor();
  same(await contents(client), numbered("a/", 70), "after the second undo");
  await close(/507/);
});

scenario("copy: a secret stays hidden if only one of its names suggests it", async (browser) => {
  const { page, close } = await prepare(browser, { "secrets/a": "hunter1", "plain/b": "hunter2" }, "#/values?prefix=plain/");
  await begin(page, "Copy to…", "secrets/");
  await says(page, "This is one transaction");
  good(!(await dialog(page).textContent()).includes("hunter"), "no password is shown");
  await close();
});

scenario("copy: a rename without any response says so, and finds out later", async (browser) => {
  const { client, page, close } = await prepare(browser, { "old/x": "1" }, "#/values?prefix=old/");
  const unroute = await routePlanWrites(page, (route) => route.fetch().then(() => route.abort()));
  await begin(page, "Rename…", "new/");
  await press(page, "Rename 1 value");
  await says(page, /check whether .* applied\. No value is lost\./i);
  await unroute();
  await press(page, "Compare again");
  await toast(page).getByText("Renamed 1 value from old/ to new/.").waitFor();
  await row(page, "new/x").waitFor();
  await undo(page, "Undo 2 changes");
  same(await contents(client), { "old/x": "1" }, "after the undo");
  await close(/ERR_FAILED/);
});

scenario("copy: rights and quotas are explained first, in another store", async (browser) => {
  const cluster = await startCluster(1, true);
  await connect(cluster.base, { token: cluster.token }).createStore("shop");
  const client = connect(cluster.base, { token: cluster.token, store: "shop" });
  await fill(client, { "team/a/big": "x".repeat(3000) });
  const grants = [{ access: "read", prefix: "prod/" }, { access: "write", prefix: "team/", max_bytes: 4000 }];
  const { token } = await client.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ name: "team", grants }) });
  const { page, close } = await open(browser, cluster, "#/values?prefix=team/a/&store=shop");
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  await row(page, "team/a/big").waitFor();
  await begin(page, "Copy to…", "other/");
  await says(page, "You have no right to read other/");
  await says(page, "store shop");
  for (const [target, text] of [["prod/", `Your token doesn't allow writing "prod/big". You can still compare.`], ["team/b/", 'allows at most 4000 bytes under "team/"']]) {
    await compareWith(page, target);
    await says(page, text);
    good(await dialog(page).getByRole("button", { name: "Copy 1 value" }).isDisabled(), target);
  }
  await press(page, "Cancel");
  await begin(page, "Rename…", "team/b/");
  await press(page, "Rename 1 value");
  await until("the rename, which frees what it takes", async () => Object.keys(await contents(client)).join() === "team/b/big");
  await close(/401/);
});

scenario("copy: a folder moves up, without the value that would land inside it again", async (browser) => {
  const { client, page, close } = await prepare(browser, { "a/b/x": "1", "a/b/b/x": "2", "a/b/same": "3", "a/same": "3" }, "#/values?prefix=a/b/");
  await begin(page, "Rename…", "a/");
  await says(page, "1 value will stay in a/b/.");
  same(await page.locator(".preview-counts button").allTextContents(), ["1 new", "1 left alone", "1 equal"], "counts");
  await press(page, "Rename 2 values");
  await toast(page).getByText("Renamed 2 values").waitFor();
  same(await contents(client), { "a/b/b/x": "2", "a/same": "3", "a/x": "1" }, "renamed");
  await close();
});

scenario("copy: a value whose name ends with a slash is copied alone", async (browser) => {
  const { client, page, close } = await prepare(browser, { "a/": "1", "a/x": "2" }, "#/values?name=a/");
  await panel(page).getByText(/^index \d+$/).waitFor();
  await begin(page, "Copy to…", "b/", "Actions for this value");
  await press(page, "Copy 1 value");
  await dialog(page).waitFor({ state: "detached" });
  same(await contents(client, "b/"), { "b/": "1" }, "the target");
  await close();
});

scenario("copy: what the node refuses as one transaction takes steps, after another click", async (browser) => {
  const { client, page, close } = await prepare(browser, numbered("a/", 8), "#/values?prefix=a/");
  const refusal = { status: 409, json: { status: 409, code: "CONFLICT", reason: "too_many_changes", outcome: "not_applied" } };
  await routePlanWrites(page, (route) => (route.request().postDataJSON().steps ? route.continue() : route.fulfill(refusal)));
  await begin(page, "Rename…", "b/");
  await press(page, "Rename 8 values");
  await says(page, "This is too much for one transaction. Nothing was written.");
  await says(page, "This takes several transactions");
  await client.set("a/1007", "newer");
  await press(page, "Rename 8 values");
  await says(page, "changed since the preview. Nothing was written.");
  await client.set("a/1007", "7");
  for (const name of ["Compare again", "Rename 8 values"]) await press(page, name);
  await says(page, "This takes several transactions");
  await press(page, "Rename 8 values");
  await toast(page).getByText("Renamed 8 values").waitFor();
  same(await contents(client), numbered("b/", 8), "renamed");
  await close(/409/);
});

scenario("unit: the target of a copy, as it is typed", async () => {
  const { targetOf } = await load("folders/comparison.ts");
  same([targetOf("app2", "app/", true), targetOf("b/", "a/x", false), targetOf("b/x␊\\xff", "a/x\n\udcff", false)], ["app2/", "b/x", "b/x\n\udcff"], "targets");
});
