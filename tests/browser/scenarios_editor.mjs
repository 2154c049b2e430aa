// The editor where somebody else is faster, where a value is no plain text, and where a dialog opens and closes.
import {
  choose,
  clusterOf,
  equal,
  field,
  fieldText,
  good,
  open,
  panel,
  put,
  remove,
  row,
  scenario,
  startCluster,
  until,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

const valueOf = async (cluster, name) => (await (await fetch(`${cluster.base}/v1/values/${name}`)).json()).value;
const button = (page, name) => page.getByRole("button", { name, exact: true });

scenario("unit: JSON is only given white space", async () => {
  const { prettyJson } = await load("base/bytes.ts");
  const kept = '{"b":1.10,"1":1e400,"a":0.12345678901234567890,"b":12345678901234567890,"s":"{\\"a\\": [1,  2]}"}';
  const pretty = prettyJson(kept);
  equal(pretty.split("\n")[1], '  "b": 1.10,', "one a line");
  equal(pretty.replace(/\n */g, "").replace(/": (?=[\d"])/g, '":'), kept, "nothing else has changed");
  equal(prettyJson('[ {}, [],\n{"a" : [ 1 ]}]'), '[\n  {},\n  [],\n  {\n    "a": [\n      1\n    ]\n  }\n]', "nested");
  equal(prettyJson("{a:1}"), null, "no JSON");
  equal(prettyJson("[".repeat(5000) + "]".repeat(5000)), null, "too deep to be read");
});

scenario("unit: where two texts differ", async () => {
  const { changedPart, changedParts, diffLines, lineCount } = await load("base/line_diff.ts");
  const show = (one, other) => diffLines(one, other).map((s) => (s.same ? s.other : `<${s.one}|${s.other}>`)).join("");
  equal(show("a\nb\nc\n", "a\nB\nc\n"), "a\n<b\n|B\n>c\n", "a line");
  equal(show("a\nc", "a\nb\nc"), "a\n<|b\n>c", "a line more");
  equal(show("1\n2\n3\n4\n5\n", "0\n2\n4\n5\n6\n"), "<1\n|0\n>2\n<3\n|>4\n5\n<|6\n>", "several");
  equal(show("same", "same"), "same", "nothing");
  equal(show("a", "a\nb"), "a\n<|b>", "a line more at the end");
  equal(show("", "new"), "<|new>", "all of it");
  equal(show("", ""), "", "nothing at all");
  equal(show("a\n", "a"), "<a\n|a>", "the last line end");
  equal(show("x\nx\n", "x\n"), "x\n<x\n|>", "lines that are the same");
  // Both sides come out whole, however much differs, and after bounded work.
  const many = (word) => Array.from({ length: 30_000 }, (_, i) => `${word} ${i % 7}\n`).join("");
  const [one, other] = [`head\n${many("one")}tail`, `head\n${many("other")}tail`];
  const stretches = diffLines(one, other);
  equal(stretches.map(({ same: is_same }) => is_same).join(), "true,false,true", "one difference");
  equal(stretches.map((stretch) => stretch.one).join(""), one, "one side");
  equal(stretches.map((stretch) => stretch.other).join(""), other, "the other side");
  same(changedPart('{"a":1,"b":2}', '{"a":17,"b":2}'), ['{"a":1', "", ',"b":2}'], "what is missing in a line");
  same(changedPart('{"a":17,"b":2}', '{"a":1,"b":2}'), ['{"a":1', "7", ',"b":2}'], "what is more in a line");
  same(changedPart("a\ud83d\ude00", "a\ud83d\ude01"), ["a", "\ud83d\ude00", ""], "no half characters");
  same(changedPart("\ud83d\ude00b", "\ud83c\ude00b"), ["", "\ud83d\ude00", "b"], "nor their other half");
  const parts = (text, other) => changedParts(text, other).map((part) => (part.changed ? `<${part.text}>` : part.text)).join("");
  equal(parts("a: 1,\nb: 2,\n", "a: 7,\nb: 8,\n"), "a: <1>,\nb: <2>,\n", "in each line");
  equal(parts("a: 1,\nb: 2\n", "a: 1\n"), "a: 1<,\nb: 2>\n", "in all of them");
  equal(parts("on\n", "off\n"), "o<n>\n", "a beginning that is alike");
  equal(parts("yes\n", "off\n"), "yes\n", "nothing alike");
  equal([lineCount(""), lineCount("a"), lineCount("a\n"), lineCount("a\nb")].join(), "0,1,1,2", "lines");
});

