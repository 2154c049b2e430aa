// The lists of values and of events, and the figures over time: what a person reads stays where it is, and is true.
import { ask, clusterOf, equal, good, longScenario, open, panel, put, remove, row, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

scenario("unit: values and figures as a list and a chart show them", async () => {
  const { previewOf } = await load("base/preview.ts");
  equal(previewOf(`a\n\u0000${"b".repeat(500)}`).length, 160, "a preview");
  equal(previewOf(new Uint8Array(3)), "binary, 3 B", "bytes");
  const objects = {
    "k8s\0\n\x0c\n\x02v1\x12\x06Secret\x12\x01\xff": "Secret (v1), 21 B",
    "k8s\0\n\x15\n\x07apps/v1\x12\nDeploymentX": "Deployment (apps/v1), 28 B",
    "k8s:enc:aescbc:v1:key1:\xff": "encrypted object (aescbc), 24 B",
    "k8s\0\n\x0c\n\x02v1\x12\x06Sec": "binary, 15 B",
    "k8s\0\n\x0c\n\x03v1\x12\x06Secret": "binary, 18 B",
  };
  for (const [object, text] of Object.entries(objects)) equal(previewOf(Buffer.from(object, "latin1")), text, "an object of Kubernetes");
  equal(previewOf("k8s\0\n\t\n\x02v1\x12\x03Pod\x12\x02ä"), "Pod (v1), 19 B", "one that is valid UTF-8");
  equal(previewOf("k8s is text"), "k8s is text", "text");
  const { milliseconds } = await load("base/format.ts");
  equal(milliseconds(7090), "7.1 s", "over a second");
  const { alone, withPoint } = await load("cluster/chart_points.ts");
  const at = (at_s) => ({ at_s, leader: 1, nodes: new Map([[1, {}]]) });
  const shown = (points) => points.map(({ at_s, nodes }) => [at_s, nodes.size]);
  same(shown(withPoint([at(0), at(2)], at(4.5))), [[0, 1], [2, 1], [4.5, 1]], "one after the other");
  same(shown(withPoint([at(0)], at(60))), [[0, 1], [5, 0], [60, 1]], "after a pause");
  same(shown(withPoint([], at(9))), [[9, 1]], "the first");
  same(alone([1, null, 2, 3, null, 4, null, null, 5]), [0, 5, 8], "figures without neighbours");
  same(alone([]), [], "no figures");
  const { findNear } = await load("parts/virtual_list.tsx");
  equal(findNear(100, 3, (position) => position === 90), 90, "further on");
  equal(findNear(4, 90, (position) => position === 0), 0, "in a list that is shorter now");
  equal(findNear(100, 50, () => false), -1, "gone");
});

scenario("unit: the rows of a list of values", async () => {
  const { containsWords, folderRow, levelName, RowList, rowOf } = await load("base/value_rows.ts");
  const rows = new RowList();
  const put = (name, value, index) => rows.put(rowOf({ name, value, index }));
  const shown = () => Array.from({ length: rows.count }, (_, i) => `${rows.at(i).name}=${rows.at(i).text}`).join();
  put("b", "1", 5);
  put("a", "1", 6);
  rows.put(folderRow("b/"));
  put("b", "old", 4);
  equal(shown(), "a=1,b=1,b/=", "in order, without what is older");
  rows.remove("b", 4);
  rows.remove("a", 7);
  same([shown(), rows.find("b/"), rows.find("a")], ["b=1,b/=", 1, -1], "removed unless it is newer");
  same(["app/x", "app/web/port"].map((name) => levelName("app/", name)), ["app/x", "app/web/"], "one level");
  same(["WEB 80", "web 81"].map((words) => containsWords(words, "app/web", "8080")), [true, false], "every word");
});

scenario("unit: what differs, line by line", async () => {
  const { diffLines, diffRows } = await load("base/line_diff.ts", "base/diff_rows.ts");
  const show = (one, other) =>
    diffRows(diffLines(one, other)).map(({ kind, parts: [begin, changed, end] }) => `${kind[0]} ${begin}<${changed}>${end}`);
  same(show("a: 1\nb: 2", "a: 1\nb: 3"), ["s a: 1<>", "r b: <2>", "a b: <3>"], "a line");
  same(show("t: 2500,", "t: 250,"), ["r t: <2500>,", "a t: <250>,"], "a whole number");
  const many = Array.from({ length: 20 }, (_, i) => `line ${i}`).join("\n");
  same(show(many, `${many}\nnew`).map((line) => line.slice(0, 9)), ["s 17 unch", "s line 17", "s line 18", "s line 19", "a new<>"], "what is far away is left out");
});

scenario("an empty list says that nothing is there only when a node has said so", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values?prefix=none/");
  await page.getByText("No values yet.").waitFor();
  await page.getByRole("link", { name: "Events" }).click();
  await page.getByText("No events yet").waitFor();
  await put(cluster.base, "none/one", "1");
  await row(page, "none/one").waitFor();
  await page.getByLabel("created").uncheck();
  await page.getByText("No events match the filters.").waitFor();
  await page.context().setOffline(true);
  await page.evaluate(() => (location.hash = "#/events?prefix=other/"));
  await page.getByText("Loading…").waitFor();
  equal(await page.getByText("No events yet").count(), 0, "no claim");
  await page.getByRole("link", { name: "Values" }).click();
  await page.locator(".empty").waitFor();
  equal(await page.getByText("No values yet.").count(), 0, "no claim about values");
  await close();
});

