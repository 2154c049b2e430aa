// Watchers and lock holders are current, or know that they aren't, when their node or their own process stands still.
import { connect } from "cairn-client";
import {
  ask,
  clusterOf,
  equal,
  field,
  fieldText,
  good,
  is_long_run,
  open,
  openPage,
  panel,
  put,
  row,
  scenario,
  startCluster,
  until,
} from "./harness.mjs";
import { runNode } from "./scenarios_client.mjs";
import { same } from "./units.mjs";

// The promise is 5 s. Machines that run tests are slow at times; without heartbeats it takes 17 s or more.
const late_ms = 12_000;

/** Runs here or in a page. `done` has a promise for each follower that ends when it has seen the write of "new". */
async function follow({ connect: open_client }, endpoints) {
  const done = {};
  const begin = (kind, name, read) =>
    new Promise((live) => {
      done[kind] = (async () => {
        for await (const { value } of read(open_client(endpoints), name, { onConnection: live })) if (value === "new") return;
      })();
    });
  await begin("watch", "f/k", (cairn, name, options) => cairn.watch(name, options));
  await begin("events", "f/k", (cairn, name, options) => cairn.events(name, options));
  return done;
}

/** A wait for the lock "lock", once it is in the queue. */
async function waitForLock(endpoints) {
  const cairn = connect(endpoints);
  const lock = cairn.lock("lock", () => {}, { wait: "2m" });
  await until("it waits", async () => (await cairn.request({ method: "GET", path: "/v1/waiters" })).waiters.length > 0);
  return { lock };
}

for (const [fault, mend, title] of [["cut", "heal", "cut off"], ["pause", "resume", "paused"]]) {
  scenario(`failover: watches, lock waits and the dashboard leave a node that is ${title}`, async (browser) => {
    const { bases } = await ask({ do: "cluster", nodes: 3, relay: true });
    const { leader } = await clusterOf(bases[1]);
    const endpoints = [...new Set([bases[leader], ...Object.values(bases)])];
    await put(endpoints[0], "f/k", "old");
    await put(endpoints[0], "lock", "another");
    const { page, close } = await open(browser, { bases, base: endpoints[0] }, "#/values?prefix=f/&name=f/k");
    await row(page, "old").waitFor();
    await field(panel(page, "f/k")).waitFor();
    await page.evaluate(`import("/cairn.js").then((client) => (${follow})(client, ${JSON.stringify(endpoints)}))
      .then((done) => void (window.done = done))`);
    const followers = {
      ...(await follow({ connect }, endpoints)),
      ...(await waitForLock(endpoints)),
      "client in a page": page.evaluate(() => Promise.all(Object.values(window.done))),
      list: row(page, "new").waitFor(),
      editor: until("the editor", async () => (await fieldText(page)) === "new"),
    };
    await ask({ do: fault, node: leader });
    const began = performance.now();
    const timed = Object.entries(followers).map(async ([name, seen]) => [await seen.then(() => name), performance.now()]);
    try {
      const majority = connect(endpoints.slice(1), { timeout: "1m" });
      await majority.txn([{ put: { name: "f/k", value: "new" } }, { delete: { name: "lock" } }]);
      const written = performance.now();
      const times = await Promise.all(timed);
      console.log(`    after the fault: ${times.map(([name, at]) => `${name} ${(at - began).toFixed(0)} ms`).join(", ")}`);
      for (const [name, at] of times) good(!is_long_run || at - written < late_ms, `${name} was ${at - written} ms late`);
    } finally {
      await ask({ do: mend, node: leader });
    }
    await close();
  });
}

scenario("failover: an EventSource that is opened without a leader gets its value later", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "k", "there");
  const { page, context } = await openPage(browser, `${cluster.base}/livez`, [cluster.base]);
  for (const node of [2, 3]) await ask({ do: "kill", node });
  await until("no leader", async () => (await clusterOf(cluster.base)).leader === 0);
  const answered = page.waitForResponse(/\/v1\/watch\/k/);
  await page.evaluate(() => {
    const source = new EventSource("/v1/watch/k");
    window.first = new Promise((done) => {
      source.onmessage = ({ data }) => done(JSON.parse(data).value);
      source.onerror = () => source.readyState === EventSource.CLOSED && done("closed for good");
    });
  });
  await answered;
  await ask({ do: "start", node: 2 });
  equal(await page.evaluate(() => window.first), "there", "the first value");
  await context.close();
});