scenario("unit: what is said before members are added and removed", async () => {
  const { freeHttpAddress, memberProblem, startLine, votersLeftText } = await load("cluster/cluster_actions.tsx", "connection/commands.ts");
  const http = freeHttpAddress("127.0.0.1:7084", "127.0.0.1:8081", [{ raft: "127.0.0.1:7082", http: "127.0.0.1:8082" }]);
  const line = startLine("4", "127.0.0.1:7084", http, "127.0.0.1:8081");
  equal(line, "cairn serve --id 4 --data-dir cairn-4 --http 127.0.0.1:8083 --raft 127.0.0.1:7084 --join 127.0.0.1:8081", "line");
  good(startLine("4", "10.0.0.4:7080", "", "10.0.0.1:8081").endsWith("--join 10.0.0.1:8081 --insecure"), "for other machines");
  const secure = startLine("4", "10.0.0.4:7080", "", "https://10.0.0.1:8081", true);
  good(/--join https:\/\/10\.0\.0\.1:8081 --tls-cert FILE .*--peer-ca FILE --admin-token-file FILE$/.test(secure), secure);
  good(startLine("4", "h:1;ls", "h:2", "j:3").includes("--http h:2 --raft 'h:1;ls' --join j:3"), "quoted");
  equal(memberProblem("9223372036854775807", "h:1"), null, "a long id");
  for (const [id, raft] of [["0", "h:1"], ["1x", "h:1"], ["9999999999999999999", "h:1"], ["4", "h"], ["4", ""]]) {
    good(memberProblem(id, raft) !== null, `${id} ${raft}`);
  }
  const voter = (id, hears) => ({ id, role: "voter", hears });
  const of = (...members) => votersLeftText({ node: 1, members }, 3);
  good(of(voter(1), voter(2, true), voter(3, true)).includes("Writes need 2, so the cluster will tolerate no more failures"), "two");
  good(of(voter(1), voter(2, false), voter(3, true)).includes("can't remove it now"), "one of two is silent");
  good(of(voter(1), voter(2, true), voter(3, true), voter(4, false)).includes("tolerate no more failures"), "one of three is silent");
});

scenario("editor: CR LF line ends stay", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "crlf", "one\r\ntwo");
  const { page, close } = await open(browser, cluster, "#/values?name=crlf");
  await page.getByText("CRLF line endings").waitFor();
  await field(page).fill("one\ntwo\nthree");
  await button(page, "Save").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal(await valueOf(cluster, "crlf"), "one\r\ntwo\r\nthree", "written");
  await close();
});

scenario("editor: a conflict whose other side can't be read isn't shown as deleted", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "c", "original");
  const { page, close } = await open(browser, cluster, "#/values?name=c");
  await field(page).fill("mine");
  await put(cluster.base, "c", "theirs", { ttl: "1h" });
  await page.route("**/v1/values/c?*", (route) => (route.request().method() === "GET" ? route.fulfill({ status: 400, json: {} }) : route.continue()));
  await button(page, "Save").click();
  await page.getByText("The current version could not be read").waitFor();
  equal(await page.getByText("deleted").count(), 0, "said to be deleted");
  equal(await page.getByRole("button", { name: "Overwrite with your version" }).count(), 0, "overwriting what nobody saw");
  await page.unroute("**/v1/values/c?*");
  await button(page, "Retry").click();
  await page.getByText("it still expires then").waitFor();
  equal((await page.locator(".sides pre").allTextContents()).join("|"), "theirs|mine", "both versions");
  // Escape goes back to what was typed.
  await page.keyboard.press("Escape");
  equal(await fieldText(page), "mine", "still there");
  await button(page, "Save").click();
  await button(page, "Overwrite with your version").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  await close();
});

