// The JavaScript client and the dashboard's editor when the store is full.
import { connect } from "cairn-client";
import { ask, equal, field, fieldText, good, open, put, remove, row, scenario, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

/** A store of 1000 bytes, in which "app/a" takes all. */
async function fullCluster() {
  const { bases } = await ask({ do: "cluster", nodes: 1, options: ["--max-data-bytes", "1000"] });
  const cluster = { bases, base: bases[1] };
  await until("there is a limit", async () => (await connect(cluster.base).usage()).maxBytes === 1000);
  await put(cluster.base, "app/a", "x".repeat(795));
  return cluster;
}

scenario("client in Node.js: a full store is reported at once, and a candidate waits for room", async () => {
  const { base } = await fullCluster();
  let writes = 0;
  const counting = (url, init) => {
    writes += init.method === "PUT" ? 1 : 0;
    return fetch(url, init);
  };
  const cairn = connect([base, base], { fetch: counting });
  same(await cairn.usage(), { values: 1, bytes: 1000, maxBytes: 1000 }, "the store");
  same(await cairn.usage("other/", { consistency: "local" }), { values: 0, bytes: 0 }, "a prefix");
  for (const call of [() => cairn.set("b", "x"), () => cairn.lock("b", () => {}, { wait: "1m" })]) {
    writes = 0;
    const error = await call().catch((thrown) => thrown);
    same([error.status, error.code, error.outcome, writes], [507, "QUOTA_EXCEEDED", "not_applied", 1], "refused");
  }
  writes = 0;
  const elected = cairn.elect("leader", "me", () => "led");
  await until("the candidate has tried again", () => writes >= 2);
  await remove(base, "app/a");
  equal(await elected, "led", "once there is room");
});

scenario("the editor keeps a text that a full store refuses", async (browser) => {
  const cluster = await fullCluster();
  const { page, close } = await open(browser, cluster, "#/values?prefix=app/");
  await row(page, "app/a").click();
  const text = field(page);
  await text.fill("y".repeat(796));
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByText("The store is full.").waitFor();
  equal(await fieldText(page), "y".repeat(796), "the text");
  await text.fill("shorter");
  await page.getByRole("button", { name: "Save", exact: true }).click();
  await page.getByText("Saved.").waitFor();
  await close(/507/);
});

scenario("unit: a full disk may pass, a quota doesn't", async () => {
  const { judge } = await load("../client/nodes.ts");
  good(judge(507, "not_applied", "keyed", false, { code: "DISK_FULL" }).again, "disk");
  same(judge(507, "not_applied", "keyed", true, { code: "QUOTA_EXCEEDED" }), { unknown: true, again: false }, "after a timeout");
  const { grantsText } = await load("connection/rights.ts");
  const limited = { prefix: "app/", access: "write", max_bytes: 2048 };
  equal(grantsText([limited]), "app/ (read and write, up to 2.0 KiB)", "a grant");
  equal(grantsText([{ access: "admin" }, limited]), "administrator, app/ (read and write, up to 2.0 KiB)", "of an administrator");
});
