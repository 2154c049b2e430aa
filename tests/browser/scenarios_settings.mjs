// What keeps people from mistakes among many settings: the parents in sight, other spellings, counts and kept drafts.
import { spawnSync } from "node:child_process";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "cairn-client";
import { checkAccess, choose, equal, field, fieldText, good } from "./harness.mjs";
import { longScenario, open, panel, row, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const phone = { viewport: { width: 390, height: 760 }, hasTouch: true, isMobile: true, bypassCSP: true };
const button = (page, name) => page.getByRole("button", { name, exact: true });
const putAll = (client, values) => client.txn(Object.entries(values).map(([name, value]) => ({ put: { name, value } })));
const becomes = (what, read, expected) => until(what, async () => same(await read(), expected, "it is") ?? true);
const hasText = (page, text) => becomes("the text", () => fieldText(page), text);

async function replaceText(page, text) {
  await field(page).press("Control+a");
  await page.keyboard.insertText(text);
  await hasText(page, text);
}

async function putStages(client) {
  const names = ["prod", "staging"].flatMap((stage) => Array.from({ length: 60 }, (_, i) => `app/${stage}/switch-${10 + i}`));
  return putAll(client, Object.fromEntries([...names, "app/verbose", "app/z/a/b/c/d/e/f/g"].map((name) => [name, "true"])));
}

/** Runs in the page. Returns the line of parents, and the name of the first switch that a finger can reach. */
async function topAfterScrolling(list, rows) {
  list.scrollTop = rows * list.querySelector(".virtual-row").offsetHeight;
  for (let i = 0; i < 2; i += 1) await new Promise(requestAnimationFrame);
  const x = list.querySelector(".flag-switch").getBoundingClientRect().x + 20;
  const hits = Array.from({ length: 200 }, (_, y) => document.elementFromPoint(x, list.getBoundingClientRect().y + y));
  return [list.querySelector(".tree-parents")?.textContent ?? "", hits.find((hit) => hit.role === "switch")?.ariaLabel];
}

for (const [where, options] of Object.entries({ "on a desktop": { bypassCSP: true }, "on a phone": phone })) {
  const add = options === phone ? scenario : longScenario;
  add(`settings: the parents of the top row stay in sight ${where}`, async (browser) => {
    const cluster = await startCluster(1);
    const client = connect(cluster.base);
    await putStages(client);
    await putAll(client, Object.fromEntries(Array.from({ length: 26 }, (_, i) => [`app/z/a/b/c/d/e/f/h${i}`, "true"])));
    const { page, close } = await open(browser, cluster, "#/values?prefix=app/", options);
    const list = page.getByRole("treegrid");
    const shows = (rows, ...expected) => becomes(`after ${rows} rows`, () => list.evaluate(topAfterScrolling, rows), expected);
    await row(page, "app/prod/switch-10").waitFor();
    await shows(0, "", "app/prod/switch-10");
    await shows(30, "prod/", "app/prod/switch-40");
    await shows(30.7, "prod/", "app/prod/switch-41");
    await shows(59.7, "app/", "app/staging/switch-10");
    await shows(121, "app/", "app/verbose");
    await list.evaluate(topAfterScrolling, 200);
    await page.locator(".tree-parents p", { hasText: /^z\/a\/…\/\w\/\w\/$/ }).waitFor();
    await shows(90, "staging/", "app/staging/switch-39");
    await checkAccess(page, "the parents");
    await page.locator(".tree-parents").getByText("staging/").click();
    for (const selected of ["app/staging/", "app/prod/switch-69", "app/prod/switch-68"]) {
      const at = page.locator(".virtual-row.at", { has: page.getByTitle(selected, { exact: true }) });
      await until(`${selected} is below the parents`, async () => {
        const [line, own] = [await page.locator(".tree-parents p").boundingBox(), await at.boundingBox()];
        return Math.abs(own.y - line.y - line.height) <= 1;
      });
      await page.keyboard.press("ArrowUp");
    }
    await close();
  });
}

scenario("settings: a phone begins a rollout in the open value, and counts agree", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  const { index } = await putAll(client, { "app/db/tls": "true", "app/log/level": "info" });
  const { page, close } = await open(browser, cluster, "#/values", phone);
  await page.getByText("Live · 2 values").waitFor();
  await button(page, "Collapse app/log/").tap();
  await page.getByText("Live · 1 value and 1 closed folder").waitFor();
  await row(page, "app/db/tls").locator(".cell-name").tap();
  await choose(page, "Actions for this value", "Roll out…");
  await page.getByRole("spinbutton").fill("10");
  await page.keyboard.press("Enter");
  await hasText(page, "10%");
  await client.set("app/db/tls", "false");
  await page.goto(`${cluster.base}/#/values`);
  await page.getByRole("treegrid").getByRole("switch").waitFor();
  equal(await page.locator(".roll-out:visible").count(), 0, "rollouts in the list");
  await page.goto(`${cluster.base}/#/values?at=${index}`);
  await page.getByText("read-only · 1 value and 1 closed folder").waitFor();
  await close();
});

