// Scenarios: locks and leases, their countdowns, and what a deletion ends.
import { connect } from "cairn-client";
import {
  ask, checkAccess, choose, equal, good, longScenario, open, panel, put, remove, row, scenario, slowness, startCluster, toast, until,
} from "./harness.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const dialog = (page) => page.getByRole("dialog");
const rowOf = (page, name) => page.locator(".virtual-row", { has: page.locator(`.cell-name[title="${name}"]`) });
const exists = async (base, name) => (await fetch(`${base}/v1/values/?name=${name}`)).ok;

const as_lock = { ttl: "1h", create: true };

async function send(base, method, path, body, token) {
  const headers = { "Content-Type": "application/json", ...(token ? { Authorization: `Bearer ${token}` } : {}) };
  const response = await fetch(`${base}${path}`, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
  return response.json();
}

const putAll = (base, puts, token) => send(base, "POST", "/v1/txn", { operations: puts.map((each) => ({ put: each })) }, token);

async function putSession(base, id, token) {
  const lease = `sessions/${id}`;
  await putAll(base, [{ name: lease, value: "10.0.0.9", ...as_lock }], token);
  await putAll(base, ["services", "workers"].map((kind) => ({ name: `${kind}/${id}`, value: "10.0.0.9:80", lease })), token);
}

async function closeDialog(page) {
  await dialog(page).locator("footer").getByRole("button", { name: /Close|Cancel/ }).click();
}

async function signIn(page, token) {
  await page.getByLabel("Access token").fill(token);
  await button(page, "Sign in").click();
}

scenario("locks: countdowns follow renewals and the cluster's clock, in lists and panels", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values?name=lock");
  await page.getByText("No values yet.").waitFor();
  await page.clock.setSystemTime(Date.now() + 3_600_000);
  await put(cluster.base, "lock", "host pid 7", { ttl: `${6 * slowness}s`, create: true });
  await row(page, "lock").waitFor();
  await send(cluster.base, "PATCH", "/v1/values/lock", { ttl: "30m" });
  await panel(page).getByText(/^29 min \d+ s$/).waitFor();
  await page.keyboard.press("Escape");
  await row(page, "lock").getByText(/^29 min \d+ s$/).waitFor();
  await page.getByRole("link", { name: "Locks" }).click();
  await rowOf(page, "lock").locator(".cell-since").getByText(/^\d+ s ago$/).waitFor();
  await send(cluster.base, "PATCH", "/v1/values/lock", { ttl: "50m" });
  await rowOf(page, "lock").getByText(/^49 min \d+ s$/).waitFor();
  await close();
});

scenario("locks: releasing shows what ends with it, and spares a new holder", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "plain", "permanent");
  await putSession(cluster.base, "a");
  const { page, close } = await open(browser, cluster, "#/locks?only=all");
  await rowOf(page, "sessions/a").getByText("2 tied").click();
  equal(await page.locator(".virtual-row").count(), 3, "rows");
  await panel(page).getByRole("link", { name: "workers/a" }).waitFor();
  await button(page, "Release…").click();
  await dialog(page).getByText("This also deletes 2 tied values.").waitFor();
  await dialog(page).getByText("services/a").waitFor();
  await put(cluster.base, "sessions/a", "another", { ttl: "1h", lock: true });
  await button(page, "Release").click();
  await dialog(page).getByText("Nothing was released").waitFor();
  await closeDialog(page);
  await panel(page).getByText("another").waitFor();
  await button(page, "Release…").click();
  await button(page, "Release").click();
  await toast(page).getByText("Released.").waitFor();
  equal(await exists(cluster.base, "workers/a"), false, "the tied value");
  await page.getByText("No values match.").waitFor();
  await close();
});

longScenario("locks: deleting in the Values view shows what ends, and is conditional", async (browser) => {
  const cluster = await startCluster(1);
  for (const id of ["a", "b", "c"]) await putSession(cluster.base, id);
  const { page, close } = await open(browser, cluster, "#/values?prefix=sessions/&name=sessions/a", { bypassCSP: true });
  await panel(page).getByRole("link", { name: "2 tied values" }).waitFor();
  await choose(page, "Actions for this value", "Delete…");
  await dialog(page).getByText("workers/a").waitFor();
  await closeDialog(page);
  await page.keyboard.press("Escape");
  for (const id of ["a", "b", "c"]) await row(page, `sessions/${id}`).click({ modifiers: ["Control"] });
  await button(page, "Delete…").click();
  await dialog(page).getByText("This also deletes 6 tied values.").waitFor();
  await checkAccess(page, "deleting several");
  await put(cluster.base, "sessions/b", "another", { ttl: "1h" });
  await button(page, "Delete").click();
  await dialog(page).getByText("sessions/b has changed meanwhile. Nothing was deleted.").waitFor();
  good(await exists(cluster.base, "workers/a"), "nothing is deleted");
  await closeDialog(page);
  await row(page, "another").waitFor();
  await button(page, "Delete…").click();
  await remove(cluster.base, "sessions/c");
  await button(page, "Delete").click();
  await toast(page).getByText("2 values deleted. 1 had ended already.").waitFor();
  await close();
});

