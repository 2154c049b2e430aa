// Signing in, what a token allows, and tokens made and revoked on the page.
import { readFile } from "node:fs/promises";
import {
  ask,
  checkAccess,
  clusterOf,
  equal,
  good,
  longScenario,
  open,
  quickScenario,
  row,
  scenario,
  slowness,
  startCluster,
  until,
} from "./harness.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const field = (page) => page.getByLabel("Access token");
const connected = (page) => page.locator(".connection", { hasText: "Connected to node" }).waitFor();

async function request(base, method, path, token, body) {
  const headers = { ...(token ? { Authorization: `Bearer ${token}` } : {}), ...(body ? { "Content-Type": "application/json" } : {}) };
  return fetch(base + path, { method, headers, body: body && JSON.stringify(body) });
}

async function succeed(...what) {
  const response = await request(...what);
  if (!response.ok) throw new Error(`${what[1]} ${what[2]}: ${response.status} ${await response.text()}`);
  return response.json();
}

const put = ({ base, token }, name, value) => succeed(base, "PUT", `/v1/values/${name}`, token, { value });

/** Every node knows this token, or no longer. */
function untilKnown(cluster, token, known = true) {
  return until(`the token is ${known ? "" : "not "}known`, async () => {
    const answers = await Promise.all(Object.values(cluster.bases).map((base) => request(base, "GET", "/v1/cluster", token)));
    return answers.every(({ status }) => (status === 200) === known);
  });
}

async function startSecured(nodes = 1) {
  const cluster = await startCluster(nodes, true);
  await untilKnown(cluster, cluster.token);
  return cluster;
}

/** A token of its own, so that it can be revoked. */
async function makeToken(cluster, name, grants) {
  const made = await succeed(cluster.base, "POST", "/v1/tokens", cluster.token, { name, grants });
  await untilKnown(cluster, made.token);
  return made;
}

async function revoke(cluster, { id, token }) {
  await succeed(cluster.base, "DELETE", `/v1/tokens/${id}`, cluster.token);
  await untilKnown(cluster, token, false);
}

async function signIn(page, token) {
  await field(page).fill(token);
  await button(page, "Sign in").last().click();
}

/** Remembers every address that the page asks for, without the names of metrics, which begin like tokens. */
function watchAddresses(page) {
  const asked = [];
  page.on("request", (sent) => asked.push(sent.url().replace(/\?names=.*/, "")));
  page.on("websocket", (socket) => asked.push(socket.url()));
  return asked;
}

scenario("security: signing in lasts over a reload and for other tabs, until signing out", async (browser) => {
  const cluster = await startSecured();
  const { page, close } = await open(browser, cluster, "#/values");
  const asked = watchAddresses(page);
  await signIn(page, "no-token-at-all-0123456789-0123456789");
  await page.getByText("This token is wrong").waitFor();
  await signIn(page, cluster.token);
  await connected(page);
  await page.getByText("No values yet.").waitFor();
  await page.reload();
  await page.getByText("No values yet.").waitFor();
  const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, document.cookie, location.href]));
  good(!/cairn_/.test(stored), `kept by the page: ${stored}`);
  good(!asked.some((url) => /cairn_|bearer/i.test(url)), `asked for: ${asked.join(" ")}`);

  const other = await page.context().newPage();
  await other.goto(`${cluster.base}/`);
  await connected(other);
  await page.locator(".account").click();
  await page.getByText("Access: administrator").waitFor();
  await button(page, "Sign out").click();
  await field(page).waitFor();
  await field(other).waitFor();
  await other.reload();
  await field(other).waitFor();
  await close();
});

scenario("security: a team lands on its values, and what a token doesn't allow isn't offered", async (browser) => {
  const cluster = await startSecured();
  await put(cluster, "app/a", "1");
  await put(cluster, "flags/b", "2");
  const grants = [{ prefix: "app/", access: "write" }, { prefix: "flags/", access: "read" }];
  const { token } = await makeToken(cluster, "ci", grants);
  const { page, close } = await open(browser, cluster);
  await signIn(page, token);
  await row(page, "app/a").waitFor();
  equal(new URL(page.url()).hash, "#/values?prefix=app/", "the address");
  await page.getByRole("link", { name: "Events" }).click();
  await row(page, "created").getByTitle("app/a").waitFor();
  await page.getByRole("link", { name: "Cluster" }).click();
  await page.locator(".card").waitFor();
  for (const name of ["Add member…", "Take snapshot…", "Download backup…", "Remove…"]) equal(await button(page, name).count(), 0, name);
  for (const name of ["Clients", "Tokens"]) equal(await page.getByRole("link", { name }).count(), 0, `the ${name} view`);
  await page.getByRole("link", { name: "Values" }).click();
  await page.getByRole("link", { name: "flags/" }).click();
  await row(page, "flags/b").click();
  await page.getByText("Your token can't change this value.").waitFor();
  equal(await button(page, "Save").count(), 0, "saving");
  await button(page, "Close").click();
  equal(await button(page, "Create value").count(), 0, "creating");
  await page.getByRole("link", { name: "app/" }).click();
  await row(page, "app/a").click();
  await page.locator(".cm-content").fill("changed");
  await button(page, "Save").click();
  await page.getByText(/^Saved\. The index is now/).waitFor();
  equal((await succeed(cluster.base, "GET", "/v1/values/app/a", token)).value, "changed", "written");
  await close();
});

