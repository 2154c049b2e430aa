// The page behind a real nginx, and a browser's cache.
import { ask, equal, field, good, MissingTool, open, openPage, put, row, scenario, startCluster, until } from "./harness.mjs";

scenario("proxy: the page works below a path, with sign-in, streams and a reload", async (browser) => {
  const cluster = await startCluster(1, true);
  const neighbor = await ask({ do: "neighbor", options: [] });
  const { origin } = await ask({ do: "proxy", paths: { "/cairn/": cluster.base, "/other/": neighbor.base } });
  if (!origin) throw new MissingTool("nginx is not installed");
  const { page, faults, context } = await openPage(browser, `${origin}/cairn#/values`, [origin, cluster.base, neighbor.base]);
  const outside = [];
  page.on("request", (request) => request.url().startsWith(origin) && !request.url().startsWith(`${origin}/cairn/`) && outside.push(request.url()));
  const sockets = [];
  page.on("websocket", (socket) => sockets.push(socket.url()));
  const other = await context.newPage();
  await other.goto(`${origin}/other/`);
  await other.getByLabel("Access token").waitFor();
  await page.getByLabel("Access token").fill(cluster.token);
  await page.keyboard.press("Enter");
  await page.getByText("No values yet.").waitFor();
  const headers = { Authorization: `Bearer ${cluster.token}` };
  await fetch(`${origin}/cairn/v1/raw/a%20b%3F`, { method: "PUT", headers, body: "pushed" });
  await row(page, "pushed").waitFor();
  good(sockets.length > 0 && sockets.every((url) => url.startsWith(`${origin.replace("http", "ws")}/cairn/v1/`)), sockets.join());
  await page.reload();
  await row(page, "a b?").click();
  await field(page).fill("typed");
  await page.keyboard.press("Control+s");
  await page.getByText(/^Saved\./).waitFor();
  equal((await context.cookies()).map(({ path }) => path).join(), "/cairn/v1/session", "the cookie's path");
  good(await other.getByLabel("Access token").isVisible(), "the other cluster's page has no session");
  equal([...outside, ...faults].join(), "", "requests outside the path, and faults");
  await context.close();
});

scenario("a browser doesn't reuse a value of a cluster that was wiped", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "v1/cluster");
  const read = () => page.evaluate(() => fetch("/v1/raw/color").then(async (response) => [response.headers.get("ETag"), await response.text()]));
  const seed = async (color) => {
    for (const verb of ["kill", "wipe", "start"]) await ask({ do: verb, node: 1 });
    let index = (await until("the node is back", () => put(cluster.base, "filler", ""))).index;
    while (index < 30) ({ index } = await put(cluster.base, "filler", ""));
    await put(cluster.base, "color", color);
    return read();
  };
  const [[first_tag, first], [second_tag, second]] = [await seed("red"), await seed("blue")];
  equal(second_tag, first_tag, "the same index");
  equal(`${first} ${second}`, "red blue", "the values");
  await close();
});
