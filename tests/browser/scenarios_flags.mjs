// Flags that are changed in the list, and secrets that lists hide.
import { connect } from "cairn-client";
import { checkAccess, choose, equal, good, open, panel, row, scenario, startCluster, toast, until } from "./harness.mjs";
import { examplesOf, load, same } from "./units.mjs";

const phone = { viewport: { width: 390, height: 760 }, hasTouch: true, isMobile: true, bypassCSP: true };
const button = (page, name) => page.getByRole("button", { name, exact: true });
const flag = (page, name, checked) => page.getByRole("treegrid").getByRole("switch", { name, checked });
const message = (page, text) => toast(page).getByText(text).waitFor();

scenario("flags: which texts are flags, and which names are secrets", async () => {
  const { flagOf, withSetting } = await load("base/flag_text.ts");
  same(["true", " FALSE\r\n", "\ufeff0%", "100%"].map((text) => flagOf(text).setting), [true, false, 0, 100], "settings");
  same(["", "tRue", "05%", "101%", "-1%", "2.5%", "5 %", "5", "true\nfalse"].filter(flagOf), [], "other texts");
  same(["true", "True", "TRUE"].map((text) => withSetting(flagOf(text), false).text), ["false", "False", "FALSE"], "spellings");
  const { isSecret } = await load("base/secrets.ts");
  const { secret_names, other_names } = await examplesOf("secrets.json");
  same(secret_names.filter((name) => !isSecret(name, "x")), [], "secrets that show");
  same(other_names.filter((name) => isSecret(name, "x")), [], "others that are hidden");
  same([isSecret("reset-password", "true", null), isSecret("password", "true", "x")], [false, true], "flags");
});

scenario("flags: a switch and its Undo keep TTL, lease and white space, and overwrite nothing", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  const stored = async () => ({ ...(await client.get("beta")), index: 0, expire: Boolean((await client.get("beta")).expire) });
  await client.set("owner", "me", { ttl: "2h" });
  await client.set("beta", "\ufeff True\r\n", { ttl: "1h", lease: "owner" });
  const before = await stored();
  const { page, close } = await open(browser, cluster, "#/values");
  await flag(page, "beta").evaluate((control) => control.dispatchEvent(new MouseEvent("click", { detail: 2 })));
  await flag(page, "beta").click({ modifiers: ["Shift"] });
  for (const key of ["Home", "Space", "Space", "Tab", "Space"]) await page.keyboard.press(key);
  await flag(page, "beta", false).waitFor();
  same(await stored(), { ...before, value: "\ufeff False\r\n" }, "after the switch");
  equal((await client.history("beta")).versions.length, 2, "selecting wrote nothing");
  await message(page, "beta is now False.");
  await page.reload();
  await button(page, "Undo").click();
  await message(page, "Undid 1 change");
  same(await stored(), before, "after Undo");

  await flag(page, "beta", true).click();
  await message(page, "beta is now False.");
  await client.set("beta", "FALSE");
  await page.keyboard.press("Control+z");
  await page.getByRole("dialog").getByText("beta has changed since.").waitFor();
  await button(page, "Cancel").click();
  await row(page, /FALSE/).waitFor();

  const held = [];
  await page.route("**/v1/values/beta*", (route) => held.push(route));
  await flag(page, "beta").click();
  await row(page, "Saving…").getByRole("switch", { checked: false }).waitFor();
  await (await until("the write", () => held.pop())).fulfill({ status: 403, json: {} });
  await row(page, "Saving…").waitFor({ state: "detached" });
  await flag(page, "beta", false).click();
  await client.set("beta", "theirs");
  await (await until("the write", () => held.pop())).continue();
  await message(page, "Nothing was overwritten.");
  equal((await client.get("beta")).value, "theirs", "after a conflict");
  await close();
});

