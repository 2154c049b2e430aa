// The first screen: charts that begin with what the nodes have kept, and the way to the first value.
import { ask, checkAccess, clusterOf, equal, good, open, panel, put, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const samplesOf = async (base, query = "") => (await (await fetch(`${base}/metrics/recent${query}`)).json()).samples;

/** Returns the legend's figures for each moment of a chart, oldest first, as the mouse finds them. */
async function figuresOverTime(page, title) {
  const chart = page.locator(".chart", { hasText: title });
  await chart.locator(".u-over").hover();
  // The page makes the other moves itself, because each real move costs a frame.
  const found = await chart.evaluate(async (own) => {
    const plot = own.querySelector(".u-over");
    const { left, right, top, bottom } = plot.getBoundingClientRect();
    const moments = new Map();
    for (let clientX = left + 1; clientX < right; clientX += 6) {
      plot.dispatchEvent(new MouseEvent("mousemove", { clientX, clientY: (top + bottom) / 2, bubbles: true }));
      await new Promise((rendered) => setTimeout(rendered));
      const [time, ...figures] = Array.from(own.querySelectorAll("time, .legend b"), ({ textContent }) => textContent);
      if (/\d:\d/.test(time)) moments.set(time, figures);
    }
    return [...moments.values()];
  });
  await page.mouse.move(0, 0);
  return found;
}

/** The page can't collect figures of its own. */
const withoutLiveFigures = (page) => page.route("**/metrics?*", (route) => route.abort());

scenario("charts: they begin with the time before the page was opened, and a restart is a gap", async (browser) => {
  const cluster = await startCluster();
  await until("a first sample", async () => (await samplesOf(cluster.bases[2])).length > 0);
  await until("two samples with writes", async () => {
    await put(cluster.base, "load", "x");
    return (await samplesOf(cluster.base)).filter(({ node }) => node.writes_per_second > 0).length >= 2;
  });
  await ask({ do: "kill", node: 3 });
  await ask({ do: "start", node: 3 });
  await until("samples after the restart", async () => (await samplesOf(cluster.bases[3])).length >= 2);
  const { page, close } = await open(browser, cluster, "#/cluster", { prepare: withoutLiveFigures });
  await page.getByText(/^Requests per second \(not all nodes until/).waitFor();
  await until("node 3 only after its restart", async () => {
    const known = (await figuresOverTime(page, "Memory")).map((figures) => figures.map((text) => Number(text !== "–")).join(""));
    return known.includes("110") && known.indexOf("111") > known.lastIndexOf("110");
  });
  good((await figuresOverTime(page, "Requests per second")).some(([writes]) => parseFloat(writes) > 0), "the earlier writes");
  await close();
});

scenario("charts: the survivors of a leader tell its election, their lag and their clients' latency", async (browser) => {
  const cluster = await startCluster();
  const { leader } = await clusterOf(cluster.base);
  const [survivor, other] = cluster.ids.filter((id) => id !== leader);
  const base = cluster.bases[survivor];
  await until("two samples with writes", async () => {
    await put(base, "load", "x");
    return (await samplesOf(base)).filter(({ node }) => node.writes_per_second > 0).length >= 2;
  });
  await ask({ do: "kill", node: other });
  await ask({ do: "start", node: other });
  await until("the restart is noticed", async () => (await (await fetch(`${base}/metrics/recent`)).json()).events.some(({ type }) => type === "restart"));
  await ask({ do: "kill", node: leader });
  const elected = await until("a new leader", async () => {
    const now = await clusterOf(base);
    return ![0, leader].includes(now.leader) && now;
  });
  const { page, close } = await open(browser, { ...cluster, base }, "#/cluster", { prepare: withoutLiveFigures });
  const changes = page.getByRole("list", { name: "Recent changes" });
  for (const text of [`Election: term ${elected.term}`, `Node ${other} restarted`]) await changes.getByText(text).waitFor();
  await changes.getByText(`Node ${elected.leader} became leader`).first().waitFor();
  good((await figuresOverTime(page, "Write latency")).some(([median]) => /\d/.test(median)), "the latency before the kill");
  good((await figuresOverTime(page, "Lag, log entries")).some((lags) => /\d/.test(lags[survivor - 1])), "the lag before the kill");
  equal(await changes.getByText(`Election: term ${elected.term}`).count(), 1, "entries for one election");
  await close();
});

scenario("charts: without recorded figures they begin empty, and then fill", async (browser) => {
  const cluster = await startCluster(1);
  const prepare = (page) => page.route("**/metrics/recent*", (route) => route.fulfill({ status: 404, json: { code: "not_found" } }));
  const { page, close } = await open(browser, cluster, "", { prepare });
  await until("a figure", async () => (await figuresOverTime(page, "Memory")).some(([memory]) => /\d/.test(memory)));
  await close();
});

scenario("charts: a store's page begins with the requests of that store", async (browser) => {
  const cluster = await startCluster(1);
  const send = (method, path, body) => fetch(cluster.base + path, { method, headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  equal((await send("POST", "/v1/stores", { name: "shop" })).status, 201, "the store");
  await until("two samples with writes", async () => {
    await Promise.all([send("PUT", "/v1/values/a?store=shop", { value: "x" }), fetch(`${cluster.base}/v1/values/a`)]);
    return (await samplesOf(cluster.base, "?store=shop")).filter(({ store }) => store?.writes_per_second > 0).length >= 3;
  });
  const { page, close } = await open(browser, cluster, "#/cluster?store=shop", { prepare: withoutLiveFigures });
  await until("the earlier writes", async () => (await figuresOverTime(page, "Requests per second")).some(([writes]) => parseFloat(writes) > 0));
  await close();
});

scenario("a cluster without values says how to write the first one", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "", { bypassCSP: true, viewport: { width: 390, height: 800 } });
  const hint = page.locator(".first-value");
  good((await hint.locator("pre").textContent()).includes(`${cluster.base}/v1/values/greeting`), "the command");
  await checkAccess(page, "the first screen");
  await hint.getByRole("button", { name: "Create value" }).click();
  await panel(page, "Create value").waitFor();
  await page.goBack();
  await hint.waitFor();
  await put(cluster.base, "greeting", "hello");
  await hint.waitFor({ state: "detached" });
  await close();
});

scenario("unit: the nodes' samples become points of a chart", async () => {
  const { recordedPoints, withPoint, withRecorded } = await load("cluster/chart_points.ts");
  const node = { writes_per_second: 7, reads_per_second: 1, failures_per_second: 0, commit_p50_seconds: 0.002, commit_p99_seconds: null, streams: 0 };
  const sample = (age_seconds, store, duration_seconds = 5) => ({ age_seconds, duration_seconds, node, store });
  const pointsOf = (lists, is_default = true) => recordedPoints(new Map(lists.map((samples, i) => [i + 1, { received_s: 1000, samples }])), is_default, 1000);
  const row = (points, id, figure) => points.map(({ nodes }) => nodes.get(id)?.[figure] ?? "none").join();

  const leader = [sample(11, { state: "leader", lag_entries: { 2: 30, 3: null } }), sample(6, { state: "leader" }), sample(1, { state: "follower" })];
  const follower = [12, 7, 2].map((age) => sample(age, { state: "follower", writes_per_second: 3 }));
  const points = pointsOf([leader, follower, [sample(13, { state: "follower" }), sample(8), sample(3, { state: "idle" })]]);
  equal(row(points, 2, "lag"), "30,0,0", "the leader's word, and the member's own without a leader");
  equal(row(points, 3, "lag"), "NaN,0,0", "a member that the leader hasn't heard from, and an idle store");
  equal(row(points, 1, "write_p50_ms"), "2,2,NaN", "the latency of the leader");
  equal(row(points, 2, "writes_per_s"), "7,7,7", "the node's rate for the default store");
  equal(row(pointsOf([leader, follower], false), 2, "writes_per_s"), "3,3,3", "the store's own rate for another");
  equal(row(pointsOf([leader, follower.slice(2)]), 2, "streams"), "none,none,0", "a restart");
  equal(pointsOf([[sample(66), sample(6, undefined, 60), sample(1)]]).length, 2, "a pause");

  const at = (at_s, ...ids) => ({ at_s, nodes: new Map(ids.map((id) => [id, {}])) });
  const shown = (list) => list.map(({ at_s, nodes }) => [at_s, nodes.size]);
  const hidden = [at(0, 1, 2), at(30, 1, 2)].reduce(withPoint, []);
  const filled = withRecorded(hidden, [1, 6, 11, 16, 21].map((at_s) => at(at_s, 1)));
  same(shown(filled), [[0, 2], [6, 1], [11, 1], [16, 1], [21, 1], [30, 2]], "the time in which the page was hidden");
  same(shown(withRecorded([at(60, 1)], [at(0, 1)])), [[0, 1], [5, 0], [60, 1]], "a time that nobody knows");
  same(shown(withPoint([at(0, 1), at(895, 1)], at(901, 1))), [[895, 1], [901, 1]], "only 15 minutes");
});

scenario("unit: two readings with a restart between them give no figures", async () => {
  const { hasRestarted, parseMetrics } = await load("cluster/figures.ts", "cluster/metrics.ts");
  const reading = (started_s, writes) => parseMetrics(`cairn_started_timestamp_seconds ${started_s}\ncairn_writes_total ${writes}\n`);
  same([reading(1, 9), reading(2, 9), reading(1, 4)].map((after) => hasRestarted(reading(1, 5), after)), [false, true, true], "restarts");
});
