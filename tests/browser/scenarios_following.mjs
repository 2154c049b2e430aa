// The JavaScript client's follow(), and how its other streams begin.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { connect } from "cairn-client";
import { ask, longScenario, openPage, patience_ms, scenario, startCluster, until } from "./harness.mjs";

const timeout = `${patience_ms}ms`;
const plain = ({ values }) => Object.fromEntries(values);
const value = (name, index, more) => ({ type: "value", name, value: String(index), index, cursor: String(index), more });

/** Runs `code` in a process of its own, which must end without help. */
function run(base, code) {
  const program = `import { connect } from "cairn-client"; const cairn = connect("${base}"); ${code}`;
  return promisify(execFile)(process.execPath, ["--input-type=module", "-e", program], { timeout: patience_ms });
}

/** A client whose streams begin with an empty folder. The test sends the rest. */
function scripted() {
  const node = { status: 200, requests: 0 };
  node.send = (...messages) => node.stream.enqueue(Buffer.from(messages.map((each) => `${JSON.stringify(each)}\n`).join("")));
  const fetch = async (_, { signal }) => {
    node.requests += 1;
    if (node.status !== 200) return new Response("{}", { status: node.status });
    const body = new ReadableStream({ start: (controller) => (node.stream = controller) });
    signal.addEventListener("abort", node.stream.error.bind(node.stream));
    node.send({ type: "progress", cursor: "0" }, { type: "synced", cursor: "1" });
    return new Response(body);
  };
  return { node, cairn: connect("http://127.0.0.1:1", { fetch, timeout }) };
}

scenario("client following: values, waitFor(), and a recreated cluster", async () => {
  const cairn = connect((await startCluster(1)).base, { timeout });
  await cairn.set("app/a", "1");
  const calls = [];
  const folder = await cairn.follow("app/", (values) => calls.push(values));
  assert.deepEqual([plain(folder), calls.length, folder.isCurrent(), folder.error], [{ a: "1" }, 1, true, null]);
  await folder.waitFor((await cairn.txn([{ delete: { name: "app/a" } }, { put: { name: "app/b", value: "2" } }])).index);
  assert.deepEqual(plain(folder), { b: "2" });
  await cairn.set("app/b", "2");
  await folder.waitFor((await cairn.set("elsewhere", "")).index);
  assert.deepEqual(calls.map(Object.fromEntries), [{ a: "1" }, { b: "2" }]);
  await assert.rejects(folder.waitFor(1e9, { timeout: "10ms" }), { code: "UNAVAILABLE" });
  await assert.rejects(folder.waitFor(1e9, { signal: AbortSignal.timeout(1) }), { name: "TimeoutError" });
  await ask({ do: "kill", node: 1 });
  await until("the error", () => folder.error);
  assert.deepEqual([plain(folder), folder.isCurrent()], [{ b: "2" }, false]);
  await assert.rejects(cairn.follow("app/", undefined, { timeout: "50ms" }), { code: "UNAVAILABLE" });
  for (const step of ["wipe", "start"]) await ask({ do: step, node: 1 });
  await folder.waitFor((await cairn.set("app/c", "3")).index);
  assert.deepEqual([plain(folder), folder.isCurrent(), folder.error], [{ c: "3" }, true, null]);
  const waiting = folder.waitFor(1e9, { timeout: "100d" });
  folder.close();
  await assert.rejects(waiting, { code: "UNAVAILABLE", message: /no longer/ });
});

scenario("client following: waitFor() a write outside a busy folder", async () => {
  const cairn = connect((await startCluster(1)).base, { timeout });
  const folder = await cairn.follow("app/");
  const waiting = folder.waitFor((await cairn.set("elsewhere", "")).index).then(() => true);
  while (!(await Promise.race([waiting, sleep(20)]))) await cairn.set("app/busy", "");
  assert.equal(folder.error, null);
  folder.close();
});

scenario("client following: in a page", async (browser) => {
  const { base } = await startCluster(1);
  const { page, context } = await openPage(browser, `${base}/livez`, [base]);
  const found = await page.evaluate(async (address) => {
    const cairn = (await import("/cairn.js")).connect(address);
    const folder = await cairn.follow("app/");
    const events = cairn.events("app/a");
    await folder.waitFor((await cairn.set("app/a", "1")).index);
    return [folder.values.get("a"), (await events.next()).value.type];
  }, base);
  assert.deepEqual(found, ["1", "created"]);
  await context.close();
});

