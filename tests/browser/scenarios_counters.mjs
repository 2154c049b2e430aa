// The client's add(), alone and in transactions.
import assert from "node:assert/strict";
import { connect } from "cairn-client";
import { ask, clusterOf, scenario, startCluster } from "./harness.mjs";

scenario("client counters: limits, TTL, comment and key", async () => {
  const cairn = connect((await startCluster(1)).base);
  const name = "hits/\udcff";
  const first = await cairn.add(name, undefined, { ttl: "1h", comment: "why" });
  const { index, expire } = await cairn.get(name);
  assert.deepEqual(first, { value: 1, index });
  assert.equal((await cairn.history(name)).versions[0].comment, "why");
  assert.equal((await cairn.add(name, -1, { min: 0, ttl: "5h" })).value, 0);
  assert.equal((await cairn.get(name)).expire, expire ?? "a time");
  const beyond = { status: 412, reason: "out_of_range", outcome: "not_applied" };
  await assert.rejects(cairn.add(name, -1, { min: 0 }), beyond);
  await assert.rejects(cairn.add(name, 1, { max: 0 }), beyond);
  const keyed = await cairn.add(name, 5, { idempotencyKey: "order-1" });
  assert.deepEqual(await cairn.add(name, 5, { idempotencyKey: "order-1" }), { value: 5, index: keyed.index });
  await cairn.set("text", "x");
  await assert.rejects(cairn.add("text"), { status: 409, reason: "not_a_counter" });
});

scenario("client counters: no sum is rounded", async () => {
  const cairn = connect((await startCluster(1)).base);
  for (const sign of [1, -1]) {
    const [name, last] = [`n${sign}`, sign * Number.MAX_SAFE_INTEGER];
    assert.equal((await cairn.add(name, last)).value, last);
    await assert.rejects(cairn.add(name, sign), { reason: "out_of_range" });
    assert.equal((await cairn.add(name, BigInt(2 * sign))).value, BigInt(sign) * (2n ** 53n + 1n));
  }
  const top = 2n ** 63n - 1n;
  await assert.rejects(cairn.add("top", top, { max: top - 1n }), { reason: "out_of_range" });
  const operations = [{ add: { name: "top", by: top, min: 0, ttl: "1h" } }, { add: { name: "one" } }];
  const { index, results } = await cairn.txn(operations);
  assert.deepEqual(results, [{ value: String(top), index }, { value: "1", index }]);
  assert.ok((await cairn.get("top")).expire);
  await assert.rejects(cairn.add("top", 1n), { reason: "counter_overflow" });
  await assert.rejects(cairn.txn([{ add: { name: "one", max: 1 } }]), { status: 412 });
});

scenario("client counters: a wrong argument sends nothing", async () => {
  const cairn = connect("http://127.0.0.1:1", { fetch: assert.fail });
  for (const by of [1.5, "1", null, NaN, 2 ** 53, 2n ** 63n, { max: 1 }]) {
    await assert.rejects(cairn.add("n", by), TypeError);
    await assert.rejects(cairn.txn([{ add: { name: "n", by } }]), TypeError);
  }
  for (const options of [{ max: 2n ** 60n }, { min: "0" }, { ttl: 5 }, { idempotencyKey: "" }, { idempotencyKey: "a\nb" }]) {
    await assert.rejects(cairn.add("n", 1, options), TypeError);
  }
});

scenario("client counters: an add counts once if its response and the leader are lost", async () => {
  const { base, bases } = await startCluster(3);
  const { leader } = await clusterOf(base);
  let is_lost = false;
  const lossy = async (url, init) => {
    const response = await fetch(url, init);
    if (is_lost || !response.ok) return response;
    is_lost = true;
    await ask({ do: "kill", node: leader });
    throw new Error("lost");
  };
  const cairn = connect(Object.values(bases), { fetch: lossy, timeout: "60s" });
  assert.equal((await cairn.add("n")).value, 1);
  assert.deepEqual([is_lost, (await cairn.get("n")).value], [true, "1"]);
});
