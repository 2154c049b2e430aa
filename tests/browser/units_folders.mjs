// What the page decides about folders without a browser: reading a file, planning its import, and what fills the store.
import { gzipSync } from "node:zlib";
import { equal, good, scenario } from "./harness.mjs";
import { load, same } from "./units.mjs";

let loaded;
const modules = () =>
  (loaded ??= load("folders/import_reader.ts", "folders/import_plan.ts", "base/name_lists.ts", "cluster/largest_folders.ts"));

scenario("unit: an import reads an export however it was saved", async () => {
  const { readImport } = await modules();
  const objects = [{ name: "ä", value: "{\"\\", index: 7, lease: null }, { name_base64: "/w==", value_base64: "w6Q=", expire: "2030-01-31 13:00:00.25+01:00" }];
  const text = objects.map((object) => `${JSON.stringify(object)}\n`).join("");
  const utf16 = (content) => Buffer.from(content, "utf16le");
  const forms = {
    plain: text,
    "BOM and CRLF": `\ufeff${text.replaceAll("\n", "\r\n")}`,
    joined: text.replaceAll(/^\{/gm, "\ufeff{"),
    "CR only": text.replaceAll("\n", "\r"),
    "UTF-16": utf16(`\ufeff${text}`),
    "UTF-16, big-endian": utf16(`\ufeff${text}`).swap16(),
    indented: objects.map((object) => JSON.stringify(object, null, 2)).join("\n"),
    array: JSON.stringify(objects, null, 2),
  };
  for (const [form, content] of Object.entries(forms)) {
    const { entries, faults } = readImport("export.txt", Buffer.from(content));
    const read = entries.map(({ name, value, expire_ms }) => [name, value, expire_ms ?? 0]);
    same([faults, read], [[], [["ä", "{\"\\", 0], ["\udcff", "ä", Date.parse("2030-01-31T12:00:00.250Z")]]], form);
  }
});

scenario("unit: an import names the line of every error, and knows other formats", async () => {
  const { readImport } = await modules();
  const start = '{"name":"a","value":"1"';
  const mistakes = [
    [`${start},"expires":"x"}`, 'unknown member "expires"'],
    [`${start},"value":"2"}`, "repeated"],
    [`${start},"expire":"2030-02-30T00:00:00Z"}`, "RFC 3339"],
    [`${start},"expire":"2030-01-30T00:00:00"}`, "RFC 3339"],
    [`${start},"ttl":30}`, "duration"],
    [`${start},"ttl":"0s"}`, "duration"],
    [`${start},"ttl":"1h","expire":"2030-01-30T00:00:00Z"}`, "only one"],
    [`${start},"lease":"a"}`, "another value"],
    [`${start},}`, "not valid JSON"],
    [start, "no closing }"],
    ['{"name":"a","value":"1', "no closing quote"],
    ['{"name":"a","value":1}', "must be a string"],
    ['{"name":"a","value":"\\ud800"}', "surrogate"],
    ['{"name":"a","value_base64":"YQ"}', "base64"],
    ['{"name":"a"}', '"value" is missing'],
    ['{"name":"","value":""}', "empty"],
    ["# comment", "expected an object"],
  ];
  const { entries, faults } = readImport("a", Buffer.from([`${start}}`, ...mistakes.map(([line]) => line)].join("\n")));
  same([entries, faults.map(({ line }) => line)], [[], mistakes.map((_, i) => i + 2)], "lines");
  for (const [i, [line, words]] of mistakes.entries()) good(faults[i].text.includes(words), `${line}: ${faults[i].text}`);
  equal(readImport("a", Buffer.from(`${start}}\n\n{"name":"\xe4"}`, "latin1")).faults[0].line, 3, "not UTF-8");
  const unreadable = [
    [Buffer.from(`${start}}`, "utf16le"), "UTF-16 without a byte order mark"],
    [Buffer.from(`\ufeff${start}}\ud800`, "utf16le"), "not valid UTF-16LE"],
    [gzipSync(`${start}}`), "binary or compressed"],
  ];
  for (const [bytes, words] of unreadable) good(readImport("a", bytes).faults[0].text.includes(words), words);
  equal(readImport("a.json", Buffer.from(`// copied\n[\n${start}}\n]`)).faults.map(({ line }) => line).join(), "1", "text before an array");
  const others = [
    ["a.json", '[\n\t{\n\t\t"key": "a",\n\t\t"flags": 0,\n\t\t"value": "MQ=="\n\t}\n]', "consul"],
    ["a.json", '{"header":{"cluster_id":1,"revision":2},"kvs":[{"key":"YQ==","value":"MQ=="}]}', "etcd"],
    [".env.local", "A=1", "env"],
    ["a.properties", "a.b: \xe4", "properties"],
    ["settings", "# shop\nexport A=1", "lines"],
    ["package.json", '{\n  "name": "shop",\n  "private": true\n}', "document"],
    ["a.conf", "[db]\nhost=a", "document"],
  ];
  for (const [name, content, format] of others) equal(readImport(name, Buffer.from(content, "latin1")).format, format, content);
});

scenario("unit: an import moves names and leases, and sends each name once", async () => {
  const { commonFolder, omissionsOf, placeEntries, sourcesOf } = await modules();
  const entriesOf = (...all) => all.map(([name, more], i) => ({ line: i + 1, name, value: "v", ...more }));
  const file = entriesOf(["prod/db/a", { lease: "prod/db/s" }], ["prod/db/s"], ["prod/db/b", { lease: "prod/x" }], [".etcd-leases/1"]);
  same(sourcesOf(file, "prod/"), [null], "all inside");
  same(sourcesOf(file, "stage/"), ["prod/", "prod/db/", "", null], "all outside");
  const placed = placeEntries(file, "stage/", "prod/").map(({ name, lease }) => `${name} ${lease ?? ""}`);
  same(placed, ["stage/db/a stage/db/s", "stage/db/s ", "stage/db/b prod/x", ".etcd-leases/1 "], "moved");

  const entries = placeEntries(entriesOf(["a/x"], ["a2/out"], ["a/twice"], ["a/twice"], ["a/twice", { expire_ms: 1 }], ["a/job", { lock: true }]), "a/", null);
  const leftOut = (replaces) => [...omissionsOf(entries, replaces, 1000)].map(([{ line }, reason]) => `${line}: ${reason}`);
  same(leftOut(false), ["2: outside this folder", "4: line 3 has the same name", "5: line 3 has the same name", "6: is a lock"], "keeping");
  same(leftOut(true), ["2: outside this folder", "3: line 4 has the same name", "5: line 4 has the same name", "6: is a lock"], "replacing");
  const groups = [["a/b/c"], ["a/b/c", "a/bc"], ["a/b/c", "a/b/"], ["a//"], ["a/b", "a"], ["/"], ["/a", "/b/c"]];
  same(groups.map(commonFolder), ["a/b/", "a/", "a/", "a/", "", "", "/"], "common folders");
});

scenario("unit: the largest of many folders are found with few requests", async () => {
  const { largestFolders } = await modules();
  const sizes = new Map(Array.from({ length: 2000 }, (_, i) => [`team-${i}/v`, i === 1777 ? 9000 : 10]));
  let requests = 0;
  const counter = {
    foldersIn: async (prefix) => (prefix === "" ? [...sizes.keys()].map((name) => name.slice(0, -1)) : []),
    async usageOf(prefix) {
      requests += 1;
      const found = [...sizes].filter(([name]) => name.startsWith(prefix));
      return { values: found.length, bytes: found.reduce((sum, [, bytes]) => sum + bytes, 0) };
    },
  };
  equal((await largestFolders(counter, [""], 28_990))[0].prefix, "team-1777/", "the largest");
  good(requests <= 100, `${requests} requests`);
  const etcd = { foldersIn: async (prefix) => ({ "": ["/"], "/": ["/registry/"] })[prefix] ?? [], usageOf: async () => ({ values: 1, bytes: 10 }) };
  same((await largestFolders(etcd, [""], 1000)).map(({ prefix }) => prefix), ["/registry/"], "in place of /");
});
