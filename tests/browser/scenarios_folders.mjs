// Folders in the dashboard: their size and limit, export, import and deletion, and what the Cluster view says of the store.
import { execFile } from "node:child_process";
import { readFile } from "node:fs/promises";
import { connect } from "cairn-client";
import { ask, checkAccess, choose, equal, good, longScenario, open, row, scenario, slowness, startCluster, toast, until, watchCopies } from "./harness.mjs";
import { same } from "./units.mjs";
import "./units_folders.mjs";

const program = process.env.CAIRN;

const dialog = (page) => page.getByRole("dialog");
const button = (page, name) => dialog(page).getByRole("button", { name, exact: true });
const act = (page, item) => choose(page, "Actions for this list", item);
const lines = (...objects) => objects.map((object) => `${JSON.stringify(object)}\n`).join("");
const texts = async (locator) => (await locator.allInnerTexts()).map((text) => text.replace(/\s+/g, " ").trim());

/** What the command prints. It fails unless its status is 0. */
function run(file, words, input = "") {
  return new Promise((done, fail) => {
    execFile(file, words, (error, printed) => (error ? fail(error) : done(printed))).stdin.end(input);
  });
}

const command = (base, words, input) => run(program, [...words, "--endpoint", base], input);

async function fill(cairn, names, value = "x", more = {}) {
  for (let i = 0; i < names.length; i += 128) {
    await cairn.txn(names.slice(i, i + 128).map((name) => ({ put: { name, value, ...more } })));
  }
}

const numbered = (prefix, count) => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function enter(page, prefix) {
  await page.evaluate((hash) => (location.hash = hash), `#/values?prefix=${prefix}`);
  await page.locator(`.crumbs [aria-current][href*="prefix=${prefix}"]`).waitFor();
}

async function exported(page) {
  // A dialog of the system can't be answered here.
  await page.evaluate(() => delete Window.prototype.showSaveFilePicker && delete window.showSaveFilePicker);
  const downloading = page.waitForEvent("download");
  await button(page, "Export").click();
  return readFile(await (await downloading).path(), "utf8");
}

function offer(page, content, name = "values.ndjson") {
  return page.getByLabel("File to import").setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(content) });
}

async function signIn(page, token) {
  await page.getByLabel("Access token").fill(token);
  await page.getByRole("button", { name: "Sign in" }).click();
}

/** Without what an import can't keep: the index, and the expiry to the millisecond. */
function contentOf(text) {
  return text.trim().split("\n").map((line) => {
    const { expire, ...rest } = JSON.parse(line);
    return { ...rest, index: undefined, hours_left: expire && Math.round((Date.parse(expire) - Date.now()) / 3_600_000) };
  });
}

scenario("folders: export, delete and import make a round trip with the command line", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("app/z-session", "s", { ttl: "5h" });
  await cairn.set("app/a-tied", "t", { lease: "app/z-session" });
  await cairn.set("app//id\udcff\n", new Uint8Array([0, 255]));
  await cairn.set("app/db/text", "\ufeffgröße\r\n");
  await cairn.set("app2/other", "stays");
  const printed = await command(cluster.base, ["export", "app/"]);
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/");
  await page.locator(".folder-facts", { hasText: "4 values" }).waitFor();
  await page.getByRole("button", { name: "Collapse app/db/" }).click();
  await row(page, "db").getByText("1 value · 223 B").waitFor();

  await act(page, "Export folder…");
  const saved = await exported(page);
  same(saved.trim().split("\n").map(JSON.parse), printed.trim().split("\n").map(JSON.parse), "as cairn export");
  await button(page, "Close").last().click();
  await act(page, "Delete folder…");
  await button(page, "Delete 4 values").click();
  await toast(page).getByText("Deleted 4 values.").waitFor();
  equal((await cairn.usage()).values, 1, "app2/ is left");

  await act(page, "Import…");
  await offer(page, printed);
  await dialog(page).getByText("This is one transaction.").waitFor();
  await button(page, "Import 4 values").click();
  await toast(page).getByText("Imported 4 values.").waitFor();
  const imported = await command(cluster.base, ["export", "app/"]);
  same(contentOf(imported), contentOf(printed), "after the page's import");
  equal(new Set(imported.match(/"index":\d+/g)).size, 1, "indexes");
  await cairn.deletePrefix("app/");
  await command(cluster.base, ["import"], saved);
  same(contentOf(await command(cluster.base, ["export", "app/"])), contentOf(printed), "after cairn import");
  await close();
});

