// Stores in the JavaScript client and in the dashboard.
import { connect } from "cairn-client";
import {
  checkAccess,
  choose,
  equal,
  field,
  good,
  is_long_run,
  open,
  panel,
  quickScenario,
  row,
  scenario,
  startCluster,
  toast,
  until,
  watchCopies,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

/** Each store has the value "of-NAME". */
async function addStores(cluster, names) {
  const { base, token } = cluster;
  const admin = connect(base, { token: token ?? undefined });
  const inStore = (store) => connect(base, { token: token ?? undefined, store });
  for (const name of names) await admin.createStore(name);
  for (const name of ["default", ...names]) await inStore(name).set(`of-${name}`, name);
  return { admin, inStore };
}

async function createToken(client, name, grants) {
  const headers = { "Content-Type": "application/json" };
  return (await client.request({ method: "POST", path: "/v1/tokens", headers, body: JSON.stringify({ name, grants }) })).token;
}

async function signIn(page, token) {
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
}

const failure = (call) => call.then(() => "no error", (error) => error.reason ?? error.constructor.name);

scenario("client in Node.js: stores are managed and chosen, and an unknown one is no missing value", async () => {
  const { base } = await startCluster(1);
  const shop = connect(base, { store: "shop" });
  for (const call of [
    () => shop.get("a"),
    () => shop.delete("a"),
    () => shop.watch("a").next(),
    () => shop.elect("a", "me", () => {}),
    () => shop.deleteStore("shop"),
    () => connect(base, { store: "" }).get("a"),
  ]) {
    equal(await failure(call()), "no_such_store", `${call}`);
  }
  equal((await shop.createStore("shop", { maxBytes: 5000 })).maxBytes, 5000, "the quota");
  equal(await failure(shop.createStore("shop")), "store_exists", "a second time");
  await shop.set("a", "1");
  same([(await shop.get("a")).value, await shop.get("b"), await connect(base).get("a")], ["1", null, null], "the values");
  const [first, second] = await shop.listStores();
  same([first.name, second], ["default", { name: "shop", leader: 1, values: 1, bytes: 202, maxBytes: 5000 }], "the list");
  equal((await shop.updateStore("shop", { maxBytes: null })).maxBytes, first.maxBytes, "without a quota");
  for (const call of [() => shop.deleteStore(".."), () => shop.updateStore("shop", {}), () => shop.updateStore("shop", { maxBytes: NaN })]) {
    equal(await failure(call()), "ArgumentError", `${call}`);
  }
  equal(await failure(shop.deleteStore("shop")), "store_not_empty", "without force");
});

scenario("client in Node.js: a watch resumes in replaced stores, and ends with deleted ones", async () => {
  const cluster = await startCluster(1);
  const { admin, inStore } = await addStores(cluster, ["shop"]);
  const shop = inStore("shop");
  const backup = await (await fetch(`${cluster.base}/v1/cluster/backup?store=shop`)).arrayBuffer();
  await shop.set("of-shop", "later");
  const watch = shop.watch("of-shop");
  equal((await watch.next()).value.value, "later", "the current value");

  const upload = "0123456789abcdef";
  equal((await fetch(`${cluster.base}/v1/uploads/${upload}?offset=0`, { method: "PUT", body: backup })).status, 204, "the upload");
  const body = JSON.stringify({ name: "shop", upload, replace: true });
  await admin.request({ method: "POST", path: "/v1/stores", headers: { "Content-Type": "application/json" }, body });
  equal((await watch.next()).value.value, "shop", "the restored value");

  await admin.deleteStore("shop", { force: true });
  equal(await failure(watch.next()), "no_such_store", "the end");
});

quickScenario("the dashboard chooses, creates, limits and deletes stores", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values", { bypassCSP: true });
  await page.getByText("Connected to node 1").waitFor();
  equal(await page.locator("header").getByText(/Stores|default/).count(), 0, "signs of stores before there are any");
  const { admin, inStore } = await addStores(cluster, ["my-shop", "shop"]);
  await row(page, "of-default").click();
  await field(page).fill("unsaved");

  await page.getByRole("button", { name: "Store default" }).click();
  await page.getByRole("link", { name: "my-shop" }).waitFor();
  await checkAccess(page, "the chooser");
  await page.keyboard.type("shop");
  await page.keyboard.press("Enter");
  await page.getByRole("button", { name: "Discard" }).click();
  await row(page, "of-shop").waitFor();
  same([new URL(page.url()).hash, await row(page, "of-default").count(), await panel(page).count()], ["#/values?store=shop", 0, 0], "the page");
  await inStore("shop").set("live", "x");
  await row(page, "live").waitFor();
  const copied = await watchCopies(page);
  await choose(page, "Actions for this list", "Export all values…");
  await page.getByRole("button", { name: "Copy as command" }).click();
  good((await copied()).includes(" --store shop "), await copied());
  await page.keyboard.press("Escape");

  await page.getByRole("link", { name: "Stores" }).click();
  const dialog = page.getByRole("dialog");
  const finish = async (result) => {
    await page.keyboard.press("Enter");
    await toast(page).getByText(result).waitFor();
  };
  await page.getByRole("button", { name: "Create store" }).click();
  await dialog.getByLabel("Name").fill("blog");
  await dialog.getByLabel("Quota (optional)").fill("2KiB");
  await finish("Store created.");
  await page.getByRole("row", { name: /^blog .* 2.0 KiB 0%/ }).waitFor();
  await choose(page, "Actions for store shop", "Change quota…");
  await dialog.getByLabel("New quota").fill("1KiB");
  await finish("Quota changed.");
  await page.getByRole("row", { name: "shop node 1 2 416 B 1.0 KiB 40% never" }).waitFor();
  for (const order of [["shop", "blog"], ["blog", "shop"]]) {
    await page.getByRole("button", { name: "Used" }).click();
    const [first, , , last] = await page.getByRole("rowheader").getByRole("link").allTextContents();
    same([first, last], order, "sorted by use");
  }
  for (const width of is_long_run ? [1280, 861, 390] : [390]) {
    await page.setViewportSize({ width, height: 800 });
    await checkAccess(page, `stores, ${width} pixels wide`);
    good(await page.locator(".stores .panel").evaluate((box) => box.scrollWidth <= box.clientWidth), "all columns fit");
  }

  await choose(page, "Actions for store shop", "Delete…");
  good(await dialog.getByRole("button", { name: "Delete" }).isDisabled(), "deleting needs the name");
  await page.keyboard.type("\nshop");
  await finish("Store deleted.");
  same((await admin.listStores()).map(({ name }) => name), ["blog", "default", "my-shop"], "the stores");
  await page.getByRole("link", { name: "Values" }).click();
  await page.getByRole("link", { name: "Open the store default" }).click();
  await row(page, "of-default").waitFor();
  await close();
});