longScenario("locks: etcd's locks, search, kinds and the keyboard, wide and on a phone", async (browser) => {
  const cluster = await startCluster(1);
  const lease = (id) => `.etcd-leases/${id.padStart(16, "0")}`;
  for (const id of ["b2", "a1"]) {
    await putAll(cluster.base, [{ name: lease(id), value: "600", ttl: "10m" }]);
    await putAll(cluster.base, [{ name: `/backup/${id}`, value: "", lease: lease(id), create: true }]);
  }
  await put(cluster.base, "release", "v2");
  await putAll(cluster.base, [{ name_base64: "aWT/", value: "binary name", lease: "release" }]);
  for (const options of [{ colorScheme: "light" }, { colorScheme: "dark", viewport: { width: 390, height: 800 } }]) {
    const { page, close } = await open(browser, cluster, "", { bypassCSP: true, ...options });
    await page.getByRole("button", { name: "Find anything" }).click();
    await page.getByRole("combobox").fill("id\\xff");
    await page.getByRole("option", { name: "id\\xff" }).waitFor();
    await page.getByRole("combobox").fill("locks");
    await page.getByRole("option", { name: "id\\xff" }).waitFor({ state: "detached" });
    await page.keyboard.press("Enter");
    await rowOf(page, "/backup/b2").getByText("holds").waitFor();
    await button(page, "All").click();
    await rowOf(page, "/backup/a1").getByText("waits").waitFor();
    await rowOf(page, "/backup/a1").getByText(/^\d min \d+ s$/).last().waitFor();
    await rowOf(page, lease("a1")).getByText("etcd lease, TTL 600 s").waitFor();
    await rowOf(page, "release").getByText("never").waitFor();
    await checkAccess(page, "the list");
    await page.getByRole("grid").focus();
    for (const key of ["ArrowDown", "ArrowDown", "Enter"]) await page.keyboard.press(key);
    await panel(page, "/backup/a1").getByText("2 contenders").waitFor();
    await checkAccess(page, "the panel");
    await button(page, "Release…").click();
    await dialog(page).getByText("No other values are tied to it.").waitFor();
    await checkAccess(page, "the question");
    await closeDialog(page);
    await page.keyboard.press("Escape");
    await button(page, "Leases").click();
    await page.getByText("· 3 values").waitFor();
    await button(page, "All").click();
    await page.getByRole("searchbox").fill("id\\xff");
    await page.getByText("· 1 value").waitFor();
    await row(page, "id\\xff").click();
    await panel(page).getByRole("link", { name: "release" }).click();
    await panel(page, "release").getByRole("link", { name: "id\\xff" }).waitFor();
    await close();
  }
});

scenario("locks: holder and queue of etcd's Lock and Election services", async (browser) => {
  const { bases, etcd_bases } = await ask({ do: "cluster", nodes: 1, etcd: true });
  const etcd = (path, body) => send(etcd_bases[0], "POST", `/v3/${path}`, body);
  const { page, close } = await open(browser, { bases, ids: [1], base: bases[1] }, "#/locks");
  const join = async (path, name, lease, badge, value = "") => {
    await etcd("lease/grant", { ID: lease, TTL: 600 });
    const acquired = etcd(path, { name: btoa(name), lease, value: btoa(value) });
    await rowOf(page, `${name}/${lease.toString(16)}`).getByText(badge).waitFor();
    return { acquired };
  };
  const calls = [
    await join("lock/lock", "/jobs/backup", 0xc3, "holds"),
    await join("lock/lock", "/jobs/backup", -0xb2, "waits, 1 ahead"),
    await join("lock/lock", "/jobs", 0xa1, "waits, 2 ahead"),
    await join("election/campaign", "/primary", 0xd4, "holds", "db-1"),
  ];
  await rowOf(page, "/primary/d4").getByText("db-1").waitFor();
  await row(page, "/jobs/a1").click();
  await panel(page, "/jobs/a1").getByText("3 contenders").waitFor();
  const queue = await panel(page).locator(".names a").allTextContents();
  equal(queue.join(), "/jobs/backup/c3,/jobs/backup/-b2,/jobs/a1", "the queue");
  await page.mouse.move(0, 0);
  for (const { acquired } of calls.slice(0, 2)) await etcd("lock/unlock", { key: (await acquired).key });
  await rowOf(page, "/jobs/a1").getByText("holds").waitFor();
  await Promise.all(calls.map(({ acquired }) => acquired));
  await close();
});

