// The client's sync(), and the refusal of a dry run.
import assert from "node:assert/strict";
import { CairnError, connect } from "cairn-client";
import { scenario, startCluster } from "./harness.mjs";

const listed = (entries) => entries.map(({ name, type }) => `${name}:${type}`);

scenario("client sync: each kind of value arrives with its type", async () => {
  const cairn = connect((await startCluster(1)).base);
  const rows = [
    ["name", "db1", "db1", undefined],
    ["__proto__", "007x", "007x", undefined],
    ["pin", "1234", "1234", "string"],
    ["ratio", 0.5, "0.5", "other"],
    ["on", false, "false", "other"],
    ["id", 2n ** 70n, String(2n ** 70n), "other"],
    ["hosts", { value: "[1]", type: "other" }, "[1]", "other"],
    ["\udcff", Uint8Array.of(255), Uint8Array.of(255), undefined],
  ];
  await cairn.sync("\udcfe/", Object.fromEntries(rows), { comment: "deploy" });
  for (const [name, , ...expected] of rows) {
    const { value, type } = await cairn.get(`\udcfe/${name}`);
    assert.deepEqual([value, type], expected, name);
  }
  assert.equal((await cairn.history("\udcfe/on")).versions[0].comment, "deploy");
  const again = await cairn.sync("\udcfe/", new Map(rows), { prune: true });
  assert.deepEqual([again.index, again.unchanged], [undefined, rows.length]);
  const wrong_settings = [undefined, null, NaN, [1], { b: 1 }, {}].map((a) => ({ a }));
  for (const values of [null, [], "a", new Map([[1, "x"]]), ...wrong_settings]) {
    await assert.rejects(cairn.sync("app/", values), TypeError);
  }
});

scenario("client sync: it takes the options of a plan, and survives a lost response", async () => {
  const { base } = await startCluster(1);
  const cairn = connect(base);
  await cairn.sync("app/", { a: "1", old: "1" });
  const wanted = { a: "2", b: "2" };
  const plan = await cairn.sync("app/", wanted, { prune: true, dryRun: true });
  assert.deepEqual(listed(plan.changes), ["app/a:updated", "app/b:created", "app/old:deleted"]);
  assert.equal(plan.refusal, undefined);
  assert.deepEqual(listed((await cairn.sync("app/", wanted, { overwrite: false })).changes), ["app/b:created"]);
  await assert.rejects(cairn.sync("app/", wanted, { plannedAt: plan.index }), { status: 412 });
  await assert.rejects(cairn.sync("app/", wanted, { names: ["app/typo"] }), { status: 404 });
  await assert.rejects(cairn.sync("app/", {}, { prune: true }), { status: 400 });
  let sent = 0;
  const loseEveryOther = (response) => (sent++ % 2 === 0 ? Promise.reject(new Error("lost")) : response);
  const lossy = connect(base, { fetch: (url, init) => fetch(url, init).then(loseEveryOther) });
  assert.equal((await lossy.sync("app/", {}, { prune: true, allowEmpty: true })).changes.length, 3);
  for (const dry_run of [true, false]) {
    const headers = { "Content-Type": "application/json", ...(!dry_run && { "Idempotency-Key": "k" }) };
    const body = JSON.stringify({ prefix: "app/", values: wanted, dry_run });
    assert.equal((await lossy.request({ method: "POST", path: "/v1/sync", headers, body })).changes.length, 2);
  }
});

scenario("client sync: a dry run of several pages has the refusal of its write", async () => {
  const { base } = await startCluster(1);
  await connect(base).createStore("small", { maxBytes: 100_000 });
  const cairn = connect(base, { store: "small", timeout: "60s" });
  const values = new Map(Array.from({ length: 1500 }, (_, i) => [String(i), i]));
  const { changes, refusal } = await cairn.sync("app/", values, { dryRun: true });
  assert.ok(refusal instanceof CairnError);
  assert.deepEqual([changes.length, refusal.code], [values.size, "QUOTA_EXCEEDED"]);
  await assert.rejects(cairn.sync("app/", values), { status: refusal.status, reason: refusal.reason });
});
