// The client's comments, large transactions, undo, revert, copy and rename.
import { connect } from "cairn-client";
import { equal, good, scenario, slowness, startCluster, until } from "./harness.mjs";
import { same } from "./units.mjs";

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

const contents = async (cairn, prefix = "") => (await all(cairn.list(prefix))).map(({ name, value }) => `${name}=${value}`).join();
const listed = (entries) => entries.map(({ name, type, reason }) => `${name}:${type ?? reason}`).sort().join();
const failure = (call) => call.then(() => null, (error) => error);
const puts = (prefix, length, value) => Array.from({ length }, (_, i) => ({ put: { name: `${prefix}${10_000 + i}`, value } }));

scenario("client plans: every write takes a comment, which the history returns", async () => {
  const cairn = connect((await startCluster(1)).base);
  const odd = "a&b=c +%\n✓";
  const { index } = await cairn.set("a", "1", { comment: "set" });
  await cairn.renew("a", "1h", index, { comment: "renew" });
  await cairn.update("a", "2", { comment: "update" });
  await cairn.delete("a", { comment: odd });
  await cairn.txn([{ put: { name: "b/\udcff", value: "1" } }], { comment: "txn" });
  await cairn.copy("b/", "c/", { comment: "copy" });
  await cairn.rename("c/\udcff", "d", { comment: "rename" });
  await cairn.delete("b/\udcff", { comment: "by its query" });
  await cairn.deletePrefix("d", { comment: "prefix" });
  const last = await cairn.set("e", "1", { comment: "" });
  await cairn.undo(last.index, { comment: "undo" });
  await cairn.revert({ name: "e", to: last.index, comment: "revert" });
  const comments = (await all(cairn.changes())).map(({ comment }) => comment).reverse();
  same(comments, ["set", "renew", "update", odd, "txn", "copy", "rename", "rename", "by its query", "prefix", undefined, "undo", "revert"], "changes");
  same((await cairn.history("a")).versions.slice(0, 2).map(({ comment }) => comment), [odd, "update"], "versions");
  equal((await failure(cairn.set("a", "1", { comment: "ä".repeat(251) }))).status, 400, "more than 500 bytes");
});

scenario("client plans: a transaction has 10,000 operations, and a folder sees all of it or nothing", async () => {
  const cairn = connect((await startCluster(1)).base, { timeout: "60s" });
  const sizes = new Set();
  const folder = await cairn.follow("a/", (values) => void sizes.add(values.size));
  const { index, results } = await cairn.txn(puts("a/", 10_000, "1"));
  await folder.waitFor(index);
  same([results.length, folder.values.size, [...sizes].filter((size) => size % 10_000 !== 0)], [10_000, 10_000, []], "the transaction");
  folder.close();
  equal((await failure(cairn.txn(puts("a/", 10_001, "1")))).status, 400, "one more");
  const replace = async (name, options) => (await cairn.txn([{ put: { name, value: "2", index } }], options)).results[0].previous?.value;
  same([await replace("a/10000"), await replace("a/10001", { prevValues: false })], ["1", undefined], "replaced values");
});

scenario("client plans: a dry run has the content, and its choice is applied unless a value has changed", async () => {
  const cairn = connect((await startCluster(1)).base);
  const [from, to] = ["a\udcff/", "b\udcfe/"];
  const { index } = await cairn.txn([["x", Uint8Array.of(0xff)], ["y", "2"]].map(([name, value]) => ({ put: { name: from + name, value } })));
  await cairn.set(`${from}lock`, "me", { ttl: "1m", create: true });
  const old = await cairn.txn([{ put: { name: `${to}x`, value: "old" } }, { put: { name: `${to}extra`, value: "" } }]);
  const refused = await failure(cairn.rename(from, to));
  same([refused.status, refused.reason, refused.outcome, listed(refused.conflicts)], [409, "conflicting_changes", "not_applied", `${to}x:exists`], "a conflict");
  equal(listed((await cairn.rename(from, to, { dryRun: true })).conflicts), `${to}x:exists`, "the same in a dry run");
  const options = { overwrite: true, prune: true };
  const plan = await cairn.rename(from, to, { ...options, dryRun: true });
  equal(listed(plan.changes), `${from}x:deleted,${from}y:deleted,${to}extra:deleted,${to}x:updated,${to}y:created`, "changes");
  equal(listed(plan.skipped), `${to}lock:lock`, "skipped");
  const [target, source] = [to, from].map((folder) => plan.changes.find(({ name }) => name === `${folder}x`));
  same([[...target.value], target.previous, target.source, target.sourceIndex], [[0xff], { value: "old", index: old.index }, `${from}x`, index], "a target");
  same([source.target, "value" in source], [`${to}x`, false], "its source");
  await cairn.set(`${from}y`, "newer");
  equal((await failure(cairn.rename(from, to, { ...options, plannedAt: plan.index }))).status, 412, "an outdated plan");
  const done = await cairn.rename(from, to, { ...options, plannedAt: plan.index, names: [`${to}x`] });
  same([listed(done.changes), done.conflicts], [`${from}x:deleted,${to}x:updated`, []], "the choice");
  equal((await cairn.copy(from, to, { names: [] })).index, undefined, "the index if nothing is written");
});