scenario("settings: which spellings find a name", async () => {
  const { containsWords, widened } = await load("base/value_rows.ts", "base/spellings.ts");
  const pool = "app/spring/datasource/max-pool-size";
  const found = [
    ...["spring.datasource", "SPRING_DATASOURCE_MAXPOOLSIZE", "MAX_POOL_SIZE", "datasource.maxPoolSize", "app max.pool"].map((search) => [search, pool]),
    ["ConnectionStrings__Default", "ConnectionStrings/Default"],
    ["Logging:LogLevel:Microsoft.AspNetCore", "Logging/LogLevel/Microsoft.AspNetCore"],
    ["OAUTH_CLIENTID", "oauth/client-id"],
    ["pool.size", "maxPoolSize"],
    ["node.1.12", "node/1/12"],
  ];
  same(found.filter(([search, name]) => !containsWords(search, name, "")), [], "missed");
  same(found.filter(([search, name]) => !widened(search).toLowerCase().split(" ").every((word) => name.toLowerCase().includes(word))), [], "missed by a node");
  const others = [["10.0.0.1", "10/0/0/1"], ["example.com", "example/common"], ["db_host", "mongodb/host"], ["db_host", "db/x/host"], ["node.1.1", "node/11"], ["node.11", "node/1/1"]];
  same(others.filter(([search, name]) => containsWords(search, name, "")), [], "false matches");
  same(["10.0.0.1", "app/db", "http://a.example", "(a.b", "word"].filter((search) => widened(search) !== search), [], "further requests");
});

scenario("settings: the pages of a search have each match once", async () => {
  const { searchPage } = await load("base/search_page.ts");
  const spellings = ["db/host", "db.host", "db-host", "dbHost", "db:host", "db__host", "db_host"];
  const wanted = Array.from({ length: 40 }, (_, i) => `${100 + i}/${spellings[i % spellings.length]}`);
  const names = [...wanted, ...wanted.map((name) => `${name.slice(0, 4)}host/db`)].sort();
  for (const page_max of [1, 3, 1000]) {
    const found = [];
    for (let after = ""; after !== undefined; ) {
      const page = await searchPage("db_host", async ({ search }) => {
        const all = names.filter((name) => name > after && search.toLowerCase().split(" ").every((word) => name.toLowerCase().includes(word)));
        return { values: all.slice(0, page_max).map((name) => ({ name })), next: all.length > page_max ? all[page_max - 1] : undefined };
      });
      found.push(...page.values.map(({ name }) => name));
      after = page.next;
    }
    same(found, wanted, `pages of ${page_max}`);
  }
});

