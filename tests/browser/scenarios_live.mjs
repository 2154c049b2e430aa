// Lists while values change: they hold still, begin with what is new, say who wrote what, and load little.
import { connect, nameFromBytes } from "cairn-client";
import { checkAccess, equal, field, good, longScenario, open, panel, put, remove, row, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const names = (page) => page.locator(".virtual-row .cell-name").evaluateAll((cells) => cells.map(({ title }) => title));
const shows = (page, expected) => until(`rows ${expected}`, async () => (await names(page)).join() === expected);
const view = (page, name) => page.getByRole("link", { name, exact: true }).click();
const go = (page, hash) => page.evaluate((next) => (location.hash = next), hash);
const numbered = (prefix, i) => `${prefix}${String(i).padStart(6, "0")}`;

async function putMany(cairn, prefix, count, size = 125) {
  for (let from = 0; from < count; from += size) {
    const length = Math.min(size, count - from);
    await cairn.txn(Array.from({ length }, (_, i) => ({ put: { name: numbered(prefix, from + i), value: `value ${from + i}` } })));
  }
}

/** Calls `write` with 0, 1, 2 and so on, until the function that it returns is called. */
function keepWriting(per_second, write) {
  const began = Date.now();
  const writes = [];
  const timer = setInterval(() => {
    while (writes.length < ((Date.now() - began) * per_second) / 1000) {
      writes.push(write(writes.length));
      // After a failed scenario, the writes end with its cluster.
      writes.at(-1).catch(() => clearInterval(timer));
    }
  }, 10);
  return async () => {
    clearInterval(timer);
    await Promise.all(writes);
  };
}

/** What the page receives from now on: bytes with their headers, messages of WebSockets, and how many are open. */
async function watchTraffic(page) {
  const network = await page.context().newCDPSession(page);
  const traffic = { bytes: 0, messages: 0, sockets: new Set() };
  const counted = new Map();
  const add = (requestId, total) => {
    traffic.bytes += Math.max(0, total - (counted.get(requestId) ?? 0));
    counted.set(requestId, total);
  };
  // A response that the page gives up never finishes.
  network.on("Network.dataReceived", ({ requestId, encodedDataLength }) => {
    add(requestId, (counted.get(requestId) ?? 0) + encodedDataLength);
  });
  network.on("Network.loadingFinished", ({ requestId, encodedDataLength }) => add(requestId, encodedDataLength));
  network.on("Network.webSocketCreated", ({ requestId }) => traffic.sockets.add(requestId));
  network.on("Network.webSocketClosed", ({ requestId }) => traffic.sockets.delete(requestId));
  network.on("Network.webSocketFrameReceived", ({ response }) => {
    traffic.messages += 1;
    traffic.bytes += response.payloadData.length + 4;
  });
  await network.send("Network.enable");
  return traffic;
}

/** Whether the page says from now on that no node responds. */
async function watchLoss(page) {
  await page.evaluate(() => {
    const badge = document.querySelector(".connection");
    window.was_lost = false;
    const look = () => (window.was_lost ||= badge.textContent.includes("Disconnected"));
    new MutationObserver(look).observe(badge, { childList: true, subtree: true, characterData: true });
  });
  return () => page.evaluate(() => window.was_lost);
}

function setVisibility(page, value) {
  return page.evaluate((state) => {
    Object.defineProperty(document, "visibilityState", { value: state, configurable: true });
    document.dispatchEvent(new Event("visibilitychange"));
  }, value);
}

scenario("live: unit: rows that hold still, transactions, ages and searches", async () => {
  const { ago, commonName, groupText, linesOf, nodeSearch, RowList, rowOf, takePage } = await load(
    "base/value_rows.ts",
    "past/timeline.ts",
    "base/format.ts",
  );
  const listOf = (text) => new RowList([...text].map((name) => rowOf({ name, value: "", index: 1 })));
  const shown = (rows) => rows.slice(0, 99).map(({ name, is_gone }) => (is_gone ? `(${name})` : name)).join("");
  const held = (is_top) => listOf("abcefh").heldAt(listOf("bdf").slice(0, 3), is_top);
  same([shown(held(false).rows), held(false).waiting], ["ab(d)fh", 3], "rows come above and below, not between");
  same([shown(held(true).rows), held(true).waiting], ["b(d)fh", 4], "nor above the top");
  const rows = listOf("abcd");
  rows.replace("a", "c", listOf("c").slice(0, 1));
  for (const name of ["\udcff", "💀", "\uff21", "\udc80"]) rows.put(rowOf({ name, value: "", index: 1 }));
  equal(shown(rows), "acd\udc80\uff21💀\udcff", "a page replaces its range, and names are in the order of their bytes");

  const hole = { type: "unread", after: 0, index: 9, until: 9 };
  const take = (next, bytes, ...changes) => takePage(hole, { changes, next }, bytes);
  const long = "x".repeat(20_000);
  const expiry = { type: "deleted", expired: true, name: "a/c", index: 7, value: "y" };
  const [newest, ...others] = take("7.1", 1, { type: "created", name: "n", index: 9, value: "1" }, expiry);
  same([newest.index, others, hole.index], [9, [], 7], "a transaction waits for its next page");
  same(take("7.1", 1), [], "also after an empty one");
  const [older] = take("5.0", 1, { type: "updated", name: "a/b/1", index: 7, by: "me", value: long, previous: { value: long } });
  same([older.by, older.events[0]], ["me", { kind: "updated", name: "a/b/1", text: "x".repeat(160), is_secret: false }], "an event is kept without its values");
  equal(groupText(older, older.events), "2 changes at once: 1 updated, 1 expired", "a whole one");
  equal(commonName(older.events), "a/…", "its folder");
  const lines = (hidden, ...opened) => linesOf([older, newest], hidden, new Set(opened)).map(({ type }) => type);
  same([lines([]), lines([], 7).length, lines(["created", "updated"], 7)], [["event", "group"], 4, ["group", "event"]], "rows");
  const [huge] = take("4.9", 5_000_000, { type: "created", name: "h", index: 4, value: "" });
  same([groupText(huge, huge.events), hole.until, hole.cursor], ["at least 1 change at once", 3, undefined], "the rest of a huge one is skipped");

  same([-5, 59, 300, 7200, 200_000].map((s) => ago(0, s * 1000)), ["just now", "just now", "5 min ago", "2 h ago", "2 d ago"], "ages");
  same(["a b", "id\\xffz", "a␊b", "ä".repeat(300)].map(nodeSearch), ["a b", "id z", "a b", "ä".repeat(128)], "what a node searches");
});

scenario("live: lists hold still under the pointer, the keys and a finger, and catch up", async (browser) => {
  const cluster = await startCluster(1);
  const { base } = cluster;
  for (const name of ["h/b", "h/d", "h/f"]) await put(base, name, "1");
  const { page, close } = await open(browser, cluster, "#/values?prefix=h/", { bypassCSP: true, hasTouch: true });
  await row(page, "h/d").hover();
  await Promise.all([put(base, "h/a", "1"), remove(base, "h/b")]);
  await put(base, "h/d", "changed");
  await put(base, "h/g", "1");
  await page.getByText("Holding still · 2 changes to show").waitFor();
  await shows(page, "h/b,h/d,h/f,h/g");
  await row(page, "h/b").getByText("no longer in this list").waitFor();
  await row(page, "h/d").getByText("changed").waitFor();
  await checkAccess(page, "values that hold still");
  await page.mouse.move(0, 0);
  await shows(page, "h/a,h/d,h/f,h/g");

  await view(page, "Events");
  await page.getByText("7 events").waitFor();
  const holds = { keys: () => page.locator(".virtual").press("ArrowDown"), pointer: () => row(page, "h/g").hover() };
  const releases = { keys: () => page.getByLabel("Search").focus(), pointer: () => page.mouse.move(0, 0) };
  for (const [by, hold] of Object.entries(holds)) {
    await hold();
    await put(base, `h/${by}`, "1");
    await page.getByText("Holding still · 1 new event").waitFor();
    equal(await row(page, `h/${by}`).count(), 0, `held by ${by}`);
    await releases[by]();
    await row(page, `h/${by}`).waitFor();
  }
  await row(page, "h/g").tap();
  await put(base, "h/finger", "1");
  await page.getByText("Holding still · 1 new event").waitFor();
  await close();
});

scenario("live: a transaction is one row; streams that nobody sees are closed, and lists catch up", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await putMany(cairn, "t/", 2500);
  const { page, close } = await open(browser, cluster, "#/tokens", { bypassCSP: true });
  const traffic = await watchTraffic(page);
  await view(page, "Events");
  await page.getByText("2,500 events").waitFor();
  equal(await row(page, "125 changes at once").count(), 20, "transactions, of which some cross the end of a page");
  await page.getByRole("grid").press("ArrowDown");
  await page.keyboard.press("ArrowRight");
  await row(page, "t/002375").waitFor();
  await checkAccess(page, "an open transaction");
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowLeft");
  await row(page, "t/002375").waitFor({ state: "detached" });
  await page.getByLabel("Search").fill("t/002400");
  await shows(page, "t/002400");

  await go(page, "#/values?prefix=t/");
  await row(page, "t/000000").waitFor();
  await until("one stream", () => traffic.sockets.size === 1);
  await setVisibility(page, "hidden");
  await until("no stream while the page is hidden", () => traffic.sockets.size === 0);
  await cairn.delete("t/000000");
  await cairn.set("t/000001", "while hidden");
  await setVisibility(page, "visible");
  await row(page, "while hidden").waitFor();
  equal(await row(page, "t/000000").count(), 0, "deleted while hidden");
  await view(page, "Cluster");
  await until("no stream in another view", () => traffic.sockets.size === 0);
  await go(page, "#/events");
  await until("the missed events, once", async () => (await names(page)).slice(0, 3).join() === "t/000001,t/000000,t/…");
  await close();
});

