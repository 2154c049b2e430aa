// The Cluster view: what it shows of members, what it says when some are gone, and what it lets an operator do.
import { readFile } from "node:fs/promises";
import {
  ask,
  choose,
  clusterOf,
  equal,
  good,
  is_long_run,
  longScenario,
  open,
  put,
  quickScenario,
  row,
  scenario,
  startCluster,
  until,
} from "./harness.mjs";

const card = (page, id) => page.locator(`[aria-label="Node ${id}"]`);
const incident = (page, title) => page.locator(".incident", { hasText: title });

/** The newest figure of a line in a chart; null: none. */
async function figure(page, chart, line) {
  const legend = page.locator(".chart", { hasText: chart }).locator(".legend > span", { hasText: line });
  const text = await legend.locator("b").textContent();
  return /\d/.test(text) ? Number(text.replace(/[^\d.]/g, "")) : null;
}

/** Writes all the time, until the function that it returns is called. */
function keepWriting(base, per_s) {
  const timer = setInterval(() => void put(base, "load", "x").catch(() => {}), 1000 / per_s);
  return () => clearInterval(timer);
}

quickScenario("the members are shown, with who leads", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  const { leader } = await clusterOf(cluster.base);
  await page.locator(".card").nth(2).waitFor();
  equal(await page.locator(".card").count(), 3, "cards");
  await page.locator(`.card.leads[aria-label="Node ${leader}"]`).getByText(/^Leads for/).waitFor();
  await until("both followers", async () => (await page.getByText("In sync").count()) === 2);
  // What other members say of themselves arrives, too.
  for (const id of cluster.ids) {
    const uptime = card(page, id).locator("div", { hasText: /^Uptime/ }).locator("dd");
    await until(`uptime of node ${id}`, async () => /^\d/.test(await uptime.textContent()));
  }
  await until("links", async () => (await page.locator(".link.good").count()) >= 4);
  equal(await page.locator(".incident").count(), 0, "incidents");
  await close();
});

scenario("the leader is killed: the page follows, values and events go on without a gap", async (browser) => {
  const cluster = await startCluster();
  const { leader } = await clusterOf(cluster.base);
  const survivors = cluster.ids.filter((id) => id !== leader);
  const other = cluster.bases[survivors[0]];
  // The page comes from the node that is to die.
  const { page, close } = await open(browser, { ...cluster, base: cluster.bases[leader] }, "#/events?prefix=f/");
  await page.getByText("No events yet").waitFor();
  await page.getByText(`Connected to node ${leader}`).waitFor();
  await put(other, "f/before", "1");
  await row(page, "f/before").waitFor();
  await ask({ do: "kill", node: leader });
  await until("a write without the leader", () => put(other, "f/meanwhile", "2"));
  await row(page, "f/meanwhile").waitFor();
  await page.getByText(new RegExp(`Connected to node [${survivors.join("")}] · ready`)).waitFor();
  equal(await page.locator(".cell-hole.gap").count(), 0, "gaps");
  equal(await page.locator(".virtual-row").count(), 2, "events");
  await page.locator("a.incident", { hasText: `Node ${leader} is unreachable` }).click();
  await page.getByText(/is no longer the leader|became leader, replacing node/).first().waitFor();
  await page.locator(`.card.silent[aria-label="Node ${leader}"]`).waitFor();
  await page.getByText("2 of 3 voters are up. If one more fails, writes stop.").waitFor();
  await close();
});

longScenario("a leader that was killed is soon shown as unreachable", async (browser) => {
  const cluster = await startCluster();
  const { leader } = await clusterOf(cluster.base);
  // The page uses another node, which has to notice first.
  const base = cluster.bases[cluster.ids.find((id) => id !== leader)];
  const { page, close } = await open(browser, { ...cluster, base });
  await page.locator(".card.leads").waitFor();
  const noticed = page.evaluate(
    () =>
      new Promise((done) => {
        const look = () => (document.querySelector(".incident") ? done(Date.now()) : requestAnimationFrame(look));
        look();
      }),
  );
  const killed_ms = Date.now();
  await ask({ do: "kill", node: leader });
  console.log(`    noticed after ${(await noticed) - killed_ms} ms`);
  await incident(page, `Node ${leader} is unreachable`).waitFor();
  await close();
});