scenario("folders: an import shows its differences, and writes nothing else", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await fill(cairn, ["stage/same", "stage/text"], "one\ntwo\n");
  const { page, close } = await open(browser, cluster, "#/values?prefix=stage/", { bypassCSP: true });
  await act(page, "Import…");
  await offer(
    page,
    lines(
      { name: "prod/same", value: "one\ntwo\n" },
      { name: "prod/text", value: "one\nthree\n" },
      { name: "prod/new", value: "n" },
      { name: "prod/old", value: "o", expire: "2001-01-01T00:00:00Z" },
      { name: "prod/tied", value: "t", lease: "prod/old" },
    ),
  );
  await button(page, "Import 1 value").waitFor();
  await page.getByLabel("Replace values that differ").check();
  const preview = ["change stage/text one three", "skip stage/old would have expired by now", "skip stage/tied would be tied to a lease that doesn't exist, or has a lease itself", "create stage/new n", "same stage/same one two"];
  await button(page, "Import 2 values").waitFor();
  same(await texts(dialog(page).locator("summary")), preview, "the preview");
  await dialog(page).locator(".added", { hasText: "three" }).waitFor();
  await checkAccess(page, "the preview");

  await cairn.set("stage/text", "somebody else's");
  await button(page, "Import 2 values").click();
  await dialog(page).getByText("stage/text has changed since the preview. Nothing was written.").waitFor();
  equal(await cairn.get("stage/new"), null, "the other value");
  await button(page, "Compare again").click();
  await dialog(page).locator(".removed", { hasText: "somebody else's" }).waitFor();
  await button(page, "Import 2 values").click();
  await toast(page).getByText("Imported 2 values.").waitFor();
  equal((await cairn.get("stage/text")).value, "one\nthree\n", "the replaced value");
  equal((await cairn.usage()).values, 3, "all values");
  await close(/412/);
});

longScenario("folders: a file that can't be imported says why", async (browser) => {
  const { bases } = await ask({ do: "cluster", nodes: 1, options: ["--max-value-bytes", "2000", "--max-data-bytes", "500000"] });
  const cluster = { bases, base: bases[1] };
  const cairn = connect(cluster.base);
  await until("there is a limit", async () => (await cairn.usage()).maxBytes);
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/", { bypassCSP: true });
  await act(page, "Import…");
  await checkAccess(page, "without a file");
  await offer(page, `${lines({ name: "app/a", value: "1" })}{"name":"app/b","vaule":"1"}\n`);
  await dialog(page).getByText('Line 2: unknown member "vaule"').waitFor();
  await checkAccess(page, "errors");
  await page.evaluate(() => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File(["A=1\n"], "my shop.env"));
    document.body.dispatchEvent(new DragEvent("drop", { dataTransfer, bubbles: true }));
  });
  await dialog(page).getByText(`cairn sync 'my shop.env' app/ --dry-run --store default --endpoint ${cluster.base}`).waitFor();
  await checkAccess(page, "another format");
  const many = (count, value) => numbered("app/", count).map((name) => ({ name, value }));
  await offer(page, lines(...many(300, "x".repeat(1900))));
  await dialog(page).getByText("The store is full.").waitFor();
  good(await button(page, "Import 300 values").isDisabled(), "too much");
  await offer(page, lines(...many(200, "x"), { name: "app/large", value: "x".repeat(2001) }));
  await dialog(page).getByText(/^Line 201: app\/large has 2.0 KiB.* the limit is 2000 bytes/).waitFor();
  good(await button(page, "Import 201 values").isDisabled(), "too large");
  await offer(page, lines({ name: "app/a", value: "x" }, { name: "app/huge", value: "x".repeat(200_000) }));
  await dialog(page).getByText(/^Line 2: app\/huge has 195 KiB/).waitFor();
  await offer(page, lines({ name: "app/a", value: "x" }, { name: `app/${"n".repeat(4096)}`, value: "x" }));
  await dialog(page).getByText("Line 2: the name would have more than 4096 bytes").waitFor();
  equal((await cairn.usage()).values, 0, "values");
  // More than this node takes in one request.
  await offer(page, lines(...many(200, "x".repeat(1900))));
  await dialog(page).getByText("This takes several transactions").waitFor();
  await button(page, "Import 200 values").click();
  await toast(page).getByText("Imported 200 values.").waitFor();
  equal((await cairn.usage()).values, 200, "values");
  await act(page, "Import…");
  await offer(page, lines(...many(600, "x".repeat(1900)).reverse()));
  await button(page, "200 unchanged").click();
  equal((await texts(dialog(page).locator(".preview-name")))[0], "app/199", "the first that exists");
  await close(/41[23]/);
});

