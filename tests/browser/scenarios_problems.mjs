// The dashboard while nodes report problems.
import { ask, checkAccess, clusterOf, equal, field, open, put, row, scenario, startCluster, until } from "./harness.mjs";

const card = (page, id) => page.locator(`[aria-label="Node ${id}"]`);

async function breakAuditLog(cluster, node) {
  await ask({ do: "kill", node });
  await ask({ do: "start", node, options: ["--audit-log", "/dev/full"] });
  const headers = cluster.token ? { Authorization: `Bearer ${cluster.token}` } : {};
  await until(`node ${node} has only this problem`, async () => {
    const { problems } = await (await fetch(`${cluster.bases[node]}/v1/cluster`, { headers })).json();
    return problems.map(({ kind }) => kind).join() === "audit_log_failed";
  });
}

scenario("problems: the page leaves a node without its audit log, and says what to do", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "title", "old");
  await breakAuditLog(cluster, 1);
  const { page, close } = await open(browser, cluster, "#/values?name=title", { bypassCSP: true });
  await page.getByText(/Connected to node [23] · ready/).waitFor();
  await field(page).fill("new");
  await page.keyboard.press("Control+s");
  await until("the write", async () => (await (await fetch(`${cluster.bases[2]}/v1/raw/title`)).text()) === "new");
  await page.locator("a.incident.warning", { hasText: "Node 1: audit log failed" }).click();
  const incident = page.locator("details.incident", { hasText: "Node 1: audit log failed" });
  await incident.getByText("No space left on device").waitFor();
  await incident.getByText((await clusterOf(cluster.base)).problems[0].advice).waitFor();
  await card(page, 1).getByText("Audit log failed").waitFor();
  await until("one incident", async () => (await page.locator(".incident").count()) === 1);
  await checkAccess(page, "a node with a problem");

  await ask({ do: "kill", node: 1 });
  await ask({ do: "start", node: 1 });
  await card(page, 1).getByText(/In sync|Leads/).waitFor();
  await until("no incident", async () => (await page.locator(".incident").count()) === 0);
  await close();
});

scenario("problems: without any audit log, values stay live", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "title", "old");
  await breakAuditLog(cluster, 1);
  const { page, close } = await open(browser, cluster, "#/values");
  await page.getByText("Connected to node 1 · audit log failed").waitFor();
  await page.locator("a.incident.outage", { hasText: "Node 1: audit log failed" }).getByText("Writes fail.").waitFor();
  await row(page, "title").waitFor();
  await page.getByText(/^\s*Live/).waitFor();
  equal(await page.getByText(/out of date|No quorum/).count(), 0, "doubts about the data");
  await page.locator("a.incident").click();
  await page.getByRole("button", { name: "Download backup…" }).click();
  await page.getByRole("button", { name: "Download", exact: true }).click();
  await page.getByRole("dialog").getByText("Node 1 refuses backups. The audit log can't be written").waitFor();
  await close();
});

scenario("problems: a token signs in at a node without its audit log", async (browser) => {
  const cluster = await startCluster(3, true);
  await breakAuditLog(cluster, 1);
  const { page, close } = await open(browser, cluster);
  await page.getByLabel("Access token").fill(cluster.token);
  await page.keyboard.press("Enter");
  await page.getByText(/Connected to node [23] · ready/).waitFor();
  await card(page, 1).getByText("Audit log failed").waitFor();
  await close();
});
