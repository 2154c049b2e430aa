// What a person does with the dashboard, in a real browser. run.py starts this.
import { readdirSync } from "node:fs";
import { gzipSync } from "node:zlib";
import {
  ask,
  checkAccess,
  choose,
  equal,
  field,
  fieldText,
  folderRow,
  good,
  longScenario,
  open,
  panel,
  put,
  quickScenario,
  remove,
  row,
  runScenarios,
  scenario,
  slowness,
  startCluster,
  until,
  watchCopies,
} from "./harness.mjs";
import { takeScreenshots } from "./screenshots.mjs";
import "./units.mjs";
import "./units_cluster.mjs";

const topics = readdirSync(`${process.env.REPOSITORY}/tests/browser`).filter((name) => /^scenarios_\w+\.mjs$/.test(name));
for (const topic of topics.sort()) await import(`./${topic}`);

quickScenario("values appear, change and go without a reload", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "live/first", "before");
  const { page, close } = await open(browser, cluster, "#/values?prefix=live/");
  await row(page, "live/first").waitFor();
  await put(cluster.bases[2], "live/second", "appears");
  await row(page, "live/second").waitFor();
  await put(cluster.bases[3], "live/first", "after");
  await row(page, "after").waitFor();
  await put(cluster.base, "other/third", "hidden");
  await put(cluster.base, "live/soon", "gone", { ttl: "1s" });
  await row(page, "live/soon").getByText(/\d s$/).waitFor();
  await row(page, "live/soon").waitFor({ state: "detached" });
  await remove(cluster.base, "live/second");
  await row(page, "live/second").waitFor({ state: "detached" });
  equal(await page.locator(".virtual-row").count(), 1, "rows");
  await close();
});

quickScenario("a value is created, edited and deleted", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  await page.getByRole("button", { name: "Create value" }).click();
  await page.getByLabel("Name", { exact: true }).last().fill("edit/me & you?");
  await field(page).fill('{"a":[1,2]}');
  await page.getByRole("button", { name: "Create", exact: true }).click();
  await panel(page, "edit/me & you?").waitFor();
  await folderRow(page, "edit/").waitFor();
  await page.getByRole("button", { name: "Format JSON" }).click();
  equal(await fieldText(page), '{\n  "a": [\n    1,\n    2\n  ]\n}', "pretty-printed");
  await field(page).fill("<b>text</b> only");
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByRole("button", { name: "Save anyway" }).click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  const answer = await (await fetch(`${cluster.base}/v1/values/edit/me%20%26%20you%3F`)).json();
  equal(answer.value, "<b>text</b> only", "value");
  const copied = await watchCopies(page);
  await choose(page, "Actions for this value", "Copy PUT as curl");
  const line = await copied();
  good(/^curl -X PUT .*-H 'If-Match: "\d+"' .*\/v1\/values\/edit\/me%20%26%20you%3F\?store=default'$/.test(line), line);
  await choose(page, "Actions for this value", "Delete…");
  await page.getByRole("button", { name: "Delete", exact: true }).click();
  // Its folder went with it.
  await page.getByText("No values yet.").waitFor();
  await close();
});

scenario("bytes are edited as hexadecimal digits", async (browser) => {
  const cluster = await startCluster(1);
  await fetch(`${cluster.base}/v1/raw/bytes`, { method: "PUT", body: new Uint8Array([0, 255, 16]) });
  const { page, close } = await open(browser, cluster, "#/values?name=bytes");
  await until("hex", async () => (await fieldText(page)) === "00 ff 10");
  await field(page).fill("00 ff 1");
  equal(await page.getByRole("button", { name: "Save", exact: true }).isDisabled(), true, "half a byte can't be saved");
  await field(page).fill("c3 28 ff");
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  const bytes = new Uint8Array(await (await fetch(`${cluster.base}/v1/raw/bytes`)).arrayBuffer());
  equal(Array.from(bytes).join(), "195,40,255", "bytes");
  await close();
});

scenario("a conflict shows both versions, and the person chooses", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "contested", "original");
  const { page, close } = await open(browser, cluster, "#/values?name=contested");
  await field(page).fill("mine");
  await put(cluster.base, "contested", "theirs");
  await page.getByText("This value has changed since you began to edit it").waitFor();
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByText("Your changes were not saved.").waitFor();
  const sides = await page.locator(".sides pre").allTextContents();
  equal(sides.join("|"), "theirs|mine", "both versions");
  equal((await (await fetch(`${cluster.base}/v1/values/contested`)).json()).value, "theirs", "not overwritten");
  await page.getByRole("button", { name: "Overwrite with your version" }).click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal((await (await fetch(`${cluster.base}/v1/values/contested`)).json()).value, "mine", "as chosen");
  await close();
});

