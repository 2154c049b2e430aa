// The JavaScript client in Node.js and in a browser, with clusters that lose nodes.
import { spawn } from "node:child_process";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "cairn-client";
import {
  ask,
  clusterOf,
  equal,
  good,
  is_long_run,
  longScenario,
  openPage,
  patience_ms,
  put,
  quickScenario,
  scenario,
  slowness,
  startCluster,
  until,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

/**
 * Runs `work(client module, endpoints, ...more)` here or in a page, with the module that a node serves. It can't use
 * anything from outside.
 */
const places = {
  "Node.js": async (_browser, cluster, work, ...more) =>
    work(await import("cairn-client"), Object.values(cluster.bases), ...more),
  browser: async (browser, cluster, work, ...more) => {
    const { page, context } = await openPage(browser, `${cluster.base}/livez`, Object.values(cluster.bases));
    const values = [Object.values(cluster.bases), ...more].map((value) => JSON.stringify(value)).join();
    try {
      return await page.evaluate(`import("/cairn.js").then((client) => (${work})(client, ${values}))`);
    } finally {
      await context.close();
    }
  },
};

function inEachPlace(name, run, in_browser = scenario) {
  for (const [place, start] of Object.entries(places)) {
    const add = place === "browser" ? in_browser : scenario;
    add(`client in ${place}: ${name}`, (browser) =>
      run((...what) => {
        const running = start(browser, ...what);
        // The scenario gets the error when it waits for the end.
        running.catch(() => {});
        return running;
      }),
    );
  }
}

const number = async (base, name) => Number((await (await fetch(`${base}/v1/values/${name}`)).json()).value ?? 0);

/** Kills the leader, and starts it again when `goesOn` has come true without it. */
async function killLeader(cluster, goesOn) {
  const { leader } = await until("a leader", async () => {
    const answers = await Promise.all(Object.values(cluster.bases).map(clusterOf));
    return answers.every((answer) => answer.leader && answer.leader === answers[0].leader) && answers[0];
  });
  await ask({ do: "kill", node: leader });
  const base = cluster.bases[cluster.ids.find((id) => id !== leader)];
  await goesOn(base);
  await ask({ do: "start", node: leader });
  await until("the node is ready", async () => (await clusterOf(cluster.bases[leader])).ready);
}

inEachPlace("every kind of request", async (start) => {
  const cluster = await startCluster();
  const found = await start(cluster, async ({ CairnError, connect, toBytes }, endpoints) => {
    const cairn = connect(endpoints);
    const name = "ä b/ü?#%&+";
    const failure = (call) =>
      call.then(
        () => "none",
        (error) => [error instanceof CairnError, error.status, error.code, error.outcome],
      );
    const binary = await cairn.set(name, new Uint8Array([0, 255]), { ttl: "1h" });
    const read = await cairn.get(name);
    const text = await cairn.update(name, "text", { index: binary.index });
    const controller = new AbortController();
    controller.abort(new Error("changed my mind"));
    const all = [];
    for await (const { name: listed, value } of cairn.list("")) all.push(listed, value);
    const names = [];
    const written = await cairn.txn([
      { put: { name: "t/a", value: "1", create: true } },
      { put: { name: "t/b", value: "2" } },
      { get: { name: "t/a" } },
    ]);
    for await (const listed of cairn.names("t/")) names.push(listed);
    return {
      bytes: [...read.value],
      expires: typeof read.expire,
      previous: [...toBytes(text.previous.value)],
      taken: await failure(cairn.set(name, "x", { create: true })),
      changed: await failure(cairn.set(name, "x", { index: binary.index })),
      missing: [await cairn.get("missing"), await cairn.delete("missing"), await failure(cairn.update("missing", "x"))],
      refused: await failure(cairn.get("a".repeat(4097))),
      aborted: await cairn.set("aborted", "x", { signal: controller.signal }).catch((error) => error.message),
      all,
      names,
      results: written.results.map(({ index, value }) => [index === written.index, value]),
      condition: await cairn
        .txn([{ check: { name: "t/a", index: 0 } }])
        .catch(({ failed }) => [failed[0].name, failed[0].currentIndex === written.index]),
      versions: (await cairn.history(name)).versions.map(({ value }) =>
        typeof value === "string" ? value : [...value],
      ),
      deleted: [await cairn.deletePrefix("t/"), (await cairn.delete(name)).value],
    };
  });
  same(
    found,
    {
      bytes: [0, 255],
      expires: "string",
      previous: [0, 255],
      taken: [true, 412, "ALREADY_EXISTS", "not_applied"],
      changed: [true, 412, "CONFLICT", "not_applied"],
      missing: [null, null, [true, 412, "NOT_FOUND", "not_applied"]],
      refused: [true, 400, "INVALID", undefined],
      aborted: "changed my mind",
      all: ["ä b/ü?#%&+", "text"],
      names: ["t/a", "t/b"],
      results: [
        [true, undefined],
        [true, undefined],
        [true, "1"],
      ],
      condition: ["t/a", true],
      versions: ["text", [0, 255]],
      deleted: [2, "text"],
    },
    "answers",
  );
});

inEachPlace("each write is applied once while leaders are killed", async (start) => {
  const cluster = await startCluster();
  await put(cluster.base, "counter", "0");
  const writing = start(cluster, async ({ connect }, endpoints) => {
    const cairn = connect(endpoints, { timeout: "30s" });
    const acknowledged = [];
    let added = 0;
    const write = async (writer) => {
      for (let i = 0; !(await cairn.get("stop")); i += 1) {
        const name = `w/${writer}/${i}`;
        // A second time would fail.
        acknowledged.push([name, (await cairn.set(name, name, { create: true })).index]);
        const { value, index } = await cairn.get("counter");
        try {
          await cairn.set("counter", String(Number(value) + 1), { index });
          added += 1;
        } catch (error) {
          if (error.status !== 412) throw error;
        }
      }
    };
    await Promise.all([0, 1, 2, 3, 4].map(write));
    return { acknowledged, added };
  });
  const grows = async (base) => {
    const before = (await until("a counter", () => number(base, "counter").then((count) => count + 1))) - 1;
    await until("it grows", async () => (await number(base, "counter")) > before + 10);
  };
  await grows(cluster.base);
  for (let i = 0; i < (is_long_run ? 3 : 1); i += 1) await killLeader(cluster, grows);
  await until("the end", () => put(cluster.base, "stop", "1"));
  const { acknowledged, added } = await writing;
  equal(await number(cluster.base, "counter"), added, "the counter");
  const there = new Map();
  for await (const { name, index } of connect(Object.values(cluster.bases)).list("w/")) there.set(name, index);
  for (const [name, index] of acknowledged) equal(there.get(name), index, `${name}, acknowledged`);
  equal(there.size, acknowledged.length, "values");
}, longScenario);

inEachPlace("watches and events go on with another node, without loss or repetition", async (start) => {
  const cluster = await startCluster();
  const following = start(cluster, async ({ connect }, endpoints) => {
    const cairn = connect(endpoints);
    const events = async () => {
      const seen = [];
      for await (const { type, value, index } of cairn.events("f/", { prefix: true })) {
        if (seen.length === 0) await cairn.set("following", "1");
        seen.push([type, value, index]);
        if (value === "end") return seen;
      }
    };
    const watch = async () => {
      const seen = [];
      for await (const { value, index } of cairn.watch("f/value")) {
        seen.push([value, index]);
        if (value === "end") return seen;
      }
    };
    return Promise.all([events(), watch()]);
  });
  const cairn = connect(Object.values(cluster.bases), { timeout: "30s" });
  const written = [];
  const write = async (value) => written.push([value, (await cairn.set("f/value", value)).index]);
  await until("it follows", async () => {
    await write(`${written.length}`);
    return cairn.get("following");
  });
  const first = written.length;
  // Each node once, so that no stream stays with the same.
  for (const node of cluster.ids) {
    await ask({ do: "kill", node });
    for (let i = 0; i < 20; i += 1) await write(`${written.length}`);
    await ask({ do: "start", node });
    await until("the node is ready", async () => (await clusterOf(cluster.bases[node])).ready);
  }
  await write("end");
  const [events, updates] = await following;
  same(
    events.slice(-(written.length - first)),
    written.slice(first).map(([value, index]) => ["updated", value, index]),
    "events",
  );
  const indexes = updates.map(([, index]) => index);
  same(
    indexes,
    [...new Set(indexes)].sort((a, b) => a - b),
    "each update once, and in order",
  );
  const known = new Map(written.map(([value, index]) => [index, value]));
  for (const [value, index] of updates)
    good(value === null || known.get(index) === value, `update ${value} at ${index}`);
  same(updates.at(-1), written.at(-1), "the last update");
});

inEachPlace("no two hold a lock while leaders are killed", async (start) => {
  const cluster = await startCluster();
  const locking = start(cluster, async ({ connect }, endpoints) => {
    const terms = [];
    let holder = null;
    const contend = async (contender) => {
      // Each has its own client, as in its own program.
      const cairn = connect(endpoints);
      while (!(await cairn.get("stop"))) {
        const work = async ({ index, signal }) => {
          if (holder !== null) throw new Error(`${contender} has the lock while ${holder} has it`);
          holder = contender;
          terms.push(index);
          await new Promise((done) => {
            signal.addEventListener("abort", done);
            setTimeout(done, 50);
          });
          holder = null;
        };
        await cairn.lock("lock", work, { ttl: "3s", wait: "2m" }).catch((error) => {
          if (error.code !== "LOCK_LOST") throw error;
        });
        await cairn.set("terms", String(terms.length));
      }
    };
    await Promise.all([0, 1, 2, 3, 4].map(contend));
    return terms;
  });
  const goesOn = async (base) => {
    const before = (await until("terms", () => number(base, "terms").then((count) => count + 1))) - 1;
    await until("it goes on", async () => (await number(base, "terms")) > before + 5);
  };
  await goesOn(cluster.base);
  for (let i = 0; i < (is_long_run ? 2 : 1); i += 1) await killLeader(cluster, goesOn);
  await until("the end", () => put(cluster.base, "stop", "1"));
  const terms = await locking;
  same(
    terms,
    [...new Set(terms)].sort((a, b) => a - b),
    "each holder has a higher index",
  );
}, longScenario);

inEachPlace("a candidate campaigns again until it is told to stop", async (start) => {
  const cluster = await startCluster();
  const campaign = start(cluster, async ({ connect }, endpoints) => {
    const cairn = connect(endpoints);
    const stop = new AbortController();
    const terms = [];
    const lead = async ({ index, signal }) => {
      terms.push(index);
      await new Promise((done) => signal.addEventListener("abort", done));
    };
    const ended = cairn.elect("leader", "web-1", lead, { ttl: "3s", signal: stop.signal }).then(() => "led to the end");
    for await (const { value } of cairn.watch("stop")) {
      if (value === null) continue;
      // The value is there before its writer knows.
      while (!terms.includes(Number(value))) await new Promise((done) => setTimeout(done, 10));
      break;
    }
    stop.abort();
    return { terms, ended: await ended };
  });
  const leads = async (base, after) => {
    const answer = await until("a leader", async () => {
      const response = await fetch(`${base}/v1/values/leader`);
      return response.ok && response.json();
    });
    equal(answer.value, "web-1", "the leader");
    good(answer.index > after, `${answer.index} instead of more than ${after}`);
    return answer.index;
  };
  const first = await leads(cluster.base, 0);
  // It may be between two terms.
  const depose = (base) =>
    until("it is deleted", async () => (await fetch(`${base}/v1/values/leader`, { method: "DELETE" })).ok);
  await depose(cluster.base);
  const second = await leads(cluster.base, first);
  let third;
  await killLeader(cluster, async (base) => {
    await depose(base);
    third = await leads(base, second);
  });
  await until("the end", () => put(cluster.base, "stop", String(third)));
  const { terms, ended } = await campaign;
  for (const index of [first, second, third]) good(terms.includes(index), `it didn't lead with index ${index}`);
  equal(ended, "led to the end", "the end");
  equal((await fetch(`${cluster.base}/v1/values/leader`)).status, 404, "it is released");
}, longScenario);

scenario("client: all pages of a list are of the same moment", async () => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  for (let i = 0; i < 1100; i += 100) {
    await cairn.txn(Array.from({ length: 100 }, (_, j) => ({ put: { name: `l/${1000 + i + j}`, value: "1" } })));
  }
  const values = [];
  for await (const { name, value } of cairn.list("l/")) {
    if (values.length === 0) await cairn.deletePrefix("l/");
    values.push([name, value]);
  }
  equal(values.length, 1100, "values");
  same(values.at(-1), ["l/2099", "1"], "the last value");
  for await (const name of cairn.names("l/")) throw new Error(`${name} was deleted`);
});

