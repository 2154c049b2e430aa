// The JavaScript client and the functions that a program gives it: callbacks, and the source of tokens.
import { createServer } from "node:http";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cairn-client";
import { equal, good, scenario, startCluster, until } from "./harness.mjs";

const failureOf = (promise) => promise.then(() => null, (error) => error);

scenario("client: waitFor() returns after the callback, and doesn't hang inside one", async () => {
  const cairn = connect((await startCluster(1)).base);
  let [setting, inner_waits] = ["", 0];
  const folder = await cairn.follow("app/", async (values) => {
    if (values.get("a") === "inner") {
      const { index } = await cairn.set("app/a", "after");
      await folder.waitFor(index);
      inner_waits += 1;
    }
    await sleep(5);
    setting = values.get("a");
  });
  for (let i = 0; i < 30; i += 1) {
    await folder.waitFor((await cairn.set("app/a", String(i))).index);
    equal(setting, String(i), "what the callback has set");
  }
  await cairn.set("app/a", "inner");
  await until("the callback goes on", () => inner_waits === 1 && setting === "after");
  equal(folder.error, null, "the callback's error");
  folder.close();
});

scenario("client: a token function that hangs or throws ends the call with that cause", async () => {
  const { base } = await startCluster(1);
  const broken = new Error("the vault is sealed");
  const sources = [[() => new Promise(() => {}), /token function didn't return/], [() => Promise.reject(broken), /vault is sealed/], [() => { throw broken; }, /vault is sealed/]];
  for (const [token, message] of sources) {
    const cairn = connect(base, { token, timeout: "300ms" });
    const [read, write, folder] = await Promise.all([cairn.get("a"), cairn.set("a", "1"), cairn.follow("a/")].map(failureOf));
    for (const error of [read, write, folder]) good(message.test(error?.message), `${message}: ${error}`);
    equal(write.outcome, "not_applied", "the write's outcome");
    good(read.cause === broken || !/vault/.test(message.source), "the cause");
    const patient = connect(base, { token, timeout: "1h" });
    for (const call of [(signal) => patient.get("a", { signal }), (signal) => patient.watch("a", { signal }).next()]) {
      const signal = AbortSignal.timeout(50);
      const error = await failureOf(call(signal));
      good(error === null || error === signal.reason, `after an abort: ${error}`);
    }
  }
  let calls = 0;
  equal(await connect(base, { token: async () => ((calls += 1) < 3 ? Promise.reject(broken) : undefined) }).get("a"), null, "after a passing failure");
});

scenario("client: a POST that only reads moves to another node, and has no outcome", async () => {
  const { base } = await startCluster(1);
  const { index } = await connect(base).set("flags/a", "true");
  const server = createServer((request) => request.socket.destroy()).listen(0, "127.0.0.1");
  await once(server, "listening");
  const broken = `http://127.0.0.1:${server.address().port}`;
  const post = (path, body) => (cairn) => cairn.request({ method: "POST", path, headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) });
  const operations = [{ get: { name: "flags/a" } }];
  const reads = [(cairn) => cairn.txn(operations), post("/v1/txn", { operations }), post("/ofrep/v1/evaluate/flags/a", {}), post("/v1/undo", { indexes: [index], dry_run: true })];
  try {
    for (const read of reads) {
      await read(connect([broken, base]));
      equal((await failureOf(read(connect(broken, { timeout: "200ms" })))).outcome, undefined, "the outcome of a read");
    }
    equal((await failureOf(post("/v1/undo", { indexes: [index] })(connect([broken, base])))).outcome, "unknown", "that of a write");
  } finally {
    server.close();
  }
});
