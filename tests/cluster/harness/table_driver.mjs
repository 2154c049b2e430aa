// The JavaScript client's part in test_client_table.py.
import { existsSync, openSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

const { connect } = await import(process.env.TABLE_MODULE);
const { CAIRN_STORE: store, CAIRN_TOKEN_FILE: tokenFile } = process.env;
const cairn = connect(process.env.CAIRN_ENDPOINT.split(","), { store, timeout: "30s", ...(tokenFile && { tokenFile }) });
const printOutcome = (call) => call.then((result) => (result === null ? "missing" : "done"), () => "failed").then(console.log);
const untilExists = async (file) => {
  while (!existsSync(file)) await sleep(10);
};
const actions = {
  get: (name) => printOutcome(cairn.get(name)),
  delete: (name) => printOutcome(cairn.delete(name)),
  txn: (name) => printOutcome(cairn.txn([{ put: { name, value: "1" } }])),
  store: (name) => printOutcome(cairn.createStore(name)),
  async many(name, count) {
    process.on("warning", (warning) => warning.name !== "ExperimentalWarning" && console.log(warning.name));
    await Promise.all(Array.from({ length: Number(count) }, () => actions.get(name)));
  },
  async flood(name, count) {
    await actions.many(name, count);
    for (let file = 0; file < 100; file += 1) openSync("/dev/null");
  },
  async crowd(name, count, file) {
    for (let each = 0; each < Number(count); each += 1) {
      void cairn.elect(name, "quitter", () => {});
      void cairn.events(name).next();
    }
    await untilExists(file);
    await actions.get(name);
  },
  async share(name, count) {
    const events = cairn.events(name);
    const work = async () => {
      for await (const { value } of events) console.log(value);
    };
    const workers = Promise.all([work(), work(), work()]);
    for (let number = 0; number < Number(count); number += 1) await cairn.set(name, String(number));
    await workers;
  },
  async limits(...cases) {
    const calls = {
      name: (size) => cairn.set("n".repeat(size), "1"),
      value: (size) => cairn.set("a", new Uint8Array(Number(size)).fill(0xff)),
      comment: (size) => cairn.set("a", "1", { comment: "c".repeat(size) }),
      operations: (size) => cairn.txn(Array.from({ length: size }, (_, number) => ({ put: { name: `a/${number}`, value: "1" } }))),
      sum: (size) => cairn.add(`sum/${size}`, BigInt(size)),
      lock_ttl_ms: (size) => cairn.lock("job", () => {}, { ttl: `${size}ms` }),
    };
    for (const [kind, size] of cases.map((each) => each.split("="))) {
      console.log(await calls[kind](size).then(() => "done", (error) => (error.code === "UNAVAILABLE" ? error.message : "refused")));
    }
  },
  async give_up(name, _how, file) {
    const request = new AbortController();
    const ended = Promise.allSettled([cairn.elect(name, "quitter", () => console.log("held"), { ttl: "1h", signal: request.signal })]);
    await untilExists(file);
    request.abort();
    await ended;
  },
  async subscribe(name) {
    const events = cairn.events(name);
    await cairn.set(name, "1");
    console.log("loaded");
    for await (const { value } of events) console.log(value);
  },
  folder: (name) => cairn.follow(name, (values) => console.log([...values.keys()].sort().join())),
  create: (name) => cairn.set(name, "1", { create: true }),
  lock: (name, ttl, wait, count) => {
    const work = () => sleep(20).then(() => console.log("held"));
    return Promise.all(Array.from({ length: Number(count) }, () => cairn.lock(name, work, { ttl, wait })));
  },
  turns(name, workers, count, pause_ms) {
    const work = async (_, worker) => {
      const own = connect(process.env.CAIRN_ENDPOINT.split(","), { timeout: "30s" });
      for (let turn = 0; turn < Number(count); turn += 1) {
        console.log(`waits ${worker}`);
        await own.lock(name, () => sleep(50, console.log(`holds ${worker}`)), { wait: "5m" });
        if (pause_ms !== "0") await sleep(Math.random() * Number(pause_ms));
      }
    };
    return Promise.all(Array.from({ length: Number(workers) }, work));
  },
  lead: (name) => cairn.elect(name, "me", ({ signal }) => sleep(1e9, console.log("leading"), { signal }), { ttl: "2s" }),
  async hold(name, file) {
    const work = () => {
      console.log("held");
      return untilExists(file);
    };
    await cairn.lock(name, work, { ttl: "1h" }).catch(({ code }) => console.log(code === "LOCK_LOST" ? "lost" : code));
  },
  async abandon(name, file) {
    const request = new AbortController();
    const ended = Promise.allSettled([cairn.lock(name, () => console.log("held"), { ttl: "1h", wait: "1h", signal: request.signal })]);
    await untilExists(file);
    request.abort();
    console.log("cancelled");
    await ended;
  },
  async events(name, cursor, cluster) {
    for await (const event of cairn.events(name, { prefix: true, cursor, ...(cluster && cluster !== "0" && { cluster }) })) {
      console.log(JSON.stringify(event));
    }
  },
  async follow(name) {
    for await (const { value } of cairn.watch(name)) {
      console.log(value);
      await sleep(300);
    }
  },
};
const [action, ...rest] = process.argv.slice(2);
await actions[action](...rest);
