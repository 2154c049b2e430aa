// Folders that open in place, and small folders that are shown whole.
import { connect } from "cairn-client";
import { checkAccess, equal, folderRow, good, open, panel, quickScenario, row, scenario, startCluster, until } from "./harness.mjs";
import { same } from "./units.mjs";

const phone = { viewport: { width: 390, height: 760 }, hasTouch: true, isMobile: true, bypassCSP: true };
const button = (page, name) => page.getByRole("button", { name, exact: true });
const numbered = (prefix, count) => Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(5, "0")}`);

async function putAll(client, names) {
  let written;
  for (let from = 0; from < names.length; from += 128) {
    written = await client.txn(names.slice(from, from + 128).map((name) => ({ put: { name, value: `of ${name}` } })));
  }
  return written.index;
}

/** Each row is its level, "+" or "-" for a closed or an open folder, and its name. */
function shows(page, ...expected) {
  const describe = (rows) =>
    rows.map((own) => `${own.ariaLevel}${{ true: "-", false: "+" }[own.ariaExpanded] ?? " "}${own.querySelector(".cell-name").title}`);
  return until("the rows", async () => {
    same(await page.locator(".virtual-row").evaluateAll(describe), expected, "rows");
    return true;
  });
}

async function press(page, keys, selected) {
  for (const key of keys) await page.keyboard.press(key);
  await page.locator(`.virtual-row.at .cell-name[title="${selected}"]`).waitFor();
}

/** The requests for lists and sizes from now on. */
function watchReads(page) {
  const reads = [];
  page.on("request", (request) => {
    const { pathname, searchParams } = new URL(request.url());
    if (/^\/v1\/(values|usage)$/.test(pathname)) reads.push(`${pathname.slice(4)} ${searchParams.get("prefix") ?? ""}`);
  });
  return reads;
}

quickScenario("tree: a small folder is shown whole, stays live, and works by keyboard", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await putAll(client, ["app/db/", "app/db/pool/max", "app/name"]);
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/", { bypassCSP: true });
  await shows(page, "1-app/db/", "2 app/db/", "2-app/db/pool/", "3 app/db/pool/max", "1 app/name");
  await checkAccess(page, "a tree");
  await client.txn([{ put: { name: "app/log/level", value: "info" } }, { put: { name: "app/db/pool/max", value: "twenty" } }]);
  await row(page, "twenty").waitFor();
  await client.delete("app/name");
  await shows(page, "1-app/db/", "2 app/db/", "2-app/db/pool/", "3 app/db/pool/max", "1-app/log/", "2 app/log/level");

  await page.getByRole("treegrid").focus();
  await press(page, ["ArrowRight", "ArrowDown", "ArrowRight"], "app/db/pool/max");
  await press(page, ["ArrowLeft"], "app/db/pool/");
  await press(page, ["ArrowLeft"], "app/db/pool/");
  await shows(page, "1-app/db/", "2 app/db/", "2+app/db/pool/", "1-app/log/", "2 app/log/level");
  await press(page, ["ArrowLeft", "Space"], "app/db/");
  await shows(page, "1+app/db/", "1-app/log/", "2 app/log/level");
  await press(page, ["End", "Enter"], "app/log/level");
  await panel(page, "app/log/level").waitFor();
  await page.keyboard.press("Escape");
  await folderRow(page, "app/db/").click();
  await shows(page, "1 app/db/", "1+app/db/pool/");
  await close();
});

scenario("tree: beside many names, only open folders are read, page by page", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await putAll(client, ["app/db/host", ...numbered("many/", 3000), "zone"]);
  const { page, close } = await open(browser, cluster, "#/clients");
  await page.getByText("Connected to node").waitFor();
  const reads = watchReads(page);
  await page.getByRole("link", { name: "Values" }).click();
  await row(page, "3,000 values").waitFor();
  await row(page, "1 value").waitFor();
  same(reads.splice(0).sort(), ["usage ", "usage app/", "usage many/", "values "], "requests for the first level");
  await button(page, "Expand app/").click();
  await shows(page, "1-app/", "2-app/db/", "3 app/db/host", "1+many/", "1 zone");
  same(reads.splice(0), ["values app/"], "requests for a small folder");
  await button(page, "Expand many/").click();
  await row(page, "many/00000").waitFor();
  same(reads.splice(0), ["values many/"], "requests for a large folder");
  await client.set("many/00001", "changed");
  await row(page, "changed").waitFor();
  await until("the end of the large folder", async () => {
    await page.keyboard.press("End");
    return (await row(page, "many/02999").count()) === 1;
  });
  await press(page, ["End", "ArrowUp"], "many/02999");
  await press(page, ["ArrowLeft"], "many/");
  await press(page, ["ArrowLeft", "Home"], "app/");
  await page.getByRole("treegrid").blur();
  await page.mouse.move(0, 0);
  await client.deletePrefix("app/");
  await shows(page, "1+many/", "1 zone");
  await close();
});

scenario("tree: a folder that grows is listed by levels, and open folders follow a busy store", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await putAll(client, ["a/b", "c/d"]);
  const { page, close } = await open(browser, cluster, "#/values");
  await shows(page, "1-a/", "2 a/b", "1-c/", "2 c/d");
  await putAll(client, numbered("c/", 250));
  await shows(page, "1+a/", "1+c/");
  let is_writing = true;
  const writer = (async () => {
    while (is_writing) await client.set("c/large", "x".repeat(5000));
  })();
  try {
    await page.getByText("Busy, updated at intervals").waitFor();
    await button(page, "Expand a/").click();
    await row(page, "of a/b").waitFor();
    await client.set("a/b", "changed");
    await row(page, "changed").waitFor();
  } finally {
    is_writing = false;
    await writer;
  }
  await close();
});

scenario("tree: on a phone, with a limited token of another store, now and earlier", async (browser) => {
  const cluster = await startCluster(1, true);
  await connect(cluster.base, { token: cluster.token }).createStore("shop");
  const client = connect(cluster.base, { token: cluster.token, store: "shop" });
  const index = await putAll(client, ["other/a", "team/app/db/host", ...numbered("team/many/", 700)]);
  await client.set("team/app/db/host", "changed");
  const body = JSON.stringify({ name: "team", grants: [{ access: "read", prefix: "team/" }] });
  const { token } = await client.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  const { page, close } = await open(browser, cluster, "#/values", phone);
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  const { width, height } = await button(page, "Expand team/app/").boundingBox();
  good(width >= 43 && height >= 43, `a target of ${width} by ${height} pixels`);
  await button(page, "Expand team/app/").tap();
  const opened = ["1-team/app/", "2-team/app/db/", "3 team/app/db/host", "1+team/many/"];
  await shows(page, ...opened);
  await row(page, "changed").waitFor();
  await checkAccess(page, "a tree on a phone");

  await page.goto(`${page.url()}&at=${index}`);
  await row(page, "of team/app/db/host").waitFor();
  await shows(page, ...opened);
  await checkAccess(page, "an earlier tree");
  await button(page, "Collapse team/app/").tap();
  await press(page, ["ArrowDown", "ArrowRight"], "team/many/");
  await until("the second page", async () => {
    await page.keyboard.press("End");
    return (await row(page, "team/many/00699").count()) === 1;
  });
  equal(await page.getByText("700 values and 1 closed folder").count(), 1, "the count");
  await close();
});
