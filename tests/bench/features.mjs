// The actions of the benchmark `features` for the JavaScript client and the dashboard.
// The argument is the directory in which tests/browser is installed.
import { readFile } from "node:fs/promises";

const { ask, openBrowser, openPage, patience_ms } = await import(`${process.argv[2]}/harness.mjs`);

async function take(items, count = Infinity) {
  const taken = [];
  for await (const item of items) if (taken.push(item) === count) break;
  return taken;
}

const operations = (job, make) => Object.entries(job.values).map(([name, value]) => make(job.folder + name, value));

const javascript = {
  get: (cairn, job) => cairn.get(job.name),
  "compare-and-set": (cairn, job) => cairn.set(job.name, job.values["value.json"], { index: job.index }),
  versions: (cairn, job) => cairn.history(job.name),
  add: (cairn, job) => cairn.add(job.name),
  "lock and release": (cairn, job) => cairn.lock(job.name, async () => {}),
  transaction: (cairn, job) => cairn.txn(operations(job, (name, value) => ({ put: { name, value } }))),
  counters: (cairn, job) => cairn.txn(operations(job, (name) => ({ add: { name, by: 1 } }))),
  "end a lease": (cairn, job) => cairn.delete(job.name),
  list: (cairn, job) => take(cairn.list(job.folder)),
  names: (cairn, job) => take(cairn.names(job.folder)),
  async usage(cairn, job) {
    const { values } = await cairn.usage(job.folder);
    if (values !== job.size) throw new Error(`${values} values`);
  },
  watch: (cairn, job) => take(cairn.watch(job.folder), job.size),
  async follow(cairn, job) {
    const folder = await cairn.follow(job.folder);
    folder.close();
    return [...folder.values];
  },
  events: (cairn, job) => take(cairn.events(job.folder, { cursor: String(job.index) }), job.size),
  changes: (cairn, job) => take(cairn.changes({ prefix: job.folder })),
  "earlier state": (cairn, job) => take(cairn.list(job.folder, { at: job.index })),
  async compare(cairn, job) {
    const { changes } = await cairn.copy(job.folder, job.target, { dryRun: true });
    return changes.map(({ name }) => name);
  },
  copy: (cairn, job) => cairn.copy(job.folder, job.target),
  rename: (cairn, job) => cairn.rename(job.folder, job.target),
  undo: (cairn, job) => cairn.undo(job.index),
  revert: (cairn, job) => cairn.revert({ prefix: job.folder, to: job.index }),
  sync: (cairn, job) => cairn.sync(job.folder, job.values, { prune: true }),
  "delete a folder": (cairn, job) => cairn.deletePrefix(job.folder),
  stores: (cairn) => cairn.listStores(),
  "get with a JWT": (cairn, job) => cairn.get(job.name),
};

/** Looks in every frame. Playwright's locators pause for up to half a second between their attempts. */
function seen(page, selector, pattern = /(?:)/) {
  const find = ([selector, pattern]) =>
    Array.from(document.querySelectorAll(selector)).findLast(
      (each) => !each.disabled && (pattern.test(each.textContent.trim()) || pattern.test(each.ariaLabel ?? "")),
    );
  return page.waitForFunction(find, [selector, pattern]).catch(async (error) => {
    throw new Error(`no ${selector} with ${pattern} in ${(await page.innerText("body")).slice(-400)}`, { cause: error });
  });
}

const press = async (page, pattern) => (await seen(page, "button", pattern)).evaluate((button) => button.click());
const go = (page, hash) => page.evaluate((hash) => void (location.hash = hash), hash);
const mark = /q\d{7}z/;
const inFolder = (job) => `#/values?prefix=${job.folder}`;

/** What the screen shows once an element has a mark, or matches `pattern`. */
async function screen(page, selector, pattern = mark) {
  return { screen: await (await seen(page, selector, pattern)).evaluate((element) => element.textContent) };
}

const view = (hash, selector = ".virtual-row", pattern = mark) => ({
  act: (page, job) => go(page, hash(job)).then(() => screen(page, selector, pattern)),
});

async function choose(page, item) {
  await press(page, /^Actions for this list/);
  await press(page, item);
}

async function compare(page, job, item) {
  await choose(page, item);
  await (await seen(page, "dialog input[list]")).fill(job.target);
  await page.keyboard.press("Enter");
}

/** Also agrees if the dialog asks about rows that it doesn't show. */
async function confirm(page, action) {
  await press(page, action);
  await page.waitForFunction((action) => {
    const dialogs = document.querySelectorAll("dialog");
    Array.from(dialogs[1]?.querySelectorAll("button") ?? []).find((button) => action.test(button.textContent))?.click();
    // The message of the previous run survives a reload.
    return dialogs.length === 0 && document.querySelector(".toast")?.textContent;
  }, action);
}

async function download(page, action) {
  await page.evaluate(() => (window.showSaveFilePicker = undefined));
  const [file] = await Promise.all([page.waitForEvent("download"), press(page, action)]);
  return readFile(await file.path(), "utf8");
}

