// Finding values, whatever there are, and doing something with several of them.
import { readFile } from "node:fs/promises";
import {
  ask,
  choose,
  clusterOf,
  equal,
  field,
  good,
  longScenario,
  open,
  panel,
  put,
  row,
  scenario,
  startCluster,
  until,
  watchCopies,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const operations_max = 128;

/** Values "many/00000" and so on. */
async function putMany(base, count) {
  for (let from = 0; from < count; from += operations_max) {
    const operations = Array.from({ length: Math.min(operations_max, count - from) }, (_, i) => ({
      put: { name: `many/${String(from + i).padStart(5, "0")}`, value: `value ${from + i}` },
    }));
    const body = JSON.stringify({ operations });
    const answer = await fetch(`${base}/v1/txn`, { method: "POST", headers: { "Content-Type": "application/json" }, body });
    good(answer.ok, `transaction: ${answer.status}`);
  }
}

scenario("unit: places and several values", async () => {
  const { crumbsOf, exportLine, formatPlace, matchingItems, parsePlace, partsOf } = await load(
    "base/place.ts",
    "parts/feed_view.tsx",
    "parts/marks.tsx",
    "parts/parts_of.ts",
    "shell/palette_items.ts",
  );
  const place = { view: "values", prefix: "app/", search: "a b", hidden: "", only: "", at: "", since: "", until: "", by: "", name: "app/x?y", version: 7 };
  equal(formatPlace(place), "#/values?prefix=app/&search=a+b&name=app/x%3Fy&version=7", "an address");
  same(parsePlace(formatPlace(place)), place, "and back");
  same(crumbsOf("app/web/po").map(({ prefix, text }) => [prefix, text]), [["app/", "app"], ["app/web/", "web"], ["app/web/po", "po…"]], "folders");
  same(partsOf([1, 2, 3], 2), [[1, 2], [3]], "parts");
  equal(exportLine({ name: "a", value: new Uint8Array([1]), index: 3 }), '{"name":"a","value_base64":"AQ==","index":3}\n', "a line");
  const item = (label, detail) => ({ kind: "node", label, detail });
  same(matchingItems([item("Node 1", "leader"), item("Node 2", "voter")], "lead node").map(({ label }) => label), ["Node 1"], "found");
});

scenario("values: without a quorum the list and the search are complete", async (browser) => {
  const cluster = await startCluster();
  const count = 12_000;
  await putMany(cluster.base, count);
  await until("all of them at node 1", async () => {
    const { values } = await (await fetch(`${cluster.base}/v1/values?prefix=many/11999&consistency=local`)).json();
    return values.length === 1;
  });
  for (const node of [2, 3]) await ask({ do: "kill", node });
  await until("no leader", async () => (await clusterOf(cluster.base)).leader === 0);
  const { page, close } = await open(browser, cluster, "#/values?prefix=many/");
  const list = page.getByRole("treegrid", { name: "Values" });
  await until("the last value", async () => {
    await list.press("End");
    return (await row(page, "many/11999").count()) === 1;
  });
  await page.getByText("No quorum · as node 1 has it, maybe out of date · 12,000 values").waitFor();
  await page.getByLabel("Search").fill("VALUE 11998");
  await row(page, "many/11998").click();
  await field(panel(page, "many/11998")).waitFor();
  await close();
});

scenario("values: the first of 20,000 are there at once, and the node finds the others", async (browser) => {
  const cluster = await startCluster(1);
  await putMany(cluster.base, 20_000);
  const { page, close } = await open(browser, cluster, "#/values");
  let bytes = 0;
  page.on("response", async (response) => {
    // On a busy machine, the page's own scripts are still arriving.
    if (!new URL(response.url()).pathname.startsWith("/v1/")) return;
    const body = await response.body().catch(() => "");
    bytes += body.length;
  });
  const began = Date.now();
  await row(page, "many/").click();
  await row(page, "many/00000").waitFor();
  const shown_ms = Date.now() - began;
  await page.locator(".list-foot", { hasText: "20,000 values" }).waitFor();
  good(bytes < 200_000, `${bytes} bytes for the first rows`);
  const searched = Date.now();
  await page.getByLabel("Search").fill("19999 many");
  await row(page, "many/19999").waitFor();
  console.log(`    the first row after ${shown_ms} ms, one of 20,000 found after ${Date.now() - searched} ms`);
  // The list stays live, and says what is no longer found.
  await put(cluster.base, "many/new", "also 19999");
  await row(page, "many/new").waitFor();
  await put(cluster.base, "many/new", "nothing");
  await row(page, "many/new").waitFor({ state: "detached" });
  await page.reload();
  await row(page, "many/19999").waitFor();
  equal(await page.getByLabel("Search").inputValue(), "19999 many", "the search is in the address");
  await close();
});

scenario("values: several are copied, exported and deleted together", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["a", "b", "c", "d"]) await put(cluster.base, `s/${name}`, name);
  const { page, close } = await open(browser, cluster, "#/values?prefix=s/");
  await row(page, "s/a").click({ modifiers: ["Control"] });
  await row(page, "s/c").click({ modifiers: ["Shift"] });
  await page.getByText("3 values selected").waitFor();
  await row(page, "s/b").getByRole("checkbox").uncheck();
  const copied = await watchCopies(page);
  await button(page, "Copy as curl").click();
  await until("two lines", async () => /\/s\/a\?store=default'\ncurl .*\/s\/c\?store=default'$/.test(await copied()));
  const downloading = page.waitForEvent("download");
  await button(page, "Export").click();
  const file = await readFile(await (await downloading).path(), "utf8");
  same(file.trim().split("\n").map((line) => JSON.parse(line).value), ["a", "c"], "exported");
  await button(page, "Delete…").click();
  await button(page, "Delete").click();
  await page.getByText("2 values deleted.").waitFor();
  await row(page, "s/c").waitFor({ state: "detached" });
  equal(await page.locator(".virtual-row").count(), 2, "the others");
  await close();
});