scenario("client following: a name with a final slash means the folder", async () => {
  const cairn = connect((await startCluster(1)).base);
  const signal = AbortSignal.timeout(patience_ms);
  const events = cairn.events("app/", { signal });
  await cairn.set("app/a", "1");
  const streams = [cairn.watch("app/", { signal }), events, cairn.watch("app/", { prefix: false, signal })];
  const names = [];
  for (const stream of streams) {
    names.push((await stream.next()).value.name);
    await stream.return();
  }
  assert.deepEqual(names, ["app/a", "app/a", "app/"]);
});

scenario("client following: half a transaction stays hidden, and a slow or failed callback stops nothing", async () => {
  const { node, cairn } = scripted();
  const sizes = [];
  let fail;
  const folder = await cairn.follow("", ({ size }) => sizes.push(size) === 2 && new Promise((_, reject) => (fail = reject)));
  node.send(value("a", 2), value("b", 3, true), { type: "progress", cursor: "3" });
  await folder.waitFor(2, { timeout: "1s" }); // the callback takes longer
  await assert.rejects(folder.waitFor(3, { timeout: "20ms" }));
  assert.deepEqual(plain(folder), { a: "2" });
  node.send(value("c", 3), value("d", 5));
  await folder.waitFor(5);
  await assert.rejects(folder.waitFor(4, { timeout: "1ms" }), { code: "UNAVAILABLE" }, "the node may have skipped it");
  fail("as the test intends");
  await until("the newest values", () => sizes.length === 3);
  assert.deepEqual([sizes, folder.error], [[0, 1, 4], null]);
  folder.close();
});

scenario("client following: only a rejected token stops a folder", async () => {
  const { node, cairn } = scripted();
  const folder = await cairn.follow("");
  node.status = 403;
  node.stream.close();
  await until("the refusal", () => folder.error?.status === 403);
  await assert.rejects(cairn.follow(""), { status: 403 });
  node.status = 401;
  await assert.rejects(folder.waitFor(2), /no longer/);
  assert.equal(folder.error.status, 401);
});

longScenario("client following: a program that was blocked doesn't trust waiting messages", async () => {
  const { node, cairn } = scripted();
  const folder = await cairn.follow("");
  node.send({ type: "progress", cursor: "1" });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3100);
  assert.equal(folder.isCurrent(), false);
  await until("current values", () => folder.isCurrent());
  assert.equal(node.requests, 2);
  folder.close();
});

scenario("client following: closed folders and unread events let a program end", async () => {
  const code = `(await cairn.follow("app/", () => {})).close();
    await cairn.follow("app/", () => Promise.reject("first")).catch(console.log);
    for (const name of ["k", "k".repeat(5000), 5]) cairn.events(name, { onConnection: console.log });
    await cairn.set("k", "v");`;
  assert.deepEqual({ ...(await run((await startCluster(1)).base, code)) }, { stdout: "first\n", stderr: "" });
});

longScenario("client following: unread events let a program end during an outage", async () => {
  const { base } = await startCluster(1);
  await ask({ do: "kill", node: 1 });
  await run(base, 'cairn.events("k")');
});

scenario("client following: a late subscription delays calls, or else begins with a gap", async () => {
  const { base } = await startCluster(1);
  let delay = sleep(200);
  const cairn = connect(base, { fetch: (url, init) => (url.includes("/events/") ? delay.then(() => fetch(url, init)) : fetch(url, init)) });
  const next = async (events) => (await events.next()).value.type;
  const late = cairn.events("k", { signal: AbortSignal.timeout(patience_ms) });
  await cairn.set("k", "1");
  assert.equal(await next(late), "created");
  let release;
  delay = new Promise((done) => (release = done));
  const overtaken = cairn.events("k");
  await until("a write with a short timeout", () => cairn.set("k", "2", { timeout: `${patience_ms / 10}ms` }));
  release();
  assert.deepEqual([await next(overtaken), await next(overtaken)], ["gap", "value"]);
  await Promise.all([late.return(), overtaken.return()]);
});

scenario("client following: a watch ends a transaction whose last version it knows", async () => {
  const { node, cairn } = scripted();
  const onSynced = () => node.send(value("b", 2), value("a", 2, true), value("b", 2), value("c", 3));
  const names = [];
  for await (const { name } of cairn.watch("", { prefix: true, onSynced })) if (names.push(name) === 3) break;
  assert.deepEqual(names, ["b", "a", "b"]);
});
