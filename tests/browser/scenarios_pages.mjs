// The client in a web page whose WebSocket fails, or whose origin isn't allowed.
import { createServer, request as forward } from "node:http";
import { connect as connectTcp } from "node:net";
import { pipeline } from "node:stream";
import { connect } from "cairn-client";
import { ask, equal, good, longScenario, openPage, scenario, startCluster, until } from "./harness.mjs";

/** `upgrade` is "pass", "hang" or the status of a refusal. `sockets` and `streams` have the open WebSockets and plain streams. */
async function startProxy(base, upgrade) {
  const proxy = { upgrade, sockets: new Set(), streams: new Set() };
  const track = (open, stream) => open.add(stream.on("close", () => open.delete(stream)));
  const server = createServer((request, response) => {
    const { url, method, headers } = request;
    if (/\/(watch|events)\b/.test(url)) track(proxy.streams, response);
    const sent = forward(base + url, { method, headers, agent: false }, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode, reply.headers), () => sent.destroy());
    });
    request.pipe(sent).on("error", () => response.destroy());
  });
  server.on("upgrade", ({ url, headers }, socket) => {
    socket.on("error", () => socket.destroy());
    if (typeof proxy.upgrade === "number") socket.end(`HTTP/1.1 ${proxy.upgrade} Refused\r\n\r\n`);
    if (proxy.upgrade !== "pass") return;
    const node = connectTcp(Number(new URL(base).port), "127.0.0.1");
    node.write([`GET ${url} HTTP/1.1`, ...Object.entries(headers).map((pair) => pair.join(": ")), "", ""].join("\r\n"));
    track(proxy.sockets, socket);
    pipeline(socket, node, socket, () => socket.destroy());
  });
  await new Promise((done) => server.unref().listen(0, "127.0.0.1", done));
  return Object.assign(proxy, { base: `http://127.0.0.1:${server.address().port}` });
}

/** Runs in the page. `follow` adds streams; each records its values and what `onConnection` got. */
async function preparePage() {
  window.connect = (await import("/cairn.js")).connect;
  window.cairn = window.connect(location.origin);
  window.streams = [];
  const read = async (client, kind) => {
    const stream = { values: [], states: [] };
    window.streams.push(stream);
    const onConnection = (failure) => void stream.states.push(failure?.message ?? "open");
    for await (const { value } of client[kind]("k", { onConnection })) stream.values.push(value);
  };
  window.follow = (count, kind = "watch", client = window.cairn) => {
    for (let i = 0; i < count; i += 1) void read(client, kind);
  };
}

async function pageBehindProxy(browser, upgrade, has_tokens = false) {
  const { base, token } = await startCluster(1, has_tokens);
  const proxy = await startProxy(base, upgrade);
  const { page, faults } = await openPage(browser, `${proxy.base}/livez`, [proxy.base, base]);
  await page.evaluate(preparePage);
  const admin = connect(base, has_tokens ? { token } : {});
  const allStreams = (what, test) => until(what, async () => (await page.evaluate(() => window.streams)).every(test));
  const spread = async (value) => {
    await admin.set("k", value);
    await allStreams(`all streams have ${value}`, ({ values }) => values.at(-1) === value);
    equal(await page.evaluate(async () => (await window.cairn.get("k")).value), value, "a read");
    equal(faults.join(), "", "faults of the page");
  };
  const onSockets = (count) => until("streams share sockets", () => proxy.sockets.size === count && proxy.streams.size === 0);
  return { base, proxy, page, admin, allStreams, spread, onSockets };
}

scenario("client in a page: watches return to the socket after a new token and a restart", async (browser) => {
  const { page, admin, spread, onSockets } = await pageBehindProxy(browser, "pass", true);
  const createToken = (name) => {
    const body = JSON.stringify({ name, grants: [{ access: "read", prefix: "k" }] });
    return admin.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  };
  const tokens = [await createToken("old"), await createToken("new")];
  await page.evaluate(([old, fresh]) => {
    let current = old;
    window.cairn = window.connect(location.origin, { token: (refused) => (current = refused ? fresh : current).token });
    window.follow(10);
    window.follow(10, "watch", window.connect(location.origin, { token: (refused) => (refused ? fresh : old).token }));
  }, tokens);
  await spread("1");
  await admin.request({ method: "DELETE", path: `/v1/tokens/${tokens[0].id}` });
  await spread("2");
  await onSockets(2);
  await ask({ do: "kill", node: 1 });
  await ask({ do: "start", node: 1 });
  await spread("3");
  await onSockets(2);
});

scenario("client in a page: without WebSockets, 50 streams take turns until the proxy passes them", async (browser) => {
  const { proxy, page, admin, allStreams, spread, onSockets } = await pageBehindProxy(browser, 503);
  await admin.set("lock", "another");
  await page.evaluate(() => {
    window.follow(25, "events");
    window.follow(25, "events", window.connect(location.origin, { store: "default" }));
    window.locked = window.cairn.lock("lock", () => "held", { wait: "1m" });
  });
  await allStreams("all streams are open", ({ states }) => states.includes("open"));
  await admin.delete("lock");
  await admin.set("k", "1");
  await spread("2");
  equal(await page.evaluate(() => window.locked), "held", "the lock");
  proxy.upgrade = "pass";
  await admin.set("k", "3");
  await onSockets(2);
  await spread("4");
  await allStreams("each change once, and no failure", ({ values, states }) => `${values} ${states}` === "1,2,3,4 open");
});

