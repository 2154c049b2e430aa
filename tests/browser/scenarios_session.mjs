// What the end of a session leaves in the page, and sessions while nodes are down.
import { connect } from "cairn-client";
import { ask, equal, field, fieldText, good, open, panel, row, scenario, startCluster, until } from "./harness.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const tokenField = (page) => page.getByLabel("Access token");

async function signIn(page, { token }) {
  await tokenField(page).fill(token);
  await page.keyboard.press("Enter");
  await page.locator(".account").waitFor();
}

async function startWithTokens(nodes) {
  const cluster = await startCluster(nodes, true);
  const admin = connect(cluster.base, { token: cluster.token });
  const headers = { "Content-Type": "application/json" };
  const makeToken = (name, grants = [{ prefix: "", access: "write" }]) =>
    admin.request({ method: "POST", path: "/v1/tokens", headers, body: JSON.stringify({ name, grants }) });
  const revoke = ({ id }) => admin.request({ method: "DELETE", path: `/v1/tokens/${id}` });
  return { cluster, admin, makeToken, revoke };
}

const everythingIn = (page) =>
  page.evaluate(() => JSON.stringify([document.body.innerHTML, sessionStorage, localStorage, location.href, window.marker]));

scenario("session: its end clears all that the page had read, and the page stops asking", async (browser) => {
  const { cluster, admin, makeToken, revoke } = await startWithTokens(1);
  await admin.set("alpha/plan", "alpha's first");
  const first = await makeToken("first", [{ prefix: "alpha/", access: "write" }]);
  const { page, close } = await open(browser, cluster, "#/values?prefix=alpha/&name=alpha/plan");
  await signIn(page, first);
  await field(page).fill("alpha's second");
  await page.keyboard.press("Control+s");
  await page.getByText(/^Saved\./).waitFor();
  // The marker stands for the caches of all modules.
  await page.evaluate(() => (window.marker = "alpha"));
  await page.clock.install();
  await revoke(first);
  await tokenField(page).waitFor();
  await page.getByText("Your session has ended.").waitFor();
  // Only the tab's storage has the address, for the same person to come back to.
  const left = (await everythingIn(page)).replace(/\\"origin\\":\{.*?\}/, "");
  equal(/.{0,40}alpha.{0,40}/.exec(left)?.[0], undefined, "what is left");
  const asked = [];
  page.on("request", (request) => request.url().includes("/v1/") && asked.push(request.url()));
  await page.clock.runFor(30_000);
  equal(asked.join(), "", "requests while signed out");
  await signIn(page, await makeToken("second", [{ prefix: "beta/", access: "write" }]));
  good(!(await everythingIn(page)).includes("alpha"), "the next team sees nothing of the first");
  await close();
});

scenario("session: a draft returns only for the same name, and overwrites no newer version", async (browser) => {
  const { cluster, admin, makeToken, revoke } = await startWithTokens(1);
  await admin.set("a", "was-read");
  const { page, close } = await open(browser, cluster, "#/values?name=a");
  let token = await makeToken("ann");
  await signIn(page, token);
  const interrupt = async (text, next_name, meanwhile = () => {}) => {
    await field(page).fill(text);
    await revoke(token);
    await page.getByText("Your unsaved text returns").waitFor();
    good(!(await everythingIn(page)).includes("was-read"), "the stored value is gone");
    await meanwhile();
    token = await makeToken(next_name);
    await signIn(page, token);
  };
  await interrupt("typed-1", "ann");
  await until("the draft", async () => (await fieldText(page)) === "typed-1");
  await button(page, "Save").click();
  await page.getByText(/^Saved\./).waitFor();
  await interrupt("typed-2", "ann", () => admin.set("a", "newer"));
  await until("the draft", async () => (await fieldText(page)) === "typed-2");
  await button(page, "Save").click();
  await page.getByText("Your changes were not saved.").waitFor();
  await page.keyboard.press("Escape");
  await interrupt("typed-3", "ann", () => admin.set("a", "newer still"));
  await until("the draft", async () => (await fieldText(page)) === "typed-3");
  await panel(page).getByRole("button", { name: /^(Revert|Discard)/ }).first().click();
  await until("the current value", async () => (await fieldText(page)) === "newer still");
  await interrupt("typed-4", "bob");
  await row(page, "newer").click();
  equal(await fieldText(page), "newer still", "what somebody else sees");
  good(!(await everythingIn(page)).includes("typed-"), "the draft is gone");
  await close();
});

