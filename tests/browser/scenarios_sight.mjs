// An action covers what the screen shows, or what the user chose.
import { connect } from "cairn-client";
import { checkAccess, choose, equal, good, longScenario } from "./harness.mjs";
import { open, panel, row, scenario, startCluster, toast } from "./harness.mjs";
import { load, same } from "./units.mjs";

const press = (scope, name) => scope.getByRole("button", { name, exact: true }).click();
const question = (page) => page.getByRole("dialog", { name: /that the list doesn't show/ });
const hiddenLines = async (page) => (await question(page).getByLabel("Values out of sight").textContent()).split("\n").map((line) => line.replace(/ +/, " "));
const valueOf = async (client, name) => (await client.get(name))?.value;

async function prepare(browser, values, hash, options = {}) {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  const { index } = await client.txn(Object.entries(values).map(([name, value]) => ({ put: { name, value } })));
  return { client, index, ...(await open(browser, cluster, hash, { bypassCSP: true, ...options })) };
}

async function compareWith(page, action, target) {
  await choose(page, "Actions for this list", action);
  await page.getByRole("dialog").locator("input[list]").fill(target);
  await page.keyboard.press("Enter");
}

for (const [verb, add] of [["Copy", longScenario], ["Rename", scenario]]) {
  add(`sight: ${verb} overwrites nothing unasked, and names ticked rows that a filter hides`, async (browser) => {
    const values = { "staging/a": "1", "staging/b": "2", "staging/password": "weak", "prod/password": "strong" };
    const { client, page, close } = await prepare(browser, values, "#/values?prefix=staging/");
    await compareWith(page, verb === "Copy" ? "Copy to…" : "Rename…", "prod");
    const tick = page.getByLabel(`${verb === "Copy" ? verb : "Move"} password`);
    equal(await tick.isChecked(), false, "an overwrite at the start");
    await tick.check();
    await press(page, "2 new");
    await press(page, `${verb} 3 values`);
    same(await hiddenLines(page), ["overwrite prod/password"], "the question");
    await checkAccess(page, "the question");
    await page.keyboard.press("Escape");
    await question(page).waitFor({ state: "detached" });
    await press(page, "2 new");
    await tick.uncheck();
    await press(page, "2 new");
    await press(page, `${verb} 2 values`);
    await toast(page).getByText(/2 values from staging/).waitFor();
    same([await valueOf(client, "prod/a"), await valueOf(client, "prod/password")], ["1", "strong"], "the target");
    await close();
  });
}

scenario("sight: overwrites behind Show more are named, and a tick doesn't outlast the value that it was for", async (browser) => {
  const names = Array.from({ length: 102 }, (_, i) => 1000 + i);
  const values = Object.fromEntries(names.flatMap((name) => [[`a/${name}`, "new"], [`b/${name}`, "old"]]));
  const { client, page, close } = await prepare(browser, values, "#/values?prefix=a/");
  await compareWith(page, "Copy to…", "b");
  await page.getByLabel("All new and changed values").check();
  await client.set("b/1000", "newer");
  await press(page, "Copy 102 values");
  same(await hiddenLines(page), ["overwrite b/1100", "overwrite b/1101"], "the question");
  await press(question(page), "Copy 102 values");
  await press(page, "Compare again");
  await page.getByRole("button", { name: "Copy 101 values" }).waitFor();
  equal(await page.getByLabel("Copy 1000").isChecked(), false, "the row that has changed");
  await close();
});

scenario("sight: an import and an undo name the rows that a filter hides", async (browser) => {
  const { client, page, close } = await prepare(browser, { "app/old": "1" }, "#/values");
  await choose(page, "Actions for this list", "Import…");
  const lines = [{ name: "app/old", value: "2" }, { name: "app/new", value: "3" }].map((line) => `${JSON.stringify(line)}\n`);
  await page.locator("input[type=file]").setInputFiles({ name: "a.ndjson", mimeType: "text/plain", buffer: Buffer.from(lines.join("")) });
  await page.getByLabel("Replace values that differ").check();
  await press(page, "1 to create");
  await press(page, "Import 2 values");
  same(await hiddenLines(page), ["overwrite app/old"], "the import's question");
  await press(question(page), "Import 2 values");
  await toast(page).getByText("Imported 2 values.").waitFor();
  const { index } = await client.get("app/old");
  await page.evaluate((hash) => (location.hash = hash), `#/events?name=app/old&version=${index}`);
  await press(page, "Undo…");
  await press(page, "1 to change");
  await press(page, "Undo 2 changes");
  same(await hiddenLines(page), ["delete app/new"], "the undo's question");
  await press(question(page), "Go back");
  equal(await valueOf(client, "app/new"), "3", "after going back");
  await close();
});

scenario("sight: an import and an undo name the overwrites behind Show more, and another file needs a new consent", async (browser) => {
  const names = Array.from({ length: 102 }, (_, i) => `app/${1000 + i}`);
  const { client, page, close } = await prepare(browser, Object.fromEntries(names.map((name) => [name, "old"])), "#/values");
  await choose(page, "Actions for this list", "Import…");
  for (const value of ["new", "newer"]) {
    const buffer = Buffer.from(names.map((name) => `${JSON.stringify({ name, value })}\n`).join(""));
    await page.locator("input[type=file]").setInputFiles({ name: `${value}.ndjson`, mimeType: "text/plain", buffer });
    await page.getByRole("button", { name: "102 different, but kept" }).waitFor();
    await page.getByLabel("Replace values that differ").check();
    await page.getByRole("button", { name: "102 to change" }).waitFor();
  }
  await press(page, "Import 102 values");
  same(await hiddenLines(page), ["overwrite app/1100", "overwrite app/1101"], "the import's question");
  await press(question(page), "Import 102 values");
  await toast(page).getByText("Imported 102 values.").waitFor();
  const { index } = await client.get(names[0]);
  await page.evaluate((hash) => (location.hash = hash), `#/events?name=${names[0]}&version=${index}`);
  await press(page, "Undo…");
  await press(page, "Undo 102 changes");
  same(await hiddenLines(page), ["change app/1100", "change app/1101"], "the undo's question");
  await close();
});

scenario("sight: a deletion names every selected value, and says that a search doesn't limit a folder", async (browser) => {
  const names = Array.from({ length: 12 }, (_, i) => `app/${10 + i}`);
  const { page, close } = await prepare(browser, Object.fromEntries(names.map((name) => [name, "x"])), "#/values?prefix=app/");
  await row(page, "app/10").click({ modifiers: ["Control"] });
  await row(page, "app/21").click({ modifiers: ["Shift"] });
  await page.getByLabel("Search").fill("app/10");
  await page.getByText("1 match").waitFor();
  await press(page, "Delete…");
  equal(await page.getByLabel("Selected names").textContent(), names.join("\n"), "the names");
  await page.keyboard.press("Escape");
  await choose(page, "Actions for this list", "Delete folder…");
  await page.getByText("Your search doesn't limit this.").waitFor();
  await close();
});

/** The characters of each name that aren't cut off, apart from the one that an ellipsis covers. */
const namesInSight = (page) =>
  page.locator(".virtual-row .cell-name").evaluateAll((cells) =>
    cells.map((cell) => {
      const isWithin = (inner, outer) => inner.left >= outer.left - 1 && inner.right <= outer.right + 1;
      const shown = (part) => {
        const letters = [...part.textContent].filter((_, at) => {
          const range = new Range();
          range.setStart(part.firstChild, at);
          range.setEnd(part.firstChild, at + 1);
          return [part, cell].every((box) => isWithin(range.getBoundingClientRect(), box.getBoundingClientRect()));
        });
        return part.matches(".head") && letters.length < part.textContent.length ? `${letters.slice(0, -1).join("")}…` : letters.join("");
      };
      return [...cell.querySelectorAll(".head, .distinct, .tail")].map(shown).join("");
    }),
  );

const environments = ["dev", "prod", "staging"];
const flagOf = (service, environment) => `config/${service}-service/${environment}/features/maintenance-mode`;

for (const [width, beside] of [[390, ""], [320, ""], [1100, `&name=${flagOf("checkout", "dev")}`]]) {
  const add = width === 390 ? longScenario : scenario;
  add(`sight: similar names differ in sight, ${width} pixels wide`, async (browser) => {
    const names = ["checkout", "payment"].flatMap((service) => environments.map((environment) => flagOf(service, environment)));
    const { page, close } = await prepare(browser, Object.fromEntries(names.map((name) => [name, "false"])), "", { viewport: { width, height: 800 } });
    for (const view of ["values?search=maintenance", "events?search=maintenance"]) {
      await page.evaluate((hash) => (location.hash = hash), `#/${view}${beside}`);
      if (view.startsWith("events")) await press(page, "Changes");
      await page.locator(`.virtual.${view.split("?")[0]}`).getByTitle(names.at(-1)).waitFor();
      const shown = (await namesInSight(page)).slice(-names.length);
      equal(new Set(shown).size, names.length, `different rows among ${shown}`);
      for (const environment of environments) equal(shown.filter((text) => text.includes(environment.slice(0, 3))).length, 2, `${environment} in ${shown}`);
    }
    await close();
  });
}

for (const [width, add] of [[390, longScenario], [320, scenario]]) {
  add(`sight: names that differ in several places keep them and their end, ${width} pixels wide`, async (browser) => {
    const levels = [["zone"], ["inventory-service", "notification-service"], ["production", "staging"], ["eu-west-1", "eu-west-2", "us-east-1"], ["features/kill-switch", "features/maintenance-mode"]];
    const many = levels.reduce((folders, level) => folders.flatMap((folder) => level.map((part) => `${folder}/${part}`)));
    const two = ["config/checkout-service/dev/features/dark-mode-v1", "config/checkout-service/prod/features/dark-mode-v2"];
    const { page, close } = await prepare(browser, Object.fromEntries([...many, ...two].map((name) => [name, "false"])), "#/values?search=zone", { viewport: { width, height: 1600 } });
    await page.getByTitle(many.at(-1)).waitFor();
    const shown = await namesInSight(page);
    equal(new Set(shown).size, many.length, `different rows among ${shown}`);
    good(shown.every((text) => /(switch|mode)$/.test(text)), `the ends of ${shown}`);
    await page.getByLabel("Search").fill("dark");
    await page.getByTitle(two[1]).waitFor();
    same((await namesInSight(page)).map((text) => /dev|prod/.exec(text)?.[0]), ["dev", "prod"], "the environments");
    await close();
  });
}

scenario("unit: the parts that stay of two names differ", async () => {
  const { nameParts } = await load("base/name_parts.ts");
  const words = ["a", "prod", "prod2", "eu-west-1", "eu-west-2", "😀", "😁", "0123456789abcdef0", "0123456789abcdef1"];
  const names = words.flatMap((first) => words.map((second) => `config/${first}/x/${second}/features/enabled`));
  const parts = names.map((name) => nameParts(name, names, 30));
  same(parts.map((each) => each.map(({ text }) => text).join("")), names, "nothing is lost");
  good(parts.flat().every(({ text }) => encodeURIComponent(text)), "no character is split");
  const kept = parts.map((each) => each.map(({ kind, text }) => (kind === "distinct" ? text : kind === "tail" ? text.slice(-6) : "…")).join(""));
  equal(new Set(kept).size, names.length, "different texts");
  same(nameParts("some/long/name/alone", ["some/long/name/other"], 30).map(({ kind }) => kind), ["head", "tail"], "a name without similar ones");
});

scenario("sight: the value that the palette opens is the current row", async (browser) => {
  const others = Object.fromEntries(Array.from({ length: 80 }, (_, i) => [`flags/a${100 + i}`, "false"]));
  const { client, page, close } = await prepare(browser, { ...others, "flags/new-ui": "false" }, "#/values?prefix=flags/");
  await row(page, "flags/a101").click({ position: { x: 80, y: 10 } });
  await page.keyboard.press("Control+k");
  await page.keyboard.type("new-ui");
  await page.getByRole("option", { name: "flags/new-ui" }).click();
  await panel(page, "flags/new-ui").locator(".cm-content").waitFor();
  await page.locator(".virtual-row.at", { hasText: "new-ui" }).waitFor();
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  for (const key of ["Tab", "Space"]) await page.keyboard.press(key);
  await toast(page).getByText("flags/new-ui").waitFor();
  const switched = [];
  for await (const { name, value } of client.list("flags/")) if (value === "true") switched.push(name);
  same(switched, ["flags/new-ui"], "the flags that are on");
  await close();
});

scenario("sight: after a value from another folder, no row is the current one", async (browser) => {
  const { page, close } = await prepare(browser, { "flags/a": "false", "far/other": "false" }, "#/values?prefix=flags/&name=far/other");
  await panel(page, "far/other").locator(".cm-content").waitFor();
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  equal(await page.locator(".virtual-row.at").count(), 0, "current rows");
  await page.keyboard.press("ArrowDown");
  await page.locator(".virtual-row.at").waitFor();
  await close();
});