scenario("the dashboard shows a token of one of several stores only its own", async (browser) => {
  const cluster = await startCluster(1, true);
  const { inStore } = await addStores(cluster, ["blog", "shop"]);
  const token = await createToken(inStore("shop"), "owner", [{ access: "admin" }]);
  const { page, close } = await open(browser, cluster, "#/values?store=default");
  await signIn(page, token);
  await page.getByRole("link", { name: "Open the store shop" }).click();
  await row(page, "of-shop").waitFor();
  await page.goto("about:blank");
  await page.goto(cluster.base);
  await row(page, "of-shop").waitFor();
  equal(new URL(page.url()).hash, "#/values?store=shop", "where a tenant lands");

  const refused = [];
  page.on("response", (response) => response.status() >= 400 && refused.push(response.url()));
  await page.getByTitle("Store shop").waitFor();
  await page.getByRole("link", { name: "Tokens" }).click();
  await row(page, "owner").waitFor();
  await page.getByRole("link", { name: "Clients" }).click();
  await page.getByRole("rowheader", { name: "owner" }).waitFor();
  await page.getByRole("link", { name: "Cluster" }).click();
  await until("the chart shows the store's writes", async () => {
    await inStore("shop").set("busy", "x");
    return /writes [\d.,]*[1-9]/.test(await page.locator(".chart").first().textContent());
  });
  equal(await page.getByText(/^(Stores|Add member…|Memory)$/).count(), 0, "what the token can't use");
  same([refused, await page.locator(".incident").count()], [[], 0], "errors");

  await page.getByRole("link", { name: "Values" }).click();
  await row(page, "of-shop").waitFor();
  const [{ id }] = (await inStore("shop").request({ method: "GET", path: "/v1/tokens" })).tokens;
  await inStore("shop").request({ method: "DELETE", path: `/v1/tokens/${id}` });
  await signIn(page, cluster.token);
  await page.getByRole("link", { name: "Stores" }).waitFor();
  await row(page, "of-default").waitFor();
  equal(await row(page, "of-shop").count(), 0, "values of the earlier token's store");
  await page.getByRole("link", { name: "Clients" }).click();
  await page.getByRole("row", { name: /^of-blog blog / }).getByRole("link").click();
  await row(page, "of-blog").waitFor();
  await close();
});

