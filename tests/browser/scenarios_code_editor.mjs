// CodeMirror in the value panel, the text area that replaces it when it can't be loaded, and the marks of a draft.
import { checkAccess, equal, field, fieldText, good, is_long_run } from "./harness.mjs";
import { open, panel, put, scenario, startCluster, until } from "./harness.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const stored = async ({ base }, name) => (await (await fetch(`${base}/v1/values/${name}`)).json()).value;

async function save(page) {
  await page.keyboard.press("Control+s");
  await page.getByText(/^Saved\. The index is now/).waitFor();
}

async function show(page, name) {
  await page.evaluate((hash) => (location.hash = hash), `#/values?name=${name}`);
  await field(panel(page, name)).focus();
}

scenario("code editor: JSON, YAML and TOML have colours, line numbers and a mark on the error", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  for (const [name, text, wrong] of [["a.json", '{"a": 1}\n', "/"], ["a.yaml", "a: 1\n", "a: 2"], ["a.toml", "a = 1\n", "a = 2"]]) {
    await put(cluster.base, name, text);
    await show(page, name);
    await page.locator(".cm-lineNumbers").getByText("2").waitFor();
    const hasColour = (key) => getComputedStyle(key).color !== getComputedStyle(document.body).color;
    good(await field(page).locator("span", { hasText: "a" }).evaluate(hasColour), `${name} has a coloured key`);
    await page.keyboard.press("Control+End");
    await page.keyboard.type(wrong);
    await page.locator("[aria-invalid=true] .cm-error-line", { hasText: wrong }).waitFor();
    await page.keyboard.press("Control+a");
    await page.keyboard.type("x\n\ny  z");
    equal(await fieldText(page), "x\n\ny  z", "typed over coloured text");
    await button(page, "Revert").click();
    await page.getByText(/^Valid /).waitFor();
    equal(await page.locator(".cm-error-line").count(), 0, "marks in a valid text");
  }
  await close();
});

scenario("code editor: replacing keeps line ends and the BOM, and Ctrl+Z keeps the changes of others", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "k", "\ufeffold\r\nb\u2028\nold c\rd\r\n");
  const { page, close } = await open(browser, cluster, "#/values?name=k", { bypassCSP: true });
  await button(page, "Find").click();
  await page.keyboard.type("old");
  await page.getByRole("textbox", { name: "Replace" }).pressSequentially("new");
  await checkAccess(page, "the search");
  await button(page, "replace all").click();
  await page.keyboard.press("Escape");
  await save(page);
  equal(await stored(cluster, "k"), "\ufeffnew\r\nb\u2028\nnew c\rd\r\n", "the value");
  await put(cluster.base, "k", "theirs");
  await field(page).getByText("theirs").waitFor();
  await field(page).press("Control+z");
  equal(await fieldText(page), "theirs", "after Ctrl+Z");
  await page.keyboard.press("Tab");
  await page.locator(".tools button:focus").waitFor();
  await close();
});

scenario("code editor: 1 MiB is edited, also on one line", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  const json = JSON.stringify(Array(65_000).fill({ a: "1234567" }));
  const texts = { "lines.yaml": `- ${"x".repeat(37)}\n`.repeat(26_000), json };
  if (is_long_run) texts.word = "x".repeat(1_040_000);
  for (const [name, text] of Object.entries(texts)) {
    await put(cluster.base, name, text);
    await show(page, name);
    await page.keyboard.press("Control+End");
    await page.keyboard.type("     ");
    await page.locator(".changes .added").waitFor();
    good((await panel(page).textContent()).length < 100_000, `only a part of ${name} is drawn`);
    await save(page);
    good((await stored(cluster, name)) === `${text}     `, `${name} is saved`);
    await page.keyboard.press("Control+a");
    await page.keyboard.type("1");
    equal(await fieldText(page), "1", "typed over text that isn't drawn");
    await page.keyboard.press("Control+z");
  }
  await close();
});

scenario("code editor: a late or failed load keeps the draft and the cursor", async (browser) => {
  const cluster = await startCluster(1);
  for (const outcome of ["continue", "abort"]) {
    await put(cluster.base, "k", "old");
    const { page, close } = await open(browser, cluster, "#/values");
    let request;
    await page.route("**/code_editor*", (route) => (request = route));
    await page.evaluate(() => (location.hash = "#/values?name=k"));
    await page.locator("textarea").fill("ac");
    await page.keyboard.press("ArrowLeft");
    await (await until("the request for the editor", () => request))[outcome]();
    await (outcome === "abort" ? page.getByText("search could not be loaded") : field(page)).waitFor();
    await page.keyboard.type("b");
    await save(page);
    equal(await stored(cluster, "k"), "abc", outcome);
    await close();
  }
});

scenario("code editor: a flipped switch and a new TTL don't look saved, and Save is near", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "flag", "true");
  const { page, close } = await open(browser, cluster, "#/values?name=flag");
  await panel(page).getByRole("switch").click();
  const flipped = await panel(page).getByRole("switch", { name: "Not saved yet" }).boundingBox();
  equal(await page.getByText("Current value").count(), 0, "a draft is called the current value");
  good((await button(page, "Save").boundingBox()).y - flipped.y < 200, "Save is near the switch");
  await save(page);
  equal(await page.getByText("Not saved yet").count(), 0, "marks after saving");
  await panel(page).getByLabel("TTL").fill("1h");
  await page.getByText("Not saved yet").waitFor();
  equal(await page.getByText(/^Saved\./).count(), 0, "the message of the earlier save");
  await close();
});
