// How the JavaScript client's locks wait, and how they end. Rules for all clients are in test_client_table.py.
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cairn-client";
import { ask, clusterOf, is_long_run, openPage, scenario, slowness, startCluster, until } from "./harness.mjs";
import { runNode } from "./scenarios_client.mjs";

const nothing = () => {};
const entries = async (base) => (await clusterOf(base)).last_index;

async function waiterCount(cairn) {
  const { waiters } = await cairn.request({ method: "GET", path: "/v1/waiters" });
  return waiters.reduce((sum, { count }) => sum + count, 0);
}

const untilWaiting = (cairn, count) => until(`${count} waiters`, async () => (await waiterCount(cairn)) === count);

/** A client that records its creates in `sent`. `send` replaces fetch() for them. */
function recording(endpoints, send = fetch) {
  const sent = [];
  const record = (url, init) => {
    if (init.method !== "PUT") return fetch(url, init);
    const { origin, searchParams } = new URL(url);
    sent.push({ origin, wait: searchParams.get("wait"), key: init.headers["Idempotency-Key"] });
    return send(url, init);
  };
  return { cairn: connect(endpoints, { fetch: record }), sent, keys: () => new Set(sent.map(({ key }) => key)).size };
}

async function clusterWithHolder(nodes = 1) {
  const cluster = await startCluster(nodes);
  const admin = connect(cluster.base);
  await admin.set("job", "another");
  return { ...cluster, admin };
}

scenario("client locks: waiters keep their order and one key over several requests, without log entries", async () => {
  const { base, bases, admin } = await clusterWithHolder(3);
  const before = await entries(base);
  const [order, locks] = [[], []];
  const clients = Object.values(bases).map((each) => recording(each));
  for (const [position, { cairn }] of clients.entries()) {
    locks.push(cairn.lock("job", () => order.push(position), { wait: "5m" }));
    await untilWaiting(admin, position + 1);
  }
  await until("each has repeated its request", () => clients.every(({ sent }) => sent.length > 1));
  await untilWaiting(admin, 3);
  // A new cluster may still write an entry of its own. The waiters have sent six requests.
  assert.ok((await entries(base)) - before < clients.length);
  await admin.delete("job");
  await Promise.all(locks);
  assert.deepEqual([order, clients.map(({ keys }) => keys())], [[0, 1, 2], [1, 1, 1]]);
});

scenario("client locks: a wait ends with 412, also on a slow cluster, and no wait is a plain create", async () => {
  const { base } = await clusterWithHolder();
  const locked = { status: 412, message: '"job" is locked.', outcome: "not_applied" };
  const { cairn, sent } = recording(base);
  await assert.rejects(cairn.lock("job", assert.fail), locked);
  assert.deepEqual(sent.map(({ wait }) => wait), [null]);
  const slow = recording(base, async (url, init) => sleep(1500, await fetch(url, init), { signal: init.signal })).cairn;
  const calls = [[cairn, "1ms"], [cairn, "3500ms"], [slow, "1ms"], [slow, "5s"]];
  await Promise.all(calls.map(([client, wait]) => assert.rejects(client.lock("job", assert.fail, { wait }), locked)));
});

scenario("client locks: a waiter takes its key from a frozen node to the next", async () => {
  const { base, bases, ids, admin } = await clusterWithHolder(3);
  const { leader } = await clusterOf(base);
  const node = ids.find((id) => id !== leader);
  const { cairn, sent, keys } = recording([bases[node], bases[leader]]);
  const locked = cairn.lock("job", nothing, { wait: "5m" });
  await untilWaiting(admin, 1);
  await ask({ do: "pause", node });
  try {
    const began = performance.now();
    await until("it has moved", () => sent.at(-1).origin === bases[leader]);
    assert.ok(!is_long_run || performance.now() - began < 4500);
    await connect(bases[leader]).delete("job");
    await locked;
  } finally {
    await ask({ do: "resume", node });
  }
  assert.equal(keys(), 1);
});