scenario("client streams: a page's watches share one WebSocket, and get whole transactions", async (browser) => {
  const { base, token } = await startCluster(1, true);
  const body = JSON.stringify({ name: "page", grants: [{ access: "write", prefix: "app/" }] });
  const request = { method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body };
  const limited = await connect(base, { token }).request(request);
  const { page, context } = await openPage(browser, `${base}/livez`, [base]);
  let socket_count = 0;
  page.on("websocket", () => (socket_count += 1));
  const results = await page.evaluate(async (secret) => {
    const cairn = (await import("/cairn.js")).connect(location.origin, { token: secret, timeout: "1m" });
    await cairn.set("app/db/host", "old");
    const watches = Array.from({ length: 30 }, () => cairn.watch("app/db/", { prefix: true }));
    const slow = cairn.events("app/busy/", { prefix: true, cursor: String((await cairn.set("app/start", "")).index) });
    const firsts = Promise.all([slow, ...watches].map((stream) => stream.next()));
    const refused = await cairn.watch("other").next().catch((error) => error.status);
    const many = Array.from({ length: 128 }, (_, i) => ({ put: { name: `app/busy/${i}`, value: "" } }));
    for (let round = 0; round < 85; round += 1) await cairn.txn(many);
    await firsts;
    await cairn.txn(["host", "port"].map((name) => ({ put: { name: `app/db/${name}`, value: "new" } })));
    const seen = new Set();
    for (const watch of watches) seen.add(`${(await watch.next()).value.more} ${(await watch.next()).value.more}`);
    let in_order = 1;
    while (in_order < 85 * 128 && (await slow.next()).value.name === `app/busy/${in_order % 128}`) in_order += 1;
    return [refused, ...seen, in_order];
  }, limited.token);
  equal([...results, socket_count].join(), "403,true undefined,10880,1", "the refusal, `more`, the slow stream, and the sockets");
  await context.close();
});

scenario("streams: a page signs in with a WebSocket, but not with EventSource", async (browser) => {
  const { base, token } = await startCluster(1, true);
  await connect(base, { token }).set("k", "there");
  const { page, context } = await openPage(browser, `${base}/livez`, [base]);
  const results = await page.evaluate(async (secret) => {
    const firstValue = (stream) => new Promise((done) => {
      stream.onmessage = ({ data }) => done(JSON.parse(data).value);
      stream.onerror = () => done("refused");
    });
    const session = await fetch("/v1/session", { method: "POST", headers: { Authorization: `Bearer ${secret}` } });
    return [
      session.status,
      await firstValue(new EventSource("/v1/watch/k")),
      await firstValue(new WebSocket(`ws://${location.host}/v1/watch/k`, ["cairn.v1.json", `cairn.bearer.${secret}`])),
    ];
  }, token);
  equal(results.join(), "201,refused,there", "the session, EventSource with its cookie, and the WebSocket");
  await context.close();
});

scenario("failover: a watch of a cluster that was set up anew ends with its values", async () => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  let reconnect = Promise.resolve();
  for (const name of ["w/gone", "w/kept"]) await cairn.set(name, "old");
  const values = new Map();
  const stop = new AbortController();
  const watching = (async () => {
    const options = { prefix: true, signal: stop.signal, onConnection: () => reconnect };
    for await (const { name, value } of cairn.watch("w/", options)) values.set(name, value);
  })().catch((error) => good(stop.signal.aborted, String(error)));
  await until("the old values", () => values.size === 2);
  // The watch returns when the new cluster is beyond its cursor, so that the index alone shows nothing.
  reconnect = (async () => {
    for (const step of ["kill", "wipe", "start"]) await ask({ do: step, node: 1 });
    await until("a write", () => put(cluster.base, "w/kept", "new"));
    for (let i = 0; i < 20; i += 1) await put(cluster.base, "other", "x");
  })();
  await reconnect;
  await until("the new values", () => values.get("w/gone") === null && values.get("w/kept") === "new");
  stop.abort();
  await watching;
});

