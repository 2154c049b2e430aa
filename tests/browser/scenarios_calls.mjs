// The JavaScript client's calls behind proxies and on bad networks. Rules for all clients are in test_client_table.py.
import assert from "node:assert/strict";
import { getEventListeners, once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cairn-client";
import { longScenario, openPage, scenario, startCluster } from "./harness.mjs";

const mocked = (fetch, options) => connect("http://127.0.0.1:1", { fetch, ...options });

/** Calls work(address) with a proxy that redirects /STATUS/PATH to `base`. */
async function withRedirects(base, work) {
  const server = createServer(({ url }, response) => {
    response.writeHead(Number(url.slice(1, 4)), { Location: base + url.slice(4) }).end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  try {
    await work(`http://127.0.0.1:${server.address().port}`);
  } finally {
    server.close();
  }
}

scenario("client calls: a redirect is followed only if the method stays", async () => {
  await withRedirects((await startCluster(1)).base, async (proxy) => {
    const put = [{ put: { name: "k", value: "v" } }];
    for (const status of [307, 308]) await connect(`${proxy}/${status}`).txn(put);
    await connect(`${proxy}/301`).set("k", "new");
    await assert.rejects(connect(`${proxy}/302`).txn(put), { status: 302, message: /redirects/ });
    await assert.rejects(connect(`${proxy}/303`).delete("k"), { status: 303 });
    assert.equal((await connect(`${proxy}/303`).get("k")).value, "new");
    const tokens = [];
    const recording = (url, init) => tokens.push(init.headers.Authorization) && fetch(url, init);
    await connect(`${proxy}/307`, { token: "t", fetch: recording }).txn(put);
    assert.deepEqual(tokens, ["Bearer t", undefined]);
  });
});

scenario("client calls: a page follows 307, and reports a POST that became a GET", async (browser) => {
  const { base } = await startCluster(1);
  const { page, context } = await openPage(browser, `${base}/livez`, [base]);
  await page.route(/\/30\d\//, (route) => {
    const [, status, path] = /\/(30\d)(\/.*)/.exec(route.request().url());
    return route.fulfill({ status: Number(status), headers: { Location: path } });
  });
  const results = await page.evaluate(async (address) => {
    const { connect: connectPage } = await import("/cairn.js");
    const create = (status) => connectPage(`${address}/${status}`).createStore("blue").then(({ name }) => name, ({ code }) => code);
    return [await create(302), await create(307)];
  }, base);
  assert.deepEqual(results, ["UNAVAILABLE", "blue"]);
  await context.close();
});

scenario("client calls: the outcome is unknown exactly if the write may have arrived", async () => {
  const statuses = [524, 502, 404];
  const cairn = mocked(async () => new Response("<html>", { status: statuses.shift() }));
  for (const status of [524, 404]) await assert.rejects(cairn.delete("k"), { status, outcome: "unknown" });
  const token = () => Promise.reject(new Error("no token"));
  await assert.rejects(mocked(assert.fail, { token, timeout: "50ms" }).set("k", "v"), { outcome: "not_applied" });
});

scenario("client calls: a response for another name, or without content, is retried", async () => {
  const bodies = ['{"name":"other","value":"x","index":1}', "{}", "", '{"name":"k","value":"v","index":1}'];
  assert.equal((await mocked(async () => new Response(bodies.shift())).get("k")).value, "v");
});

scenario("client calls: any number share a signal, and add no listener to it", async () => {
  const stop = new AbortController();
  const cairn = mocked((_, { signal }) => sleep(60_000, null, { signal }));
  const calls = Array.from({ length: 30 }, () => assert.rejects(cairn.get("k", { signal: stop.signal }), /stop/));
  const count = getEventListeners(stop.signal, "abort").length;
  stop.abort(new Error("stop"));
  await Promise.all(calls);
  assert.deepEqual([count, getEventListeners(stop.signal, "abort").length], [0, 0]);
});

scenario("client calls: an empty token means none, and errors show no secret", async () => {
  const { base } = await startCluster(1);
  const checking = (url, init) => ("Authorization" in init.headers ? new Response("", { status: 400 }) : fetch(url, init));
  await connect(` ${base}\n`, { token: "", fetch: checking }).set("k", "v");
  assert.throws(() => connect("me:secret@host:80"), ({ message }) => !message.includes("secret"));
  await assert.rejects(connect(`${base}/v1`).get("k"), /remove \/v1/);
});

scenario("client calls: request() keeps the caller's key and timeout, and returns bytes", async () => {
  const { base } = await startCluster(1);
  await connect(base).createStore("blue");
  let losses = 1;
  const lossy = (url, init) => fetch(url, init).then((response) => (losses-- > 0 ? Promise.reject(new Error("lost")) : response));
  const cairn = connect(base, { fetch: lossy, store: "blue" });
  await cairn.request({ method: "PUT", path: "/v1/raw/k", body: "ab", headers: { "idempotency-key": "1", "If-None-Match": "*" } });
  assert.deepEqual(await cairn.request({ method: "GET", path: "/v1/raw/k?timeout=5s" }), Uint8Array.of(97, 98));
  await cairn.set("flags/a", "true");
  const flag = { method: "POST", path: "/ofrep/v1/evaluate/flags/a", body: "{}", headers: { "Content-Type": "application/json" } };
  assert.equal((await cairn.request(flag)).value, true);
});

longScenario("client calls: slow responses get more than five seconds", async () => {
  const cairn = mocked((_, { signal }) => sleep(5500, new Response('{"name":"k","index":1}'), { signal }));
  const poll = cairn.request({ method: "GET", path: "/v1/values/k?after=1&wait=6s" });
  await Promise.all([poll, cairn.createStore("k"), cairn.get("k", { timeout: "20s" })]);
});

scenario("client calls: work can release its lock by the index, but a deletion by another client is a loss", async () => {
  const { base } = await startCluster(1);
  const cairn = connect(base);
  await cairn.lock("job", ({ index }) => cairn.delete("job", { index }));
  await assert.rejects(cairn.lock("job", () => connect(base).delete("job")), { code: "LOCK_LOST" });
  await cairn.elect("job", "me", () => cairn.delete("job"));
  await cairn.lock("job", async ({ index }) => {
    await cairn.txn([{ check: { name: "job", index } }, { delete: { name: "job" } }]);
    await cairn.set("job", "the next holder");
  });
  assert.equal((await cairn.get("job")).value, "the next holder");
});

scenario("client calls: a leader that resigns ends its election, also if a successor is there at once", async () => {
  const { base } = await startCluster(1);
  const [cairn, other] = [connect(base), connect(base)];
  const terms = async (deleter, remove) => {
    let count = 0;
    await cairn.elect("leader", "me", async () => {
      if ((count += 1) > 1) return;
      await remove(deleter);
      await other.set("leader", "the successor", { ttl: "1s" });
    });
    await other.delete("leader");
    return count;
  };
  assert.equal(await terms(cairn, (client) => client.delete("leader")), 1);
  assert.equal(await terms(cairn, (client) => client.txn([{ delete: { name: "leader" } }])), 1);
  assert.equal(await terms(other, (client) => client.delete("leader")), 2);
});

scenario("client calls: LOCK_LOST keeps the error of the work as its cause", async () => {
  const { base } = await startCluster(1);
  const cairn = connect(base);
  const cause = new Error("the work failed");
  const work = () => connect(base).delete("job").then(() => Promise.reject(cause));
  await assert.rejects(cairn.lock("job", work), { code: "LOCK_LOST", cause });
});

scenario("client calls: an aborted candidate sends nothing more if no request has arrived", async () => {
  const stop = new AbortController();
  let requests = 0;
  const refusing = () => {
    requests += 1;
    stop.abort(new Error("stop"));
    return Promise.reject(Object.assign(new Error("refused"), { code: "ECONNREFUSED" }));
  };
  await assert.rejects(mocked(refusing).elect("leader", "me", assert.fail, { signal: stop.signal }), /stop/);
  assert.equal(requests, 1);
});