longScenario("folders: an import replaces more than one transaction can return", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  const names = numbered("big/", 6);
  for (const name of names) await cairn.set(name, "x".repeat(1 << 20), { ttl: "1h" });
  const { page, close } = await open(browser, cluster, "#/values?prefix=big/");
  await act(page, "Import…");
  await offer(page, lines(...names.map((name) => ({ name, value: "small" }))));
  await page.getByLabel("Replace values that differ").check();
  await dialog(page).getByText("This makes 6 values permanent").waitFor();
  await button(page, "Import 6 values").click();
  await toast(page).getByText("Imported 6 values.").waitFor();
  equal((await cairn.usage()).bytes, 6 * 210, "bytes");
  await close(/400|412/);
});

longScenario("folders: what expires between the preview and the import is left out, with its tied values", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  await act(page, "Import…");
  const expire_ms = Date.now() + 3000 * slowness;
  await offer(page, lines({ name: "s", value: "", expire: new Date(expire_ms).toISOString() }, { name: "t", value: "", lease: "s" }, { name: "u", value: "" }));
  await button(page, "Import 3 values").waitFor();
  // The page knows the cluster's clock to less than 2 s.
  await until("it has expired", () => Date.now() > expire_ms + 2000);
  await button(page, "Import 3 values").click();
  await toast(page).getByText("Imported 1 value. Skipped 2 that expired after the preview.").waitFor();
  equal((await connect(cluster.base).usage()).values, 1, "values");
  await close();
});

longScenario("folders: a large one is exported at one moment, and deleted deliberately in steps", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await fill(cairn, [...numbered("app/n", 25_000), "app/", "app/\udcff", "app", "app0", "app2/a", "app.x"]);
  await cairn.set("elsewhere", "x", { lease: "app/n7" });
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/", { bypassCSP: true });
  await page.locator(".folder-facts", { hasText: "25,002 values" }).waitFor();
  await page.route(/[?&]at=/, (route) => cairn.set("app/n9999", "later").then(() => route.continue()), { times: 1 });
  await act(page, "Export folder…");
  const saved = await exported(page);
  same([saved.split("\n").length - 1, saved.includes("later")], [25_002, false], "the file");
  await checkAccess(page, "after an export");
  await page.keyboard.press("Escape");

  await act(page, "Delete folder…");
  await dialog(page).getByText("take several steps").waitFor();
  await dialog(page).getByText("elsewhere").waitFor();
  good(await button(page, "Delete 25,002 values").isDisabled(), "before the name is typed");
  await checkAccess(page, "before a deletion");
  let resume;
  const held = new Promise((done) => (resume = done));
  let writes = 0;
  await page.route(/\/v1\/txn/, (route) => ((writes += 1) === 2 ? held.then(() => route.continue()) : route.continue()));
  await page.keyboard.type("app/");
  await page.keyboard.press("Enter");
  await dialog(page).getByText(/Deleted [1-9][\d,]* of 25,002/).waitFor();
  await checkAccess(page, "during a deletion");
  await button(page, "Stop").click();
  resume();
  const [, deleted] = /Deleted ([\d,]+)/.exec(await dialog(page).getByText(/^Stopped/).textContent());
  equal((await cairn.usage("app/")).values, 25_002 - Number(deleted.replace(",", "")), "what is left");
  await dialog(page).getByRole("button", { name: /^Delete \d/ }).click();
  await toast(page).getByText("Deleted 25,002 values.").waitFor();
  const left = [];
  for await (const name of cairn.names()) left.push(name);
  same(left, ["app", "app.x", "app0", "app2/a"], "the neighbours");
  await enter(page, "app");
  await page.getByRole("button", { name: "Actions for this list" }).click();
  await page.getByRole("menuitem", { name: "Import…" }).waitFor();
  equal(await page.getByRole("menuitem", { name: "Delete folder…" }).count(), 0, "for a prefix that is no folder");
  await close(/409/);
});

longScenario("folders: one that has grown since its dialog opened isn't deleted with a click", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("app/a", "x");
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/");
  await act(page, "Delete folder…");
  await button(page, "Delete 1 value").waitFor();
  await fill(cairn, numbered("app/", 100));
  await button(page, "Delete 1 value").click();
  await dialog(page).getByText("app/0 and 99 more have changed meanwhile. Nothing was deleted.").waitFor();
  good(await button(page, "Delete 101 values").isDisabled(), "before the name is typed");
  equal((await cairn.usage()).values, 101, "values");
  await close();
});