longScenario("live: lists say when and by whom, by the cluster's clock", async (browser) => {
  const cluster = await startCluster(1, true);
  const admin = connect(cluster.base, { token: cluster.token });
  const body = JSON.stringify({ name: "web-team", grants: [{ prefix: "w/", access: "write" }] });
  const { token } = await admin.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  const team = connect(cluster.base, { token });
  await team.set("w/often", "first");
  for (let i = 0; i < 12; i += 1) await team.set("w/often", "again");
  const { page, close } = await open(browser, cluster, "#/values?prefix=w/");
  await page.addInitScript(() => {
    const now = Date.now;
    Date.now = () => now() + 3 * 3_600_000;
  });
  await page.reload();
  await page.locator('input[name="token"]').fill(cluster.token);
  await page.keyboard.press("Enter");
  await row(page, "w/often").getByText("just now by web-team").waitFor();
  await team.set("w/streamed", "1");
  await row(page, "w/streamed").getByText("just now by web-team").waitFor();
  await view(page, "Events");
  await row(page, "w/streamed").getByText("just now by web-team").waitFor();
  await team.delete("w/streamed");
  await row(page, "deleted").getByText("just now by web-team").waitFor();
  await row(page, "first").last().getByText("just now by web-team").waitFor();
  await close();
});

