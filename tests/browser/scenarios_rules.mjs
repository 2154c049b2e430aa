// What the dashboard objects to, hides and points out in names and values.
import { spawnSync } from "node:child_process";
import { connect } from "cairn-client";
import { checkAccess, choose, equal, field, good, open, panel, row, scenario, startCluster, until } from "./harness.mjs";
import { examplesOf, load, same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const examples = await examplesOf("validation.json");

async function misjudged(objects) {
  const wrong = [];
  for (const example of examples) if ((await objects(example)) !== example.objects) wrong.push(example);
  return wrong;
}

scenario("rules: the editor asks about the examples of validation.json", async () => {
  const { checkSave } = await load("editor/content_check.ts");
  same(await misjudged(async ({ name, previous, value }) => (await checkSave(name, previous ?? "", value)).question !== null), [], "misjudged");
  good((await checkSave("flags/a", "true", Buffer.from("\ufefffalse", "utf16le"))).question, "a flag in UTF-16");
});

scenario("rules: the dashboard sees the switches and lists of readings.json", async () => {
  const { checkSave, flagOf } = await load("editor/content_check.ts", "base/flag_text.ts");
  for (const { value, setting } of await examplesOf("readings.json")) {
    equal(flagOf(value)?.setting, typeof setting === "boolean" ? setting : undefined, value);
    if (value.includes("[")) equal((await checkSave("a", "[]", value)).question === null, Array.isArray(setting), value);
  }
});

scenario("rules: cairn set --validate rejects the examples of validation.json", async () => {
  const { base } = await startCluster(1);
  const client = connect(base);
  const rejects = async ({ name, previous, value }) => {
    await client.txn([previous === null ? { delete: { name } } : { put: { name, value: previous } }]);
    const { status, stderr } = spawnSync(process.env.CAIRN, ["set", "--validate", "--endpoint", base, "--", name, value], { encoding: "utf8" });
    good(status === 0 || / is not (valid|true)/.test(stderr), `${name}: ${stderr}`);
    equal((await client.get(name))?.value ?? null, status === 0 ? value : previous, `${name} afterwards`);
    return status !== 0;
  };
  same(await misjudged(rejects), [], "misjudged");
});

scenario("rules: a switch begins a rollout, and the editor asks only about a broken flag", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("flags/pay", "false\n", { ttl: "1h" });
  await client.set("verbose", "true");
  const { page, close } = await open(browser, cluster, "#/values", { bypassCSP: true });
  await row(page, "flags/pay").waitFor();
  await page.getByRole("treegrid").focus();
  for (const key of ["ArrowDown", "Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await page.getByRole("dialog", { name: "Roll out flags/pay" }).waitFor();
  good(await button(page, "Save").isDisabled(), "0% can be saved");
  await page.getByRole("spinbutton").fill("10");
  await page.keyboard.press("Enter");
  await button(page, "Change flags/pay, now 10%").waitFor();
  const { value, expire } = await client.get("flags/pay");
  same([value, Boolean(expire)], ["10%\n", true], "the flag");
  await row(page, "verbose").hover();
  await checkAccess(page, "a switch");
  await button(page, "Roll out verbose").click();
  await page.getByText("This value is not in flags/.").waitFor();
  equal(await page.getByRole("spinbutton").inputValue(), "100", "the share of a switch that is on");
  await button(page, "Cancel").click();

  await row(page, "flags/pay").locator(".cell-name").click();
  await field(page).fill("50");
  await button(page, "Save").click();
  await page.getByRole("dialog", { name: "Save text that isn't a flag?" }).waitFor();
  await button(page, "Keep editing").click();
  for (const text of ["false", "25%"]) {
    await field(page).fill(text);
    await button(page, "Save").click();
    await until(`${text} is saved`, async () => (await client.get("flags/pay")).value === text);
    await page.getByText(/^Saved\./).waitFor();
  }
  await close();
});

scenario("rules: which parts of a value are passwords", async () => {
  const { maskedPreviewOf, maskPasswords, mayHavePassword, mask } = await load("base/secrets.ts", "base/preview.ts");
  const { texts, slow_patterns } = await examplesOf("secrets.json");
  // The password is between « and ».
  for (const text of texts) equal(maskPasswords(text.replace(/[«»]/g, "")), text.includes("«") ? text.replace(/«[^»]*»/g, mask) : undefined, text);
  equal(maskedPreviewOf(`redis://:${"x".repeat(500)}@cache`), `redis://:${mask}@cache`, "a password that is longer than the preview");
  equal(["a", "pwd=a", `${"a\n".repeat(40_000)}pwd=a`].map(mayHavePassword).join(), "false,true,true", "a password beyond the part that is read");
  // A pattern that backtracks would hang here.
  for (const part of slow_patterns) maskPasswords(`=${part.repeat(1 << 18)}`);
});

scenario("rules: the dashboard and the command line hide the same parts of generated values", async () => {
  const { isSecret, mask, maskPasswords } = await load("base/secrets.ts");
  const { texts, secret_names, other_names } = await examplesOf("secrets.json");
  let state = 1;
  const pick = (list) => list[(state = (state * 48271) % 2147483647) % list.length];
  const tokensOf = (text) => text.replace(/[«»]/g, "").match(/\w+|\s+|[^]/gu);
  const tokens = [...texts, ...secret_names].flatMap(tokensOf);
  const mutated = (text) => tokensOf(text).map((token) => pick([...Array(25).fill(token), "", pick(tokens), token + pick(tokens), token.toUpperCase()])).join("");
  const words = [...secret_names, ...other_names].flatMap((name) => name.match(/[A-Za-z][a-z]*|\d+/g));
  const values = Array.from({ length: 4000 }, (_, i) => {
    const name = i % 4 === 0 ? `${i}/${pick(words)}${pick(["", "/", "_", "."])}${pick(words)}` : String(i);
    // A letter at each end keeps the diff from adding notes about line ends.
    const text = i % 4 === 0 ? "x" : `a ${mutated(pick(texts))}${pick(["\n", " ", ";", "\n  "])}${mutated(pick(texts))} z`;
    return { name, value: text.replace(/\r/g, "") };
  });
  const { base } = await startCluster(1);
  await connect(base).txn(values.map((put) => ({ put })));
  const options = { encoding: "utf8", maxBuffer: 1 << 26 };
  const { stdout, stderr } = spawnSync(process.env.CAIRN, ["changes", "--diff", "--limit", "4000", "--endpoint", base], options);
  const added = new Map(stdout.split(/\n(?! {2}[+ ] )/).map((block) => [block.split("\n")[0].trim().split(/\s+/), block]).flatMap(([line, block]) => {
    const shown = [...block.matchAll(/^ {2}\+ ?(.*)/gm)].map(([, text]) => text.replace(/ \(\d+ trailing spaces?\)$/, "")).join("\n");
    return line.slice(-1).map((name) => [name, shown]);
  }));
  const inDashboard = ({ name, value }) => (isSecret(name, value) ? mask : (maskPasswords(value) ?? value));
  // The diff cuts long lines.
  const isSame = (whole, shown) => whole === shown || (shown?.endsWith("…") && whole.startsWith(shown.slice(0, -1)));
  const different = values.filter((each) => {
    const [ours, theirs] = [inDashboard(each), added.get(each.name) ?? ""].map((text) => text.split("\n"));
    return ours.length !== theirs.length || !ours.every((line, i) => isSame(line, theirs[i]));
  });
  same(different.slice(0, 3).map((each) => [each, inDashboard(each), added.get(each.name)]), [], `${different.length} differences ${stderr}`);
  good(values.filter((each) => inDashboard(each).includes(mask)).length > 2000, "most values have a secret");
});

scenario("rules: lists, events and previews hide passwords inside values", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("A", "plain");
  await client.set("ConnectionStrings/Default", "Server=db;Password=hunter1;Encrypt=true");
  await client.set("B.json", JSON.stringify({ padding: "x".repeat(200), password: "hunter2" }));
  await client.set("REDIS_URL", "redis://:hunter3@cache", { ttl: "1h" });
  const { index } = await client.set("REDIS_URL", "redis://:hunter4@cache", { ttl: "1h" });
  const { page, close } = await open(browser, cluster, "#/values?name=A");
  const checkHidden = async (where) => {
    await page.getByText("redis://:••••••••@cache").first().waitFor();
    good(!(await page.content()).includes("hunter"), `a password shows in ${where}`);
  };
  await button(page, "Show ConnectionStrings/Default").click();
  await row(page, "Password=hunter1;").waitFor();
  await button(page, "Hide ConnectionStrings/Default").click();
  await page.clock.install();
  await page.getByRole("treegrid").press("ArrowDown");
  await page.clock.runFor(500);
  good(page.url().endsWith("name=A"), "an arrow key opened a value with a password");
  for (const place of ["values", "values?search=redis", `values?at=${index}`, "locks?only=settings", "events"]) {
    await page.goto(`${cluster.base}/#/${place}`);
    await page.reload();
    await checkHidden(place);
  }
  await row(page, "updated").locator(".cell-name").click();
  await panel(page).locator("summary").waitFor();
  await checkHidden("a change");
  await close();
});

scenario("rules: the preview of an import hides passwords inside values", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("gains", "plain");
  await client.set("loses", "redis://:hunter1@cache");
  const { page, close } = await open(browser, cluster, "#/values");
  await choose(page, "Actions for this list", "Import");
  const lines = [{ name: "gains", value: "redis://:hunter2@cache" }, { name: "loses", value: "plain" }].map((entry) => `${JSON.stringify(entry)}\n`);
  await page.locator("dialog input[type=file]").setInputFiles({ name: "a.jsonl", mimeType: "text/plain", buffer: Buffer.from(lines.join("")) });
  await page.getByRole("group", { name: "Preview" }).getByText("redis://:••••••••@cache").waitFor();
  good(!(await page.content()).includes("hunter"), "a password shows");
  await close();
});