/** Returns what ends the waits. */
function startWaiters(cairn, names) {
  const stop = new AbortController();
  const waits = names.map((name) => cairn.lock(name, () => {}, { wait: "5m", signal: stop.signal }).catch(() => {}));
  return () => {
    stop.abort();
    return Promise.all(waits);
  };
}

scenario("locks: the view counts waiters, in another store and with a limited token", async (browser) => {
  const cluster = await startCluster(1, true);
  await connect(cluster.base, { token: cluster.token }).createStore("blue");
  const [blue, standard] = ["blue", "default"].map((store) => connect(cluster.base, { token: cluster.token, store }));
  const binary = "locks/id\udcff";
  for (const name of ["locks/a", "locks/b", binary]) await blue.set(name, "host", as_lock);
  await standard.set("locks/b", "host", as_lock);
  const grants = ["locks/", "other/"].map((prefix) => ({ access: "read", prefix }));
  const { token } = await send(cluster.base, "POST", "/v1/tokens?store=blue", { name: "team", grants }, cluster.token);
  const stops = [startWaiters(blue, ["locks/a"]), startWaiters(blue, ["locks/a", "locks/a", binary]), startWaiters(standard, ["locks/b"])];
  try {
    const { page, close } = await open(browser, cluster, "#/locks", { bypassCSP: true });
    await signIn(page, token);
    await page.getByRole("link", { name: "locks/" }).click();
    await row(page, "id\\xff").getByText("1 waiting").waitFor();
    await rowOf(page, "locks/a").getByText("3 waiting").click();
    await panel(page).locator("dt:text-is('Waiting') + dd").getByText("3", { exact: true }).waitFor();
    equal(await rowOf(page, "locks/b").getByText("waiting").count(), 0, "waiters of another store");
    await checkAccess(page, "the counts");
    await stops[1]();
    await rowOf(page, "locks/a").getByText("1 waiting").waitFor();
    await stops[0]();
    await page.getByText(/waiting/i).first().waitFor({ state: "detached" });
    await close();
  } finally {
    for (const stop of stops) await stop();
  }
});

scenario("locks: counts of waiters come in pages, and vanish if they can't be read", async (browser) => {
  const cluster = await startCluster(3);
  for (const name of ["a", "b"]) await put(cluster.base, name, "host", as_lock);
  const { page, close } = await open(browser, cluster, "#/locks");
  let is_failing = false;
  await page.route(/\/v1\/waiters/, (route) => {
    if (is_failing) return route.fulfill({ status: 404, json: {} });
    const is_second = route.request().url().includes("after=a");
    return route.fulfill({ json: is_second ? { waiters: [{ name: "b", count: 1200 }] } : { waiters: [{ name: "a", count: 2 }], next: "a" } });
  });
  await rowOf(page, "b").getByText("1,200 waiting").waitFor();
  await rowOf(page, "a").getByText("2 waiting").waitFor();
  is_failing = true;
  await page.getByText("waiting").first().waitFor({ state: "detached" });
  await page.getByText("· 2 values").waitFor();
  await page.unrouteAll({ behavior: "ignoreErrors" });
  await close();
});

longScenario("locks: the list holds still under the pointer", async (browser) => {
  const cluster = await startCluster(1);
  for (const name of ["b", "c"]) await put(cluster.base, name, "host", as_lock);
  const { page, close } = await open(browser, cluster, "#/locks");
  const names = () => page.locator(".virtual-row .cell-name").allTextContents();
  await rowOf(page, "c").hover();
  await send(cluster.base, "POST", "/v1/txn", { operations: [{ put: { name: "a", value: "", ...as_lock } }, { delete: { name: "b" } }] });
  await rowOf(page, "b").getByText("no longer held").waitFor();
  await page.getByText("1 new value").waitFor();
  equal((await names()).join(), "b,c", "rows under the pointer");
  await page.mouse.move(0, 0);
  await until("the list has moved on", async () => (await names()).join() === "a,c");
  await close();
});

