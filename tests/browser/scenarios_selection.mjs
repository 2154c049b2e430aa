// The selection of a list is exactly what was chosen, and Delete removes exactly the selection.
import { connect } from "cairn-client";
import { equal, is_long_run, open, panel, quickScenario, scenario, startCluster, toast, until } from "./harness.mjs";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const box = (page, name) => page.getByRole("checkbox", { name: `Select ${name}`, exact: true });
const cell = (page, name) => page.locator(`.virtual-row .cell-name[title="${name}"]`);
const putAll = (cairn, names, more = {}) => cairn.txn(names.map((name) => ({ put: { name, value: "0", ...more } })));

/** The drawn rows, and the number in the bar below the list. */
const readList = (page) =>
  page.evaluate(() => ({
    count: parseInt(document.querySelector(".mark-bar b")?.textContent ?? "0"),
    rows: Array.from(document.querySelectorAll(".virtual-row"), (row) => ({
      name: row.querySelector(".cell-name").title,
      is_ticked: row.querySelector(".cell-mark input").checked,
      is_marked: row.ariaSelected === "true",
    })),
  }));

function selects(page, names) {
  return until(`the selection ${names}`, async () => {
    const { count, rows } = await readList(page);
    const expected = rows.map(({ name }) => name).filter((name) => names.includes(name));
    for (const mark of ["is_ticked", "is_marked"]) {
      equal(rows.flatMap((row) => (row[mark] ? [row.name] : [])).join(), expected.join(), mark);
    }
    equal(count, names.length, "the count");
    return true;
  });
}

async function deleteSelected(page) {
  await button(page.getByRole("group", { name: "Selected values" }), "Delete…").click();
  await button(page.getByRole("dialog"), "Delete").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
}

for (const view of ["values", "locks"]) {
  scenario(`selection: ticks, ranges and the focus in the list of ${view}`, async (browser) => {
    const cluster = await startCluster(1);
    const cairn = connect(cluster.base);
    await putAll(cairn, [..."abcdefgh"], view === "locks" ? { create: true, ttl: "1h" } : {});
    const { page, close } = await open(browser, cluster, `#/${view}?name=e`);
    const range = (name) => cell(page, name).click({ modifiers: ["Shift"] });
    const check = async (names) => {
      await selects(page, [...names]);
      await button(page, "Clear").click();
      await page.locator(".virtual:focus").waitFor();
    };
    for (const name of "abc") await box(page, name).click();
    await check("abc");
    await page.reload();
    await range("g");
    await check("efg");
    await cell(page, "d").click();
    await range("b");
    await check("bcd");
    await page.keyboard.press("Shift+ArrowDown");
    await check("de");
    await page.goto("about:blank"); // a reload could overtake a change of only the address's fragment
    await page.goto(`${cluster.base}/#/${view}`);
    await range("c");
    await check("c");
    await box(page, "e").click();
    await page.keyboard.press("Shift+ArrowDown");
    await check("ef");

    for (const name of "abcdefbe") await box(page, name).click();
    await deleteSelected(page);
    await toast(page).getByText("4 values deleted.").waitFor();
    for (const name of "abcdefgh") equal((await cairn.get(name)) !== null, "begh".includes(name), `${name} exists`);
    await page.locator(".virtual:focus").waitFor();
    await cell(page, "a").waitFor({ state: "detached" });
    for (const key of ["Home", "Shift+End"]) await page.keyboard.press(key);
    await deleteSelected(page);
    await page.locator("#main:focus").waitFor();
    await close();
  });
}

/** Returns a function that picks an item of a list. */
function seededPicker(seed) {
  let state = seed;
  return (items) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return items[Math.floor((state / 2 ** 32) * items.length)];
  };
}

/** A user's actions. Each also changes `model` as the manual says; `anchor` is the row at which a range begins. */
function userActions(page, model, pick) {
  const listed = () => model.names.filter((name) => name.includes(model.search));
  const toggle = (name) => {
    if (!model.marked.delete(name)) model.marked.add(name);
    model.anchor = name;
  };
  const extend = (name) => {
    const ends = [listed().includes(model.anchor) ? model.anchor : name, name].sort();
    for (const each of listed()) if (ends[0] <= each && each <= ends[1]) model.marked.add(each);
    model.anchor = name;
  };
  const click = (target, change, modifiers) => async (name) => {
    await target(page, name).click({ modifiers });
    change(name);
  };
  return {
    tick: click(box, toggle),
    shiftTick: click(box, extend, ["Shift"]),
    controlClick: click(cell, toggle, ["Control"]),
    shiftClick: click(cell, extend, ["Shift"]),
    async openAndClose(name) {
      await cell(page, name).click();
      await button(panel(page, name), "Close").click();
      await until("the step back to the list", () => page.evaluate(() => window.navigation.canGoForward));
      model.anchor = name;
    },
    async shiftDown(name) {
      await click(box, toggle)(name);
      await page.keyboard.press("Shift+ArrowDown");
      extend(listed().find((each) => each > name) ?? name);
    },
    async filter() {
      model.search = pick(["", "", "x", "y"]);
      await page.getByLabel("Search").fill(model.search);
      const counted = new RegExp(`\\b${listed().length} ${model.search ? "match" : "value"}`);
      await until("the address", () => (/search=(\w+)/.exec(page.url())?.[1] ?? "") === model.search);
      await page.locator(".place-bar .note", { hasText: counted }).waitFor();
    },
    scroll: () => page.locator(".virtual").evaluate((list, top) => list.scrollTo(0, top), pick([0, 300, 700, 5000])),
  };
}

