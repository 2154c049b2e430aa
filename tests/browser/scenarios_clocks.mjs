// The client and the dashboard on a machine that has a wrong clock, or sleeps.
import { connect } from "cairn-client";
import { equal, good, open, put, row, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const hour_ms = 3_600_000;
// Only the scenario's own fetch() gets it.
const base = "http://node.invalid";

/** `work` gets a function that sleeps for an hour, which moves only the wall clock. */
async function withSleep(work) {
  const { now } = Date;
  try {
    await work(() => (Date.now = () => now() + hour_ms));
  } finally {
    Date.now = now;
  }
}

scenario("clocks: a write is not retried after sleep", async () => {
  for (const during of ["nothing", "response", "connecting"]) {
    await withSleep(async (sleep) => {
      let sent = 0;
      // The retry keeps its token, so no time can pass in this function.
      const token = () => void equal(sent, 0, "attempts before the call of the token function");
      const fetch = async (_url, { signal }) => {
        if (during === "connecting" && sent === 1) {
          sleep();
          await new Promise((_, fail) => signal.addEventListener("abort", () => fail(signal.reason)));
        }
        sent += 1;
        if (during === "response") sleep();
        if (sent === 1) throw new TypeError("fetch failed");
        return new Response('{"index":2}');
      };
      const { outcome = "done" } = await connect(base, { fetch, token, timeout: "1d" }).set("a", "old").catch((error) => error);
      same([outcome, sent], during === "nothing" ? ["done", 2] : ["unknown", 1], `sleep during ${during}`);
    });
  }
});

scenario("clocks: later pages of changes keep the moment after sleep", () =>
  withSleep(async (sleep) => {
    const urls = [];
    const fetch = async (url) => {
      sleep();
      return new Response(JSON.stringify({ changes: [], next: urls.push(url) === 1 ? "7" : undefined }));
    };
    await connect(base, { fetch }).changes({ since: "10m" }).next();
    good(/since=42\d{5}ms/.test(urls[1]), urls[1]);
  }),
);

scenario("clocks: unit: the leader's Date counts more than a follower's", async () => {
  const { noteServerTime, serverNow } = await load("connection/clock.ts");
  for (const [node, hours, expected] of [[2, 5, 5], [1, 2, 2], [2, 5, 2]]) {
    const date = new Date(Date.now() + hours * hour_ms).toUTCString();
    noteServerTime({ headers: new Headers({ Date: date, "Cairn-Node": node, "Cairn-Leader": 1 }) });
    equal(Math.round((serverNow() - Date.now()) / hour_ms), expected, `hours ahead after node ${node}`);
  }
});

scenario("clocks: durations in the dashboard ignore the browser's clock and the node's Date", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "a", "x");
  const { page, close } = await open(browser, cluster, "#/events?since=10m");
  await page.route("**/v1/cluster*", async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, headers: { ...response.headers(), date: new Date(Date.now() + 2 * hour_ms).toUTCString() } });
  });
  await page.clock.setSystemTime(Date.now() + 2 * hour_ms);
  await page.reload();
  await row(page, "a").waitFor();
  await page.evaluate(() => (location.hash = "#/values?at=1d"));
  await page.getByLabel("As of", { exact: true }).fill("1ms");
  await page.keyboard.press("Enter");
  await row(page, "a").waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close(/410/);
});

scenario("clocks: the dashboard reverts to a moment in doubt only by its index", async (browser) => {
  const cluster = await startCluster(1);
  const first = await put(cluster.base, "a", "first");
  const second = await put(cluster.base, "a", "second");
  const { page, close } = await open(browser, cluster, `#/values?at=${second.index}`);
  await page.route(/\/v1\/values\?.*at=1ms/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({ response, json: { ...(await response.json()), other_index: first.index } });
  });
  await page.getByLabel("As of", { exact: true }).fill("1ms");
  await page.keyboard.press("Enter");
  await page.getByRole("link", { name: `index ${second.index}` }).waitFor();
  const revert = page.getByRole("button", { name: "Revert to this…" });
  good(await revert.isDisabled(), "a revert is refused");
  await page.getByRole("link", { name: `index ${first.index}` }).click();
  await revert.click();
  await page.getByRole("button", { name: "Revert 1 change" }).waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close();
});

scenario("clocks: uptimes and polling survive jumps of the browser's clock", async (browser) => {
  const { page, close } = await open(browser, await startCluster(1), "#/cluster");
  await page.getByText(/Leads for/i).waitFor();
  let polls = 0;
  await page.route("**/v1/cluster", async (route) => {
    polls += 1;
    if (polls <= 2) await page.evaluate((now_ms) => void (Date.now = () => now_ms + performance.now()), Date.now() + (48 / polls) * hour_ms);
    await route.continue();
  });
  await until("more polls", () => polls > 3);
  await page.getByText(/Leads for \d+\ss/i).waitFor();
  await close();
});
