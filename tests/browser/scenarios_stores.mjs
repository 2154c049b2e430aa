// Stores in the JavaScript client and in the dashboard.
import { connect } from "cairn-client";
import { checkAccess, choose, equal, good, is_long_run, open, panel, quickScenario, row, scenario, startCluster, toast, until, watchCopies } from "./harness.mjs";
import { same } from "./units.mjs";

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
  await page.locator("textarea").fill("unsaved");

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