quickScenario("events come as they happen, and can be paused and filtered", async (browser) => {
  const cluster = await startCluster();
  const { page, close } = await open(browser, cluster, "#/events?prefix=e/");
  await page.getByText("No events yet").waitFor();
  await put(cluster.bases[2], "e/one", "1");
  await put(cluster.bases[2], "e/one", "2");
  await remove(cluster.bases[3], "e/one");
  await put(cluster.base, "e/soon", "x", { ttl: "500ms" });
  await page.locator(".kind.expired").waitFor();
  const kinds = await page.locator(".virtual-row .kind").allTextContents();
  equal(kinds.join(), "expired,created,deleted,updated,created", "newest first");
  await page.getByRole("button", { name: "Pause" }).click();
  await put(cluster.base, "e/two", "2");
  await page.getByText("paused, 1 new event").waitFor();
  equal(await row(page, "e/two").count(), 0, "paused");
  await page.getByRole("button", { name: "Resume" }).click();
  await row(page, "e/two").waitFor();
  await page.getByLabel("updated").uncheck();
  await page.locator(".kind.updated").waitFor({ state: "detached" });
  await row(page, "e/two").click();
  await panel(page).getByText("e/two").waitFor();
  await close();
});

scenario("values are text, whatever is in them; nothing is loaded from elsewhere", async (browser) => {
  const cluster = await startCluster(1);
  const evil = '<img src=x onerror="document.title=1"><script>document.title=2</script>';
  await put(cluster.base, `evil/${"<b>bold</b>".replace(/\//g, "")}`, evil);
  const { page, close } = await open(browser, cluster, "#/values");
  await folderRow(page, "evil/").click();
  await row(page, "evil/<b>").click();
  equal(await fieldText(page), evil, "as it is");
  equal(await page.title(), "Values – Cairn", "no script has run");
  const policy = (await fetch(cluster.base)).headers.get("content-security-policy");
  good(/default-src 'none'/.test(policy) && !/unsafe|\*/.test(policy), `policy: ${policy}`);
  await close();
});

scenario("keyboard: a value is found, opened and closed without a mouse", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["k/a", "k/b", "k/c"]) await put(cluster.base, name, `value of ${name}`);
  const { page, close } = await open(browser, cluster, "#/values?prefix=k/");
  await row(page, "k/c").waitFor();
  await page.getByLabel("Search").fill("VALUE OF K/C");
  await page.getByText("1 match").waitFor();
  equal(await page.locator(".virtual-row").count(), 1, "rows that match");
  await page.getByLabel("Search").fill("");
  await page.getByText("Live · 3 values").waitFor();
  await page.getByRole("treegrid").focus();
  await page.keyboard.press("ArrowDown");
  await page.keyboard.press("Enter");
  await field(panel(page, "k/b")).fill("typed");
  await page.keyboard.press("Control+s");
  await page.getByText(/^Saved\. The index is now/).waitFor();
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  // Up to its folder, and back into it.
  await page.keyboard.press("ArrowLeft");
  await folderRow(page, "k/").waitFor();
  await page.keyboard.press("Enter");
  await folderRow(page, "k/").waitFor({ state: "detached" });
  await row(page, "k/c").waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("k/a");
  await page.getByText("1 match").waitFor();
  await close();
});

for (const theme of ["light", "dark"]) {
  for (const width of [1280, 390]) {
    const add = theme === "light" && width === 1280 ? scenario : longScenario;
    add(`axe finds nothing (${theme}, ${width} pixels wide)`, async (browser) => {
      const cluster = await startCluster();
      for (let i = 0; i < 5; i += 1) await put(cluster.base, `axe/${i}`, "x", i === 0 ? { ttl: "1h" } : {});
      const { page, close } = await open(browser, cluster, "", {
        colorScheme: theme,
        viewport: { width, height: 800 },
        bypassCSP: true, // for axe itself
      });
      const check = (where) => checkAccess(page, where);
      await page.locator(".card").nth(2).waitFor();
      await check("cluster");
      await page.getByRole("button", { name: "Add member…" }).click();
      await page.getByRole("dialog").waitFor();
      await check("add a member");
      await page.keyboard.press("Escape");
      await page.getByRole("link", { name: "Values" }).click();
      await folderRow(page, "axe/").click();
      await row(page, "axe/0").waitFor();
      await check("values");
      await row(page, "axe/0").click();
      await field(page).waitFor();
      await check("editor");
      await panel(page).getByRole("button", { name: /^created/ }).click();
      await panel(page).getByLabel("Difference").waitFor();
      await check("a version");
      await panel(page).getByRole("button", { name: "Actions for this value" }).click();
      await check("a menu");
      await page.keyboard.press("Escape");
      await page.keyboard.press("Escape");
      await page.getByRole("link", { name: "Events" }).click();
      await put(cluster.base, "axe/new", "y");
      await row(page, "axe/new").waitFor();
      await check("events");
      await page.keyboard.press("Control+k");
      await page.keyboard.type("axe");
      await page.getByRole("option", { name: "axe/new" }).waitFor();
      await check("find anything");
      await page.keyboard.press("Escape");
      await ask({ do: "kill", node: 2 });
      await ask({ do: "kill", node: 3 });
      await page.locator("a.incident").click();
      await page.getByText("If these nodes are lost for good").click();
      await check("an outage");
      await close();
    });
  }
}