longScenario("live: any name opens by click, keys, link and search", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  const binary = nameFromBytes(Uint8Array.of(0x62, 0xff, 0x2f, 0xfe));
  const cases = [
    { name: "/registry/pods/web", crumbs: "All names,/,registry,pods" },
    { name: "a//b", crumbs: "All names,a,/" },
    { name: "c/", crumbs: "All names,c" },
    { name: binary, shown: "b\\xff/\\xfe", crumbs: "All names,b\\xff" },
    { name: "line\nend", shown: "line␊end", crumbs: "All names" },
    { name: `${"x".repeat(4090)}/ends1`, crumbs: `All names,${"x".repeat(4090)}` },
    { name: `${"\udcff".repeat(4090)}/ends2`, shown: `${"\\xff".repeat(4090)}/ends2`, crumbs: `All names,${"\\xff".repeat(4090)}` },
    { name: `${"d/".repeat(12)}e`, crumbs: "All names,…,d,d,d,d,d" },
  ];
  const { page, close } = await open(browser, cluster, "#/values", { bypassCSP: true });
  for (const { name, shown = name, crumbs } of cases) {
    await cairn.set(name, "wanted");
    const isOpen = async (how) => {
      await until(`${shown.slice(0, 20)} ${how}`, async () => (await panel(page).getAttribute("aria-label")) === shown);
      await panel(page).getByText("wanted").or(field(panel(page))).first().waitFor();
    };
    const descend = async (enter) => {
      await go(page, "#/values");
      for (const folder of ["", ...name.matchAll(/\//g)].keys()) {
        const expected = shown.split("/").slice(0, folder + 1).join("/") + (folder < shown.split("/").length - 1 ? "/" : "");
        await until(`the first row ${expected}`, async () => (await names(page))[0] === expected);
        await enter();
      }
    };
    await descend(() => page.locator(".virtual-row").first().click());
    await isOpen("by click");
    equal((await page.locator(".crumbs a").allTextContents()).join(), crumbs, "the folders above it");
    await page.reload();
    await isOpen("by link");
    await checkAccess(page, "an odd name");
    await descend(() => page.getByRole("treegrid").press("Home").then(() => page.keyboard.press("Enter")));
    await isOpen("by keys");
    await page.keyboard.press("Escape");
    await panel(page).waitFor({ state: "detached" });
    for (const list of ["values", "events"]) {
      await go(page, `#/${list}`);
      await page.getByRole("region", { name: list }).getByLabel("Search").fill(shown);
      await until("the search", () => page.url().includes("search="));
      await row(page, "wanted").getByTitle(shown, { exact: true }).first().click();
      if (list === "events") await panel(page).getByRole("link", { name: "Open value" }).click();
      await isOpen(`by a search in ${list}`);
    }
    await cairn.delete(name);
  }
  await close();
});

longScenario("live: at 50 new names a second, a click half a second after aiming opens that row", async (browser) => {
  const cluster = await startCluster(1);
  const stop = keepWriting(50, (i) => put(cluster.base, numbered("e/", 999_999 - i), "x"));
  const { page, close } = await open(browser, cluster);
  for (const list of ["events", "values"]) {
    await go(page, `#/${list}?prefix=e/`);
    await page.locator(`.${list} .virtual-row`).nth(12).waitFor();
    for (let i = 0; i < 8; i += 1) {
      const { x, y } = await page.locator(".virtual").boundingBox();
      await page.mouse.move(0, 0);
      await page.mouse.move(x + 200, y + 100 + i * 28);
      const aimed = await page.locator(".virtual-row:hover .cell-name").getAttribute("title");
      await page.waitForTimeout(500);
      await page.mouse.down();
      await page.mouse.up();
      await panel(page).getByText(aimed).waitFor();
    }
  }
  await stop();
  await close();
});

longScenario("live: events begin with the latest, whatever was written before", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await cairn.set("quiet/old", "1");
  await putMany(cairn, "many/", 50_000);
  const { page, close } = await open(browser, cluster, "#/tokens");
  const traffic = await watchTraffic(page);
  const opens = async (what, prefix, text, bytes_max) => {
    await go(page, "#/events?prefix=none/");
    await page.locator(".crumbs", { hasText: "none" }).waitFor();
    traffic.bytes = 0;
    await go(page, `#/events?prefix=${prefix}`);
    await row(page, text).first().waitFor();
    await row(page, "Searching…").waitFor({ state: "detached" });
    console.log(`    ${what}: ${traffic.bytes} bytes`);
    good(traffic.bytes < bytes_max, `${what}: ${traffic.bytes} bytes`);
  };
  await opens("after 50,000 values in 400 transactions", "", "many/", 500_000);
  const before = (await names(page)).length;
  await row(page, "Show earlier events").dispatchEvent("click");
  await until("earlier events", async () => (await names(page)).length > before);
  await opens("a quiet prefix", "quiet/", "quiet/old", 100_000);
  for (let i = 0; i < 300; i += 1) await cairn.set("other", "1");
  await opens("a prefix that has become quiet", "many/", "125 changes", 5_000_000);
  // While the list is open, it skips what it can't keep up with.
  traffic.bytes = 0;
  await page.mouse.move(0, 0);
  const processor = await page.context().newCDPSession(page);
  await processor.send("Emulation.setCPUThrottlingRate", { rate: 2 });
  const wasLost = await watchLoss(page);
  await putMany(cairn, "many/again/", 40_000);
  await cairn.set("many/last", "1");
  await row(page, "many/last").waitFor();
  console.log(`    ${traffic.bytes} bytes while 40,000 values were written`);
  good(traffic.bytes < 3_000_000, `${traffic.bytes} bytes`);
  equal(await wasLost(), false, "said that the node is lost");
  await processor.detach();
  await view(page, "Cluster");
  await cairn.deletePrefix("many/00");
  await opens("one deletion of 10,000", "", "10,000 changes at once", 3_000_000);
  await view(page, "Cluster");
  for (let i = 0; i < 20; i += 1) await cairn.set(`huge/${i}`, "x".repeat(1_000_000));
  await opens("20 values of 1 MB", "", "huge/19", 4_000_000);
  await close();
});

