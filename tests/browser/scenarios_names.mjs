// Names of any bytes in the JavaScript client and the dashboard.
import { connect, nameFromBytes, nameToBytes } from "cairn-client";
import { choose, equal, field, good, is_long_run, open, panel, row, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const binary = nameFromBytes(Uint8Array.of(0x62, 0xff, 0xc3));
const odd_names = ["/lead", "a//b", "a/", "a/../b", "..", "line\nend\u0000", "+ &=%#?", "\ufeffmark", binary, `${binary}/in`];

async function all(items) {
  const found = [];
  for await (const item of items) found.push(item);
  return found;
}

scenario("unit: any bytes are one name, and only plain names are in the path", async () => {
  const { formatPlace, namePath, parsePlace, visibleName } = await load("../client/requests.ts", "base/place.ts", "base/bytes.ts");
  const edges = [0x00, 0x61, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbb, 0xbf, 0xc0, 0xc2, 0xe0, 0xed, 0xef, 0xf0, 0xf4, 0xff];
  const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  for (const bytes of edges.flatMap((a) => edges.flatMap((b) => edges.flatMap((c) => [[a, b, c], [a, b, c, 0x80]])))) {
    const name = nameFromBytes(Uint8Array.from(bytes));
    equal(nameToBytes(name).join(), bytes.join(), "and back");
    if (!/\p{Surrogate}/u.test(name)) equal(name, strict.decode(Uint8Array.from(bytes)), "text");
  }
  equal(nameFromBytes(new TextEncoder().encode("größe 💀")), "größe 💀", "text stays text");
  const isInQuery = (name, is_prefix) => namePath("/", name, is_prefix).startsWith("/?name=");
  for (const name of ["a/../b", ".", "a/.", "a//b", "/a", "a/", "a\u0085", "ä".repeat(257), binary]) good(isInQuery(name), name);
  for (const name of ["a", "a/b", "a/.b", "a/...", "a b", "ä".repeat(256)]) good(!isInQuery(name), name);
  for (const prefix of ["", "a", "a/", "a/b/"]) good(!isInQuery(prefix, true), `prefix ${prefix}`);
  for (const prefix of ["a/../", "a/..", "a//", "/"]) good(isInQuery(prefix, true), `prefix ${prefix}`);
  for (const name of odd_names) equal(parsePlace(formatPlace({ view: "values", name })).name, name, "in the address");
  equal(visibleName(`a\n${binary}💀`), "a␊b\\xff\\xc3💀", "shown");
});

scenario("client in Node.js: every method takes any name", async () => {
  const cairn = connect((await startCluster(1)).base);
  const watch = cairn.watch(binary, { prefix: true });
  for (const name of [...odd_names, "\udcff".repeat(4096)]) {
    const { index } = await cairn.set(name, "x");
    await cairn.renew(name, "1h", index);
    equal((await cairn.get(name)).name, name, "get");
    equal((await cairn.history(name)).versions.length, 1, "history");
    const error = await cairn.txn([{ check: { name, index: 0 } }]).catch((thrown) => thrown);
    equal(error.failed[0].name, name, "a failed condition");
  }
  same([(await watch.next()).value.name, (await watch.next()).value.name], [binary, `${binary}/in`], "watched");
  await watch.return();
  same((await all(cairn.names())).slice(0, -1).sort(), [...odd_names].sort(), "listed");
  const page = await cairn.request({ method: "GET", path: "/v1/values?prefix=b&delimiter=/&limit=1" });
  equal(page.next, binary, "the next page");
  await cairn.txn([{ put: { name: "\udcfe", value: "x", lease: binary } }]);
  equal((await cairn.get("\udcfe")).lease, binary, "a lease");
  equal(await cairn.deletePrefix(binary), 2, "deleted by prefix");
  equal((await cairn.delete("a/../b")).name, "a/../b", "deleted");
  // These two bytes are "é", so a node would return another string.
  good((await cairn.get("\udcc3\udca9").catch((thrown) => thrown)) instanceof TypeError, "not a name");
});

scenario("values: any name is listed, opened, edited and deleted", async (browser) => {
  const cluster = await startCluster(1);
  const cairn = connect(cluster.base);
  const { page, close } = await open(browser, cluster, "#/values");
  await page.getByText("No values yet.").waitFor();
  const cases = [
    { name: "/lead", rows: ["/", "/lead"] },
    { name: "a//b", rows: ["a/", "a//", "a//b"] },
    { name: "c/", rows: ["c/", "c/"] },
    { name: "line\nend", rows: ["line␊end"] },
    { name: `${binary}/${binary}`, rows: ["b\\xff\\xc3/", "b\\xff\\xc3/b\\xff\\xc3"] },
  ].slice(is_long_run ? 0 : -2);
  for (const { name } of cases) await cairn.set(name, "before");
  for (const { name, rows } of cases) {
    for (const [i, shown] of rows.entries()) {
      const kind = page.locator(".virtual-row", i === rows.length - 1 ? { hasText: "before" } : { hasNotText: "before" });
      await kind.getByTitle(shown, { exact: true }).click();
    }
    await field(panel(page, rows.at(-1))).fill("after");
    await page.getByRole("button", { name: "Save", exact: true }).click();
    await until("it is saved", async () => (await cairn.get(name)).value === "after");
    await page.getByText("Saved.").waitFor();
    await choose(page, "Actions for this value", "Delete…");
    await page.getByRole("button", { name: "Delete", exact: true }).click();
    await panel(page).waitFor({ state: "detached" });
    equal(await cairn.get(name), null, "deleted");
    await until("the address is that of the list", () => page.evaluate(() => !location.hash.includes("name=")));
    await page.getByRole("link", { name: "All names" }).click();
  }
  await close();
});

scenario("tokens: a grant of any bytes and a certificate are shown", async (browser) => {
  const cluster = await startCluster(1, true);
  const body = JSON.stringify({ name: "kube", certificate: "kube-cn", grants: [{ prefix_base64: "/w==", access: "read" }] });
  const headers = { "Content-Type": "application/json" };
  await connect(cluster.base, { token: cluster.token }).request({ method: "POST", path: "/v1/tokens", headers, body });
  const { page, close } = await open(browser, cluster, "#/tokens");
  await page.locator('input[name="token"]').fill(cluster.token);
  await page.keyboard.press("Enter");
  await row(page, "\\xff (read) · certificate kube-cn").waitFor();
  await close();
});