scenario("editor: a conflict marks what differs", async (browser) => {
  const cluster = await startCluster(1);
  const lines = Array.from({ length: 80 }, (_, i) => `line ${i}`);
  await put(cluster.base, "long", lines.join("\n"));
  const { page, close } = await open(browser, cluster, "#/values?name=long");
  await field(page).fill(lines.map((line, i) => (i === 60 ? "line sixty" : line)).join("\n"));
  await put(cluster.base, "long", lines.map((line, i) => (i === 60 ? "line LX" : line)).concat("more").join("\n"));
  await button(page, "Save").click();
  await page.getByText("Different lines are highlighted: 2 in the current version, 1 in yours.").waitFor();
  const marks = await page.locator(".sides .differs").allTextContents();
  equal(marks.join("|"), "line LX\n|more|line sixty\n|", "marks");
  equal((await page.locator(".sides .differs b").allTextContents()).join("|"), "LX|sixty", "in a line");
  for (const mark of [0, 2]) {
    const seen = await page.locator(".sides .differs").nth(mark).evaluate((element) => {
      const [own, box] = [element, element.closest("pre")].map((each) => each.getBoundingClientRect());
      return own.top >= box.top && own.bottom <= box.bottom;
    });
    good(seen, "the first difference is in sight");
  }
  await close();
});

scenario("editor: names that a browser would turn into others stay as they are", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values?prefix=zz/");
  await button(page, "Create value").click();
  await field(page).fill("x");
  await button(page, "Create").click();
  await page.getByText("Enter a name.").waitFor();
  await panel(page, "Create value").getByLabel("Name", { exact: true }).fill("zz/../qq");
  await button(page, "Create").click();
  await panel(page, "zz/../qq").waitFor();
  const { values } = await (await fetch(`${cluster.base}/v1/values`)).json();
  equal(values.map(({ name }) => name).join(), "zz/../qq", "what was written");
  await close();
});

scenario("editor: another name after a conflict is a new value", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "taken", "theirs");
  const { page, close } = await open(browser, cluster, "#/values");
  await button(page, "Create value").click();
  const name = panel(page, "Create value").getByLabel("Name", { exact: true });
  await until("focus in the name", () => name.evaluate((element) => element === document.activeElement));
  await name.fill("taken");
  await field(page).fill("mine");
  await button(page, "Create").click();
  await page.getByText("A value with this name already exists").waitFor();
  await button(page, "Back to editor").click();
  await name.fill("free");
  await button(page, "Create").click();
  await row(page, "free").waitFor();
  equal(await valueOf(cluster, "taken"), "theirs", "untouched");
  await close();
});

scenario("editor: it says when the value is gone or was never there", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "gone", "x");
  const { page, close } = await open(browser, cluster, "#/values");
  await row(page, "gone").click();
  await field(page).fill("typed");
  await remove(cluster.base, "gone");
  await page.getByText("This value was deleted or has expired since you opened it.").waitFor();
  await field(page).fill("x");
  // Nothing would be lost: its history takes the place of its text.
  await panel(page).getByRole("button", { name: "Restore" }).waitFor();
  await page.keyboard.press("Escape");
  await page.evaluate(() => (location.hash = "#/values?name=never"));
  await page.getByText("There is no value with this name now.").waitFor();
  await field(page).fill("now");
  await button(page, "Create").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal(await valueOf(cluster, "never"), "now", "created");
  await close();
});

scenario("editor: a value that was changed or deleted meanwhile isn't deleted blindly", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "d1", "before");
  await put(cluster.base, "d2", "before");
  const { page, close } = await open(browser, cluster, "#/values");
  await row(page, "d1").click();
  await choose(page, "Actions for this value", "Delete…");
  await put(cluster.base, "d1", "theirs");
  await button(page, "Delete").click();
  await page.getByText("The value was not deleted.").waitFor();
  equal((await page.locator(".sides pre").allTextContents()).join("|"), "theirs|before", "both versions");
  await button(page, "Delete current version").click();
  await row(page, "d1").waitFor({ state: "detached" });
  await panel(page).waitFor({ state: "detached" });
  await row(page, "d2").click();
  await choose(page, "Actions for this value", "Delete…");
  await remove(cluster.base, "d2");
  await button(page, "Delete").click();
  await page.getByText("The value was already deleted").waitFor();
  await panel(page).waitFor({ state: "detached" });
  await close();
});