longScenario("live: one late answer isn't a cluster that doesn't respond", async (browser) => {
  const { page, close } = await open(browser, await startCluster(1));
  await page.getByText("Connected to node 1").waitFor();
  const wasLost = await watchLoss(page);
  const given_up = page.waitForEvent("requestfailed", (request) => request.url().endsWith("/v1/cluster"));
  await page.route("**/v1/cluster", () => {}, { times: 1 });
  await given_up;
  await page.waitForResponse("**/v1/cluster");
  await page.getByText("Connected to node 1").waitFor();
  equal(await wasLost(), false, "said that no node responds");
  await close();
});

longScenario("live: at 50 writes a second, Values and then Cluster load less than 10 MB an hour", async (browser) => {
  const cluster = await startCluster();
  const cairn = connect(cluster.base);
  await putMany(cairn, "b/", 100);
  const { page, close } = await open(browser, cluster, "#/values?prefix=b/");
  const traffic = await watchTraffic(page);
  await page.reload();
  await row(page, "b/000000").waitFor();
  let written = 0;
  const stop = keepWriting(50, (i) => put(cluster.base, numbered("b/", i % 100), `changed ${(written = i)}`));
  const passes = (writes, from = written) => until(`${writes} writes`, () => written >= from + writes, writes * 100);
  // 10 MB an hour are 55 bytes for each of these writes.
  const measure = async (where, writes) => {
    Object.assign(traffic, { bytes: 0, messages: 0 });
    await passes(writes);
    console.log(`    ${where}: ${traffic.messages} messages, ${((traffic.bytes / writes) * 0.18).toFixed(1)} MB an hour`);
    return traffic.bytes / writes;
  };
  await passes(1000);
  const on_values = await measure("Values", 2000);
  const [, latest] = /changed (\d+)/.exec(await row(page, "b/000000").textContent());
  good(written - latest < 1000, `the list shows write ${latest} of ${written}`);
  await view(page, "Cluster");
  const on_cluster = await measure("Cluster", 1000);
  good(on_values < 55 && on_cluster < 55, `${on_values} and ${on_cluster} bytes a write`);
  await view(page, "Values");
  await page.getByText("Busy, updated at intervals").waitFor();
  await stop();
  await cairn.set("b/000000", "the last");
  await row(page, "the last").waitFor();
  await page.getByText("Live ·").waitFor();
  await close();
});