quickScenario("security: a token is created, shown once, and revoked", async (browser) => {
  const cluster = await startSecured();
  await put(cluster, "app/a", "1");
  const { page, close } = await open(browser, cluster, "#/tokens");
  await signIn(page, cluster.token);
  await connected(page);
  await page.keyboard.press("Control+k");
  await page.keyboard.type("create token\n");
  await page.getByLabel("Name", { exact: true }).fill("deploy");
  await page.keyboard.press("Enter");
  await page.getByText('Enter a prefix, select "All names"').waitFor();
  await page.getByRole("checkbox", { name: "All names" }).check();
  await page.getByLabel("Prefix").fill("app/");
  await page.getByLabel("Expires after").fill("90d");
  await page.keyboard.press("Enter");
  const token = await page.getByLabel("Token", { exact: true }).textContent();
  await untilKnown(cluster, token);
  equal((await request(cluster.base, "GET", "/v1/values/app/a", token)).status, 200, "reading");
  equal((await request(cluster.base, "PUT", "/v1/values/app/a", token, { value: "2" })).status, 403, "writing");
  await button(page, "Close").last().click();
  await page.getByText("You have not copied the token.").waitFor();
  await button(page, "Close").last().click();
  await row(page, "deploy").getByText(/^(89|90) d/).waitFor();
  equal((await page.content()).includes(token), false, "shown once");

  await row(page, "deploy").click();
  await button(page, "Revoke").click();
  await page.getByText("Token revoked.").waitFor();
  await row(page, "deploy").waitFor({ state: "detached" });
  await untilKnown(cluster, token, false);
  await row(page, "administrator").click();
  await button(page, "Revoke").click();
  await page.getByText("last permanent token").waitFor();
  await close();
});

scenario("security: a backup is downloaded with the token in a header", async (browser) => {
  const cluster = await startSecured();
  await put(cluster, "kept", "in the backup");
  const { page, close } = await open(browser, cluster);
  const asked = watchAddresses(page);
  await signIn(page, cluster.token);
  await button(page, "Download backup…").click();
  // A dialog of the system can't be answered here.
  await page.evaluate(() => delete Window.prototype.showSaveFilePicker && delete window.showSaveFilePicker);
  const downloading = page.waitForEvent("download");
  await button(page, "Download").click();
  const download = await downloading;
  good((await readFile(await download.path())).includes("in the backup"), "the value is in the file");
  await page.getByText(/^Saved \d/).waitFor();
  good(!asked.some((url) => /cairn_/.test(url)), `asked for: ${asked.join(" ")}`);
  await close();
});

scenario("security: without its own node the page works until the session ends", async (browser) => {
  const cluster = await startSecured(3);
  const made = await makeToken(cluster, "person", [{ access: "admin" }]);
  const { leader } = await (await request(cluster.base, "GET", "/v1/cluster", cluster.token)).json();
  const own = cluster.ids.find((id) => id !== leader);
  const rest = { ...cluster, bases: { ...cluster.bases }, base: cluster.bases[leader] };
  delete rest.bases[own];
  const { page, close } = await open(browser, { ...cluster, base: "about:blank#" });
  await page.clock.install();
  await page.goto(`${cluster.bases[own]}/#/values`);
  await signIn(page, made.token);
  await page.getByText("No values yet.").waitFor();
  const renewed = page.waitForResponse(/\/v1\/session/);
  await page.clock.fastForward("12:30");
  equal((await renewed).status(), 201, "a new session token");
  await ask({ do: "kill", node: own });
  await page.getByText(new RegExp(`Connected to node [^${own}]`)).waitFor();
  await page.clock.fastForward("12:30");
  await page.getByText(/Your session ends at .* does not respond/).waitFor();
  await put(rest, "still", "works");
  await row(page, "still").waitFor();
  await revoke(rest, made);
  await page.getByText(/the node that you opened this page from, does not respond. You can sign in/).waitFor();
  await ask({ do: "start", node: own });
  // It knows that the cookie isn't valid any more.
  await field(page).waitFor();
  await close();
});