longScenario("folders: only rows near the screen are counted, and only again after a change", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await fill(cairn, numbered("f/", 900).map((folder) => `${folder}/v`));
  const { page, close } = await open(browser, cluster, "#/tokens");
  const asked = [];
  page.on("request", (request) => asked.push(new URL(request.url()).pathname));
  const times = (path) => asked.filter((each) => each === path).length;
  const afterPolls = async () => {
    const polls = times("/v1/cluster");
    await until("polls", () => times("/v1/cluster") >= polls + 3);
    return times("/v1/usage");
  };
  await enter(page, "f/");
  await page.locator(".folder-size", { hasText: "1 value" }).first().waitFor();
  const first = await afterPolls();
  good(first < 80, `${first} requests`);
  equal(await afterPolls(), first, "while nothing changes");
  await cairn.set("f/0/w", "x");
  await page.locator(".folder-size", { hasText: "2 values" }).waitFor();
  await page.locator(".folder-facts", { hasText: "901 values" }).waitFor();
  await close();
});

longScenario("folders: a token sees its limit, and only the actions that it may take", async (browser) => {
  const cluster = await startCluster(1, true);
  const cairn = connect(cluster.base, { token: cluster.token });
  const grants = [{ access: "write", prefix: "app/", max_bytes: 2048 }, { access: "read", prefix: "flags/" }];
  const body = JSON.stringify({ name: "ci", grants });
  const { token } = await cairn.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  await fill(cairn, ["app/db/a", "flags/aa", "secret/a"], "x".repeat(1640));
  const admin = await open(browser, cluster, "#/values?prefix=app/db/");
  await signIn(admin.page, cluster.token);
  await admin.page.getByText("90% of 2.0 KiB for ci in app/").waitFor();
  await admin.close(/401/);

  const { page, close } = await open(browser, cluster, "#/values?prefix=app/", { bypassCSP: true });
  await signIn(page, token);
  await page.locator(".folder-limit.nearly-full", { hasText: "90% of 2.0 KiB for ci" }).waitFor();
  await checkAccess(page, "a limit");
  await act(page, "Import…");
  await offer(page, lines({ name: "app/b", value: "x" }));
  await dialog(page).getByText('allows at most 2048 bytes under "app/"').waitFor();
  await offer(page, lines({ name: "app/b", value: "x" }, { name: "app/c", value: "x", lease: "secret/a" }));
  await dialog(page).getByText("would be tied to a lease that your token can't write").waitFor();
  await page.keyboard.press("Escape");
  await enter(page, "flags/");
  await page.getByRole("button", { name: "Actions for this list" }).click();
  same((await texts(page.getByRole("menuitem"))).filter((text) => /port|Delete/.test(text)), ["Export folder…"], "actions");
  await page.keyboard.press("Escape");
  await page.getByRole("link", { name: "Cluster" }).click();
  await page.locator(".storage tbody").waitFor();
  same(await texts(page.locator(".storage tbody th")), ["app/", "flags/", "Other values"], "folders");
  await close(/401/);
});

longScenario("folders: the copied command exports a folder of any name", async (browser) => {
  const cluster = await startCluster(1);
  await fill(connect(cluster.base), ["-it's\udcff\t/a", "other"]);
  const { page, close } = await open(browser, cluster, "#/values?prefix=-it%27s%FF%09/");
  const copied = await watchCopies(page);
  await act(page, "Export folder…");
  await button(page, "Copy as command").click();
  const line = (await until("the command", copied)).replace(/^cairn/, '"$0"').replace(/ > .*/, "");
  equal(await run("bash", ["-c", line, program]), await exported(page), "the same file");
  await close();
});

longScenario("folders: a part of the page that doesn't load says so", async (browser) => {
  const { page, close } = await open(browser, await startCluster(1), "#/values");
  await page.route(/dialogs.*\.js/, (route) => route.abort());
  await page.reload();
  await act(page, "Import…");
  await page.getByText("This part of the page could not be loaded.").waitFor();
  await close();
});