/** Ways for a program to stand still, as source text. Only the last one lets timers run. */
const standstills = {
  blocked: "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 4000);",
  paused: `(await import("node:child_process")).execSync("kill -STOP $PPID; sleep 4; kill -CONT $PPID");`,
  waiting: "await new Promise((done) => setTimeout(done, 4000));",
};

/** Runs `source` in a process of its own, with a client `cairn`; returns the JSON that it prints. */
async function inProcess(base, source) {
  // The first request of a process is slow, which would count against a lock.
  const start = `const cairn = (await import("cairn-client")).connect("${base}"); await cairn.get("any");`;
  return JSON.parse(await runNode(`${start} ${source}`));
}

async function keepsStream(base, name, standstill, is_in_loop) {
  const source = `
    const failures = [];
    const stand = async () => { ${standstill} await cairn.set("${name}", "2"); };
    for await (const { value } of cairn.watch("${name}", { onConnection: (error) => void (error && failures.push(error.message)) })) {
      if (value === "2") break;
      ${is_in_loop ? "await stand();" : "setTimeout(stand, 100);"}
    }
    console.log(JSON.stringify(failures));`;
  same(await inProcess(base, source), [], `${name}: lost connections`);
}

/** [before, right after, signal then, how lock() ends, after the end] */
function validities(base, name, ttl, standstill) {
  const source = `
    const seen = [];
    let ask;
    const work = async ({ isValid, signal }) => {
      ask = isValid;
      seen.push(isValid());
      ${standstill}
      seen.push(isValid(), signal.aborted);
    };
    seen.push(await cairn.lock("${name}", work, { ttl: "${ttl}", wait: "1m" }).then(() => "released", ({ code }) => code), ask());
    console.log(JSON.stringify(seen));`;
  return inProcess(base, source);
}

scenario("failover: a holder notices that somebody else has its lock with the same index", async () => {
  const { base } = await startCluster(1);
  // As in a cluster that was set up anew: renewals succeed, but the value is another holder's.
  const source = `
    const { fetch } = globalThis;
    globalThis.fetch = async (url, request) => {
      const response = await fetch(url, request);
      return request.method === "GET" ? Response.json({ ...(await response.json()), value: "another" }) : response;
    };
    const work = ({ signal }) => new Promise((end) => signal.addEventListener("abort", end));
    const end = await cairn.lock("taken", work, { ttl: "3s", wait: "1m" }).then(() => "released", ({ code }) => code);
    console.log(JSON.stringify(end));`;
  equal(await inProcess(base, source), "LOCK_LOST", "the end of the lock");
});

scenario("failover: a program that stood still keeps its streams, and knows at once whether it has its lock", async () => {
  const { base } = await startCluster(1);
  const { blocked, paused, waiting } = standstills;
  const suspended = "const { now } = Date; Date.now = () => now() + 60_000;";
  const lost = [true, false, true, "LOCK_LOST", false];
  const holds = async (name, ttl, standstill, expected) => same(await validities(base, name, ttl, standstill), expected, name);
  const unasked = `console.log(JSON.stringify(await cairn.lock("unasked", () => { ${blocked} }, { ttl: "2s", wait: "1m" })
    .then(() => "released", ({ code }) => code)));`;
  await Promise.all([
    keepsStream(base, "s/blocked", blocked, false),
    keepsStream(base, "s/paused", paused, false),
    keepsStream(base, "s/slow", waiting, true),
    holds("blocked", "5s", blocked, lost),
    holds("paused", "5s", paused, lost),
    holds("suspended", "30s", suspended, lost),
    holds("in time", "1m", blocked, [true, true, false, "released", false]),
    inProcess(base, unasked).then((end) => equal(end, "LOCK_LOST", "work that ends after its lock")),
  ]);
});