scenario("without a majority no write looks successful, and the page says what to do", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "known", "1");
  const stopWriting = keepWriting(cluster.base, 50);
  const { page, close } = await open(browser, cluster);
  await until("writes", async () => (await figure(page, "Requests per second", "writes")) > 10);
  await ask({ do: "kill", node: 2 });
  await ask({ do: "kill", node: 3 });
  const outage = incident(page, "Writes fail: nodes 2 and 3 are unreachable");
  await outage.getByText("1 of 3 voters is up, 2 are needed.").waitFor();
  await outage.getByText("Start node 2 the same way as before").waitFor();
  await outage.getByText(/\d writes per second \(.*\) fail/).waitFor();
  await until("no writes", async () => (await figure(page, "Requests per second", "writes")) === 0);
  good((await figure(page, "Requests per second", "failed")) > 1, "failed ones are shown");
  equal(await outage.getByText("cairn recover").first().isVisible(), false, "recovery isn't the first thing to do");
  await outage.getByText("If these nodes are lost for good").click();
  await outage.getByText("Writes that only nodes 2 and 3 had are lost").waitFor();
  await page.getByRole("link", { name: "Values" }).click();
  await page.locator("a.incident", { hasText: "Writes fail" }).waitFor();
  await page.getByText("No quorum · as node 1 has it, maybe out of date").waitFor();
  await row(page, "known").waitFor();
  stopWriting();
  await close();
});

scenario("without any node the last state is shown as old", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "known", "1");
  const { page, close } = await open(browser, cluster, "#/values");
  await row(page, "known").waitFor();
  for (const node of cluster.ids) await ask({ do: "kill", node });
  await page.locator("a.incident", { hasText: "No node is responding" }).click();
  await incident(page, "No node is responding").getByText("This page shows the last known state.").waitFor();
  await page.locator(".card").first().waitFor();
  equal(await page.locator(".card").count(), 3, "the last known members");
  for (const node of cluster.ids) await ask({ do: "start", node });
  await page.getByText(/Connected to node/).waitFor();
  await page.locator(".card.leads").waitFor();
  await page.locator(".incident").first().waitFor({ state: "detached" });
  await close();
});

scenario("leadership is handed over from a menu, after a question", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  const { leader } = await clusterOf(cluster.base);
  const next = cluster.ids.find((id) => id !== leader);
  await choose(page, `Actions for node ${next}`, "Make leader…");
  await page.getByText("stops accepting writes").waitFor();
  await page.getByRole("button", { name: "Transfer", exact: true }).click();
  await page.locator(`.card.leads[aria-label="Node ${next}"]`).waitFor();
  await close();
});

scenario("a snapshot, a backup and a member removed", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "kept", "in the backup");
  const { page, close } = await open(browser, cluster);
  await choose(page, "More actions", "Take snapshot…");
  await page.getByRole("button", { name: "Take snapshot", exact: true }).click();
  await page.getByText(/^Snapshot taken\. It contains every change up to index \d+/).waitFor();
  await page.getByRole("button", { name: "Download backup…" }).click();
  const downloading = page.waitForEvent("download");
  await page.getByRole("button", { name: "Download", exact: true }).click();
  const download = await downloading;
  good((await readFile(await download.path())).includes("in the backup"), "the value is in the file");
  await page.getByRole("dialog", { name: "Confirm the backup" }).getByRole("button", { name: "Cancel" }).click();

  const { leader } = await clusterOf(cluster.base);
  const gone = cluster.ids.find((id) => id !== leader && id !== cluster.ids[0]);
  await choose(page, `Actions for node ${gone}`, "Remove…");
  await page.getByText("Writes need 2, so the cluster will tolerate no more failures").waitFor();
  await page.getByRole("button", { name: "Remove", exact: true }).click();
  await page.getByText(`Node ${gone} is no longer a member.`).waitFor();
  await card(page, gone).waitFor({ state: "detached" });
  await page.getByText(`Node ${gone} was removed`).waitFor();
  await ask({ do: "wait_end", node: gone });
  await close();
});

