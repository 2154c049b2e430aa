// Wrong arguments of the JavaScript client are errors before anything is sent, and right ones arrive whole.
import { runInNewContext } from "node:vm";
import { connect, toBytes } from "cairn-client";
import { equal, good, scenario, startCluster } from "./harness.mjs";
import { same } from "./units.mjs";

/** Options of a client that reaches no node. `sent` gets the URLs that it tries. */
function unconnected() {
  const sent = [];
  const fetch = async (url) => {
    sent.push(url);
    return new Response("{}", { status: 400 });
  };
  return { sent, options: { fetch } };
}

/** The message of the TypeError of `call(client)`, which may return a promise or a stream. */
async function refusal(call, what = String(call)) {
  const { sent, options } = unconnected();
  let error = null;
  try {
    const result = await call(connect("http://127.0.0.1:1", options), options);
    await result?.next?.();
  } catch (thrown) {
    error = thrown;
  }
  good(error instanceof TypeError, `${what}: ${error}`);
  same(sent, [], `${what}: requests`);
  return error.message;
}

const work = () => {};
const samples = {
  string: ["5s"],
  number: [5432],
  boolean: [true],
  function: [work],
  bytes: [new Uint8Array(1)],
  array: [["a"]],
  object: [{ a: 1 }],
  missing: [undefined],
  never: [null, NaN, 0, -1, 1.5, 2 ** 53, 5n, Symbol(), new Date(), new Map(), new ArrayBuffer(1), new Uint16Array(1)],
};

/** For each place where an argument can stand: the call, and the kinds of samples that are right there. */
const arguments_of_calls = [
  ...["get", "delete", "deletePrefix", "history", "watch", "events"].map((method) => [(c, x) => c[method](x), "string"]),
  ...["list", "names"].map((method) => [(c, x) => c[method](x), "string missing"]),
  ...["set", "update"].flatMap((method) => [
    [(c, x) => c[method](x, "v"), "string"],
    [(c, x) => c[method]("k", x), "string bytes"],
  ]),
  [(c, x) => c.renew(x, "5s", 1), "string"],
  [(c, x) => c.renew("k", x, 1), "string"],
  [(c, x) => c.renew("k", "5s", x), "number"],
  [(c, x) => c.lock(x, work), "string"],
  [(c, x) => c.lock("k", x), "function"],
  [(c, x) => c.elect(x, "me", work), "string"],
  [(c, x) => c.elect("k", x, work), "string"],
  [(c, x) => c.elect("k", "me", x), "function"],
  [(c, x) => c.undo(x), "number"],
  [(c, x) => c.undo([x]), "number"],
  [(c, x) => c.revert(x), ""],
  [(c, x) => c.revert({ to: 1, prefix: x }), "string missing"],
  ...["copy", "rename"].flatMap((method) => [
    [(c, x) => c[method](x, "b"), "string"],
    [(c, x) => c[method]("a", x), "string"],
  ]),
  [(c, x) => c.txn(x), ""],
  [(c, x) => c.txn([x]), ""],
  [(c, x) => c.txn([{ put: x }]), ""],
  [(c, x) => c.txn([{ put: { name: x, value: "v" } }]), "string"],
  [(c, x) => c.txn([{ put: { name: "k", value: x } }]), "string bytes"],
  [(c, x) => c.txn([{ delete: { name: x } }]), "string"],
  [(c, x) => c.txn([{ check: { name: x, index: 1 } }]), "string"],
  [(c, x) => c.txn([{ check: { name: "k", index: x === 0 ? -1 : x } }]), "number"],
  [(c, x) => c.txn([{ get: { name: x } }]), "string"],
  [(c, x) => c.txn([{ move: { from: x, to: "b" } }]), "string"],
  [(c, x) => c.txn([{ move: { from: "a", to: x } }]), "string"],
  [(c, x) => c.request(x), ""],
  [(c, x) => c.request({ method: x, path: "/" }), ""],
  [(c, x) => c.request({ method: "GET", path: x }), ""],
  [(c, x) => c.request({ method: "PUT", path: "/", body: x }), "string missing"],
  [(c, x) => c.request({ method: "PUT", path: "/", headers: x }), "missing"],
  [(c, x) => c.use(x), ""],
  [(_, x) => connect(x), ""],
  [(_, x) => connect([x]), ""],
  [(_, x) => toBytes(x), "string bytes"],
];