scenario("the timeline and its pause are kept while a value is looked at, and end with their prefix", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/events?prefix=t/");
  await page.getByText("No events yet").waitFor();
  for (const name of ["t/a", "t/b", "t/c"]) await put(cluster.base, name, "1");
  await row(page, "t/c").waitFor();
  await row(page, "t/b").click();
  await panel(page).getByLabel("Difference").waitFor();
  await page.mouse.move(0, 0);
  await put(cluster.base, "t/meanwhile", "1");
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  await page.getByLabel("Search").focus();
  const names = () => page.locator(".virtual-row .cell-name").allTextContents();
  await row(page, "t/meanwhile").waitFor();
  equal((await names()).join(), "t/meanwhile,t/c,t/b,t/a", "newest first");
  await page.getByRole("button", { name: "Pause" }).click();
  await put(cluster.base, "t/held", "1");
  await page.getByText("paused, 1 new event").waitFor();
  await page.getByLabel("deleted").uncheck();
  await until("the address", () => page.url().endsWith("#/events?prefix=t/&hidden=deleted"));
  equal((await names()).join(), "t/meanwhile,t/c,t/b,t/a", "still paused");
  await page.evaluate(() => (location.hash = "#/events?prefix=u/"));
  await page.getByText("No events yet").waitFor();
  equal(await page.getByText("paused").count(), 0, "not paused");
  equal((await names()).join(), "", "nothing of the other prefix");
  await close();
});

scenario("what is selected and what is read stay as other rows come", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/events?prefix=s/");
  await page.getByText("No events yet").waitFor();
  for (let i = 100; i < 160; i += 1) await put(cluster.base, `s/${i}`, "1");
  await row(page, "s/159").waitFor();
  const list = page.locator(".virtual");
  await list.focus();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("ArrowDown");
  await list.blur();
  await put(cluster.base, "s/new", "1");
  await row(page, "s/new").waitFor();
  await page.locator('.virtual-row[aria-selected="true"]', { hasText: "s/158" }).waitFor();
  await list.evaluate((element) => element.scrollTo(0, 700));
  await row(page, "s/135").waitFor();
  const at = async () => Math.round((await row(page, "s/135").boundingBox()).y);
  const before = await at();
  await put(cluster.base, "s/newer", "1");
  await page.getByText("62 events").waitFor();
  await until("the row is where it was", async () => (await at()) === before);
  await list.press("Enter");
  await panel(page).getByText("s/158").waitFor();
  await close();
});

