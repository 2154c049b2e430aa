// etcd's users: signing in with a password, rights for names and ranges, and the list for administrators.
import { ask, checkAccess, choose, equal, field, good, open, panel, row, scenario, toast, until } from "./harness.mjs";
import { load } from "./units.mjs";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const same = (actual, expected, what) => equal(JSON.stringify(actual), JSON.stringify(expected), what);

async function send(method, url, body, headers = {}) {
  const response = await fetch(url, { method, headers: { "Content-Type": "application/json", ...headers }, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return response.json();
}

/** An open node with the user `root`. `enable` turns the users on; later calls are then root's. */
async function startWithRoot() {
  const { bases, etcd_bases } = await ask({ do: "cluster", nodes: 1, etcd: true });
  const [base] = Object.values(bases);
  const headers = {};
  const api = (method, path, body) => send(method, base + path, body, headers);
  const auth = (path, body, more = {}) => send("POST", `${etcd_bases[0]}/v3/auth/${path}`, body, { ...headers, ...more });
  const permit = (name, permType, key, end = "", more = {}) => auth("role/grant", { name, perm: { permType, key: btoa(key), range_end: btoa(end) } }, more);
  const addUser = async (name, more) => {
    await auth("user/add", { name, password: `${name}-secret` }, more);
    await auth("role/add", { name }, more);
    await auth("user/grant", { user: name, role: name }, more);
  };
  const enable = async () => {
    await auth("enable", {});
    const { token } = await api("POST", "/v1/authenticate", { name: "root", password: "root-secret" });
    headers.Authorization = `Bearer ${token}`;
  };
  await addUser("root");
  return { bases, base, api, auth, permit, addUser, enable, put: (name, value, more) => api("PUT", `/v1/values/${name}`, { value, ...more }) };
}

async function submit(page, name, password = `${name}-secret`) {
  await page.getByLabel("User name").fill(name);
  await page.getByLabel("Password").fill(password);
  await page.keyboard.press("Enter");
}

async function openAs(browser, cluster, name, hash = "") {
  const opened = await open(browser, cluster, hash, { bypassCSP: true });
  await button(opened.page, "Use a password instead").click();
  await submit(opened.page, name);
  await button(opened.page, name).waitFor();
  return opened;
}

scenario("users: a grant covers names as on a node", async () => {
  const { grantsText, mayRead, mayReadName, mayWrite, mayWriteAll, mayWriteBelow, readablePrefixes } = await load("connection/rights.ts");
  const user = (...grants) => grants.map((grant) => ({ access: "write", of_user: true, ...grant }));
  const each = (may, grants, ...names) => names.filter((name) => may(grants, name));
  const range = user({ from: "b", to: "d/m" });
  same(each(mayWrite, range, "a", "b", "d", "d/l", "d/m"), ["b", "d", "d/l"], "names of a range");
  same(each(mayRead, range, "", "b", "c/", "d", "d/", "d/l", "d/m"), ["b", "c/", "d/l"], "prefixes of a range");
  same(each(mayWriteBelow, range, "", "a", "d/", "e"), ["", "d/"], "folders with something to write");
  const one = user({ name: "a/" });
  same([each(mayReadName, one, "", "a/", "a/b"), mayWriteAll(one, "a/"), readablePrefixes([...one, ...range])], [["a/"], false, []], "one name");
  same(each(mayWrite, user({ from: "\uffff", to_base64: "/w==" }), "z", "😀", "\udcfe", "\udcff"), ["😀", "\udcfe"], "the order of bytes");
  for (const grants of [[], user({ prefix: "", access: "write_only" })]) same([mayReadName(grants, "a"), mayWriteBelow(grants, "")], [false, false], "nothing");
  const lease_readers = [user({ prefix: "" }), user({ prefix: "." }), user({ from: "!" }), [{ access: "read", prefix: "." }]];
  same(lease_readers.map((grants) => mayReadName(grants, ".etcd-leases/1")), [true, false, false, true], "etcd's leases");
  equal(grantsText(user({ from: "", to: "b" }, { from: "c", access: "read" })), "names before b (read and write), names from c on (read)", "in words");
});

scenario("users: sign in with a password, until it changes", async (browser) => {
  const cluster = await startWithRoot();
  await cluster.addUser("alice");
  await cluster.enable();
  const { page, close } = await open(browser, cluster, "", { bypassCSP: true });
  await page.getByLabel("Access token").waitFor();
  await button(page, "Use a password instead").click();
  same(await page.locator("form input").evaluateAll((all) => all.map((input) => input.autocomplete)), ["username", "current-password", "off"], "for password managers");
  await submit(page, "alice", "wrong");
  await page.getByText("The user name, the password or the store is wrong.").waitFor();
  await checkAccess(page, "the form");
  await page.route("**/v1/authenticate*", (route) => route.fulfill({ status: 429, headers: { "Retry-After": "5" }, json: {} }), { times: 1 });
  await submit(page, "alice");
  await page.getByText("Try again in 5 seconds.").waitFor();
  await submit(page, "alice");
  await page.getByText("Your account can't read any values.").waitFor();
  const kept = JSON.stringify([await page.context().storageState(), await page.evaluate(() => ({ ...sessionStorage })), page.url(), await page.content()]);
  good(!kept.includes("alice-secret"), "the password is kept");
  await page.reload();
  await button(page, "alice").waitFor();
  await cluster.auth("user/changepw", { name: "alice", password: "new-secret" });
  await page.getByText("Your session has ended.").waitFor();
  await button(page, "Use a password instead").click();
  await submit(page, "alice", "new-secret");
  await button(page, "alice").waitFor();
  await close();
});

scenario("users: a user of another store names it", async (browser) => {
  const cluster = await startWithRoot();
  await cluster.enable();
  await cluster.api("POST", "/v1/stores", { name: "shop" });
  const { token } = await cluster.api("POST", "/v1/tokens?store=shop", { name: "ops", grants: [{ access: "admin" }] });
  const in_shop = { Authorization: `Bearer ${token}` };
  for (const name of ["root", "bob"]) await cluster.addUser(name, in_shop);
  await cluster.permit("bob", "READ", "cart/", "cart0", in_shop);
  await cluster.auth("enable", {}, in_shop);
  await cluster.put("cart/apples?store=shop", "3");
  const { page, close } = await open(browser, cluster);
  await button(page, "Use a password instead").click();
  await submit(page, "bob");
  await page.getByText("or the store is wrong.").waitFor();
  await page.getByLabel("Store of the user").fill("shop");
  await submit(page, "bob");
  await row(page, "apples").waitFor();
  good(page.url().includes("store=shop"), "the address names the store");
  await close();
});

scenario("users: single names and ranges can be opened and edited", async (browser) => {
  const cluster = await startWithRoot();
  await cluster.addUser("alice");
  await cluster.permit("alice", "READWRITE", "app/color");
  await cluster.permit("alice", "READWRITE", "jobs/a", "jobs/m");
  await cluster.permit("alice", "WRITE", "inbox/", "inbox0");
  await cluster.put("app/color", "blue");
  await cluster.permit("alice", "READWRITE", "heartbeat");
  await cluster.permit("alice", "READWRITE", "new");
  await cluster.put("heartbeat", "alive", { ttl: "1h" });
  await cluster.put("jobs/build", "waiting");
  await cluster.enable();
  const { page, close } = await openAs(browser, cluster, "alice");
  const refused = [];
  page.on("response", (response) => response.status() === 403 && refused.push(response.url()));
  await page.getByText("names from jobs/a to before jobs/m (read and write)").waitFor();
  equal(await page.getByText("inbox/").count(), 0, "names that can only be written");
  await page.getByRole("link", { name: "the name app/color" }).click();
  await field(panel(page, "app/color")).fill("green");
  await page.keyboard.press("Control+s");
  await until("the value is saved", async () => (await cluster.api("GET", "/v1/values/app/color")).value === "green");
  await checkAccess(page, "names and ranges");
  await button(toast(page), "Undo").click();
  await until("the save is undone", async () => (await cluster.api("GET", "/v1/values/app/color")).value === "blue");
  await page.getByRole("link", { name: "the name heartbeat" }).click();
  await panel(page, "heartbeat").getByText("expires in 59 min").waitFor();
  await page.getByRole("link", { name: "the name new" }).click();
  await field(panel(page, "new")).fill("first");
  await button(page, "Create").click();
  await toast(page).getByText("Value created.").waitFor();
  await button(toast(page), "Undo").click();
  await toast(page).getByText("Undid 1 change").waitFor();
  await button(toast(page), "Undo").click();
  await until("the undo is undone", () => cluster.api("GET", "/v1/values/new"));
  await page.getByRole("dialog").waitFor({ state: "detached" });
  same(refused, [], "refused requests");
  await choose(page, "Actions for this value", "Delete…");
  await page.getByText("Your account can't list them.").waitFor();
  await button(page.getByRole("dialog"), "Delete").click();
  await page.getByRole("dialog").waitFor({ state: "detached" });
  await button(toast(page), "Undo").click();
  await until("the deletion is undone", () => cluster.api("GET", "/v1/values/new"));
  await page.getByLabel("Name or prefix").fill("jobs/z");
  good(await button(page, "Open value").isDisabled(), "a name outside the range can be opened");
  await page.getByLabel("Name or prefix").fill("jobs/build");
  await button(page, "Open value").click();
  await field(panel(page, "jobs/build")).getByText("waiting").waitFor();
  await page.getByLabel("Name or prefix").fill("jobs/b");
  await button(page, "List prefix").click();
  await row(page, "waiting").waitFor();
  await close();
});

scenario("users: the page follows changes of rights, and stays signed in", async (browser) => {
  const cluster = await startWithRoot();
  await cluster.addUser("alice");
  await cluster.permit("alice", "READWRITE", "app/", "app0");
  await cluster.put("app/color", "blue");
  await cluster.enable();
  const { page, close } = await openAs(browser, cluster, "alice");
  await row(page, "color").click();
  await field(page).fill("a draft");
  await cluster.auth("user/revoke", { name: "alice", role: "alice" });
  await page.getByText("Your account can't read any values.").waitFor();
  await panel(page).getByText("Your account can't read this value.").waitFor();
  equal(await button(page, "Sign in").count(), 0, "requests to sign in");
  await cluster.auth("user/grant", { user: "alice", role: "alice" });
  await row(page, "color").waitFor();
  await button(page, "Save").click();
  await row(page, "a draft").waitFor();
  await close();
});

scenario("users: administrators see users and roles beside the tokens", async (browser) => {
  const cluster = await startWithRoot();
  await cluster.addUser("alice");
  await cluster.permit("alice", "READ", "a", "c");
  await cluster.permit("alice", "WRITE", "inbox");
  const { page, close } = await open(browser, cluster, "#/tokens", { bypassCSP: true });
  await page.getByText("Authentication is off").waitFor();
  await button(page, "Users").click();
  await page.getByText("2 users · users can't sign in until").waitFor();
  await cluster.enable();
  await button(page, "Use a password instead").click();
  await submit(page, "root");
  await button(page, "Users").click();
  await page.getByText("2 users · users are enabled · manage them with etcdctl").waitFor();
  await checkAccess(page, "the users");
  await button(page, "Roles").click();
  await row(page, "names from a to before c (read), the name inbox (write only, in the etcd API)").waitFor();
  await button(page, "Tokens").click();
  await page.getByText("No tokens yet. Authentication is on").waitFor();

  const users = Array.from({ length: 10_000 }, (_, i) => ({ name: `user-${i}`, roles: [], has_password: false }));
  await page.route("**/v1/users*", (route) => route.fulfill({ json: { enabled: true, users, roles: [] } }));
  await button(page, "Users").click();
  await button(page, "Refresh").click();
  await row(page, "user-0").waitFor();
  good((await page.locator(".virtual-row").count()) < 100, "all users are drawn");
  equal(await page.locator("main").evaluate((main) => main.scrollHeight - main.clientHeight), 0, "overflow of the view");
  await page.getByLabel("Search", { exact: true }).fill("9999");
  await row(page, "user-9999").click();
  await page.getByRole("dialog").getByText("none · no password").waitFor();

  for (const answer of [{ status: 404, json: {} }, { json: { enabled: false, users: [], roles: [] } }]) {
    await page.route("**/v1/users*", (route) => route.fulfill(answer));
    await Promise.all([page.waitForResponse("**/v1/users*"), page.reload()]);
    await page.getByText("0 tokens").waitFor();
    equal(await button(page, "Users").count(), 0, "buttons for users");
  }
  await close();
});