scenario("client plans: an undo reports conflicts or skips them, and a revert takes any moment", async () => {
  const cairn = connect((await startCluster(1)).base);
  const first = await cairn.txn(puts("a/", 3, "old"));
  const before = await contents(cairn);
  const bad = await cairn.txn(puts("a/", 3, "bad"));
  await cairn.set("a/10000", "old");
  const newer = await cairn.set("a/10001", "newer", { comment: "by hand" });
  const [conflict, ...others] = (await failure(cairn.undo(bad.index))).conflicts;
  same([conflict.name, conflict.reason, conflict.index, conflict.comment, others], ["a/10001", "changed", newer.index, "by hand", []], "the conflict");
  const rest = await cairn.undo([`${bad.index}-${bad.index}`], { skipConflicts: true });
  same([listed(rest.changes), listed(rest.skipped)], ["a/10002:updated", "a/10000:unchanged,a/10001:conflict"], "the rest");
  const [{ time }] = await all(cairn.changes({ since: first.index - 1, until: first.index }));
  good((await cairn.revert({ all: true, to: new Date(Date.parse(time) + 1), dryRun: true })).to >= first.index, "a Date");
  equal((await cairn.revert({ prefix: "a/", to: first.index })).to, first.index, "an index");
  equal(await contents(cairn), before, "after the revert");
  const offer = await cairn.set("offer", "sale", { ttl: "1h" });
  equal(listed((await cairn.undo(offer.index, { restoreTtls: false })).skipped), "offer:temporary", "without restoreTtls");
  equal(listed((await cairn.undo(offer.index)).changes), "offer:deleted", "by default");
  await cairn.set("b/offer", "sale", { ttl: "1m" });
  const plans = [cairn.copy("b/", "c/", { restoreTtls: false }), cairn.revert({ prefix: "b/", to: first.index, restoreTtls: false })];
  same((await Promise.all(plans)).map(({ skipped }) => listed(skipped)), ["c/offer:temporary", "b/offer:temporary"], "other plans");
});

scenario("client plans: values have their marks, and locks and elections are marked", async () => {
  const cairn = connect((await startCluster(1)).base);
  const marks = ({ lock, type }) => [lock ?? false, type ?? null];
  const first = async (items) => {
    for await (const item of items) return item;
  };
  const { index } = await cairn.set("promo", "1", { create: true, ttl: "1h", lock: false, type: "string" });
  await cairn.txn([{ put: { name: "job", value: "1", ttl: "1h", lock: true, type: "other" } }]);
  for (const [name, expected] of [["promo", [false, "string"]], ["job", [true, "other"]]]) {
    const [read] = (await cairn.txn([{ get: { name } }])).results;
    const [version] = (await cairn.history(name)).versions;
    for (const value of [await cairn.get(name), await first(cairn.list(name)), read, version]) same(marks(value), expected, name);
    const change = await first(cairn.changes({ prefix: name }));
    same([change.type, change.lock ?? false, change.valueType], ["created", ...expected], "its change");
  }
  same([(await first(cairn.watch("job"))).lock, (await first(cairn.events("job", { cursor: String(index) }))).lock], [true, true], "streams");
  same(marks((await cairn.undo(index, { dryRun: true })).changes[0].previous), [false, "string"], "a plan");
  await cairn.delete("job", await cairn.get("job"));
  const staysMarked = async (held) => {
    const { expire, lock } = await cairn.get("held");
    const renewed = await until("a renewal", () => cairn.get("held").then((now) => now.expire !== expire && now));
    same([lock, renewed.lock, renewed.index], [true, true, held.index], "before and after a renewal");
  };
  await cairn.lock("held", staysMarked, { ttl: `${2 * slowness}s` });
  await cairn.elect("held", "me", staysMarked, { ttl: `${2 * slowness}s` });
});

scenario("client plans: a transaction moves a value, and the history and an undo name both halves", async () => {
  const cairn = connect((await startCluster(1)).base);
  const [from, to] = ["a\udcff", "b\udcfe"];
  await cairn.set(from, "1");
  const target = await cairn.set(to, "old");
  equal((await failure(cairn.txn([{ move: { from, to } }]))).status, 412, "a target that exists");
  const { index } = await cairn.txn([{ move: { from, to, index: target.index } }]);
  equal(await contents(cairn), `${to}=1`, "after the move");
  const [[source], [moved]] = [(await cairn.history(from)).versions, (await cairn.history(to)).versions];
  same([source.movedTo, moved.movedFrom], [to, from], "the versions");
  const halves = (changes) => changes.map(({ name, movedFrom, movedTo }) => `${movedFrom ?? name}>${movedTo ?? name}`).join();
  equal(halves(await all(cairn.changes({ since: index - 1 }))), `${from}>${to},${from}>${to}`, "the changes");
  equal(halves((await cairn.undo(index, { names: [to], dryRun: true })).changes), `${to}>${from},${to}>${from}`, "the undo");
});

scenario("client plans: the pages of a dry run show one moment, and lost responses are retried", async () => {
  const { base } = await startCluster(1);
  const direct = connect(base);
  const { index } = await direct.txn(puts("\udcff/", 2500, "1"));
  await direct.deletePrefix("\udcff/");
  const keys = [];
  const flaky = connect(base, {
    async fetch(url, init) {
      const response = await fetch(url, init);
      if (keys.push(init.headers["Idempotency-Key"]) % 2 === 1) throw new TypeError("the response was lost");
      await direct.set(`\udcff/later-${keys.length}`, "");
      return response;
    },
  });
  const plan = await flaky.revert({ prefix: "\udcff/", to: index, dryRun: true });
  same([plan.changes.length, plan.to, keys], [2500, index, Array(6).fill(undefined)], "a dry run of three pages");
  const undone = await flaky.undo(plan.index);
  good(keys[6] && keys[6] === keys[7], "a write keeps its key");
  equal(undone.changes.length, 2500, "the replayed response");
  equal((await direct.get("\udcff/10000")).index, undone.index, "its index");
});
