// The Clients view.
import { ask, checkAccess, equal, good, is_long_run, open, panel, scenario, startCluster, until } from "./harness.mjs";

scenario("the Clients view names the heaviest token of all nodes, and a node that is down", async (browser) => {
  const cluster = await startCluster(3, true);
  const send = (base, token, method, path, body) =>
    fetch(base + path, { method, body, headers: { Authorization: `Bearer ${token}`, "Content-Type": "application/json" } });
  const wanted = JSON.stringify({ name: "<b>flood", grants: [{ prefix: "", access: "write" }] });
  const { token } = await (await send(cluster.base, cluster.token, "POST", "/v1/tokens", wanted)).json();
  equal((await send(cluster.base, token, "PUT", "/v1/raw/?name=app/hot%FF", "x")).status, 201, "the write");
  for (let round = 0; round < 10; round += 1) {
    const bases = Object.values(cluster.bases).flatMap((base) => Array(10).fill(base));
    await Promise.all(bases.map(async (base) => (await send(base, token, "GET", "/v1/raw/?name=app/hot%FF")).text()));
  }

  const { page, close } = await open(browser, cluster, "#/clients", { bypassCSP: true });
  await page.getByLabel("Access token").fill(cluster.token);
  await page.keyboard.press("Enter");
  const first = page.getByRole("region", { name: "Heaviest clients" }).locator("tbody tr").first();
  const cells = async () => (await first.locator("th, td").allTextContents()).slice(0, 5).join(" ");
  await until("the sum of all nodes", async () => (await cells()) === "<b>flood 127.0.0.1 300 1 0");
  await page.getByText("on nodes 1, 2 and 3").waitFor();
  const busiest = page.getByRole("group", { name: "Busiest names" }).locator("tbody tr").first();
  equal((await busiest.locator("th, td").allTextContents()).join(" "), "app/hot\\xff 300 1", "the busiest name");
  await page.getByRole("rowheader", { name: "Probes, page loads, sign-ins and refused requests" }).waitFor();
  for (const width of is_long_run ? [1280, 861, 701, 390] : [390]) {
    await page.setViewportSize({ width, height: 800 });
    await checkAccess(page, `clients, ${width} pixels wide`);
  }

  await ask({ do: "kill", node: 3 });
  await page.getByText("Node 3 is left out. It doesn't respond.").waitFor();
  good(!(await cells()).includes(" 300 "), "its figures are gone");
  await busiest.getByRole("link").click();
  await panel(page).waitFor();
  await close();
});