function sendJson(client, method, path, body) {
  return client.request({ method, path, headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
}

const suspendShop = (admin, suspended) => sendJson(admin, "PATCH", "/v1/stores/shop", { suspended });
const moveStep = (stage, endpoint) => ({ stage, id: "0123456789abcdef", cluster: "fedcba9876543210", endpoint });

async function checkNoAlarm(page) {
  const alarms = page.locator(".incident:not(.waiting), .warn, .trouble, .bad:not(:empty), .dot.broken", { hasNotText: "Not saved yet" });
  same(await alarms.allTextContents(), [], "alarms");
  const text = await page.locator("body").innerText();
  good(!/not ready|unreachable|no quorum|no response|not respond|disconnected/i.test(text), text);
}

scenario("client in Node.js: a suspended store refuses calls, and its watches continue after a resume", async () => {
  const { admin, inStore } = await addStores(await startCluster(1), ["shop"]);
  const shop = inStore("shop");
  const reasons = new Set();
  const watch = shop.watch("of-shop", { onConnection: (error) => void reasons.add(error?.reason) });
  await watch.next();
  const move = moveStep("leaving", "https://b.example");
  await sendJson(admin, "PATCH", "/v1/stores/shop", { move });
  const [, listed] = await admin.listStores();
  same([listed.suspended, listed.move], [true, move], "the list");
  const next = watch.next();
  const calls = [shop.get("a", { timeout: "2s" }), shop.set("a", "1", { timeout: "2s" })];
  same(await Promise.all(calls.map(failure)), ["store_suspended", "store_suspended"], "a read and a write");
  await until("the watch reports the reason", () => reasons.has("store_suspended"));
  await suspendShop(admin, false);
  await shop.set("of-shop", "resumed");
  equal((await next).value.value, "resumed", "the next update");
  await watch.return();
});

scenario("the dashboard shows a suspended store without an alarm, keeps a draft, and recovers", async (browser) => {
  const cluster = await startCluster(3, true);
  const { admin, inStore } = await addStores(cluster, ["shop"]);
  const { page, close } = await open(browser, cluster, "#/values?store=shop&name=of-shop", { bypassCSP: true });
  const notice = page.getByText("The store shop is suspended");
  await signIn(page, cluster.token);
  await field(page).fill("draft");
  await suspendShop(admin, true);
  await notice.waitFor();
  await checkNoAlarm(page);
  await suspendShop(admin, false);
  await inStore("shop").set("later", "x");
  await row(page, "later").waitFor();
  await notice.waitFor({ state: "detached" });
  await page.keyboard.press("Control+s");
  await until("the draft is saved", async () => (await inStore("shop").get("of-shop")).value === "draft");

  await admin.updateStore("shop", { maxBytes: 430 });
  await suspendShop(admin, true);
  await page.getByText("This view returns when the store is resumed.").waitFor();
  await page.reload();
  await page.getByText("cairn store resume shop").waitFor();
  await checkAccess(page, "a suspended store");
  for (const [view, text] of [["Cluster", /^Leads/], ["Stores", /^suspended$/]]) {
    await page.getByRole("link", { name: view }).click();
    await page.getByText(text).waitFor();
    await checkNoAlarm(page);
  }
  await page.getByRole("button", { name: "Store shop", exact: true }).click();
  await page.getByRole("link", { name: "shop suspended" }).waitFor();
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "default" }).click();
  await row(page, "of-default").waitFor();
  await close();
});