quickScenario("client: a lock is renewed with the same index, and released when its holder fails", async () => {
  const cluster = await startCluster();
  const cairn = connect(Object.values(cluster.bases));
  const refused = (error) => [error.status, error.message];
  const ttl_ms = Math.round(3000 * slowness);
  const held = cairn.lock(
    "lock",
    async ({ index, signal }) => {
      const began = performance.now();
      while (performance.now() - began < 1.5 * ttl_ms) {
        equal((await cairn.get("lock"))?.index, index, "its index");
        same(await cairn.lock("lock", () => {}).catch(refused), [412, '"lock" is locked.'], "another holder");
        await sleep(50);
      }
      good(!signal.aborted, "it was lost");
      throw new Error("failed");
    },
    { ttl: `${ttl_ms}ms`, holder: "me" },
  );
  await until("it is held", async () => (await cairn.get("lock"))?.value === "me");
  const waiting = cairn.lock("lock", ({ index }) => index, { wait: "1m" });
  equal(await held.catch(({ message }) => message), "failed", "the error of the holder");
  good((await waiting) > 0, "the next holder");
  equal(await cairn.get("lock"), null, "it is released");
});

scenario("client: a holder stops before the lock can be another's", async () => {
  const cluster = await startCluster();
  const cairn = connect(Object.values(cluster.bases));
  let stopped_at = 0;
  const work = async ({ signal }) => {
    await new Promise((done) => signal.addEventListener("abort", done));
    stopped_at = Date.now();
  };
  const ended = cairn.lock("lock", work, { ttl: "9s" }).catch((error) => error.code);
  const expiry = async () => Date.parse((await cairn.get("lock"))?.expire ?? 0);
  const first = await until("it is held", expiry);
  // Right after a renewal, so that the next one is not sent before the nodes stand still.
  const expires_at = await until("a renewal", async () => ((await expiry()) > first ? expiry() : 0));
  for (const node of cluster.ids) await ask({ do: "pause", node });
  try {
    equal(await ended, "LOCK_LOST", "how it ended");
  } finally {
    for (const node of cluster.ids) await ask({ do: "resume", node });
  }
  const left_ms = expires_at - stopped_at;
  good(left_ms > (is_long_run ? 1500 : 0), `it stopped ${left_ms} ms before another could have the lock`);
});