/** `start` is the address at which the timing begins, once the element `ready` is there. */
const dashboard = {
  get: view((job) => `#/values?name=${job.name}`, ".cm-content"),
  "compare-and-set": {
    start: (job) => `#/values?name=${job.name}`,
    ready: ".cm-content",
    async act(page, job) {
      await page.focus(".cm-content");
      await page.keyboard.press("Control+a");
      await page.evaluate((text) => {
        const clipboardData = new DataTransfer();
        clipboardData.setData("text/plain", text);
        document.activeElement.dispatchEvent(new ClipboardEvent("paste", { clipboardData, bubbles: true }));
      }, job.values["value.json"]);
      await press(page, /^Save/);
      await seen(page, "#main", /Saved\. The index/);
    },
  },
  list: view(inFolder, ".virtual-row", /\w/),
  search: view((job) => `${inFolder(job)}&search=needle`),
  locks: view((job) => `#/locks?prefix=${job.folder}`),
  flags: view(inFolder),
  changes: view((job) => `#/events?prefix=${job.folder}&since=10m`, ".virtual-row", /changes at once/),
  "earlier state": view((job) => `${inFolder(job)}&at=${job.index}`, ".virtual-row", /\w/),
  compare: { start: inFolder, act: (page, job) => compare(page, job, /^Copy to/).then(() => screen(page, ".preview-name")) },
  copy: { start: inFolder, act: (page, job) => compare(page, job, /^Copy to/).then(() => confirm(page, /^Copy \d/)) },
  rename: { start: inFolder, act: (page, job) => compare(page, job, /^Rename…/).then(() => confirm(page, /^Rename \d/)) },
  undo: {
    start: (job) => `#/events?name=&version=${job.index}`,
    act: (page) => press(page, /^Undo…/).then(() => confirm(page, /^Undo \d/)),
  },
  revert: {
    start: (job) => `${inFolder(job)}&at=${job.index}`,
    act: (page) => press(page, /^Revert to this/).then(() => confirm(page, /^Revert \d/)),
  },
  import: {
    start: inFolder,
    ready: ".crumbs",
    async act(page, job) {
      await choose(page, /^Import…/);
      await (await seen(page, "dialog input[type=file]")).setInputFiles(`${job.directory}/export.ndjson`);
      await confirm(page, /^Import \d/);
    },
  },
  "delete a folder": {
    start: inFolder,
    async act(page, job) {
      await choose(page, /^Delete folder/);
      await seen(page, "dialog", /Delete \d/);
      await (await page.$("dialog label:has(code) input"))?.fill(job.folder);
      await confirm(page, /^Delete \d/);
    },
  },
  export: { start: inFolder, act: (page) => choose(page, /^Export folder/).then(() => download(page, /^Export$/)) },
  backup: {
    start: () => "#/cluster",
    ready: ".card.leads",
    act: (page) => press(page, /^Download backup/).then(() => download(page, /^Download$/)),
  },
  status: view(() => "#/cluster", ".card.leads", /Node/),
  clients: view(() => "#/clients", "#main th", /tests/),
  tokens: view(() => "#/tokens", "#main td, #main .virtual-row"),
  stores: view(() => "#/stores", "#main tr"),
};

async function timed(act) {
  const began = performance.now();
  const output = await act();
  return { seconds: (performance.now() - began) / 1000, output };
}

let library;

async function runClient(job) {
  library ??= await import(`data:text/javascript,${encodeURIComponent(await (await fetch(`${job.base}/cairn.js`)).text())}`);
  const cairn = library.connect(job.base, { token: job.token, timeout: "120s" });
  await cairn.request({ method: "GET", path: "/v1/whoami" }); // opens the connection
  return timed(() => javascript[job.row](cairn, job));
}

const browser = await openBrowser();
const idle = "#/values?prefix=idle/";
let session;

/** One page serves all runs on a node. In between it shows an empty folder, so that it costs the others nothing. */
async function runPage(job) {
  if (session?.token !== job.token) {
    await session?.context.close();
    session = { token: job.token, ...(await openPage(browser, `${job.base}/${idle}`, [job.base], { bypassCSP: true })) };
    await (await seen(session.page, "input[type=password]")).fill(job.token);
    await session.page.keyboard.press("Enter");
    await seen(session.page, ".crumbs");
  }
  const { page, faults } = session;
  const { start, ready = ".virtual-row", act } = dashboard[job.row];
  page.setDefaultTimeout(patience_ms);
  if (start) await go(page, start(job)).then(() => seen(page, ready));
  const result = await timed(() => act(page, job));
  await go(page, idle);
  if (start) await page.reload(); // discards dialogs and messages
  await seen(page, ".crumbs");
  await page.waitForFunction(() => !document.querySelector(".virtual-row"));
  if (faults.length > 0) throw new Error(faults.join("\n"));
  return result;
}

let job = await ask({ javascript: Object.keys(javascript), dashboard: Object.keys(dashboard) });
while (job.row) {
  const run = job.interface === "dashboard" ? runPage : runClient;
  job = await ask(await run(job).catch((error) => ({ failure: String(error) })));
}
await browser?.close();
process.exit(0);
