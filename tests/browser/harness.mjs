// What the scenarios stand on: a browser, clusters that the parent process starts, cases and their results.
import { readFile } from "node:fs/promises";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { chromium } from "playwright-core";

const axe_source = await readFile(createRequire(import.meta.url).resolve("axe-core/axe.min.js"), "utf8");

export const slowness = Number(process.env.SLOWNESS ?? "1");
/** Upper limits for wall-clock time only count in a long run, where nothing else keeps the machine busy. */
export const is_long_run = Boolean(process.env.LONG);
export const patience_ms = 20_000 * slowness;

const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/**
 * Asks the parent process: clusters, kill, start, pause, resume; `expect` gives the addresses of a node that will join;
 * `check` fails when a node has crashed. In a cluster with `relay`, `cut` cuts a node off from the others until `heal`.
 * `start` takes more `options` for that node.
 */
export async function ask(request) {
  process.stdout.write(`${JSON.stringify(request)}\n`);
  const { value, done } = await answers.next();
  if (done) throw new Error("the parent process has ended");
  const answer = JSON.parse(value);
  if (answer.error) throw new Error(answer.error);
  return answer;
}

/** With `tokens` every request needs one; `token` is an administrator's. */
export async function startCluster(nodes = 3, tokens = false, options = []) {
  const { bases, token } = await ask({ do: "cluster", nodes, tokens, options });
  const ids = Object.keys(bases).map(Number);
  return { bases, ids, base: bases[ids[0]], token };
}

export async function put(base, name, value, more = {}) {
  const path = name.split("/").map(encodeURIComponent).join("/");
  const response = await fetch(`${base}/v1/values/${path}`, {
    method: "PUT",
    headers: { "Content-Type": "application/json" },
    body: JSON.stringify({ value, ...more }),
  });
  if (!response.ok) throw new Error(`PUT ${name}: ${response.status} ${await response.text()}`);
  return response.json();
}

export async function remove(base, name) {
  const response = await fetch(`${base}/v1/values/${name}`, { method: "DELETE" });
  if (!response.ok) throw new Error(`DELETE ${name}: ${response.status}`);
}

export async function clusterOf(base) {
  return (await fetch(`${base}/v1/cluster`)).json();
}

export async function until(what, condition, limit_ms = patience_ms) {
  const end = Date.now() + limit_ms;
  let last;
  while (Date.now() < end) {
    try {
      const result = await condition();
      if (result) return result;
    } catch (error) {
      last = error;
    }
    await new Promise((done) => setTimeout(done, 50));
  }
  throw new Error(`${what}: not within ${limit_ms} ms${last ? `; ${last.message}` : ""}`);
}