scenario("client: tokens, and TLS with a CA of one's own", async (browser) => {
  const { bases, token, ca } = await ask({ do: "secure_cluster" });
  const work = async ({ connect: open }, endpoints, given) => {
    const wrong = await open(endpoints, { token: "wrong" })
      .get("a")
      .catch(({ status }) => status);
    // The first token is refused, and the second one, as a file may have it, is used from then on.
    const cairn = open(endpoints, { token: (refused) => (refused ? `\ufeff${given}\r\n` : "expired") });
    await cairn.set("a", "1");
    for await (const { value } of cairn.watch("a")) return [wrong, value];
  };
  const endpoints = Object.values(bases);
  const script = `const client = await import("cairn-client");
    console.log(JSON.stringify(await (${work})(client, ${JSON.stringify(endpoints)}, ${JSON.stringify(token)})));`;
  equal((await runNode(script, { NODE_EXTRA_CA_CERTS: ca })).trim(), '[401,"1"]', "in Node.js");
  // With such a timeout, a call that retried would outlast the test.
  const untrusting = `const cairn = (await import("cairn-client")).connect(${JSON.stringify(endpoints)}, { timeout: "1h" });
    const calls = [cairn.get("a"), cairn.set("a", "2"), cairn.watch("a").next(), cairn.elect("e", "me", () => {})];
    console.log(JSON.stringify((await Promise.allSettled(calls)).map(({ reason }) => [reason.message, reason.outcome])));`;
  const failures = JSON.parse(await runNode(untrusting, { NODE_EXTRA_CA_CERTS: "" }));
  for (const [message] of failures) good(/https:.* unknown CA.*NODE_EXTRA_CA_CERTS/.test(message), message);
  equal(failures[1][1], "not_applied", "nothing was sent");
  const { page, context } = await openPage(browser, `${bases[1]}/livez`, endpoints, { ignoreHTTPSErrors: true });
  const values = JSON.stringify([endpoints, token]);
  same(
    await page.evaluate(`import("/cairn.js").then((client) => (${work})(client, ...${values}))`),
    [401, "1"],
    "in a browser",
  );
  await context.close();
});