scenario("client locks: an abort leaves the queue, and releases a lock that was won at that moment", async () => {
  const { base, admin } = await clusterWithHolder();
  const before = await entries(base);
  let stop = new AbortController();
  const staying = connect([base, `${base}/never`]);
  const aborted = assert.rejects(staying.lock("job", assert.fail, { wait: "5m", signal: stop.signal }), /stop/);
  await untilWaiting(admin, 1);
  stop.abort(new Error("stop"));
  await aborted;
  await untilWaiting(admin, 0);
  assert.ok((await entries(base)) <= before + 2, "only giving up may write: its record, and its attempt");
  assert.equal(staying.endpoint, base);

  stop = new AbortController();
  const { cairn, sent, keys } = recording(base, async (url, init) => {
    const response = await fetch(url, init);
    stop.abort(new Error("stop"));
    init.signal.throwIfAborted();
    return response;
  });
  await assert.rejects(cairn.lock("free", assert.fail, { wait: "5m", ttl: "1h", signal: stop.signal }), /stop/);
  await until("it is released", async () => (await admin.history("free")).versions[0]?.value === null);
  assert.deepEqual([sent.at(-1).wait, keys()], ["0s", 1]);
});

/** A client whose writes of "burst" hang until `resume()`. */
function congested(base) {
  const gate = new AbortController();
  const opened = once(gate.signal, "abort");
  const respond = () => opened.then(() => Response.json({ name: "burst", index: 1 }));
  const cairn = connect(base, { fetch: (url, init) => (url.includes("/burst") ? respond() : fetch(url, init)) });
  const burst = Promise.all(Array.from({ length: 100 }, () => cairn.set("burst", "1", { timeout: "5m" })));
  return { cairn, resume: () => (gate.abort(), burst) };
}

scenario("client locks: no request of a lock waits behind plain calls", async () => {
  const { base, admin } = await clusterWithHolder();
  const { cairn, resume } = congested(base);
  await cairn.lock("free", nothing, { ttl: "1h" });
  assert.equal(await admin.get("free"), null);
  await resume();
});

scenario("client locks and calls: a waiting write starts only with time for its response", async () => {
  const { cairn, resume } = congested((await startCluster(1)).base);
  const late = assert.rejects(cairn.set("late", "1", { timeout: "1s" }), { outcome: "not_applied", message: /behind 100 others/ });
  await Promise.all([late, sleep(600).then(resume)]);
});

scenario("client locks: a lock that was won after a wait longer than its TTL is renewed and held", async () => {
  const { base, admin } = await clusterWithHolder();
  const ttl_ms = Math.round(1000 * slowness);
  const locked = connect(base).lock("job", ({ isValid }) => isValid(), { wait: "5m", ttl: `${ttl_ms}ms` });
  await untilWaiting(admin, 1);
  await sleep(ttl_ms);
  await admin.delete("job");
  assert.equal(await locked, true);
});

scenario("client locks: uncontended locks need no timer", async () => {
  const { base } = await startCluster(1);
  const source = `
    const cairn = (await import("cairn-client")).connect("${base}");
    await cairn.get("any");
    const { mock } = await import("node:test");
    mock.timers.enable({ apis: ["setTimeout", "setInterval", "Date"] });
    for (let i = 0; i < 5; i += 1) await cairn.lock("job", () => cairn.set("count", String(i + 1)), { wait: "10s" });`;
  await runNode(source);
  assert.equal((await connect(base).get("count")).value, "5");
});

const deletions = [
  (cairn) => cairn.deletePrefix("job/"),
  (cairn) => cairn.delete("job/lock"),
  (cairn) => cairn.txn([{ delete: { name: "job/lock" } }]),
];
const deletions_by_index = [
  (cairn, index) => cairn.delete("job/lock", { index }),
  (cairn, index) => cairn.txn([{ delete: { name: "job/lock", index } }]),
  (cairn, index) => cairn.txn([{ check: { name: "job/lock", index } }, { delete: { name: "job/lock" } }]),
];

scenario("client locks: work that deletes its own lock succeeds, and spares the next holder", async () => {
  const cairn = connect((await startCluster(1)).base);
  for (const remove of [...deletions, ...deletions_by_index]) {
    const work = async ({ index, isValid }) => {
      await remove(cairn, index);
      await cairn.set("job/lock", "the next holder");
      return isValid();
    };
    assert.equal(await cairn.lock("job/lock", work), false);
    assert.equal((await cairn.delete("job/lock")).value, "the next holder");
  }
});

