// What the client's streams do with nodes that behave in a certain way. The nodes are functions in this process.
import { connect } from "cairn-client";
import { equal, good, scenario, until } from "./harness.mjs";
import { same } from "./units.mjs";

const sleep = (duration_ms) => new Promise((done) => setTimeout(done, duration_ms));
const value = (name, text, index, cursor = String(index)) => ({ type: "value", name, value: text, index, cursor });

/** A response with these messages. A number is a pause in milliseconds, null the end; without it, silence follows. */
function stream(signal, ...steps) {
  const start = async (controller) => {
    signal.addEventListener("abort", () => controller.error(signal.reason));
    for (const step of steps) {
      if (signal.aborted) return;
      if (step === null) controller.close();
      else if (typeof step === "number") await sleep(step);
      else controller.enqueue(new TextEncoder().encode(`${JSON.stringify(step)}\n`));
    }
  };
  return new Response(new ReadableStream({ start: (controller) => void start(controller) }));
}

const refuse = (status) => new Response("{}", { status });
const hang = (signal) => new Promise((_, fail) => signal.addEventListener("abort", () => fail(signal.reason)));

/** A client whose nodes are called with (signal, query, number of the request to this node). */
function clientOf(nodes, options = {}) {
  const asked = [];
  const fetch = async (address, { signal }) => {
    const { hostname, searchParams } = new URL(address);
    const count = asked.filter(({ node }) => node === hostname).length;
    asked.push({ node: hostname, query: Object.fromEntries(searchParams), signal });
    return nodes[hostname](signal, asked.at(-1).query, count);
  };
  const endpoints = Object.keys(nodes).map((name) => `http://${name}`);
  return { cairn: connect(endpoints, { fetch, ...options }), asked };
}

async function take(count, updates) {
  const taken = [];
  for await (const { type, name, value: text } of updates) {
    if (taken.push(type ? `${type} ${name}`.trim() : `${name}=${text}`) === count) break;
  }
  return taken;
}

scenario("client streams: nodes that hold the request don't delay one that answers", async () => {
  const nodes = { a: hang, b: hang, c: (signal, _, count) => (count < 2 ? refuse(503) : stream(signal, value("k", "1", 1))) };
  const { cairn, asked } = clientOf(nodes, { timeout: "1m" });
  let waiting = [];
  for await (const update of cairn.watch("k")) {
    equal(update.value, "1", "the value");
    waiting = asked.filter(({ signal }) => !signal.aborted).map(({ node }) => node);
    break;
  }
  same(asked.map(({ node }) => node), ["a", "b", "c", "c", "c"], "requests");
  same(waiting, ["c"], "open connections");
  equal(cairn.endpoint, "http://c", "the node for later calls");
  good(asked.every(({ signal }) => signal.aborted), "a connection outlives the loop");
});

async function leavesSilentNode() {
  const { cairn, asked } = clientOf({
    a: (signal) => stream(signal, value("k", "1", 1)),
    b: (signal) => stream(signal, value("k", "2", 2)),
  });
  same(await take(2, cairn.watch("k")), ["k=1", "k=2"], "updates");
  same(asked.at(-1).query, { cursor: "1", heartbeat: "1s", cluster: "0" }, "the second request");
}

async function getsSlowMessage() {
  const { cairn } = clientOf({ a: (signal) => stream(signal, { type: "progress", cursor: "0" }, 3500, value("k", "large", 1)) });
  same(await take(1, cairn.watch("k")), ["k=large"], "updates");
}

scenario("client streams: a silent node is left, unless the network is slow", async () => {
  await Promise.all([leavesSilentNode(), getsSlowMessage()]);
});