const chromium_arguments = [
  "--no-sandbox",
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

/** A long run keeps Chromium's defaults, because it measures times. Screenshots need the pixels. */
const saves_cpu = !is_long_run && !process.env.SCREENSHOTS;

/** These leave out work that changes nothing for a page's scripts, layout or input. */
const cpu_saving_arguments = [
  // Pages live for seconds, so the slowest compiler, code caches and background parsers don't repay their cost.
  "--js-flags=--no-turbofan",
  "--disable-features=LocalCompileHints,ScriptStreaming,BackgroundResourceFetch,ThreadedPreloadScanner,ThreadedBodyLoader",
  // Each context starts one process of its own instead of two or three.
  "--disable-site-isolation-trials",
  "--disable-features=SpareRendererForSitePerProcess,RenderDocument",
  // Requests and frames pass fewer processes.
  "--enable-features=NetworkServiceInProcess2",
  "--in-process-gpu",
  // Without memory for tiles, pages are laid out and painted, but not rasterized.
  "--force-gpu-mem-available-mb=0",
  // This hardens Chromium's own allocator.
  "--disable-features=PartitionAllocBackupRefPtr",
];

/** run.py has looked for the browser. Returns null if there is none. */
export async function openBrowser() {
  if (!process.env.CHROMIUM) return null;
  return chromium.launch({
    executablePath: `${process.env.REPOSITORY}/tests/browser/join_features`,
    args: [...chromium_arguments, ...(saves_cpu ? cpu_saving_arguments : [])],
  });
}

/**
 * A page whose own errors, refused scripts and requests to anywhere else are faults of the test.
 * `prepare` gets the page before it loads. The other options are those of Playwright's context.
 */
export async function openPage(browser, url, allowed_origins, { prepare, ...options } = {}) {
  // Each click would start a transition of several frames. Firefox ESR can't emulate the setting.
  const motion = saves_cpu && browser.browserType() === chromium ? { reducedMotion: "reduce" } : {};
  const context = await browser.newContext({ viewport: { width: 1280, height: 860 }, ...motion, ...options });
  const page = await context.newPage();
  page.setDefaultTimeout(patience_ms);
  const faults = [];
  page.on("pageerror", (error) => faults.push(`error in the page: ${error.message}`));
  page.on("console", (message) => {
    const text = message.text();
    // A node that has just started doesn't know yet whose pages are the members': that CORS bars them then is no fault.
    if (/Content Security Policy|Refused to/.test(text)) faults.push(text);
  });
  page.on("request", (request) => {
    const { origin, protocol } = new URL(request.url());
    if (protocol.startsWith("http") && !allowed_origins.includes(origin)) faults.push(`asked ${request.url()}`);
  });
  await prepare?.(page);
  await page.goto(url);
  return { page, faults, context };
}

/** A page of that cluster; `close` fails when anything was wrong with it, except what matches `expected`. */
export async function open(browser, cluster, hash = "", options = {}) {
  const opened = await openPage(browser, `${cluster.base}/${hash}`, Object.values(cluster.bases), options);
  const close = async (expected) => {
    await opened.context.close();
    equal(opened.faults.filter((fault) => !expected?.test(fault)).join("\n"), "", "faults of the page");
  };
  return { page: opened.page, close };
}

/** Nothing that keeps somebody out, and nothing beside the screen. The page must be opened with `bypassCSP`. */
export async function checkAccess(page, where) {
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe_source);
  const { violations } = await page.evaluate(() => window.axe.run(document, { resultTypes: ["violations"] }));
  equal(violations.map(({ id, nodes }) => `${id}: ${nodes.map((node) => node.html).join(" ")}`).join("\n"), "", where);
  const overflow = await page.evaluate(() => document.documentElement.scrollWidth - innerWidth);
  good(overflow <= 0, `${where}: ${overflow} pixels too wide`);
}

/** The value that is open beside the list. */
export const panel = (page, name) => page.getByRole("complementary", name ? { name, exact: true } : {});

/** The text of the open value, once CodeMirror is loaded. `scope` is a page or a locator. */
export const field = (scope) => scope.locator(".cm-content");

/** Of a long text, this returns only the lines that are drawn. */
export const fieldText = (scope) =>
  field(scope).evaluate((own) => Array.from(own.querySelectorAll(".cm-line"), (line) => line.textContent).join("\n"));

/** An action behind "⋯". */
export async function choose(page, menu, item) {
  await page.getByRole("button", { name: menu }).click();
  await page.getByRole("menuitem", { name: item }).click();
}

/** What the page copies from now on. */
export async function watchCopies(page) {
  await page.evaluate(() => {
    window.copied = "";
    Object.defineProperty(navigator, "clipboard", { value: { writeText: async (text) => (window.copied = text) } });
  });
  return () => page.evaluate(() => window.copied);
}

/** Makes the page see a cluster with small transactions, so that a few values take several steps. */
export async function limitOperations(page, limit = 128) {
  // In the page, because a request passes only one of Playwright's routes.
  const install = (limit) => {
    const send = window.fetch;
    let changes = 0;
    window.fetch = async (url, init) => {
      const request = /\/v1\/(undo|revert|copy|rename|sync)\?/.test(url) ? JSON.parse(init.body) : {};
      if (!request.steps) return send(url, init);
      if (!request.dry_run) return send(url, { ...init, body: JSON.stringify({ ...request, limit }) });
      const response = await send(url, init);
      if (!response.ok) return response;
      const plan = await response.json();
      changes = (request.steps === true ? 0 : changes) + plan.changes.length;
      return new Response(JSON.stringify({ ...plan, needs_steps: changes > limit }), response);
    };
  };
  await page.addInitScript(install, limit);
  await page.evaluate(install, limit);
}