scenario("client: an error names the cause, not the last attempt", async () => {
  const listen = (server) => new Promise((done) => server.listen(0, "127.0.0.1", () => done(server.address().port)));
  const leaderless = createServer((_, response) => response.writeHead(503).end('{"detail":"There is no leader."}'));
  const gone = createServer();
  const [up, down] = [await listen(leaderless), await listen(gone)];
  await new Promise((done) => gone.close(done));
  const messageOf = (...bases) =>
    connect(bases, { timeout: "1500ms" })
      .get("a")
      .catch(({ message }) => message);
  const [blamed, refused, plain] = await Promise.all([
    messageOf(`http://127.0.0.1:${up}`, `http://127.0.0.1:${down}`),
    messageOf(`http://127.0.0.1:${down}`),
    messageOf(`https://127.0.0.1:${up}`),
  ]);
  leaderless.close();
  equal(blamed, "There is no leader.", "one node of two is down");
  good(/^No node responded\. .*ECONNREFUSED/.test(refused), refused);
  good(plain.includes("doesn't use TLS"), plain);
});

scenario("client: pages of other origins can import it only if they are allowed", async (browser) => {
  const site = createServer((_, response) => response.setHeader("Content-Type", "text/html").end("<!doctype html>"));
  await new Promise((done) => site.listen(0, "127.0.0.1", done));
  const origin = `http://127.0.0.1:${site.address().port}`;
  const read = (base) =>
    `import("${base}/cairn.js").then(({ connect }) => connect("${base}").get("a")).then(({ value }) => value, () => "refused")`;
  try {
    for (const [options, expected] of [
      [[], "refused"],
      [["--allowed-origin", origin], "1"],
    ]) {
      const { bases } = await ask({ do: "cluster", nodes: 1, options });
      await put(bases[1], "a", "1");
      const { page, context } = await openPage(browser, origin, [origin, bases[1]]);
      equal(await page.evaluate(read(bases[1])), expected, options.join(" "));
      await context.close();
    }
  } finally {
    site.close();
  }
});