scenario("editor: what was typed isn't lost without a question, and the focus comes back", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "kept", "before");
  const { page, close } = await open(browser, cluster, "#/values");
  const focused = () => page.evaluate(() => document.activeElement.getAttribute("role") || document.activeElement.tagName);
  await row(page, "kept").click();
  await field(page).waitFor();
  equal(await focused(), "treegrid", "after a click the keys are for the list");
  await page.keyboard.press("Enter");
  await until("focus in the text", async () => (await focused()) === "textbox");
  await page.keyboard.press("Escape");
  await until("focus in the list", async () => (await focused()) === "treegrid");
  await page.keyboard.press("Enter");
  await field(page).fill("typed");
  for (let i = 0; i < 3; i += 1) {
    await page.keyboard.press("Escape");
    await page.getByRole("dialog", { name: "Discard your changes?" }).waitFor();
    await page.keyboard.press("Escape");
    await page.getByRole("dialog", { name: "Discard your changes?" }).waitFor({ state: "detached" });
    equal(await fieldText(page), "typed", "kept");
  }
  // Nor by leaving the page.
  const asked = page.waitForEvent("dialog");
  await page.close({ runBeforeUnload: true });
  await (await asked).dismiss();
  await panel(page).getByRole("button", { name: "Close", exact: true }).click();
  await button(page, "Discard").click();
  await panel(page).waitFor({ state: "detached" });
  equal(await valueOf(cluster, "kept"), "before", "not written");
  await until("focus in the list again", async () => (await focused()) === "treegrid");
  await close();
});

scenario("editor: Back and another address don't drop what was typed without a question", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "kept", "before");
  const { page, close } = await open(browser, cluster);
  const question = page.getByRole("dialog", { name: "Discard your changes?" });
  const editor = panel(page, "kept");
  await page.getByRole("link", { name: "Values" }).click();
  await row(page, "kept").click();
  await field(page).fill("typed");
  const list = `${cluster.base}/#/values`;
  const opened = `${list}?name=kept`;
  const goElsewhere = [() => page.goBack(), () => page.evaluate(() => (location.hash = "#/events"))];
  for (const go of [...goElsewhere, goElsewhere[0]]) {
    await go();
    await question.waitFor();
    equal(page.url(), opened, "the address");
    await button(page, "Keep editing").click();
    await question.waitFor({ state: "detached" });
    equal(await fieldText(page), "typed", "kept");
  }
  // In a conflict as well.
  await put(cluster.base, "kept", "theirs");
  await button(page, "Save").click();
  await page.getByText("Your changes were not saved.").waitFor();
  await page.goBack();
  await question.waitFor();
  await page.keyboard.press("Escape");
  await page.getByText("Your changes were not saved.").waitFor();
  await button(page, "Back to editor").click();
  await page.evaluate(() => (location.hash = "#/events?prefix=there/"));
  await button(page, "Discard").click();
  await panel(page).waitFor({ state: "detached" });
  await page.getByLabel("Events", { exact: true }).waitFor();
  equal(page.url(), `${cluster.base}/#/events?prefix=there/`, "where it was to go");
  // Nothing is asked where nothing was typed; a value that isn't there yet is asked for.
  await page.evaluate(() => (location.hash = "#/values"));
  await row(page, "kept").click();
  await editor.waitFor();
  await page.goBack();
  await editor.waitFor({ state: "detached" });
  await button(page, "Create value").click();
  await field(page).fill("new");
  await page.goBack();
  await button(page, "Discard").click();
  await panel(page).waitFor({ state: "detached" });
  await row(page, "kept").waitFor();
  await close();
});

scenario("editor: a line is copied without the browser's clipboard", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "copied", "x");
  const { page, close } = await open(browser, cluster);
  await page.evaluate(() => {
    Object.defineProperty(navigator, "clipboard", { value: undefined });
    document.addEventListener("copy", () => (window.copied = document.activeElement.value));
    location.hash = "#/values?name=copied";
  });
  await choose(page, "Actions for this value", "Copy GET as curl");
  await page.getByText("Copied", { exact: true }).waitFor();
  good(/^curl '.*\/v1\/values\/copied\?store=default'$/.test(await page.evaluate(() => window.copied)), "the line");
  await close();
});

