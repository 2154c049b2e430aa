// What the page tells an operator about members, stores and stuck locks.
import { connect } from "cairn-client";
import { ask, choose, clusterOf, equal, good, open, put, row, scenario, startCluster } from "./harness.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });

scenario("operations: removing the member that served a page leads to another member", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster);
  const bystander = await page.context().newPage();
  await bystander.goto(cluster.base);
  await bystander.locator(".card").nth(2).waitFor();
  await choose(page, "Actions for node 1", "Remove…");
  await page.getByText("This page comes from node 1").waitFor();
  await button(page, "Remove").click();
  await page.getByText(/Connected to node [23] · ready/).waitFor();
  await page.waitForURL((url) => url.origin !== cluster.base);
  await ask({ do: "wait_end", node: 1 });
  await bystander.locator(".incident-title", { hasText: "The other nodes don't accept this page" }).waitFor();
  await bystander.locator("p.warn").getByRole("link", { name: new URL(cluster.bases[2]).host }).waitFor();
  await close();
});

scenario("operations: a failed leader is listed, and no removal that loses the quorum is offered", async (browser) => {
  const cluster = await startCluster();
  const { leader } = await clusterOf(cluster.base);
  const { page, close } = await open(browser, { ...cluster, base: cluster.bases[leader] });
  await page.locator(".card").nth(2).waitFor();
  await ask({ do: "kill", node: leader });
  const changes = page.getByRole("list", { name: "Recent changes" });
  await changes.getByText(`Node ${leader} is unreachable`).waitFor();
  await ask({ do: "start", node: leader });
  await changes.getByText(`Node ${leader} is reachable again`).waitFor();

  const [down, up] = cluster.ids.filter((id) => id !== leader);
  await ask({ do: "kill", node: down });
  await choose(page, `Actions for node ${up}`, "Remove…");
  await page.getByText("so you can't remove it now").waitFor();
  good(await button(page, "Remove").isDisabled(), "Remove is disabled");
  await close();
});

scenario("operations: adding a member names a free address, ends, and knows an existing member", async (browser) => {
  const cluster = await startCluster(1);
  const { raft, base } = await ask({ do: "expect" });
  const { page } = await open(browser, { ...cluster, bases: [cluster.base, base] });
  const dialog = page.getByRole("dialog");
  for (const outcome of ["Node 2 was added.", "Node 2 is already a member."]) {
    await button(page, "Add member…").click();
    await page.getByLabel("Node id").fill("2");
    await page.getByLabel("Raft address").fill(raft);
    good(!(await dialog.textContent()).includes(`--http ${new URL(cluster.base).host} `), "the HTTP address of node 1");
    await button(page, "Add").click();
    await dialog.getByText(outcome).waitFor();
    if (outcome.includes("added")) await ask({ do: "start", node: 2 });
    await dialog.getByText("It has the data, and votes.").waitFor();
    await page.keyboard.press("Escape");
  }
  // The browser reports as a fault that the page had to renew its policy for the new address.
  await page.context().close();
});

scenario("operations: a lock without a TTL is listed while clients wait for it", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "jobs/stuck", "holder", { lock: true });
  await put(cluster.base, "jobs/plain", "setting");
  const { page, close } = await open(browser, cluster, "#/locks");
  const stop = new AbortController();
  const options = { wait: "5m", signal: stop.signal };
  const waiting = connect(cluster.base).lock("jobs/stuck", () => {}, options).catch((error) => error);
  await row(page, "stuck").getByText("1 waiting").waitFor().finally(() => stop.abort());
  equal(await page.locator(".virtual-row").count(), 1, "rows");
  await waiting;
  await close();
});

scenario("operations: a store over its quota says so, and its deletion counts again", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  for (const name of ["big", "empty"]) await cairn.createStore(name);
  await connect(cluster.base, { store: "big" }).set("a", "x".repeat(200_000));
  await cairn.updateStore("big", { maxBytes: 100_000 });
  const { page, close } = await open(browser, cluster, "#/stores");
  await page.locator("tr", { hasText: "big" }).getByText("over quota").waitFor();
  await choose(page, "Actions for store empty", "Delete…");
  await connect(cluster.base, { store: "empty" }).set("late", "1");
  await page.getByLabel("Type empty to confirm").fill("empty");
  await button(page, "Delete").click();
  await page.getByText("The store is no longer empty").waitFor();
  await page.getByText("This deletes its 1 value,").waitFor();
  await button(page, "Delete").click();
  await page.getByText("Store deleted.").waitFor();
  await close();
});

scenario("operations: on a phone, the header and the figures of Clients are whole", async (browser) => {
  const cluster = await startCluster(1, true, ["--cluster-name", "production"]);
  await connect(cluster.base, { token: cluster.token }).createStore("shop");
  const { page, close } = await open(browser, cluster, "#/clients", { viewport: { width: 360, height: 740 } });
  await page.getByLabel("Access token").fill(cluster.token);
  await page.keyboard.press("Enter");
  await page.getByRole("region", { name: "Heaviest clients" }).waitFor();
  await page.getByRole("link", { name: "Stores" }).waitFor();
  const cut = await page.locator(".top, .top *:not(h1, .find *), .clients .scroll").evaluateAll((all) =>
    all.filter((each) => each.clientWidth > 0 && each.scrollWidth > each.clientWidth + 1).map((each) => each.textContent),
  );
  equal(cut.join(" | "), "", "what is cut off");
  await close();
});
