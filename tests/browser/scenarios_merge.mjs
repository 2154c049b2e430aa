// Two edits of one value: their merge, and the draft that no single click loses.
import { connect } from "cairn-client";
import { checkAccess, equal, field, fieldText, good, open, panel, scenario, startCluster, until } from "./harness.mjs";
import { load, same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const hasText = (page, text) => until(`the text ${text}`, async () => equal(await fieldText(page), text, "it is") ?? true);

/** A new editor can undo the selection that fill() makes, which then inserts the text. */
async function replaceText(page, text) {
  await field(page).press("Control+a");
  await page.keyboard.insertText(text);
  await hasText(page, text);
}

scenario("merge: texts, JSON in one line, and what is too large", async () => {
  const { mergeTexts } = await load("base/merge.ts");
  const base = Array.from({ length: 20_000 }, (_, i) => `line ${i}\n`).join("");
  const [first, second] = [(text) => text.replace("line 5\n", "mine\n"), (text) => text.replace("line 105\n", "")];
  good(mergeTexts(base, first(base), second(base)).text === first(second(base)), "edits 100 lines apart");
  same(mergeTexts("a\nb\nc", "A\nb\nc", "A\nb\nc\n"), { text: "A\nb\nc\n", overlaps: 0 }, "the same edit twice, and a final newline");
  same(mergeTexts("a\nb", "1\nb", "2\nb"), { text: "<<<<<<< your version\n1\n=======\n2\n>>>>>>> current version\nb", overlaps: 1 }, "an overlap");
  same(mergeTexts('{"a":1,"b":2}', '{"a":3,"b":2}', '{"a":1,"b":4}'), { text: '{"a":3,"b":4}', overlaps: 0 }, "two members");
  equal(mergeTexts('["a,b"]', '["c,b"]', '["a,d"]'), null, "one string");
  equal(mergeTexts("10%\n", "20%\n", "30%\n"), null, "one line");
  const repeated = "a\nb\n".repeat(100_000);
  equal(mergeTexts(repeated, `1\n${repeated}`, `${repeated}2\n`), null, "too many equal lines");
});

scenario("merge: no edit of JSON moves to another key", async () => {
  const { mergeTexts } = await load("base/merge.ts");
  const [off, on] = [false, true].map((is_on) => ({ first: 1, is_on, last: 1 }));
  for (const indent of [0, 2]) {
    const merge = (...versions) => mergeTexts(...versions.map((version) => JSON.stringify(version, null, indent)));
    equal(merge({ pay: off, beta: off }, { pay: on, beta: off }, { beta: off, pay: off }), null, "reordered keys");
    equal(merge({ a: 1, b: 1, c: 1 }, { x: 1, a: 1, b: 1, c: 1 }, { a: 1, b: 1, c: 1, x: 2 }), null, "one key added twice");
    same(JSON.parse(merge({ a: [off, off] }, { a: [on, off] }, { a: [off, on], b: null }).text), { a: [on, on], b: null }, "one array");
  }
});

scenario("merge: no edit of YAML moves to another block", async () => {
  const { mergeTexts } = await load("base/merge.ts");
  const block = (name, is_on = false) => `${name}:\n  first: 1\n  on: ${is_on}\n  last: 1\n`;
  const text = (blocks, pool = 1) => `${blocks.join("")}db:\n  host: a\n  pool: ${pool}\n`;
  const [base, swapped] = [[block("pay"), block("beta")], [block("beta"), block("pay")]];
  for (const edited of [[block("pay", true), block("beta")], [block("pay"), block("beta", true)]]) {
    equal(mergeTexts(text(base), text(edited), text(swapped)), null, "they have reordered");
    equal(mergeTexts(text(base), text(swapped), text(edited)), null, "I have reordered");
  }
  equal(mergeTexts(text(base), text(base, 2), text(swapped)).text, text(swapped, 2), "an edit elsewhere");
});

scenario("merge: a conflict offers both edits, and saving them is compare-and-set", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  const text = (a, b, c) => `a: ${a}\r\n\r\nb: ${b}\r\n\r\nc: ${c}\r\n`;
  const typed = (...parts) => text(...parts).replaceAll("\r", "");
  await client.set("app.yaml", text(1, 1, 1), { ttl: "1h" });
  const { page, close } = await open(browser, cluster, "#/values?name=app.yaml", { bypassCSP: true, viewport: { width: 390, height: 760 } });
  await replaceText(page, typed(2, 1, 1));
  await client.set("app.yaml", text(1, 1, 3), { keepExpiry: true });
  await button(page, "Save").click();
  await page.getByText("The merged text has both edits.").waitFor();
  await checkAccess(page, "a merge");
  await page.keyboard.press("Enter");
  await hasText(page, typed(2, 1, 3));
  equal((await client.get("app.yaml")).value, text(1, 1, 3), "before saving");
  // Saving the text from before the merge would now remove the other edit without a conflict.
  await field(page).press("Control+z");
  equal(await fieldText(page), typed(2, 1, 3), "after Ctrl+Z");

  await client.set("app.yaml", text(4, 4, 3), { keepExpiry: true });
  await button(page, "Save").click();
  await page.getByText("The edits overlap in 1 place.").waitFor();
  await button(page, "Use merged text").click();
  await hasText(page, "<<<<<<< your version\na: 2\n=======\na: 4\n>>>>>>> current version\n\nb: 4\n\nc: 3\n");
  await button(page, "Save").click();
  await page.getByRole("dialog", { name: "Save an unfinished merge?" }).waitFor();
  await button(page, "Keep editing").click();
  await until("the marker is selected", () => page.evaluate(() => String(getSelection()) === "<"));
  await replaceText(page, typed(2, 4, 3));
  await button(page, "Save").click();
  await page.getByText(/^Saved\./).waitFor();
  const { value, expire } = await client.get("app.yaml");
  same([value, Boolean(expire)], [text(2, 4, 3), true], "with its line ends and its TTL");
  await close();
});

scenario("merge: a double click in a conflict opens no other value", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.txn(Array.from({ length: 40 }, (_, i) => ({ put: { name: `v${i}`, value: "old" } })));
  const { page, close } = await open(browser, cluster, "#/values?name=v0");
  await replaceText(page, "mine");
  await client.set("v0", "theirs");
  await button(page, "Save").click();
  await button(page, "Use current version").dblclick({ delay: 60 });
  await button(page, "Bring it back").click();
  await hasText(page, "mine");
  await close();
});

scenario("merge: no single click loses a draft", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("a", "old");
  const { page, close } = await open(browser, cluster, "#/values?name=a");
  await replaceText(page, "mine");
  await button(page, "Revert").click();
  await button(page, "Bring it back").click();
  await hasText(page, "mine");

  await client.set("a", "theirs");
  await button(page, "Save").click();
  equal(await page.locator("dialog .primary").textContent(), "Back to editor", "the green button");
  await button(page, "Use current version").click();
  await hasText(page, "theirs");
  await client.set("a", "later");
  await hasText(page, "later");
  await button(page, "Bring it back").click();
  await hasText(page, "mine");

  await client.delete("a");
  await button(page, "Save").click();
  await button(page, "Leave deleted").click();
  await button(page, "Keep editing").click();
  await hasText(page, "mine");
  await button(page, "Save").click();
  await button(page, "Leave deleted").click();
  await button(page, "Discard").click();
  await panel(page).waitFor({ state: "detached" });
  await close();
});