scenario("editor: a long value is opened without parsing it again and again", async (browser) => {
  const cluster = await startCluster(1);
  const body = new Uint8Array(300_000).fill(255);
  equal((await fetch(`${cluster.base}/v1/raw/long`, { method: "PUT", body })).ok, true, "written");
  const { page, close } = await open(browser, cluster, "#/values?name=long");
  await page.getByText("too large to edit here").waitFor();
  await page.getByText("293 KiB").last().waitFor();
  equal(await button(page, "Save").isDisabled(), true, "nothing to save");
  equal((await clusterOf(cluster.base)).ready, true, "the node");
  await close();
});

scenario("history: what each version changed, and one of them restored", async (browser) => {
  const cluster = await startCluster(1);
  for (const limit of [10, 20, 30]) await put(cluster.base, "h", JSON.stringify({ limit, on: true }));
  const { page, close } = await open(browser, cluster, "#/values?name=h");
  const versions = page.getByRole("region", { name: "History" }).getByRole("button");
  await until("three versions and the current value", async () => (await versions.count()) === 4);
  equal((await versions.locator("b").allTextContents()).join(), "Current value,updated,updated,created", "what happened");
  await page.getByText("This is the whole history.").waitFor();
  // Not while something is typed that would be lost.
  await field(page).fill("typed");
  await versions.nth(2).click();
  const change = async (kind) => page.locator(`.difference .${kind} b`).textContent();
  same([await change("removed"), await change("added")], ["10", "20"], "what it changed");
  await page.getByText("Save your changes first.").waitFor();
  equal(await button(page, "Restore").isDisabled(), true, "restoring");
  await versions.nth(0).click();
  equal(await fieldText(page), "typed", "kept");
  await field(page).fill('{"limit":30,"on":true}');
  await versions.nth(2).click();
  await button(page, "Compared with now").click();
  same([await change("removed"), await change("added")], ["30", "20"], "what restoring would change");
  await button(page, "Restore").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal(await valueOf(cluster, "h"), '{"limit":20,"on":true}', "restored");
  await until("another version", async () => (await versions.count()) === 5);
  equal(await fieldText(page), '{"limit":20,"on":true}', "shown");
  await close();
});

scenario("history: a deleted value is shown and restored from its event", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "lost", "precious");
  await remove(cluster.base, "lost");
  // The events are from before the page was opened.
  const { page, close } = await open(browser, cluster, "#/events");
  await page.locator(".virtual-row", { hasText: "deleted" }).click();
  await panel(page).getByRole("link", { name: "Open value" }).click();
  await panel(page, "lost").locator(".difference .removed", { hasText: "precious" }).waitFor();
  await button(page, "Restore").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal(await valueOf(cluster, "lost"), "precious", "restored");
  equal(await fieldText(page), "precious", "shown");
  await close();
});

scenario("editor: a value with a TTL keeps its expiry unless somebody wants another", async (browser) => {
  const cluster = await startCluster(1);
  const expiry = async () => (await (await fetch(`${cluster.base}/v1/values/ttl`)).json()).expire;
  await put(cluster.base, "ttl", "one", { ttl: "1h" });
  const before = Date.parse(await expiry());
  const { page, close } = await open(browser, cluster, "#/values?name=ttl");
  await field(page).fill("two");
  await button(page, "Save").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  good(Math.abs(Date.parse(await expiry()) - before) < 30_000, `${await expiry()} instead of ${new Date(before)}`);
  await page.getByLabel("Never expires").check();
  await button(page, "Save").click();
  await until("no expiry", async () => (await expiry()) === undefined);
  await close();
});

scenario("editor: broken JSON isn't saved over JSON without a question; its layout is no conflict", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "j", '{"a":1,"b":2}');
  const { page, close } = await open(browser, cluster, "#/values?name=j");
  await field(page).fill('{"a":1,"b":2');
  await button(page, "Save").click();
  await page.getByRole("dialog", { name: "Save text that isn't valid JSON?" }).waitFor();
  equal(await valueOf(cluster, "j"), '{"a":1,"b":2}', "not saved");
  await button(page, "Keep editing").click();
  await field(page).fill('{"a":1,"b":2}');
  await button(page, "Format JSON").click();
  await put(cluster.base, "j", '{"a":1,"b":3}');
  await button(page, "Save").click();
  await page.getByText("Different lines are highlighted: 1 in the current version, 1 in yours.").waitFor();
  await button(page, "Overwrite with your version").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal(JSON.parse(await valueOf(cluster, "j")).b, 2, "overwritten");
  await close();
});
