// The site that deploy/manual builds. tests/cluster/docs/test_manual_site.py checks its contents and its failures.
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { extname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { connect } from "cairn-client";
import { ask, checkAccess, equal, good, MissingTool, open, openPage, scenario, startCluster, until } from "./harness.mjs";

const types = { ".html": "text/html", ".css": "text/css", ".js": "text/javascript", ".png": "image/png" };

const plain_questions = [
  ["restoring a backup", "backup.html#restore-a-backup"],
  ["expiration", "http.html#expiry-ttl"],
  ["rotate certificates", "certificates.html#renew-certificates"],
  ["compare and swap", "http.html#compare-and-set"],
  ["pagination", "http.html#list-values"],
  ["encryption at rest", "security.html#encryption-at-rest"],
  ["adding a node", "membership.html#add-a-node"],
  ["hardw", "install.html#choose-the-hardware"],
];

async function serve(directory) {
  const server = createServer((request, response) => {
    const { pathname } = new URL(request.url, "http://localhost");
    readFile(join(directory, pathname)).then(
      (body) => response.writeHead(200, { "Content-Type": types[extname(pathname)] ?? "text/plain" }).end(body),
      () => response.writeHead(404).end(),
    );
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server;
}

async function readManual(browser, base, pages_with_diagrams) {
  const { page, faults, context } = await openPage(browser, "about:blank", [new URL(base).origin]);
  page.on("response", (response) => response.status() >= 400 && faults.push(`${response.status()} ${response.url()}`));
  page.on("console", (message) => message.type() === "error" && faults.push(message.text()));
  await page.goto(`${base}/index.html`);
  const navigation = page.getByRole("navigation", { name: "Pages" });
  await navigation.getByRole("link", { name: "Dashboard", exact: true }).click();
  await page.waitForURL(`${base}/dashboard.html`);
  good(await page.locator("main img").first().evaluate((picture) => picture.naturalWidth > 0), "a picture is shown");
  for (const [words, target] of [
    ["--log-level", "options.html#--log-level"],
    ["cairn_raft_has_leader", "metrics.html#cairn_raft_has_leader"],
    ["POST /v1/txn", "routes.html#post-v1txn"],
  ]) {
    await page.getByRole("searchbox").fill(words);
    await page.getByRole("region", { name: "Search results" }).getByRole("link").first().click();
    await page.waitForURL(`${base}/reference/${target}`);
    equal(await page.locator(":target").textContent(), words, "the heading that was found");
  }
  const results = page.getByRole("region", { name: "Search results" }).getByRole("link");
  for (const [words, target] of plain_questions) {
    await page.getByRole("searchbox").fill(words);
    await results.first().waitFor();
    equal(await results.first().getAttribute("href"), `${base}/${target}`, `the first result for "${words}"`);
  }
  for (const option of ["--to", "--from", "--since"]) {
    await page.getByRole("searchbox").fill(option);
    await until(`a result for ${option}`, async () => (await results.allTextContents())[0]?.includes(option));
  }
  await page.keyboard.press("Escape");
  await navigation.getByRole("link", { name: "Quick start", exact: true }).click();
  await page.getByRole("heading", { name: "Quick start" }).waitFor();
  for (const name of pages_with_diagrams) {
    await page.goto(`${base}/${name}`);
    for (const diagram of await page.locator("pre.mermaid").all()) await diagram.locator("svg[aria-roledescription]").waitFor();
    equal(await page.locator("svg[aria-roledescription=error]").count(), 0, `diagrams with errors in ${name}`);
  }
  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(`${base}/index.html`);
  await page.getByRole("button", { name: "Menu" }).click();
  await navigation.getByRole("link", { name: "Limits", exact: true }).click();
  await page.waitForURL(`${base}/limits.html`);
  equal(await page.evaluate(() => document.documentElement.scrollWidth), 390, "width of a page with tables");
  if (base.startsWith("http")) await checkAccess(page, "the manual"); // axe can't read the styles of a file
  equal(faults.join("\n"), "", "faults");
  await context.close();
}

scenario("the manual's site works below a path and as files, and asks no other host", async (browser) => {
  if (spawnSync("/usr/bin/python3", ["-c", "import cmarkgfm, mkdocs, pygments"]).status !== 0) {
    throw new MissingTool("MkDocs is not installed");
  }
  const directory = await mkdtemp(join(tmpdir(), "cairn-site-"));
  const site = join(directory, "some", "path");
  const server = await serve(directory);
  try {
    await promisify(execFile)(join(process.env.REPOSITORY, "deploy", "manual"), ["--program", process.env.CAIRN, site]);
    const with_diagrams = [];
    for (const name of (await readFile(join(site, ".cairn-manual"), "utf8")).split("\n")) {
      if (name.endsWith(".html") && (await readFile(join(site, name), "utf8")).includes('<pre class="mermaid">')) {
        with_diagrams.push(name);
      }
    }
    good(with_diagrams.length > 0, "the site has diagrams");
    await readManual(browser, `http://127.0.0.1:${server.address().port}/some/path`, with_diagrams);
    await readManual(browser, pathToFileURL(site).href, with_diagrams.slice(0, 1));
  } finally {
    server.close();
    await rm(directory, { recursive: true });
  }
});

scenario("the manual's WebSocket example shows the current value while nodes fail", async (browser) => {
  const bases = Object.values((await startCluster(3)).bases);
  const [, example] = /```js\n(.*?)```/s.exec(await readFile(`${process.env.REPOSITORY}/server/docs/websocket.md`, "utf8"));
  const client = connect(bases);
  const { page, context } = await openPage(browser, `${bases[0]}/livez`, bases);
  const printed = [];
  page.on("console", (message) => message.type() === "log" && printed.push(message.text()));
  await client.set("greeting", "1");
  await page.evaluate(example.replace(/ws:\/\/127\.0\.0\.1:808(\d)/g, (_, node) => bases[node].replace("http", "ws")));
  await until("the first value", () => printed.length > 0);
  await ask({ do: "kill", node: 1 });
  await client.set("greeting", "2");
  await until("the update", () => printed.length > 1);
  equal(printed.join(), "1,2", "the values");
  await context.close();
});

/** The index.html that the dashboard's build makes for this address of the manual. */
async function bundlePage(manual_url) {
  const output = await mkdtemp(join(tmpdir(), "cairn-test-"));
  try {
    const env = { ...process.env, CAIRN_MANUAL_URL: manual_url };
    await promisify(execFile)("node", ["build.mjs", output], { cwd: process.env.DASHBOARD, env });
    return await readFile(join(output, "index.html"), "utf8");
  } finally {
    await rm(output, { recursive: true });
  }
}

scenario("manual: the dashboard links to the address that its build was given", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values", { bypassCSP: true });
  const [views, link] = [page.getByRole("navigation", { name: "Views" }), page.getByRole("link", { name: "Manual" })];
  await views.waitFor();
  equal(await link.count(), 0, "links without an address");

  const url = `${cluster.base}/manual/?a=$&copy=1`;
  const body = await bundlePage(url);
  await page.route(`${cluster.base}/`, (route) => route.fulfill({ contentType: "text/html", body }));
  await page.reload();
  equal(await link.getAttribute("href"), url, "the link");
  await page.setViewportSize({ width: 360, height: 700 });
  await page.getByText(/^Connected to node/).waitFor();
  await checkAccess(page, "the header with the link");
  await close();

  const refusal = await bundlePage("javascript:alert(1)").catch((error) => error.stderr);
  good(refusal.includes("must be an http:// or https:// URL"), refusal);
});