/** Waits two frames, in which the list follows a scroll. */
function namesInSight(page) {
  const read = (list) => {
    const { top, bottom } = list.getBoundingClientRect();
    const isInside = (edges) => edges.top > top + 60 && edges.bottom < bottom;
    const inside = [...list.querySelectorAll(".virtual-row")].filter((row) => isInside(row.getBoundingClientRect()));
    return inside.length > 0 && inside.map((row) => row.querySelector(".cell-name").title);
  };
  return until("rows in sight", async () => {
    await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
    return page.locator(".virtual").evaluate(read);
  });
}

async function runAtRandom(browser, cluster, seed, steps) {
  const cairn = connect(cluster.base);
  const prefix = `${seed}/`;
  const pick = seededPicker(seed);
  const nameOf = (i) => `${prefix}${String(i).padStart(4, "0")}${pick(["x", "y"])}`;
  const names = Array.from({ length: 60 }, (_, i) => nameOf(i + 1000));
  const model = { names, marked: new Set(), anchor: "", search: "" };
  const { index: since } = await putAll(cairn, model.names);
  const { page, close } = await open(browser, cluster, `#/values?prefix=${prefix}`);
  const actions = userActions(page, model, pick);
  const deleted = [];
  const log = [];
  // New names sort before the others, so they move every row.
  const compete = async (step) => {
    const name = pick([nameOf(999 - step), pick(model.names.filter((each) => !model.marked.has(each))) ?? nameOf(0)]);
    await cairn.set(name, String(step));
    model.names = [...new Set([...model.names, name])].sort();
    // A list holds still under the pointer and the keys.
    await page.mouse.move(0, 0);
    await page.getByLabel("Search").focus();
    const count = model.names.filter((each) => each.includes(model.search)).length;
    await page.locator(`.virtual[aria-rowcount="${count + 1}"]`).waitFor();
  };
  const remove = async () => {
    await deleteSelected(page);
    deleted.push(...[...model.marked].sort());
    model.names = model.names.filter((name) => !model.marked.has(name));
    model.marked.clear();
  };
  try {
    for (let step = 1; step <= steps; step += 1) {
      const [action, name] = [pick(["tick", "tick", ...Object.keys(actions)]), pick(await namesInSight(page))];
      log.push(`${action} ${name}`);
      // This write races with the action. A change just before Delete would rightly stop the deletion.
      const changed = pick(model.names);
      const racing = step % 10 > 0 && step % 10 < 8 && !model.marked.has(changed) && cairn.set(changed, String(step));
      await Promise.all([actions[action](name), racing]);
      await selects(page, [...model.marked]);
      if (step % 10 === 0 && model.marked.size > 0) {
        await remove();
        const fresh = Array.from({ length: 60 - model.names.length }, (_, i) => nameOf(1000 + step * 10 + i));
        if (fresh.length > 0) await putAll(cairn, fresh);
        model.names = [...new Set([...model.names, ...fresh])].sort();
      }
      if (step % 2 === 0) await compete(step);
    }
    const path = `/v1/changes?prefix=${prefix}&since=${since}&limit=1000`;
    const { changes } = await cairn.request({ method: "GET", path });
    const gone = changes.filter(({ type }) => type === "deleted").map(({ name }) => name);
    equal(gone.sort().join(), deleted.sort().join(), "the node's deletions");
  } catch (error) {
    throw new Error(`seed ${seed}, after ${log.slice(-8).join(", ")}: ${error.message}`, { cause: error });
  }
  await close();
}

for (const seed of is_long_run ? [1, 2, 3, 4, 5, 6, 7, 8] : [1]) {
  quickScenario(`selection: random actions beside another writer match a model (seed ${seed})`, async (browser) => {
    await runAtRandom(browser, await startCluster(1), seed, is_long_run ? 80 : 30);
  });
}