/** Runs a module in another process; returns what it prints. */
export async function runNode(script, environment = {}) {
  const child = spawn(process.execPath, ["--input-type=module", "--eval", script], {
    env: { ...process.env, ...environment },
    stdio: ["ignore", "pipe", "pipe"],
    timeout: patience_ms,
  });
  let [output, errors] = ["", ""];
  child.stdout.on("data", (data) => (output += data));
  child.stderr.on("data", (data) => (errors += data));
  const status = await new Promise((done) => child.on("close", done));
  equal(status, 0, `exit status, with ${errors}`);
  return output;
}

scenario("unit: what a response means for a call", async () => {
  const { attemptTime, judge } = await load("../client/nodes.ts");
  const [over, again, unknown, again_unknown] = [
    { unknown: false, again: false },
    { unknown: false, again: true },
    { unknown: true, again: false },
    { unknown: true, again: true },
  ];
  same(judge(0, undefined, "harmless", false), again, "a read without a response");
  same(judge(0, undefined, "keyed", false), again_unknown, "a write with a key");
  same(judge(0, undefined, "unsafe", false), unknown, "a write without a key");
  same(judge(503, "not_applied", "unsafe", false), again, "a write that wasn't applied");
  same(judge(503, "not_applied", "keyed", true), again_unknown, "an earlier attempt may have been");
  same(judge(412, "not_applied", "keyed", true), over, "the state machine has decided");
  same(judge(403, undefined, "keyed", true), unknown, "a refusal after an unknown outcome");
  same(
    [attemptTime(10_000, 3), attemptTime(10_000, 1), attemptTime(900, 3), attemptTime(300, 3)],
    [10_000 / 3, 5000, 500, 300],
    "times",
  );
});