scenario("values: Ctrl+K finds a name, an action and a node", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "app/web/port", "8080");
  const { page, close } = await open(browser, cluster);
  await page.locator(".card").nth(2).waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("port web");
  await page.getByRole("option", { name: "app/web/port" }).waitFor();
  await page.keyboard.press("Enter");
  await panel(page, "app/web/port").waitFor();
  equal(page.url(), `${cluster.base}/#/values?prefix=app/web/&name=app/web/port`, "the address");
  await page.keyboard.press("Control+k");
  await page.keyboard.type("create v");
  await page.keyboard.press("Enter");
  await panel(page, "Create value").waitFor();
  await page.keyboard.press("Escape");
  await page.keyboard.press("Control+k");
  await page.keyboard.type("node 2");
  await page.getByRole("option", { name: /^Node 2/ }).click();
  await page.locator(".card").nth(2).waitFor();
  await close();
});

scenario("values: Ctrl+K loses no key, however slowly the page is drawn", async (browser) => {
  const { page, close } = await open(browser, await startCluster(1));
  await page.locator(".card").waitFor();
  await page.evaluate(() => (window.requestAnimationFrame = (draw) => setTimeout(draw, 200)));
  await page.keyboard.press("Control+k");
  await page.keyboard.type("port");
  equal(await page.getByRole("combobox").inputValue(), "port", "what was typed");
  await close();
});

scenario("values: Ctrl+K puts the focus in the value that it opens", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["app/first", "web/second"]) await put(cluster.base, name, "text");
  const png = "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";
  await put(cluster.base, "logo.png", undefined, { value_base64: png });
  const { page, close } = await open(browser, cluster);
  const find = async (name) => {
    await page.getByRole("button", { name: "Find anything" }).click();
    await page.keyboard.type(name);
    await page.getByRole("option", { name }).waitFor();
    await page.keyboard.press("Enter");
  };
  // From another view, from another value, and with the value already open.
  for (const name of ["app/first", "web/second", "web/second"]) {
    await find(name);
    await panel(page, name).locator(".cm-content:focus").waitFor();
  }
  await page.keyboard.type("draft");
  await find("logo.png");
  await page.getByRole("button", { name: "Discard" }).click();
  await panel(page, "logo.png").locator(":focus").waitFor();
  await close();
});