scenario("the dashboard shows where a suspended store moves", async (browser) => {
  const cluster = await startCluster(1);
  const { admin } = await addStores(cluster, ["blog", "shop"]);
  const endpoint = "https://cairn-0.cairn.eu-central.b.example:8080";
  for (const [name, move] of [["blog", moveStep("leaving", endpoint)], ["shop", moveStep("leaving", endpoint)], ["shop", moveStep("left", endpoint)]]) {
    await sendJson(admin, "PATCH", `/v1/stores/${name}`, { move });
  }
  const upload = "0123456789abcdef";
  const body = await (await fetch(`${cluster.base}/v1/cluster/backup?store=blog`)).arrayBuffer();
  await fetch(`${cluster.base}/v1/uploads/${upload}?offset=0`, { method: "PUT", body });
  await sendJson(admin, "POST", "/v1/stores", { name: "wiki", upload, keep_tokens: true, move: moveStep("arriving", endpoint) });
  const { page, close } = await open(browser, cluster, "#/stores?store=shop", { bypassCSP: true, viewport: { width: 390, height: 800 } });
  await page.getByText(`The store shop is suspended: moved to ${endpoint}`).waitFor();
  await page.getByRole("link", { name: "wiki" }).waitFor();
  const states = [`moving to ${endpoint}`, `moved to ${endpoint}`, `moving here from ${endpoint}`];
  same(await page.locator(".stores .badge").allTextContents(), states, "the states");
  await checkNoAlarm(page);
  await checkAccess(page, "moving stores");
  await close();
  // Only a restore leaves the endpoint empty.
  const { suspensionText } = await load("stores/all_stores.ts");
  const texts = ["left", "arrived"].map((stage) => suspensionText({ suspended: true, move: moveStep(stage, "") }));
  same(texts, ["moved to another cluster", "suspended"], "other states");
});

scenario("a tenant of a suspended store learns why, and gets in after a resume", async (browser) => {
  const cluster = await startCluster(1, true);
  const { admin, inStore } = await addStores(cluster, ["shop"]);
  const token = await createToken(inStore("shop"), "reader", [{ access: "read", prefix: "of-" }]);
  const { page, close } = await open(browser, cluster);
  // The first time it has only the token, and the second time only the session's cookie.
  for (const enter of [() => signIn(page, token), () => page.reload()]) {
    await suspendShop(admin, true);
    await enter();
    await page.getByText("The store shop is suspended").waitFor();
    await checkNoAlarm(page);
    await suspendShop(admin, false);
    await page.getByTitle("Signed in as reader").waitFor();
    await until("the cookie", async () => (await page.context().cookies()).length > 0);
    await row(page, "shop").waitFor();
  }
  await close();
});

scenario("a suspended store hides no fault of a node", async () => {
  const { isNodeReady } = await load("connection/problems.ts");
  const cluster = { ready: false, suspended: true, leader: 1, members: [], not_ready_reason: "The store is suspended." };
  const faults = [{}, { leader: 0 }, { not_ready_reason: "The disk is stalled." }];
  same(faults.map((fault) => isNodeReady({ ...cluster, ...fault })), [true, false, false], "ready");
});
