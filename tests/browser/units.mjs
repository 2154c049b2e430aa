// What the page decides without a browser: its pure functions, bundled from the sources and called here.
import { createRequire } from "node:module";
import { mkdtemp, readFile, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { equal, scenario } from "./harness.mjs";

const dashboard = process.env.DASHBOARD;

/** Modules of the page as one object. They may look for a page when they are loaded, not more. */
export async function load(...names) {
  const { build } = createRequire(join(dashboard, "package.json"))("esbuild");
  const directory = await mkdtemp(join(tmpdir(), "cairn-units-"));
  try {
    const file = join(directory, "page.mjs");
    const contents = names.map((name) => `export * from "./src/${name}";`).join("\n");
    await build({
      stdin: { contents, resolveDir: dashboard },
      bundle: true,
      format: "esm",
      jsx: "automatic",
      jsxImportSource: "preact",
      outfile: file,
      logLevel: "warning",
    });
    globalThis.location ??= { origin: "http://here", pathname: "/", hash: "", protocol: "http:" };
    globalThis.window ??= { addEventListener() {} };
    globalThis.document ??= { addEventListener() {} };
    globalThis.sessionStorage ??= { getItem: () => null };
    return await import(pathToFileURL(file).href);
  } finally {
    await rm(directory, { recursive: true });
  }
}

export const same = (actual, expected, what) => equal(JSON.stringify(actual), JSON.stringify(expected), what);

scenario("unit: figures from counters and histograms", async () => {
  const { buckets, growth, parseMetrics, quantile, sum } = await load("cluster/metrics.ts");
  const text = [
    "# HELP a_total What it counts",
    'a_total{method="GET",route="/v1/values/{name}"} 3',
    'a_total{method="PUT",route="x\\"y"} 4',
    "plain 1.5e3",
    "bad NaN",
    'h_bucket{le="0.01"} 10',
    'h_bucket{le="0.1"} 20',
    'h_bucket{le="+Inf"} 20',
    "",
  ].join("\n");
  const samples = parseMetrics(text);
  equal(sum(samples, "a_total"), 7, "all label sets");
  equal(sum(samples, "a_total", ({ method }) => method === "GET"), 3, "one of them");
  equal(sum(samples, "plain"), 1500, "no labels");
  equal(sum(samples, "absent"), 0, "absent");
  equal(growth(5, 9), 4, "growth");
  equal(growth(9, 2), 2, "a counter that began anew");
  const after = buckets(samples, "h");
  equal(quantile(new Map(), after, 0.5), 0.01, "half of them are in the first bucket");
  equal(quantile(new Map(), after, 0.75).toFixed(3), "0.055", "between two bounds");
  equal(Number.isNaN(quantile(after, after, 0.5)), true, "nothing new");
  const over = new Map([...after, [Infinity, 40]]);
  equal(quantile(new Map(), over, 0.99), 0.1, "over the last bound");
});

scenario("unit: links as their two ends see them", async () => {
  const { linkCell } = await load("cluster/links.ts");
  const views = new Map([[1, { members: [{ id: 1 }, { id: 2, hears: true, reaches: true, rtt_ms: 0.5 }, { id: 3, hears: true, reaches: false }, { id: 4, hears: false, reaches: true }, { id: 5, hears: false, reaches: false }] }]]);
  const kinds = [1, 2, 3, 4, 5, 6].map((column) => linkCell(views, 1, column).kind);
  same(kinds, ["self", "good", "one-way", "one-way", "cut", "unknown"], "kinds");
  equal(linkCell(views, 1, 2).text, "0.50 ms", "round trip");
  equal(linkCell(views, 2, 1).kind, "unknown", "who couldn't be asked");
});

scenario("unit: what has changed in the cluster, in words", async () => {
  const { differences, restarted } = await load("cluster/history_log.ts");
  const before = { node: 1, term: 1, leader: 1, members: [{ id: 1, role: "voter" }, { id: 2, role: "learner", hears: true }, { id: 3, role: "voter", hears: true }] };
  same(differences(before, before), [], "nothing");
  const after = { node: 1, term: 2, leader: 3, members: [{ id: 1, role: "voter" }, { id: 2, role: "voter", hears: true }, { id: 4, role: "learner" }] };
  same(
    differences(before, after).map(({ text }) => text),
    ["Election: term 2", "Node 3 became leader, replacing node 1", "Node 2 is now a voter", "Node 4 was added as a learner", "Node 3 was removed"],
    "all of it",
  );
  const silent = { ...before, members: before.members.map((member) => (member.id === 3 ? { ...member, hears: false } : member)) };
  same(differences(before, silent), [{ text: "Node 3 is unreachable", bad: true }], "silence");
  same(differences(before, { ...before, leader: 0 }), [{ text: "Node 1 is no longer the leader", bad: true }], "no leader");
  const views = (time) => new Map([[1, { started_at: "a" }], [2, { started_at: time }]]);
  same(restarted(views("b"), views("c")), [2], "a restart");
  same(restarted(new Map(), views("c")), [], "first seen");
});

scenario("unit: bytes, text and JSON", async () => {
  const { fromHex, prettyJson, toHex, visibleText } = await load("base/bytes.ts");
  equal(toHex(fromHex("00 ff1\n0")), "00 ff 10", "hexadecimal digits");
  equal(fromHex("0"), null, "half a byte");
  equal(fromHex("0g"), null, "no digit");
  equal(prettyJson('{"a":1}'), '{\n  "a": 1\n}', "JSON");
  equal(prettyJson("12"), null, "a number stays");
  equal(visibleText("a\u202eb\u0000"), "a\ufffdb\u2400", "what would hide something");
});

scenario("unit: requests and their curl lines", async () => {
  const { curlFileLine, curlLine, session } = await load("connection/curl.ts", "connection/session.ts");
  const { deleteRequest, namePath, setRequest, streamPath } = await load("../client/requests.ts");
  equal(namePath("/", "a b/c?d"), "/a%20b/c%3Fd", "a name in a path");
  equal(
    curlLine("http://n:1", setRequest("it's", "it's", { ttl: "5s", index: 7 })),
    `curl -X PUT -H 'Content-Type: application/json' -H 'If-Match: "7"' --data-raw '{"value":"it'\\''s","ttl":"5s"}' 'http://n:1/v1/values/it%27s?store=default'`,
    "a write",
  );
  same(setRequest("a", new Uint8Array(1), { create: true }).headers["If-None-Match"], "*", "a new value");
  equal(curlLine("http://n:1", deleteRequest("a", 7)), `curl -X DELETE -H 'If-Match: "7"' 'http://n:1/v1/values/a?store=default'`, "a delete");
  equal(streamPath("events", "a/", true, "4.2"), "/v1/events/a/?prefix=true&cursor=4.2", "a stream");
  session.update({ status: "active", session: { token: "secret" } });
  equal(curlFileLine("http://n:1", "/b"), `curl -fOJ -H @<(echo "Authorization: Bearer $CAIRN_TOKEN") 'http://n:1/b?store=default'`, "with a token");
});

scenario("unit: what a token allows", async () => {
  const { grantsText, listPrefix, mayAdminister, mayRead, mayWrite, mayWriteBelow, readablePrefixes } = await load("connection/rights.ts");
  const grants = [{ prefix: "app/", access: "write" }, { prefix: "app/web/", access: "read" }, { prefix: "flags/", access: "read" }];
  same(readablePrefixes(grants), ["app/", "flags/"], "none within another");
  same([mayRead(grants, "app/x"), mayRead(grants, "ap"), mayRead(grants, "")], [true, false, false], "reading");
  same([mayWrite(grants, "app/web/x"), mayWrite(grants, "flags/x")], [true, false], "writing");
  same([mayWriteBelow(grants, ""), mayWriteBelow(grants, "flags/")], [true, false], "something to write");
  equal(listPrefix(grants, ""), "app/", "the first of two");
  equal(listPrefix([{ prefix: "app/", access: "read" }], ""), "app/", "the only one");
  equal(grantsText(grants), "app/ (read and write), app/web/ (read), flags/ (read)", "in words");
  for (const everything of [null, [{ access: "admin" }]]) {
    same([mayAdminister(everything), mayRead(everything, ""), mayWrite(everything, "x")], [true, true, true], "everything");
  }
});

/** Reads a table of examples that the command line follows too. */
export const examplesOf = async (file) => JSON.parse(await readFile(`${process.env.REPOSITORY}/tests/browser/${file}`, "utf8"));