const call = { signal: "", timeout: "string" };
const write = { ...call, comment: "string" };
const plan = { ...write, dryRun: "boolean", names: "array", plannedAt: "number", skipConflicts: "boolean", restoreTtls: "boolean" };
const read = { ...call, consistency: "" };
const put = { ttl: "string", lease: "string", keepExpiry: "boolean", index: "number", create: "boolean", lock: "boolean", type: "" };
const stream = { ...call, prefix: "boolean", onSynced: "function", onConnection: "function" };
const connecting = { token: "string function", store: "string", timeout: "string", fetch: "function", openSocket: "function" };

/** Each call with options, and the kinds of samples that are right for each option. */
const options_of_calls = [
  [(c, o) => c.get("k", o), read],
  [(c, o) => c.set("k", "v", o), { ...write, ...put }],
  [(c, o) => c.update("k", "v", o), { ...write, ...put }],
  [(c, o) => c.renew("k", "5s", 1, o), write],
  [(c, o) => c.delete("k", o), { ...write, index: "number" }],
  [(c, o) => c.deletePrefix("k", o), write],
  [(c, o) => c.list("k", o), { ...read, search: "string" }],
  [(c, o) => c.names("k", o), read],
  [(c, o) => c.txn([{ get: { name: "k" } }], o), { ...write, prevValues: "boolean" }],
  [(c, o) => c.undo(1, o), plan],
  ...["copy", "rename"].map((method) => [(c, o) => c[method]("a", "b", o), { ...plan, overwrite: "boolean", prune: "boolean" }]),
  [(c, o) => c.history("k", o), read],
  [(c, o) => c.watch("k", o), stream],
  [(c, o) => c.events("k", o), { ...stream, cursor: "string" }],
  [(c, o) => c.lock("k", work, o), { ...call, ttl: "string", wait: "string", holder: "string" }],
  [(c, o) => c.elect("k", "me", work, o), { ...call, ttl: "string" }],
  [(c, o) => c.request({ method: "GET", path: "/" }, o), call],
  [(_, o) => connect("http://127.0.0.1:1", o), connecting],
];
const members_of_operations = [
  [(c, o) => c.txn([{ put: { name: "k", value: "v", ...o } }]), put],
  [(c, o) => c.txn([{ delete: { name: "k", ...o } }]), { index: "number" }],
  [(c, o) => c.txn([{ move: { from: "a", to: "b", ...o } }]), { index: "number" }],
  [(c, o) => c.txn([{ check: { name: "k", index: 0, ...o } }]), { index: null }],
  [(c, o) => c.txn([{ get: { name: "k", ...o } }]), {}],
  [(c, o) => c.txn([{ get: { name: "k" }, ...o }]), {}],
];

function wrongSamples(right) {
  return Object.entries(samples).flatMap(([kind, values]) => (right.split(" ").includes(kind) ? [] : values));
}

scenario("client arguments: every wrong type is a TypeError, and nothing is sent", async () => {
  for (const [attempt, right] of arguments_of_calls) {
    for (const wrong of wrongSamples(right)) await refusal((c) => attempt(c, wrong), `${attempt} with ${String(wrong)}`);
  }
  for (const [attempt] of options_of_calls) {
    for (const wrong of [...wrongSamples("missing"), new AbortController().signal]) {
      await refusal((c) => attempt(c, wrong), `${attempt} with ${String(wrong)}`);
    }
  }
  for (const [attempt, options] of [...options_of_calls, ...members_of_operations]) {
    for (const [name, right] of Object.entries(options).filter(([, kinds]) => kinds !== null)) {
      for (const wrong of wrongSamples(`${right} missing`)) {
        await refusal((c) => attempt(c, { [name]: wrong }), `${attempt} with ${name}: ${String(wrong)}`);
      }
    }
  }
  await refusal((c) => c.deletePrefix("\ud83d"));
  await refusal((c) => c.lock("k", work, { wait: "10" }));
  await refusal(() => connect("http://127.0.0.1:1", { timeout: "10" }));
  await refusal((_, options) => connect("http://127.0.0.1:1", { ...options, token: () => 5 }).get("k"));
  await refusal((_, options) => connect("http://127.0.0.1:1", { ...options, token: async () => null }).watch("k"));
  const secret = "a-token-that-must-not-be-in-a-log";
  good(!(await refusal(() => connect("http://127.0.0.1:1", secret))).includes(secret), "the message has the token");
});