scenario("session: no draft goes to another team of the same name, or outlasts a sign-out", async (browser) => {
  const { cluster, admin, makeToken, revoke } = await startWithTokens(1);
  await admin.set("alpha/a", "1");
  const signInFor = async (page, prefix) => {
    const token = await makeToken("deploy", [{ prefix, access: "write" }]);
    await signIn(page, token);
    return token;
  };
  for (const name of ["alpha/a", ""]) {
    const { page, close } = await open(browser, cluster, `#/values?prefix=alpha/&name=${name}`);
    const token = await signInFor(page, "alpha/");
    await field(page).fill("alpha's secret");
    await revoke(token);
    await page.getByText("Your unsaved text returns").waitFor();
    const other = await signInFor(page, "beta/");
    good(!(await everythingIn(page)).includes("alpha"), `the other team has nothing of "${name}"`);
    await close();
    await revoke(other);
  }
  const { page, close } = await open(browser, cluster, "#/values?prefix=alpha/&name=alpha/a");
  await signInFor(page, "alpha/");
  await field(page).fill("alpha's secret");
  await page.locator(".account").click();
  await button(page, "Discard and sign out").click();
  await tokenField(page).waitFor();
  good(!(await everythingIn(page)).includes("alpha"), "a sign-out keeps nothing");
  await close();
});

scenario("session: the same person comes back to the same store and value", async (browser) => {
  const { cluster, admin, makeToken, revoke } = await startWithTokens(1);
  const headers = { "Content-Type": "application/json" };
  await admin.request({ method: "POST", path: "/v1/stores", headers, body: JSON.stringify({ name: "shop" }) });
  await connect(cluster.base, { token: cluster.token, store: "shop" }).set("a", "in the shop");
  const { page, close } = await open(browser, cluster, "#/values?store=shop&name=a");
  const token = await makeToken("ann", [{ access: "admin" }]);
  await signIn(page, token);
  await field(page).waitFor();
  await revoke(token);
  await page.getByText("Your session has ended.").waitFor();
  await signIn(page, await makeToken("ann", [{ access: "admin" }]));
  await field(page).waitFor();
  equal(await fieldText(page), "in the shop", "the open value");
  await close();
});

scenario("session: signing out works without the page's node, and a team signs in without a majority", async (browser) => {
  const { cluster, makeToken } = await startWithTokens(3);
  const team = await makeToken("team", [{ prefix: "app/", access: "write" }]);
  const { page, close } = await open(browser, cluster);
  await signIn(page, cluster);
  await page.locator(".card").nth(2).waitFor();
  await ask({ do: "kill", node: 1 });
  await page.locator(".account").click();
  await button(page, "Sign out").click();
  await page.getByText("You are signed out.").waitFor();
  equal(await page.locator(".card, .account").count(), 0, "what is still shown");
  // Nodes on one host share the cookie, which must not sign the browser in again.
  const other = await page.context().newPage();
  await other.goto(await page.getByRole("link").first().getAttribute("href"));
  await tokenField(other).waitFor();
  await ask({ do: "start", node: 1 });
  await tokenField(page).waitFor();
  await page.close();

  for (const node of [1, 3]) await ask({ do: "kill", node });
  await signIn(other, team);
  equal(await other.locator(".account").textContent(), "team", "who is signed in");
  const views = await other.locator("nav[aria-label=Views] a").allTextContents();
  equal(views.join(), "Cluster,Values,Locks,Events", "the views");
  await other.locator(".account").click();
  await button(other, "Sign out").click();
  await tokenField(other).waitFor();
  await close();
});

scenario("session: a token created despite Cancel can be revoked, and odd prefixes get a warning", async (browser) => {
  const { cluster, admin } = await startWithTokens(1);
  const { page, close } = await open(browser, cluster, "#/tokens");
  await signIn(page, cluster);
  await button(page, "Create token").click();
  await page.getByLabel("Name", { exact: true }).fill("unwanted");
  for (const [prefix, warning] of [["b/ ", "ends with a space"], ["/b/", "starts with a slash"], ["b//c/", "two slashes"]]) {
    await page.getByLabel("Prefix").fill(prefix);
    await page.getByText(warning).waitFor();
  }
  const held = new Promise((hold) => void page.route(/\/v1\/tokens/, hold, { times: 1 }));
  await button(page, "Create").click();
  const route = await held;
  await button(page, "Cancel").click();
  await page.getByText("The request was already sent.").waitFor();
  await route.continue();
  await button(page, "Revoke it").click();
  await page.getByText("Token revoked.").waitFor();
  const { tokens } = await admin.request({ method: "GET", path: "/v1/tokens" });
  equal(tokens.filter(({ name }) => name === "unwanted").length, 0, "unwanted tokens");
  await close();
});

scenario("session: a backup token downloads a backup, and confirms it", async (browser) => {
  const { cluster, admin, makeToken } = await startWithTokens(1);
  const { page, close } = await open(browser, cluster);
  await signIn(page, await makeToken("nightly", [{ access: "backup" }]));
  await button(page, "Download backup…").click();
  await page.evaluate(() => delete Window.prototype.showSaveFilePicker && delete window.showSaveFilePicker);
  await button(page, "Download").click();
  await button(page, "I have stored the file").click();
  await page.getByText("Backup confirmed.").waitFor();
  const readStores = () => admin.request({ method: "GET", path: "/v1/stores" });
  await until("the backup has an age", async () => typeof (await readStores()).stores[0].backup_age_seconds === "number");
  await close();
});