scenario("client locks: work goes on after deleting its lock, also if a renewal sees the deletion first", async () => {
  const { base } = await startCluster(1);
  const ttl_ms = Math.round(1000 * slowness);
  const refusals = new EventTarget();
  const delaying = async (url, init) => {
    const response = await fetch(url, init);
    if (init.method === "PATCH" && !response.ok) setTimeout(() => refusals.dispatchEvent(new Event("renewal")), 20);
    if (init.method === "DELETE") await once(refusals, "renewal");
    return response;
  };
  const run = (cairn, folder) => {
    const work = ({ signal }) => cairn.deletePrefix(folder, { signal }).then(() => sleep(ttl_ms, "done", { signal }));
    return cairn.lock(`${folder}lock`, work, { ttl: `${ttl_ms}ms` });
  };
  assert.deepEqual(await Promise.all([run(connect(base), "a/"), run(connect(base, { fetch: delaying }), "b/")]), ["done", "done"]);
});

scenario("client locks: a leader whose client deletes its lock is told to stop", async () => {
  const cairn = connect((await startCluster(1)).base);
  const lead = ({ signal }) => Promise.all([once(signal, "abort"), cairn.deletePrefix("job/")]).then(() => "resigned");
  assert.equal(await cairn.elect("job/lock", "me", lead), "resigned");
});

scenario("client locks: deleting a lock that is already lost doesn't hide the loss", async () => {
  const { base } = await startCluster(1);
  const [cairn, other] = [connect(base), connect(base)];
  const expire = async (index) => {
    await other.renew("job/lock", "1ms", index);
    await until("it has expired", async () => !(await other.get("job/lock")));
  };
  for (const remove of deletions) {
    for (const lose of [() => other.delete("job/lock"), expire]) {
      for (const next of ["job/lock", "job/neighbor"]) {
        const work = async ({ index }) => {
          await lose(index);
          await other.set(next, "same");
          await remove(cairn);
        };
        await assert.rejects(cairn.lock("job/lock", work, { holder: "same" }), { code: "LOCK_LOST" });
      }
    }
  }
});

scenario("client locks: other deletions, and failed ones, leave a lock alone", async () => {
  const cairn = connect((await startCluster(1)).base);
  await cairn.lock("job", async ({ index, isValid }) => {
    for (const remove of deletions) await remove(cairn);
    await cairn.txn([{ check: { name: "job", index } }, { delete: { name: "other" } }]);
    await assert.rejects(cairn.delete("job", { index: index + 1 }), { status: 412 });
    await assert.rejects(cairn.txn([{ delete: { name: "job", index } }, { check: { name: "other", index } }]), { status: 412 });
    assert.ok(isValid());
  });
  assert.equal(await cairn.get("job"), null);
});

scenario("client locks: an error that the work throws after the loss is the cause", async () => {
  const { base } = await startCluster(1);
  const cause = new Error("the work failed");
  const work = async ({ signal }) => {
    await Promise.all([once(signal, "abort"), connect(base).delete("job")]);
    throw cause;
  };
  const error = await connect(base).lock("job", work, { ttl: `${slowness}s` }).catch((thrown) => thrown);
  assert.deepEqual([error.code, error.cause], ["LOCK_LOST", cause]);
});

/** `wait(name, wait)` starts a lock in the page; `ends` gets how each has ended, and `stops` has their controllers. */
async function lockingPage(browser, base) {
  const { page } = await openPage(browser, `${base}/livez`, [base]);
  await page.evaluate(async () => {
    window.cairn = (await import("/cairn.js")).connect(location.origin);
    [window.ends, window.stops] = [{}, {}];
    window.wait = (name, wait = "5m") => {
      const { signal } = (window.stops[name] = new AbortController());
      const ended = window.cairn.lock(name, () => "held", { wait, signal }).catch((error) => error.currentIndex ?? error.name);
      return ended.then((end) => (window.ends[name] = end));
    };
  });
  return page;
}