for (const [upgrade, add] of [[400, scenario], ["hang", longScenario]]) {
  add(`client in a page: without WebSockets (${upgrade}), ten waiting locks block no call`, async (browser) => {
    const { proxy, page, admin, spread } = await pageBehindProxy(browser, upgrade);
    await admin.set("lock", "another");
    await page.evaluate(() => {
      window.locked = Promise.all(Array.from({ length: 10 }, () => window.cairn.lock("lock", () => "held", { wait: "5m" })));
    });
    await until("they watch the lock", () => proxy.streams.size === 4);
    await spread("1");
    await admin.delete("lock");
    equal((await page.evaluate(() => window.locked)).join(), Array(10).fill("held").join(), "the locks");
  });
}

scenario("client in a page: without WebSockets, a lock keeps its position in the queue", async (browser) => {
  const { page, admin } = await pageBehindProxy(browser, 400);
  const waiting = (count) => until(`${count} wait`, async () => (await admin.request({ method: "GET", path: "/v1/waiters" })).waiters[0]?.count === count);
  await admin.set("lock", "another");
  const locks = [page.evaluate(() => window.cairn.lock("lock", () => {}, { wait: "5m", holder: "page" }))];
  await until("the page waits on a connection", async () => (await page.evaluate(() => performance.getEntriesByType("resource").some(({ name }) => /wait=\d{4}ms/.test(name)))));
  locks.push(admin.lock("lock", () => {}, { wait: "5m", holder: "later" }));
  await waiting(2);
  await admin.delete("lock");
  await Promise.all(locks);
  const holders = (await admin.history("lock")).versions.flatMap(({ value }) => value?.split(" ")[0] ?? []);
  equal(holders.join(), "later,page,another", "the holders, newest first");
});

scenario("client in a page: without WebSockets, slow loops and other tabs block nothing", async (browser) => {
  const { proxy, page, admin, spread } = await pageBehindProxy(browser, 400);
  await admin.txn(Array.from({ length: 100 }, (_, i) => ({ put: { name: `f/${i}`, value: "x".repeat(2000) } })));
  const tab = await page.context().newPage();
  await tab.goto(page.url());
  await tab.evaluate(preparePage);
  await tab.evaluate(() => window.follow(4));
  await until("the other tab has its streams", () => proxy.streams.size === 4);
  await page.evaluate(() => {
    window.stalled = Array.from({ length: 6 }, () => window.cairn.watch("f/", { prefix: true }));
    for (const watch of window.stalled) void watch.next();
    window.follow(4);
  });
  await spread("1");
  await admin.set("f/last", "");
  const count = await page.evaluate(async () => {
    let seen = 1;
    while ((await window.stalled[0].next()).value.name !== "f/last") seen += 1;
    return seen;
  });
  equal(count, 100, "initial values of a slow loop");
});

longScenario("client in a page: watches outlast a hanging handshake, and all report a hanging node", async (browser) => {
  const { page, allStreams, spread } = await pageBehindProxy(browser, "hang");
  await page.evaluate(() => window.follow(40));
  await spread("1");
  await ask({ do: "pause", node: 1 });
  try {
    await allStreams("all streams report it", ({ states }) => states.at(-1) !== "open");
  } finally {
    await ask({ do: "resume", node: 1 });
  }
  await spread("2");
});

scenario("client in a page: errors name --allowed-origin only where it can be the cause", async (browser) => {
  const { base, proxy, page, allStreams } = await pageBehindProxy(browser, "pass");
  const messagesOf = (address, has_broken_token = false) =>
    page.evaluate(([node, is_broken]) => {
      const token = () => (is_broken ? Promise.reject(new TypeError("Failed to fetch")) : undefined);
      const cairn = window.connect(node, { token, timeout: "1s" });
      return Promise.all([cairn.get("k"), cairn.set("k", "1")].map((call) => call.catch(({ message }) => message)));
    }, [address, has_broken_token]);
  const hasAdvice = (message) => message.includes(`--allowed-origin ${proxy.base}`);
  await until("calls name the option", async () => (await messagesOf(base)).every(hasAdvice));
  await page.evaluate((node) => window.follow(10, "watch", window.connect(node)), base);
  await allStreams("watches name the option", ({ states }) => states.some(hasAdvice));
  await ask({ do: "kill", node: 1 });
  const others = (await Promise.all([messagesOf(proxy.base), messagesOf(base, true)])).flat();
  const causes = ["No node responded.", "The token function failed: Failed to fetch"];
  good(others.every((message, i) => message === causes[Math.floor(i / 2)]), others.join());
});