scenario("client arguments: a condition that can't be honored is a TypeError", async () => {
  const conditions = { index: 1, create: true, prev_index: 1, prevIndex: 1, ifMatch: 1, prevValue: "v", indx: 1 };
  for (const [attempt, options] of [...options_of_calls, ...members_of_operations]) {
    for (const [name, value] of Object.entries(conditions).filter(([each]) => !(each in options))) {
      const message = await refusal((c) => attempt(c, { [name]: value }), `${attempt} with ${name}`);
      good(message.includes(`"${name}" is not supported`), message);
    }
  }
  equal(await refusal((c) => c.set("k", "v", { prev_index: 1 })), 'set(): "prev_index" is not supported; write "index"', "advice");
  await refusal((c) => c.set("k", "v", { index: 1, create: true }));
  await refusal((c) => c.update("k", "v", { create: true }));
  good((await refusal((c) => c.set("k", "v", { keep_expiry: true }))).endsWith('write "keepExpiry"'), "advice for keep_expiry");
  for (const other of [{ ttl: "1s" }, { lease: "l" }, { create: true }]) {
    await refusal((c) => c.set("k", "v", { keepExpiry: true, ...other }));
    await refusal((c) => c.txn([{ put: { name: "k", value: "v", keepExpiry: true, ...other } }]));
  }
  await refusal((c) => c.delete("k", { index: 1, value: "v" }));
  await refusal((c) => c.txn([{ put: { name: "k", value: "v", index: 1, create: true } }]));
  await refusal((c) => c.txn([{ put: { name: "k", value: "v" }, check: { name: "l", index: 1 } }]));
  await refusal((c) => c.request({ method: "PUT", path: "/", headers: new Headers({ "If-Match": '"1"' }) }));
  await refusal((c) => c.request({ method: "PUT", path: "/", headers: { "If-Match": undefined } }));
});

scenario("client arguments: conditions and values arrive in every form that is right", async () => {
  const cairn = connect((await startCluster(1)).base, { token: undefined });
  const status = (promise) => promise.then(() => 200, (error) => error.status ?? error);
  equal(await status(cairn.update("k", "v", { index: undefined, create: false })), 412, "update() of a missing value");
  for (const value of [Buffer.from("ab"), runInNewContext("new Uint8Array([97, 98])"), "ab"]) {
    await cairn.set("k", value, { ttl: undefined, index: undefined, create: false });
    equal((await cairn.get("k")).value, "ab", "the value");
  }
  class Inherited {
    get index() {
      return 1;
    }
  }
  equal(await status(cairn.set("k", "other", new Inherited())), 412, "an inherited condition");
  equal(await status(cairn.delete("k", new Inherited())), 412, "an inherited condition of delete()");
  const old = await cairn.get("k");
  await cairn.set("k", "new", { index: "*", ttl: "1h" });
  equal(await status(cairn.delete("k", old)), 412, "an old result as the condition");
  equal(await status(cairn.txn([{ delete: old }])), 412, "the same in a transaction");
  equal(await status(cairn.txn([{ delete: await cairn.get("k") }, { check: { name: "l", index: 0 } }])), 200, "the current one");
  equal(await cairn.lock("l", () => "done", { timeout: "30s" }), "done", "a lock with a timeout");
  for await (const { value } of cairn.watch("k", { timeout: "30s" })) return equal(value, null, "a watch with a timeout");
});