scenario("a member that is added is waited for until it starts", async (browser) => {
  const cluster = await startCluster();
  const { raft, base } = await ask({ do: "expect" });
  const bases = { ...cluster.bases, 4: base };
  const { page } = await open(browser, { ...cluster, bases });
  await page.getByRole("button", { name: "Add member…" }).click();
  await page.getByLabel("Raft address").fill(raft);
  await page.getByRole("button", { name: "Add", exact: true }).click();
  const dialog = page.getByRole("dialog");
  await dialog.getByText("Waiting for node 4 to start.").waitFor();
  await dialog.getByText(`--raft ${raft} --join 127.0.0.1:`).waitFor();
  // Otherwise the node could become a voter before the page's next poll.
  await page.getByText("Node 4 was added as a learner").waitFor();
  // Later, too: it isn't a node that has failed.
  if (is_long_run) await page.waitForTimeout(4000);
  await dialog.getByText("Waiting for node 4 to start.").waitFor();
  equal(await page.getByText(/Node 4 is unreachable/).count(), 0, "errors");
  await ask({ do: "start", node: 4 });
  await dialog.getByText("Node 4 has started.").waitFor();
  await page.keyboard.press("Escape");
  await card(page, 4).getByText("In sync").waitFor();
  await page.getByText("Node 4 is now a voter").waitFor();
  await page.locator(".incident").waitFor({ state: "detached" });
  // Its address wasn't allowed before: the page had to renew its policy, which the browser reports.
  await page.context().close();
});

longScenario("an open page transfers less than 10 MB an hour, and nothing while it is hidden", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  await page.locator(".card.leads").waitFor();
  const network = await page.context().newCDPSession(page);
  let bytes = 0;
  network.on("Network.loadingFinished", ({ encodedDataLength }) => (bytes += encodedDataLength));
  await page.waitForTimeout(5000);
  await network.send("Network.enable");
  const measured_ms = 20_000;
  await page.waitForTimeout(measured_ms);
  const mb_per_h = (bytes / measured_ms) * 3.6;
  console.log(`    ${mb_per_h.toFixed(1)} MB an hour`);
  good(mb_per_h < 10, `${mb_per_h} MB an hour`);
  await page.evaluate(() => {
    Object.defineProperty(document, "visibilityState", { value: "hidden" });
  });
  await page.waitForTimeout(3000); // requests under way end
  bytes = 0;
  await page.waitForTimeout(3000);
  equal(bytes, 0, "bytes while it is hidden");
  await close();
});

scenario("an upgrade shows until when one can go back, and the command that finishes it", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "", { timezoneId: "UTC" });
  const status = await clusterOf(cluster.base);
  await page.getByText(`cluster version ${status.cluster_version}`).waitFor();
  let upgrade = { next_version: 26, older_members: [2], silent_members: [] };
  await page.route(({ pathname }) => pathname === "/v1/cluster", (route) => route.fulfill({ json: { ...status, cluster_version: 25, upgrade } }));
  await page.getByText("until the upgrade is finished. Node 2 runs an older release.").waitFor();
  upgrade = { ...upgrade, older_members: [], finishes_at: "2030-01-02T03:04:05Z" };
  await page.getByText(/until 2 Jan 2030.*03:04:05/).waitFor();
  await page.getByText("cairn upgrade finish").waitFor();
  await close();
});