scenario("a click opens the row that was pressed, however far it has moved since", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/events?prefix=m/");
  await page.getByText("No events yet").waitFor();
  await put(cluster.base, "m/wanted", "1");
  const { x, y, height } = await row(page, "m/wanted").boundingBox();
  await page.mouse.move(x + 200, y + height / 2);
  await page.mouse.down();
  for (let i = 0; i < 4; i += 1) await put(cluster.base, `m/${i}`, "1");
  await page.getByText("5 events").waitFor();
  await page.mouse.up();
  await panel(page).getByText("m/wanted").waitFor();
  await close();
});

scenario("opened without a leader the page shows the values that its node has, until a watch tells them", async (browser) => {
  const cluster = await startCluster();
  for (const name of ["o/gone", "o/stays"]) await put(cluster.base, name, "1");
  await until("both at node 1", async () => {
    const { values } = await (await fetch(`${cluster.base}/v1/values?prefix=o/&consistency=local`)).json();
    return values.length === 2;
  });
  for (const node of [2, 3]) await ask({ do: "kill", node });
  await until("no leader", async () => (await clusterOf(cluster.base)).leader === 0);
  const { page, close } = await open(browser, cluster, "#/values?prefix=o/");
  await row(page, "o/gone").waitFor();
  await page.getByText("No quorum · as node 1 has it, maybe out of date · 2 values").waitFor();
  // What goes meanwhile goes here, too, as soon as there is a watch.
  await page.context().setOffline(true);
  for (const node of [2, 3]) await ask({ do: "start", node });
  await until("a leader", async () => (await clusterOf(cluster.base)).ready);
  await remove(cluster.base, "o/gone");
  await page.context().setOffline(false);
  await row(page, "o/gone").waitFor({ state: "detached" });
  await page.getByText("Live · 1 value").waitFor();
  await close();
});

for (const width of [1280, 390]) {
  (width === 390 ? scenario : longScenario)(`lists have headings over their columns, which stay (${width} pixels wide)`, async (browser) => {
    const cluster = await startCluster(1);
    for (let i = 100; i < 160; i += 1) await put(cluster.base, `c/${i}`, `value ${i}`, i % 2 ? {} : { ttl: "3h" });
    const { page, close } = await open(browser, cluster, "#/values?prefix=c/", { viewport: { width, height: 700 } });
    await row(page, "c/100").waitFor();
    const list = page.getByRole("treegrid", { name: "Values" });
    equal(await list.getAttribute("aria-rowcount"), "61", "rows and the headings");
    // On a phone they are only read aloud.
    const is_wide = width > 700;
    const headings = ["Selected", "Name", "Value", "Expires in", "Changed"].slice(is_wide ? 0 : 1);
    equal((await list.getByRole("columnheader").allTextContents()).join(), headings.join(), "headings");
    equal(await row(page, "c/100").getByRole("gridcell").count(), headings.length, "cells");
    await list.focus();
    await page.keyboard.press("End");
    const last = row(page, "c/159");
    await last.waitFor();
    // Its last row is whole, and the first below the headings when one goes up again.
    const box = async (what) => what.boundingBox();
    const bottom = async (what) => (await box(what)).y + (await box(what)).height;
    await until("the last row in sight", async () => (await bottom(last)) <= (await bottom(list)) + 1);
    for (const name of is_wide ? ["Name", "Value", "Changed"] : []) {
      const heading = await box(list.getByRole("columnheader", { name, exact: true }));
      const cell = await box(last.locator(`.cell-${name.toLowerCase()}`));
      const side = name === "Changed" ? (each) => each.x + each.width : (each) => each.x;
      good(Math.abs(side(heading) - side(cell)) <= 1, `${name}: ${side(heading)} over ${side(cell)}`);
    }
    for (let i = 0; i < 30; i += 1) await page.keyboard.press("ArrowUp");
    const selected = list.locator(".virtual-row.at", { hasText: "c/129" });
    await selected.waitFor();
    const head = list.getByRole("row").first();
    const above = is_wide ? await bottom(head) : (await box(list)).y;
    good((await box(selected)).y >= above - 1, "it isn't in sight");
    await close();
  });
}