scenario("settings: the list, the locks and the palette find the spellings of programs", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await putAll(client, { file: "spring.datasource.url=a", other: "spring/datasource/url", "spring/datasource/max-pool-size": "5", "url/spring/datasource": "b" });
  await client.set("spring/datasource/url", "jdbc:h2", { ttl: "1h" });
  await fetch(`${cluster.base}/v1/raw/bytes`, { method: "PUT", body: Buffer.from("\xffspring.datasource.url", "latin1") });
  const { page, close } = await open(browser, cluster, "#/values");
  const lists = (...names) => becomes("the matches", () => page.locator(".virtual-row .cell-name").evaluateAll((all) => all.map(({ title }) => title)), names);
  await page.getByLabel("Search").fill("spring.datasource.url");
  await lists("bytes", "file", "spring/datasource/url");
  await row(page, "jdbc:h2").waitFor();
  await page.getByLabel("Search").fill("SPRING_DATASOURCE_MAXPOOLSIZE");
  await lists("spring/datasource/max-pool-size");
  await client.set("test/spring/datasource/maxPoolSize", "1");
  await lists("spring/datasource/max-pool-size", "test/spring/datasource/maxPoolSize");
  await page.goto(`${cluster.base}/#/locks?only=settings&search=SPRING_DATASOURCE_URL`);
  await lists("spring/datasource/url");
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox", { name: /find/i }).fill("SPRING_DATASOURCE_URL");
  await page.getByRole("option", { name: "spring/datasource/url" }).waitFor();
  await close();
});

scenario("settings: a search for one name doesn't fetch every value that has its parts", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("db/host", "example.com");
  await client.set("unrelated", '{"db": 1, "host": 2}');
  const { page, close } = await open(browser, cluster, "#/values");
  const fetched = new Set();
  await page.route(/\/v1\/values\?.*search=/, async (route) => {
    const response = await route.fetch();
    for (const { name } of (await response.json()).values ?? []) fetched.add(name);
    await route.fulfill({ response });
  });
  const finds = async (search, names) => {
    await page.getByLabel("Search").fill(search);
    await becomes(search, () => page.locator(".virtual-row .cell-name").evaluateAll((all) => all.map(({ title }) => title)), names);
  };
  await finds("DB_HOST", ["db/host"]);
  same([...fetched], ["db/host"], "the fetched names");
  await finds("unrelated", ["unrelated"]);
  await finds("DB_HOST example.com", ["db/host"]);
  await finds("unrelated", ["unrelated"]);
  await finds("db.host", ["db/host"]);
  await page.unrouteAll({ behavior: "wait" });
  await close();
});

scenario("settings: a discarded draft outlasts typing and closing, and overwrites nothing", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("a", "old");
  const { page, close } = await open(browser, cluster, "#/values?name=a");
  await replaceText(page, "first");
  await button(page, "Revert").click();
  await replaceText(page, "second");
  await button(page, "Bring it back").click();
  await hasText(page, "first");
  await button(page, "Revert").click();
  await page.keyboard.press("Escape");
  await panel(page).waitFor({ state: "detached" });
  await client.set("a", "theirs");
  await row(page, "theirs").locator(".cell-name").click();
  await hasText(page, "theirs");
  for (const text of ["first", "second"]) {
    await button(page, "Bring it back").click();
    await hasText(page, text);
  }
  await button(page, "Forget it").click();
  await button(page, "Bring it back").waitFor({ state: "detached" });
  await button(page, "Save").click();
  await page.getByRole("dialog", { name: "Conflict: a has changed" }).waitFor();
  await close();
});

scenario("settings: a discarded draft isn't offered to the next person", async (browser) => {
  const cluster = await startCluster(1, true);
  const client = connect(cluster.base, { token: cluster.token });
  await putAll(client, { a: "first", b: "second" });
  const body = JSON.stringify({ name: "next", grants: [{ access: "write", prefix: "" }] });
  const { token } = await client.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  const { page, close } = await open(browser, cluster, "#/values?name=a");
  const signIn = async (text) => {
    await page.getByLabel("Access token").fill(text);
    await page.keyboard.press("Enter");
    await page.getByLabel("Access token").waitFor({ state: "detached" });
  };
  await signIn(cluster.token);
  await replaceText(page, "private");
  await button(page, "Revert").click();
  await row(page, "second").locator(".cell-name").click();
  await hasText(page, "second");
  await replaceText(page, "unsaved");
  // Another tab signs out.
  await page.context().clearCookies();
  await page.evaluate(() => new BroadcastChannel("cairn-session").postMessage(null));
  await signIn(token);
  await row(page, "first").locator(".cell-name").click();
  await hasText(page, "first");
  equal(await button(page, "Bring it back").count(), 0, "offers of the draft");
  await close(/401/);
});