scenario("rules: a space at the end of a name shows, and the cluster's name is no tab", async (browser) => {
  const { visibleName } = await load("base/bytes.ts");
  const names = ["a b/c d", " a / b  ", "a\u00a0", "a\u200bb", "\ufeffa"];
  same(names.map(visibleName), ["a b/c d", "␣a␣/␣b␣␣", "a\\xc2\\xa0", "a\\xe2\\x80\\x8bb", "\\xef\\xbb\\xbfa"], "names");
  const cluster = await startCluster(1, false, ["--cluster-name", "production"]);
  for (const name of ["flags/pay", "flags/pay "]) await connect(cluster.base).set(name, "true");
  const { page, close } = await open(browser, cluster, "#/values?prefix=flags/");
  await row(page, "flags/pay␣").locator(".cell-name").click();
  await panel(page, "flags/pay␣").waitFor();
  await page.getByLabel("Search").fill("pay␣");
  await page.getByText("1 match").waitFor();
  await button(page, "Create value").click();
  await panel(page).getByLabel("Name").fill("flags/new ");
  await page.getByText("This name has a space that is easy to miss: flags/new␣").waitFor();
  const background = (selector) => page.locator(selector).evaluate((own) => getComputedStyle(own).backgroundColor);
  good((await background(".cluster-name")) !== (await background(".top nav [aria-current]")), "the cluster's name looks like a tab");
  await close();
});

scenario("rules: Import names cairn sync for a file of settings", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values?prefix=shop/");
  const offer = (name, text) => page.locator("dialog input[type=file]").setInputFiles({ name, mimeType: "text/plain", buffer: Buffer.from(text) });
  const named = (command) => page.getByRole("dialog").getByText(`${command} --dry-run --store default --endpoint ${cluster.base}`).waitFor();
  await choose(page, "Actions for this list", "Import");
  const files = { "a.json": '// one\n{"a": 1}', "b.json": '{"name": "shop", "value": 1, "port": 2}', "a.yml": "a: 1", "a.toml": "[a]", "a.properties": "a=1", ".env": "A=1" };
  for (const [name, text] of Object.entries(files)) {
    await offer(name, text);
    await named(`cairn sync ${name} shop/`);
  }
  await offer(".env.local", "A=1");
  await named("cairn sync .env.local shop/");
  await page.goto(`${cluster.base}/#/values`);
  await page.reload();
  await choose(page, "Actions for this list", "Import");
  await offer("billing.yaml", "a: 1");
  await named("cairn sync billing.yaml billing/");
  await close();
});