longScenario("folders: the Cluster view says what fills the store, and warns when it is nearly full", async (browser) => {
  const { bases } = await ask({ do: "cluster", nodes: 1, options: ["--max-data-bytes", "102400"] });
  const cluster = { bases, base: bases[1] };
  const cairn = connect(cluster.base);
  await until("any name can be written", () => cairn.set("/registry/nodes/a", "x"));
  await fill(cairn, [...numbered("/registry/pods/", 70), ...numbered("app/", 2), "loose"], "x".repeat(1000));
  const { page, close } = await open(browser, cluster);
  await page.locator(".incident.warning", { hasText: "The store is 86% full" }).waitFor();
  const storage = page.getByRole("group", { name: "Storage" });
  await storage.getByText("87 KiB of 100 KiB (86%) · 74 values").waitFor();
  await storage.locator("tbody").waitFor();
  same(await texts(storage.locator("tbody th")), ["/registry/", "/registry/pods/", "/registry/nodes/", "app/", "Other values"], "folders");
  await storage.getByRole("link", { name: "/registry/pods/" }).click();
  await page.locator(".folder-facts", { hasText: "70 values" }).waitFor();
  await close();
});

longScenario("folders: without a quorum an export says what it has, and import and deletion say why they wait", async (browser) => {
  const cluster = await startCluster();
  await connect(cluster.base).set("app/a", "1");
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/");
  await row(page, "app/a").waitFor();
  for (const node of [2, 3]) await ask({ do: "kill", node });
  await page.getByText("Connected to node 1 · no leader").waitFor();
  await act(page, "Export folder…");
  await dialog(page).getByText("There is no quorum.").waitFor();
  const saved = await exported(page);
  equal(JSON.parse(saved).value, "1", "the node's value");
  await page.keyboard.press("Escape");
  await act(page, "Import…");
  await offer(page, saved);
  await dialog(page).getByText("The cluster has no leader. The file can't be compared now.").waitFor();
  await page.keyboard.press("Escape");
  await act(page, "Delete folder…");
  await dialog(page).getByText("The cluster has no leader. Nothing can be deleted now.").waitFor();
  await ask({ do: "start", node: 2 });
  await button(page, "Delete 1 value").click();
  await toast(page).getByText("Deleted 1 value.").waitFor();
  await close();
});

const legends = (page, chart = "") => texts(page.locator(".chart", { hasText: chart }).locator(".legend b"));
const facts = (page, id) => texts(page.locator(`[aria-label="Node ${id}"] dd`));

/** A page of three nodes that shows a write latency. */
async function busyPage(browser, options) {
  const cluster = await startCluster();
  const cairn = connect(cluster.base);
  const opened = await open(browser, cluster, "", options);
  await until("all figures", async () => {
    await cairn.set("load", "x");
    const all = await legends(opened.page);
    return all.length > 0 && !all.includes("–");
  });
  return opened;
}

longScenario("figures: those of dead nodes go with them, and all go when no node responds", async (browser) => {
  const { page, close } = await busyPage(browser, { bypassCSP: true });
  await ask({ do: "kill", node: 2 });
  await ask({ do: "kill", node: 3 });
  await page.getByText("Writes fail: nodes 2 and 3 are unreachable").first().waitFor();
  await page.getByText("No leader", { exact: true }).waitFor();
  same(await legends(page, "Lag"), ["–", "–", "–"], "lag");
  // The surviving node's own latency stays until the next collection.
  await until("no write latency", async () => (await legends(page, "Write latency")).join() === "–,–");
  same((await legends(page, "Memory")).slice(1), ["–", "–"], "memory");
  same([(await facts(page, 1))[0], ...(await facts(page, 2))], ["–", "–", "–", "–", "–"], "cards");
  equal(await page.locator(".link.good").count(), 0, "round trips");

  await ask({ do: "kill", node: 1 });
  await page.locator(".incident", { hasText: "No node is responding" }).waitFor();
  const figures = await texts(page.locator(".legend b, .card dd, .member-state, td.link, .storage p"));
  same(figures.filter((text) => /\d|sync|Leads|connected/.test(text)), [], "figures");
  await checkAccess(page, "no node responds");
  await close();
});

longScenario("figures: those from before the page was hidden aren't shown as current", async (browser) => {
  const { page, close } = await busyPage(browser);
  await page.clock.install();
  const show = (state) => page.evaluate((value) => Object.defineProperty(document, "visibilityState", { value, configurable: true }), state);
  await show("hidden");
  await page.clock.fastForward("10:00");
  await page.getByText(/^Last known state, from/).waitFor();
  same((await texts(page.locator(".legend b, .card dd, td.link"))).filter((text) => /\d/.test(text)), [], "figures");
  await show("visible");
  await until("new figures", async () => !(await legends(page, "Memory")).includes("–"));
  await close();
});