scenario("settings: the commands that Import suggests work", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  await choose(page, "Actions for this list", "Import");
  const cwd = await mkdtemp(join(tmpdir(), "cairn-import-"));
  const files = [
    [".env.production", "A=1", "sync .env.production app/", 4],
    ["hosts.json", '// all\n["a", "b"]', "set hosts.json", 0],
    ["users.json", '[{"id": 1}]', "set users.json", 0],
    ["tasks.yaml", "# all\n---\n- a: 1", "set tasks.yaml", 0],
    ["shop.toml", "[db]\nhost = 'a'", "sync shop.toml shop/", 4],
  ];
  const offer = (name, text) => page.locator("dialog input[type=file]").setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(text) });
  try {
    for (const [name, text, start, status] of files) {
      await writeFile(join(cwd, name), text);
      await offer(name, text);
      const command = await page.getByRole("dialog").getByText(new RegExp(`^cairn \\w+ ${name}`)).first().textContent();
      good(command.startsWith(`cairn ${start} `), command);
      const ended = spawnSync(process.env.CAIRN, command.split(" ").slice(1), { cwd, encoding: "utf8" });
      equal(ended.status, status, `${command}: ${ended.stderr}`);
    }
  } finally {
    await rm(cwd, { recursive: true });
  }
  await offer("export.json", '{"name":"a","value":"1","expires":"x"}\n{"name":"b","value":"1"}');
  await page.getByText('unknown member "expires"').waitFor();
  equal(await page.getByText("cairn sync").count(), 0, "commands for an export with a mistake");
  await close();
});

scenario("settings: a new value in new folders is one change to show", async () => {
  const { RowList, rowOf, treeRows } = await load("base/value_rows.ts", "base/value_tree.ts");
  const tree = (...names) => treeRows("", () => ({ rows: names.map((name) => rowOf({ name, value: "", index: 1 })), is_whole: true }), new Map());
  const [before, after] = [tree("a", "z"), tree("a", "b/c/d", "z")];
  same([new RowList(after).heldAt(before, true).waiting, new RowList(before).heldAt(after, true).waiting], [1, 1], "created and deleted");
});

scenario("settings: large values aren't read whole, and old markers are no unfinished merge", async () => {
  const { isSmall, checkSave } = await load("base/value_tree.ts", "editor/content_check.ts");
  same([1000, 100 << 20].map((bytes) => isSmall({ values: 100, bytes })), [true, false], "small folders");
  const marked = "<<<<<<< your version\na\n=======\nb\n>>>>>>> current version\n";
  equal((await checkSave("notes", marked, `${marked}c`)).question, null, "markers that were stored");
});

scenario("settings: a merge keeps the encoding that the other edit chose", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("a", "one\n\ntwo\n");
  const { page, close } = await open(browser, cluster, "#/values?name=a");
  await replaceText(page, "mine\n\ntwo\n");
  await client.set("a", "\ufeffone\r\n\r\ntheirs\r\n");
  for (const name of ["Save", "Use merged text", "Save"]) await button(page, name).click();
  await page.getByText(/^Saved\./).waitFor();
  equal((await client.get("a")).value, "\ufeffmine\r\n\r\ntheirs\r\n", "the value");
  await close();
});

scenario("settings: a late page doesn't hide a change that came before it", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await putAll(client, { "app/a": "1", "app/b": "1" });
  const { page, close } = await open(browser, cluster, "#/clients");
  await page.evaluate(() => {
    // Holds back the first list until the stream has brought the deletion.
    const [plainFetch, plainParse] = [fetch, JSON.parse];
    let release;
    const deleted = new Promise((done) => (release = done));
    JSON.parse = (text, ...more) => {
      if (String(text).includes("app/last")) setTimeout(release);
      return plainParse(text, ...more);
    };
    window.fetch = async (url, init) => {
      const response = await plainFetch(url, init);
      if (!String(url).includes("/v1/values?")) return response;
      window.is_listed = true;
      await deleted;
      return response;
    };
    location.hash = "#/values?prefix=app/";
  });
  await until("the list was read", () => page.evaluate(() => window.is_listed));
  await client.delete("app/a");
  await client.set("app/last", "1");
  await row(page, "app/last").waitFor();
  await row(page, "app/b").waitFor();
  equal(await row(page, "app/a").count(), 0, "rows of the deleted value");
  await close();
});