scenario("values that were there are kept while other views are shown, and called the last known", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["l/one", "l/two"]) await put(cluster.base, name, "1");
  const { page, close } = await open(browser, cluster, "#/values?prefix=l/");
  await row(page, "l/two").waitFor();
  await page.getByRole("link", { name: "Cluster" }).click();
  await ask({ do: "kill", node: 1 });
  await page.getByText("No node is responding").first().waitFor();
  await page.getByRole("link", { name: "Values" }).click();
  await row(page, "l/two").waitFor();
  await page.getByText("may be out of date · 2 values").waitFor();
  await ask({ do: "start", node: 1 });
  await page.getByText("Live · 2 values").waitFor();
  await close();
});

scenario("Back after a value was closed leads on, not to the value", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["one", "two"]) await put(cluster.base, name, "1");
  const { page, close } = await open(browser, cluster);
  await page.getByRole("link", { name: "Values" }).click();
  await row(page, "one").click();
  await panel(page, "one").waitFor();
  await page.goBack();
  await panel(page).waitFor({ state: "detached" });
  await row(page, "one").click();
  await row(page, "two").click();
  await panel(page, "two").waitFor();
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  await page.goBack();
  await page.locator(".card").waitFor();
  await close();
});

scenario("Escape closes a value from the moment it is shown", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "one", "1");
  const { page, close } = await open(browser, cluster);
  await page.getByRole("link", { name: "Values" }).click();
  await page.evaluate(() => {
    window.is_handled = new Promise((resolve) => {
      new MutationObserver((_, observer) => {
        if (!document.querySelector(".side-panel")) return;
        observer.disconnect();
        resolve(!dispatchEvent(new KeyboardEvent("keydown", { key: "Escape", cancelable: true })));
      }).observe(document.body, { childList: true, subtree: true });
    });
  });
  await row(page, "one").click();
  equal(await page.evaluate(() => window.is_handled), true, "the key is handled");
  await panel(page).waitFor({ state: "detached" });
  await close();
});

scenario("without storage the page works; another theme keeps the charts", async (browser) => {
  const cluster = await startCluster(1);
  const prepare = (page) => page.addInitScript(() => {
    Object.defineProperty(window, "localStorage", { get: () => { throw new Error("refused"); } });
  });
  const { page, close } = await open(browser, cluster, "", { colorScheme: "dark", prepare });
  await page.locator(".card").waitFor();
  await page.getByRole("button", { name: "Switch to light theme" }).click();
  equal(await page.evaluate(() => document.documentElement.dataset.theme), "light", "theme");
  await page.locator(".legend b", { hasText: /\d/ }).first().waitFor();
  await close();
});

longScenario("charts stay where they are, whatever their legends say", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  await until("six charts", async () => (await page.locator(".chart .uplot").count()) === 6);
  const places = () => page.locator(".chart .uplot").evaluateAll((plots) => plots.map((plot) => plot.getBoundingClientRect().y));
  const say = (text) =>
    page.locator(".legend b").evaluateAll((figures, said) => figures.forEach((figure) => (figure.textContent = said)), text);
  // Before the page draws anew.
  const [short, long] = [await say("1").then(places), await say("123,456,789").then(places)];
  same(long, short, "places");
  await close();
});

longScenario("the commit times of before an election stay", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  const chart = page.locator(".chart", { hasText: "Write latency" });
  const commit = chart.locator(".legend b").first();
  await until("a commit time", async () => {
    await put(cluster.base, "c/one", "1");
    return /\d/.test(await commit.textContent());
  });
  const { leader } = await clusterOf(cluster.base);
  const next = cluster.ids.find((id) => id !== leader);
  const asked = await fetch(`${cluster.base}/v1/cluster/leader`, { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify({ id: next }) });
  good(asked.ok, `handing over: ${asked.status}`);
  await page.locator(`.card.leads[aria-label="Node ${next}"]`).waitFor();
  const plot = chart.locator(".u-over");
  const { width } = await plot.boundingBox();
  let x = 0;
  await until("pointing finds the earlier commit time", async () => {
    x = (x + 7) % (width / 2);
    await plot.hover({ position: { x: width - 1 - x, y: 20 } });
    return /\d/.test(await commit.textContent());
  });
  await close();
});