scenario("client locks: a page with ten waiting locks keeps its connections for calls", async (browser) => {
  const { base, admin } = await clusterWithHolder();
  const names = Array.from({ length: 10 }, (_, i) => `jobs/${i}`);
  for (const name of names) await admin.set(name, "another");
  const page = await lockingPage(browser, base);
  const waits = [];
  let sockets = 0;
  page.on("request", (request) => waits.push(...new URL(request.url()).searchParams.getAll("wait")));
  page.on("websocket", () => (sockets += 1));
  await page.evaluate((all) => all.forEach((name) => void window.wait(name)), names);
  await untilWaiting(admin, 10);
  const slowest_ms = await page.evaluate((ttl) => window.cairn.lock("own", async () => {
    let slowest = 0;
    // Longer than a TTL, and than one request of a waiter.
    for (const end = performance.now() + Math.max(4000, ttl); performance.now() < end; ) {
      const began = performance.now();
      await window.cairn.get("own");
      slowest = Math.max(slowest, performance.now() - began);
      await new Promise((done) => setTimeout(done, 50));
    }
    return slowest;
  }, { ttl: `${ttl}ms` }), Math.round(1500 * slowness));
  console.log(`    the slowest call took ${slowest_ms.toFixed(0)} ms; ${sockets} WebSockets`);
  assert.deepEqual([...new Set(waits)], ["1ms"]);
  assert.ok(!is_long_run || (slowest_ms < 500 && sockets === 10));
  await page.evaluate(() => window.stops["jobs/0"].abort());
  await untilWaiting(admin, 9);
  await admin.deletePrefix("jobs/");
  await page.waitForFunction(() => Object.keys(window.ends).length === 10);
  const ends = await page.evaluate(() => window.ends);
  assert.deepEqual(names.map((name) => ends[name]), ["AbortError", ...Array(9).fill("held")]);
  assert.equal(await page.evaluate(() => window.wait("job", "300ms")), (await admin.get("job")).index);
});

scenario("client locks: a page keeps its position in the queue between other clients", async (browser) => {
  const { base, admin } = await clusterWithHolder();
  const page = await lockingPage(browser, base);
  let commands = 0;
  page.on("websocket", (socket) => socket.on("framesent", () => (commands += 1)));
  const locks = [admin.lock("job", nothing, { wait: "5m", holder: "first" })];
  await untilWaiting(admin, 1);
  locks.push(page.evaluate(() => window.wait("job")));
  await until("the page uses its socket", () => commands > 0);
  await untilWaiting(admin, 2);
  locks.push(admin.lock("job", nothing, { wait: "5m", holder: "last" }));
  await until("the page has repeated its request", () => commands > 1);
  await untilWaiting(admin, 3);
  await admin.delete("job");
  await Promise.all(locks);
  const holders = (await admin.history("job")).versions.flatMap(({ value }) => value?.split(" ")[0] ?? []);
  assert.deepEqual(holders, ["last", "web", "first", "another"]);
});

scenario("client locks: a page takes its key from a frozen node to the next", async (browser) => {
  const { base, bases, ids, admin } = await clusterWithHolder(3);
  const { leader } = await clusterOf(base);
  const node = ids.find((id) => id !== leader);
  const { page } = await openPage(browser, `${bases[leader]}/livez`, Object.values(bases));
  await page.evaluate(async (endpoints) => {
    window.commands = [];
    const openSocket = (url, protocols) => {
      const socket = new WebSocket(url, protocols);
      socket.send = (text) => {
        if (text.includes("operations")) window.commands.push({ ...JSON.parse(text), is_second: url.includes(`${location.host}/`) });
        WebSocket.prototype.send.call(socket, text);
      };
      return socket;
    };
    window.locked = (await import("/cairn.js")).connect(endpoints, { openSocket }).lock("job", () => "held", { wait: "5m" });
  }, [bases[node], bases[leader]]);
  await page.waitForFunction(() => window.commands.length > 0);
  await untilWaiting(admin, 1);
  await ask({ do: "pause", node });
  try {
    await page.waitForFunction(() => window.commands.some(({ is_second }) => is_second));
    assert.equal(await page.evaluate(() => new Set(window.commands.map(({ idempotency_key }) => idempotency_key)).size), 1);
    await connect(bases[leader]).delete("job");
    assert.equal(await page.evaluate(() => window.locked), "held");
  } finally {
    await ask({ do: "resume", node });
  }
});