scenario("flags: percentages and switches on a phone, with a limited token of another store", async (browser) => {
  const cluster = await startCluster(1, true);
  await connect(cluster.base, { token: cluster.token }).createStore("shop");
  const client = connect(cluster.base, { token: cluster.token, store: "shop" });
  for (const [name, value] of Object.entries({ "my-share": "25%\n", "my-switch": "false", theirs: "true" })) await client.set(name, value);
  const body = JSON.stringify({ name: "team", grants: [{ access: "read", prefix: "" }, { access: "write", prefix: "my-" }] });
  const { token } = await client.request({ method: "POST", path: "/v1/tokens", headers: { "Content-Type": "application/json" }, body });
  const { page, close } = await open(browser, cluster, "#/values", phone);
  await page.getByLabel("Access token").fill(token);
  await page.keyboard.press("Enter");
  good(await flag(page, "theirs").isDisabled(), "a read-only switch is disabled");
  await flag(page, "my-switch").tap();
  await flag(page, "my-switch", true).waitFor();
  await checkAccess(page, "flags");

  await button(page, "Change my-share, now 25%").tap();
  for (const text of ["101", "2.5", "07", ""]) {
    await page.getByRole("spinbutton").fill(text);
    good(await button(page, "Save").isDisabled(), `"${text}" can't be saved`);
  }
  await page.getByRole("spinbutton").fill("59");
  await page.getByRole("slider").press("ArrowRight");
  await page.getByText("Not saved yet: 25% → 60%").waitFor();
  await checkAccess(page, "a percentage");
  await page.keyboard.press("Enter");
  await button(page, "Change my-share, now 60%").tap();
  equal((await client.get("my-share")).value, "60%\n", "the percentage");
  await client.set("my-share", "0%");
  await page.getByRole("slider").press("End");
  await button(page, "Save").tap();
  await page.getByRole("dialog").getByText("Nothing was overwritten.").waitFor();
  await button(page, "Cancel").tap();
  await choose(page, "Actions for this list", "Select values");
  good(await flag(page, "my-switch").isDisabled(), "a switch is disabled while rows are selected");
  await close();
});

scenario("flags: lists, feeds and previews hide secrets until asked, and the past has no switches", async (browser) => {
  const cluster = await startCluster(1);
  const client = connect(cluster.base);
  await client.set("A", "true");
  await client.set("apiKey", "hunter0", { ttl: "1h" });
  await client.set("DB_PASSWORD", "hunter1");
  const { index } = await client.set("DB_PASSWORD", "hunter2");
  const { page, close } = await open(browser, cluster, "#/values");
  const leaks = async () => (await page.content()).includes("hunter");
  const checkHidden = async (scope, where) => {
    await scope.getByLabel("Hidden value").first().waitFor();
    good(!(await leaks()), `a secret shows in ${where}`);
  };
  await button(page, "Show DB_PASSWORD").click();
  await row(page, "hunter2").waitFor();
  await button(page, "Hide DB_PASSWORD").click();
  await checkHidden(page, "the list");

  await row(page, "true").locator(".cell-name").click();
  await panel(page, "A").waitFor();
  await page.clock.install();
  await page.getByRole("treegrid").press("ArrowDown");
  await page.clock.runFor(500);
  good(!page.url().includes("DB_PASSWORD"), "an arrow key opened a secret");
  await page.keyboard.press("Control+k");
  await page.getByRole("combobox").fill("DB_PASS");
  await page.getByRole("option", { name: "DB_PASSWORD" }).waitFor();
  await checkHidden(page, "the palette");

  for (const place of ["values?search=password", `values?at=${index}`, "locks?only=settings", "events"]) {
    await page.goto(`${cluster.base}/#/${place}`);
    await page.reload();
    await checkHidden(page, place);
    equal(await flag(page).count(), 0, `switches in ${place}`);
  }
  await row(page, "updated").locator(".cell-name").click();
  await button(page, "Undo…").click();
  await checkHidden(page.getByRole("dialog"), "the preview of an undo");
  await page.getByRole("dialog").locator("summary").click();
  await until("the opened difference", leaks);
  await button(page, "Cancel").click();

  await page.goto(`${cluster.base}/#/values`);
  await flag(page, "A", true).waitFor();
  await choose(page, "Actions for this list", "Import");
  const buffer = Buffer.from('{"name":"DB_PASSWORD","value":"hunter3"}\n');
  await page.locator("dialog input[type=file]").setInputFiles({ name: "values.ndjson", mimeType: "text/plain", buffer });
  await checkHidden(page.getByRole("dialog"), "the preview of an import");
  await close();
});