scenario("client streams: after a new cluster's gap, changed and vanished values arrive", async () => {
  const [old_id, new_id] = ["00000000000000aa", "00000000000000bb"];
  const leap = 10 ** 15;
  const first = { type: "progress", cluster: old_id, cursor: "0" };
  const gap = { type: "gap", cluster: new_id, cursor: "0" };
  const synced = (index) => ({ type: "synced", cursor: String(index) });
  const playing = (...connections) => clientOf({ a: (signal, _, count) => stream(signal, ...connections[count], null) });
  const prefix = playing(
    [first, value("same", "1", 5, "0"), value("reused", "1", 6, "0"), value("lower", "1", 8, "0"), value("gone", "1", 9, "0"), synced(9)],
    [gap, value("same", "1", 5, "0"), value("reused", "2", 6, "0"), value("lower", "2", 3, "0"), synced(6)],
    [value("lower", "3", leap)],
  );
  const updates = await take(8, prefix.cairn.watch("", { prefix: true }));
  same(updates.slice(4), ["reused=2", "lower=2", "gone=null", "lower=3"], "updates of a prefix");
  same(prefix.asked.map(({ query }) => [query.cluster, query.cursor ?? ""]), [["0", ""], [old_id, "9"], [new_id, "6"]], "requests");
  // The connection breaks right after the gap.
  const single = playing([first, value("k", "1", 9)], [gap], [value("k", null, 4)]);
  same(await take(2, single.cairn.watch("k")), ["k=1", "k=null"], "updates of a name");
  equal(single.asked.at(-1).query.cursor, undefined, "the cursor after the gap");
  // The connection breaks before `subscribed`.
  const events = playing([first], [gap, value("k", "1", 2, "0"), synced(2), { ...value("k", "2", 3), type: "updated" }]);
  let synced_count = 0;
  const changes = events.cairn.events("", { prefix: true, onSynced: () => (synced_count += 1) });
  same(await take(3, changes), ["gap", "value k", "updated k"], "events");
  same([events.asked.at(-1).query.cursor ?? "none", synced_count], ["none", 1], "the cursor, and calls of onSynced");
});

/** Fires `error` and no `close`, as Chromium does for a blocked socket. Closing it fires `error` again. */
class RefusedSocket {
  constructor(_url, protocols) {
    if (protocols.some((protocol) => /\s/.test(protocol))) throw new SyntaxError("Invalid Sec-WebSocket-Protocol value");
    setTimeout(() => this.onerror?.({}));
  }

  close() {
    this.onerror?.({});
  }
}

scenario("client streams: a WebSocket that fires only `error` has failed", async () => {
  const openSocket = (url, protocols) => new RefusedSocket(url, protocols);
  for (const token of ["wrong", "wrong and\tmalformed"]) {
    const { cairn } = clientOf({ a: () => refuse(401) }, { openSocket, token });
    equal(await take(1, cairn.watch("k", { signal: AbortSignal.timeout(20_000) })).catch(({ status }) => status), 401, token);
  }
  const dead = () => Promise.reject(new TypeError("fetch failed"));
  const { cairn, asked } = clientOf({ a: dead, b: (signal) => stream(signal, value("k", "1", 1)) }, { openSocket });
  same(await take(1, cairn.watch("k")), ["k=1"], "updates");
  equal(asked[0].node, "a", "the node that was asked why its WebSocket failed");
});

scenario("client streams: a refusal or the signal ends the search for a node", async () => {
  for (const status of [400, 403]) {
    const { cairn, asked } = clientOf({ a: hang, b: () => refuse(status) });
    equal(await take(1, cairn.events("k")).catch((error) => error.status), status, "the error");
    good(asked.every(({ signal }) => signal.aborted), "a connection outlives the error");
  }
  const { cairn, asked } = clientOf({ a: hang, b: hang });
  const stop = new AbortController();
  const ended = take(1, cairn.watch("k", { signal: stop.signal })).catch((error) => error);
  await until("both are asked", () => asked.length >= 2);
  stop.abort("enough");
  equal(await ended, "enough", "the error");
  good(asked.every(({ signal }) => signal.aborted), "a connection outlives the signal");
});