longScenario("live: 100,000 values scroll while 50 a second change, and are read again only in sight", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await putMany(cairn, "m/", 100_000);
  const { page, close } = await open(browser, cluster, "#/values?prefix=m/");
  const list = page.getByRole("treegrid");
  await until("all are read", () => list.press("End").then(() => row(page, "m/099999").count()), 100_000);
  await list.press("Home");
  const stop = keepWriting(50, (i) => put(cluster.base, `${numbered("m/", (i * 37) % 8000)}+`, "new"));
  const gaps = await list.evaluate(async (element) => {
    const times = [];
    while (times.length <= 600) {
      await new Promise(requestAnimationFrame);
      times.push(performance.now());
      element.scrollTop += 84;
    }
    return times.slice(1).map((time, i) => time - times[i]).sort((a, b) => a - b);
  });
  await stop();
  const at = (share) => gaps[Math.floor(share * (gaps.length - 1))].toFixed(1);
  console.log(`    600 frames: median ${at(0.5)} ms, p95 ${at(0.95)} ms, p99 ${at(0.99)} ms, longest ${at(1)} ms`);
  good((await page.locator(".virtual-row").count()) < 60, "only the rows in sight are drawn");
  await view(page, "Cluster");
  await cairn.delete("m/099998");
  await cairn.set("m/099999", "meanwhile");
  const traffic = await watchTraffic(page);
  await view(page, "Values");
  await until("the end is read again", () => list.press("End").then(() => row(page, "meanwhile").count()));
  await page.getByLabel("Search").focus();
  await row(page, "m/099998").waitFor({ state: "detached" });
  good(traffic.bytes < 300_000, `${traffic.bytes} bytes`);
  await close();
});

longScenario("live: the list shows the sizes of folders, and its countdowns follow renewals", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  await putMany(cairn, "large/", 1000);
  const { index } = await cairn.set("lock", "1", { ttl: "20s" });
  const { page, close } = await open(browser, cluster, "#/values");
  await row(page, "lock").waitFor();
  await cairn.renew("lock", "3h", index);
  await row(page, "lock").getByText(/^2 h 59 min$/).waitFor();
  await row(page, "large/").getByText("1,000 values").click();
  await page.locator(".list-foot", { hasText: "1,000 values" }).waitFor();
  equal(await page.getByText(/Live · \d/).count(), 0, "a count of the rows that were read");
  await close();
});
