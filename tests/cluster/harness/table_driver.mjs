// The JavaScript client's part in test_client_table.py.
import { setTimeout as sleep } from "node:timers/promises";

const { connect } = await import(process.env.TABLE_MODULE);
const cairn = connect(process.env.CAIRN_ENDPOINT.split(","), { store: process.env.CAIRN_STORE, timeout: "30s" });
const actions = {
  create: (name) => cairn.set(name, "1", { create: true }),
  lock: (name, ttl, wait, count) => {
    const work = () => sleep(20).then(() => console.log("held"));
    return Promise.all(Array.from({ length: Number(count) }, () => cairn.lock(name, work, { ttl, wait })));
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