scenario("unit: a watch that has missed something still ends with the truth", async () => {
  const { Watched } = await load("../client/stream.ts");
  const watched = new Watched(true);
  const take = (type, name, value, index) =>
    watched.take({ type, name, value, index, cursor: "9" }).map((update) => [update.name, update.value]);
  same(
    [take("value", "a", "1", 1), take("value", "b", "1", 2), take("synced")],
    [[["a", "1"]], [["b", "1"]], []],
    "at first",
  );
  same(
    [take("gap"), take("value", "b", "1", 2), take("value", "c", "1", 5)],
    [[], [], [["c", "1"]]],
    "after a gap: what is new",
  );
  same(take("synced"), [["a", null]], "and what is gone");
  const single = new Watched(false);
  const once = (value, index) => single.take({ type: "value", name: "a", value, index, cursor: "9" }).length;
  same([once(null, 4), once(null, 6), once("1", 7), once("1", 7)], [1, 0, 1, 0], "each state once");
});

scenario("unit: durations", async () => {
  const { parseDuration } = await load("../client/values.ts");
  same(
    ["30s", "1h30m", "500ms", "1.5s", "2d"].map(parseDuration),
    [30_000, 5_400_000, 500, 1500, 172_800_000],
    "milliseconds",
  );
  for (const wrong of ["", "30", "s", "1 s", "-1s"]) {
    let error = null;
    try {
      parseDuration(wrong);
    } catch (thrown) {
      error = thrown;
    }
    good(error instanceof TypeError, wrong);
  }
});

scenario("client: an error has the node's reason", async () => {
  let problem;
  const server = createServer((_request, response) => response.writeHead(400).end(JSON.stringify(problem)));
  await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
  const cairn = connect([`http://127.0.0.1:${server.address().port}`]);
  const reasons = [];
  for (problem of [{ reason: "unknown_member", detail: "Any text." }, { reason: "newer" }, { detail: "No." }]) {
    reasons.push(await cairn.set("k", "v").catch((error) => error.reason ?? "none"));
  }
  server.close();
  same(reasons, ["unknown_member", "newer", "none"], "reasons");
});

scenario("client: a slow watch skips values, keeps transactions whole and notices a lost node", async () => {
  const value = (name, index, more) => ({ type: "value", name, value: String(index), index, cursor: String(index), more });
  const messages = [value("a", 1), { type: "synced", cursor: "1" }, value("a", 2, true), value("b", 2), value("a", 3)];
  const bodies = [messages.map((message) => `${JSON.stringify(message)}\n`).join("")];
  const cairn = connect("http://a", { fetch: async () => new Response(bodies.pop() ?? "") });
  const seen = [];
  let failure = null;
  const options = { prefix: true, onSynced: () => seen.push("synced"), onConnection: (error) => void (failure = error) };
  for await (const { name, index, more } of cairn.watch("", options)) {
    seen.push(`${name}${index}${more ? "+" : ""}`);
    if (index === 1) await new Promise((done) => setTimeout(done, 1200));
    if (index === 3) break;
  }
  same([seen, failure !== null], [["a1", "synced", "b2+", "a3"], true], "the updates, and the report of the failure");
});