longScenario("locks: a token sees only its names, and learns that more will end", async (browser) => {
  const cluster = await startCluster(1, true);
  await putSession(cluster.base, "a", cluster.token);
  const grants = [{ access: "write", prefix: "sessions/" }, { access: "read", prefix: "services/" }];
  const { token } = await send(cluster.base, "POST", "/v1/tokens", { name: "team", grants }, cluster.token);
  const { page, close } = await open(browser, cluster, "#/locks");
  await signIn(page, token);
  await page.getByRole("link", { name: "sessions/" }).click();
  await rowOf(page, "sessions/a").getByText(/ by \w+/).click();
  await button(page, "Release…").click();
  await dialog(page).getByText("services/a").waitFor();
  await dialog(page).getByText("and 1 more that your token can't read").waitFor();
  good(!(await page.content()).includes("workers/a"), "the other name stays secret");
  await closeDialog(page);
  await panel(page).getByRole("link", { name: "services/a" }).click();
  await panel(page, "services/a").getByText("Tied to").waitFor();
  equal(await button(page, /^(Release|Delete)…$/).count(), 0, "buttons for a value that it can only read");
  await close();
});

longScenario("locks: 50,000 expiring values are read as far as they are shown", async (browser) => {
  const cluster = await startCluster(1);
  for (let first = 0; first < 50_000; first += 125) {
    const names = Array.from({ length: 125 }, (_, i) => `cache/${String(first + i).padStart(5, "0")}`);
    await putAll(cluster.base, names.map((name) => ({ name, value: "x", ttl: "1h" })));
  }
  await putSession(cluster.base, "a");
  const { page, close } = await open(browser, cluster, "#/locks?only=settings");
  await page.getByText("200+ values").waitFor();
  const limits = [];
  page.on("request", (request) => limits.push(Number(new URL(request.url()).searchParams.get("limit"))));
  await remove(cluster.base, "cache/00003");
  await rowOf(page, "cache/00003").waitFor({ state: "detached" });
  good(Math.max(...limits) < 100, `only the rows in sight are read again: ${limits}`);
  await page.getByRole("grid").press("End");
  await page.getByText(/1,[12]\d\d\+ values/).waitFor();
  await page.getByRole("searchbox").fill("cache/49999");
  await page.getByText("· 1 value").waitFor();
  await page.getByRole("searchbox").fill("");
  await button(page, "Leases").click();
  await rowOf(page, "sessions/a").waitFor();

  await page.getByRole("link", { name: "Cluster" }).click();
  await page.getByRole("grid").waitFor({ state: "detached" });
  const paths = [];
  page.on("request", (request) => paths.push(request.url()));
  await until("three more polls of the cluster", () => paths.filter((path) => path.includes("/v1/cluster")).length >= 3);
  equal(paths.filter((path) => /[?&]only=/.test(path)).join(), "", "lists of the closed view");
  await close();
});

longScenario("locks: a cluster without a quorum", async (browser) => {
  const cluster = await startCluster(3);
  await putSession(cluster.base, "a");
  const { page, close } = await open(browser, cluster, "#/locks");
  await rowOf(page, "sessions/a").waitFor();
  for (const node of cluster.ids.slice(1)) await ask({ do: "kill", node });
  await page.getByText("No quorum · as node").waitFor();
  await rowOf(page, "sessions/a").click();
  await panel(page).getByRole("link", { name: "workers/a" }).waitFor();
  await close();
});

longScenario("tokens: the dialog creates size limits, certificate tokens and backup tokens", async (browser) => {
  const cluster = await startCluster(1, true);
  const { page, close } = await open(browser, cluster, "#/tokens", { bypassCSP: true });
  await signIn(page, cluster.token);
  const create = async (name) => {
    await page.getByLabel("Name", { exact: true }).fill(name);
    await button(page, "Create").click();
    await page.getByText("It is not shown again.").waitFor();
    await closeDialog(page);
    await page.getByText("You have not copied the token.").waitFor();
    await closeDialog(page);
    const { tokens } = await send(cluster.base, "GET", "/v1/tokens", undefined, cluster.token);
    return tokens.find((token) => token.name === name);
  };
  await button(page, "Create token").click();
  await page.getByLabel("Name", { exact: true }).fill("kube");
  await page.getByLabel("Prefix").fill("/registry/");
  await dialog(page).getByRole("combobox").selectOption("write");
  await page.getByLabel("Client certificate").fill("kube-cn");
  await page.getByLabel("Size limit").fill("lots");
  await button(page, "Create").click();
  await page.getByText('must be a size such as 50MB, not "lots"').waitFor();
  await checkAccess(page, "the dialog");
  await page.getByLabel("Size limit").fill("1.5 MiB");
  const kube = await create("kube");
  equal(`${kube.certificate} ${kube.grants[0].max_bytes}`, "kube-cn 1572864", "certificate and limit");

  await button(page, "Create token").click();
  await page.getByLabel("Download backups").check();
  await button(page, "Remove the empty row").click();
  equal((await create("nightly")).grants.map(({ access }) => access).join(), "backup", "grants");
  await close();
});