/** `handle` gets each undo, revert, copy, rename and sync that is no dry run. Returns a function that ends this. */
export async function routePlanWrites(page, handle) {
  const pattern = /\/v1\/(undo|revert|copy|rename|sync)\?/;
  await page.route(pattern, (route) => (route.request().postDataJSON().dry_run ? route.continue() : handle(route)));
  return () => page.unroute(pattern);
}

/** The line that says what has just been done. */
export const toast = (page) => page.locator(".toast");

export const row = (page, name) => page.locator(".virtual-row", { hasText: name });

/** The rows in an open folder have its name, too. */
export const folderRow = (page, name) => page.locator(".virtual-row[aria-expanded]", { hasText: name }).first();

const cases = [];

const inTier = (tier) => (name, run) => {
  if (process.env.TIERS.split(",").includes(tier)) cases.push({ name, run });
};

export const quickScenario = inTier("quick");
export const scenario = inTier("regular");
export const longScenario = inTier("long");

/** Skips the scenario that throws it. With --require-tools, the scenario fails instead. */
export class MissingTool extends Error {}

const scenario_max_ms = 240_000 * slowness;

function within(promise, limit_ms) {
  let timer;
  const late = new Promise((_, fail) => {
    timer = setTimeout(() => fail(new Error(`not done after ${limit_ms} ms`)), limit_ms);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/** Prints a line "PASS …", "FAIL …" or "SKIP …" for each, and ends the process. */
export async function runScenarios() {
  const [part, parts] = [Number(process.env.PART ?? "0"), Number(process.env.PARTS ?? "1")];
  const wanted = cases
    .filter(({ name }) => name.includes(process.env.FILTER ?? ""))
    .filter((_, position) => position % parts === part)
    .slice(Number(process.env.SKIP ?? "0"));
  if (wanted.length === 0) process.exit(0);
  const browser = await openBrowser();
  for (const { name, run } of wanted) {
    await ask({ do: "begin", name });
    const began = Date.now();
    const label = () => `browser: ${name} (${((Date.now() - began) / 1000).toFixed(1)} s)`;
    // Scenarios of the client take no browser.
    if (!browser && run.length > 0) {
      const verdict = process.env.REQUIRE_TOOLS ? "FAIL" : "SKIP";
      console.log(`${verdict} ${label()}: Chromium is not installed; put it in PATH, or set CHROMIUM`);
      continue;
    }
    try {
      await within(run(browser), scenario_max_ms);
      await ask({ do: "check" });
      console.log(`PASS ${label()}`);
    } catch (error) {
      if (error instanceof MissingTool && !process.env.REQUIRE_TOOLS) {
        console.log(`SKIP ${label()}: ${error.message}`);
        continue;
      }
      console.log(`${String(error.stack ?? error).replace(/^/gm, "    ")}\nFAIL ${label()}: ${String(error).split("\n")[0]}`);
    }
    // The pages of a failed scenario would go on polling, and slow down all later ones.
    for (const context of browser?.contexts() ?? []) await context.close();
  }
  await browser?.close();
  process.exit(0);
}

export function equal(actual, expected, what) {
  if (actual !== expected) throw new Error(`${what}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`);
}

export function good(condition, what) {
  if (!condition) throw new Error(what);
}

/** Clicks a dialog's action, and agrees if it asks about rows behind "Show more". scenarios_sight.mjs tests that question. */
export async function writeAll(page, action) {
  await page.getByRole("dialog").getByRole("button", { name: action, exact: true }).click();
  await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn))));
  const question = page.getByRole("dialog", { name: /that the list doesn't show/ });
  if ((await question.count()) === 0) return;
  await question.getByRole("button", { name: action, exact: true }).click();
  await question.waitFor({ state: "detached" });
}