longScenario("security: without a majority an access token still shows how the cluster is", async (browser) => {
  const cluster = await startSecured(3);
  for (const node of [2, 3]) await ask({ do: "kill", node });
  const { page, close } = await open(browser, cluster);
  await signIn(page, cluster.token);
  await page.getByText("Connected to node 1 · no leader").waitFor();
  const isSession = (response) => response.url().includes("/v1/session") && response.ok();
  const renewed = page.waitForResponse(isSession, { timeout: 60_000 * slowness });
  await ask({ do: "start", node: 2 });
  await renewed;
  await close();
});

scenario("security: the first token turns authentication on, and the page stays signed in", async (browser) => {
  const cluster = await startCluster();
  equal((await clusterOf(cluster.base)).members.length, 3, "no token needed");
  const { page, close } = await open(browser, cluster, "#/tokens");
  await button(page, "Create administrator token…").click();
  await button(page, "Create").click();
  await page.getByText("You are signed in with this token.").waitFor();
  const token = await page.getByLabel("Token", { exact: true }).textContent();
  await untilKnown(cluster, token);
  for (const base of Object.values(cluster.bases)) equal((await fetch(`${base}/v1/cluster`)).status, 401, "without a token");
  await button(page, "Copy token").click();
  await button(page, "Close").last().click();
  await row(page, "admin").waitFor();
  await connected(page);
  await close();
});

scenario("security: over TLS every member is spoken with", async (browser) => {
  const { bases, token } = await ask({ do: "secure_cluster" });
  const cluster = { bases, base: bases[1] };
  const { page, close } = await open(browser, cluster, "", { ignoreHTTPSErrors: true });
  await signIn(page, token);
  for (const id of Object.keys(bases)) {
    // Only the node itself can tell.
    await page.locator(`[aria-label="Node ${id}"] div`, { hasText: /^Uptime.*\d/ }).waitFor();
  }
  const [cookie] = await page.context().cookies(`${bases[1]}/v1/session`);
  good(cookie.secure && cookie.httpOnly && cookie.sameSite === "Strict", JSON.stringify(cookie));
  await page.getByRole("link", { name: "Values" }).click();
  await page.getByText("No values yet.").waitFor();
  await ask({ do: "kill", node: 1 });
  await page.getByText(/Connected to node [23] · ready/).waitFor();
  await button(page, "Create value").click();
  await page.getByLabel("Name", { exact: true }).fill("over-tls");
  await button(page, "Create").click();
  await row(page, "over-tls").waitFor();
  await close();
});

for (const [theme, width] of [["light", 1280], ["dark", 390]]) {
  (width === 390 ? scenario : longScenario)(`security: axe finds nothing (${theme}, ${width} pixels wide)`, async (browser) => {
    const cluster = await startSecured();
    const options = { colorScheme: theme, viewport: { width, height: 800 }, bypassCSP: true };
    const { page, close } = await open(browser, cluster, "#/tokens", options);
    await field(page).waitFor();
    await checkAccess(page, "sign in");
    await signIn(page, cluster.token);
    await page.locator(".virtual-row").first().waitFor();
    await checkAccess(page, "tokens");
    await button(page, "Create token").click();
    await checkAccess(page, "create a token");
    await page.getByLabel("Name", { exact: true }).fill("ci");
    await page.getByRole("checkbox", { name: "All names" }).check();
    await button(page, "Create").click();
    await page.getByText("Access: all names (read)").waitFor();
    await checkAccess(page, "the new token");
    await close();
  });
}

scenario("security: behind a proxy that changes Host, an allowed origin can write but not sign in", async () => {
  const origin = "https://cairn.example.com";
  const { bases, token } = await ask({ do: "cluster", nodes: 1, tokens: true, options: ["--allowed-origin", origin] });
  const headers = { Origin: origin, Authorization: `Bearer ${token}` };
  equal((await fetch(`${bases[1]}/v1/raw/a`, { method: "PUT", headers, body: "1" })).status, 201, "a write");
  equal((await fetch(`${bases[1]}/v1/session`, { method: "POST", headers })).status, 403, "signing in");
});