scenario("the first load is under 160 KB", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster);
  await page.locator(".card").first().waitFor();
  // The other views are loaded after the first response about the cluster.
  const loaded = await page.evaluate(() => {
    const paths = performance.getEntriesByType("resource").map(({ name }) => new URL(name).pathname);
    return paths.slice(0, paths.indexOf("/v1/cluster"));
  });
  await close();
  let bytes = 0;
  for (const path of new Set(["/", "/dashboard/inter.woff2", "/dashboard/icon.svg", ...loaded.filter((name) => name.startsWith("/dashboard/"))])) {
    bytes += gzipSync(Buffer.from(await (await fetch(cluster.base + path)).arrayBuffer())).length;
  }
  good(loaded.includes("/dashboard/app.js"), loaded.join());
  good(bytes < 160_000, `${bytes} bytes`);
  console.log(`    ${bytes} bytes compressed`);
});

longScenario("the page draws 10,000 values with 200 events a second", async (browser) => {
  const cluster = await startCluster();
  const names = Array.from({ length: 10_000 }, (_, i) => `many/${String(i).padStart(5, "0")}`);
  for (let i = 0; i < names.length; i += 200) {
    await Promise.all(names.slice(i, i + 200).map((name) => put(cluster.base, name, `value of ${name}`)));
  }
  const { page, close } = await open(browser, cluster, "#/values?prefix=many/");
  await row(page, names[0]).waitFor();
  const load = await page.evaluate(loadTimes);
  const frames = page.evaluate(watchFrames, 5000);
  const began = Date.now();
  let written = 0;
  for (let i = 0; Date.now() - began < 5000; i += 1) {
    put(cluster.base, names[(i * 37) % 100], `changed ${i}`).then(() => (written += 1), () => {});
    const ahead_ms = i * 5 - (Date.now() - began);
    if (ahead_ms > 0) await new Promise((wait) => setTimeout(wait, ahead_ms));
  }
  const { gaps, long_tasks } = await frames;
  const at = (q) => gaps[Math.min(gaps.length - 1, Math.floor(q * gaps.length))].toFixed(1);
  console.log(
    `    first paint after ${load.paint_ms.toFixed(0)} ms, loaded after ${load.loaded_ms.toFixed(0)} ms; ` +
      `${written} writes and ${gaps.length} frames in 5 s, between two median ${at(0.5)} ms, p99 ${at(0.99)} ms, ` +
      `longest ${at(1)} ms; ${long_tasks} tasks over 50 ms`,
  );
  await until("the newest value", async () => (await page.locator(".virtual-row", { hasText: "changed" }).count()) > 0);
  // No timing is asserted on a shared machine, only that it isn't stuck.
  good(gaps.length > 5000 / (500 * slowness), `${gaps.length} frames in 5 s`);
  await close();
});

// The two run in the page.

function loadTimes() {
  const [navigation] = performance.getEntriesByType("navigation");
  const paint = performance.getEntriesByName("first-contentful-paint")[0];
  return { loaded_ms: navigation.loadEventEnd, paint_ms: paint ? paint.startTime : NaN };
}

/** By the clock when each frame's turn comes: what is late because the page was busy shows. */
function watchFrames(duration_ms) {
  return new Promise((done) => {
    const gaps = [];
    let long_tasks = 0;
    new PerformanceObserver((list) => (long_tasks += list.getEntries().length)).observe({ entryTypes: ["longtask"] });
    const began = performance.now();
    let last = began;
    const tick = () => {
      const now = performance.now();
      gaps.push(now - last);
      last = now;
      if (now - began < duration_ms) requestAnimationFrame(tick);
      else done({ gaps: gaps.sort((a, b) => a - b), long_tasks });
    };
    requestAnimationFrame(tick);
  });
}

if (process.env.SCREENSHOTS) await takeScreenshots(process.env.SCREENSHOTS);
else await runScenarios();
