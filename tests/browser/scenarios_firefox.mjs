// The main path in the system's Firefox, which Playwright drives by WebDriver BiDi.
import { existsSync } from "node:fs";
// Since 1.65, Playwright always sends emulation.setMediaFeaturesOverride, which Firefox 153 ESR lacks.
import { firefox } from "playwright-firefox-esr";
import { equal, field, MissingTool, open, panel, row, scenario, startCluster, toast, until } from "./harness.mjs";

function findFirefox() {
  const paths = process.env.PATH.split(":").map((directory) => `${directory}/firefox-esr`);
  const found = process.env.FIREFOX || paths.find((path) => existsSync(path));
  if (!found) throw new MissingTool("firefox-esr is not installed; put it in PATH, or set FIREFOX");
  return found;
}

async function walkMainPath(browser) {
  const cluster = await startCluster(1, true);
  const headers = { Authorization: `Bearer ${cluster.token}` };
  const stored = async () => (await fetch(`${cluster.base}/v1/raw/color`, { headers })).text();
  const { page, close } = await open(browser, cluster);
  const button = (name, scope = page) => scope.getByRole("button", { name, exact: true });
  await page.getByLabel("Access token").fill(cluster.token);
  await button("Sign in").click();
  await page.locator(".card").getByText(/^Leads/).waitFor();
  await page.getByRole("link", { name: "Values", exact: true }).click();
  await button("Create value").click();
  await page.getByLabel("Name", { exact: true }).fill("color");
  await field(page).pressSequentially("red");
  await button("Create").click();
  await field(panel(page, "color")).click();
  await page.keyboard.press("Control+a");
  await page.keyboard.type("blue");
  await page.keyboard.press("Control+s");
  await page.getByText(/^Saved\./).waitFor();
  equal(await stored(), "blue", "the saved value");
  await button("Undo", toast(page)).click();
  await until("the undo", async () => (await stored()) === "red");
  await fetch(`${cluster.base}/v1/raw/live`, { method: "PUT", headers, body: "pushed" });
  await row(page, "live").waitFor();
  await page.getByRole("link", { name: "Events" }).click();
  await row(page, "pushed").waitFor();
  await page.locator(".account").click();
  await button("Sign out").click();
  await page.getByLabel("Access token").waitFor();
  await close();
}

scenario("Firefox: sign in, create, edit, undo, follow changes and sign out", async () => {
  const browser = await firefox.launch({ channel: "moz-firefox", executablePath: findFirefox() });
  await walkMainPath(browser).finally(() => browser.close());
});
