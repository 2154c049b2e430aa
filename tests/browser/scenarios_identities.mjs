// Editing tokens, tokens that are bound to claims, and signing in at a real identity provider.
import { readFile } from "node:fs/promises";
import { connect } from "cairn-client";
import { ask, checkAccess, equal, field, fieldText, good, MissingTool, openPage, row, scenario } from "./harness.mjs";
import { toast, until } from "./harness.mjs";

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const dialog = (page) => page.getByRole("dialog");
const same = (actual, expected, what) => equal(JSON.stringify(actual), JSON.stringify(expected), what);
const ana = "company:ana@example.com";
const for_ops = { name: "ops", issuer: "company", claims: { groups: "ops" }, grants: [{ prefix: "app/", access: "write" }] };

async function begin(browser, has_provider) {
  const { bases, token, provider } = await ask({ do: "cluster", nodes: 1, tokens: true, provider: has_provider });
  const [base] = Object.values(bases);
  const client = (store) => connect(base, { token, store });
  const headers = { "Content-Type": "application/json" };
  const api = (method, path, body, store) => client(store).request({ method, path, headers, body: JSON.stringify(body) });
  const listed = async (name, store) =>
    (await api("GET", "/v1/tokens", undefined, store)).tokens.find((each) => each.name === name);
  const visit = async (url, options = { bypassCSP: true }) => {
    const { page, faults } = await openPage(browser, url, [base, provider.url, new URL(url).origin], options);
    return { page, check: () => equal(faults.join("\n"), "", "faults of the page") };
  };
  const visitWith = async (secret, hash) => {
    const opened = await visit(`${base}/${hash}`);
    await opened.page.getByLabel("Access token").fill(secret);
    await opened.page.keyboard.press("Enter");
    await opened.page.locator(".account").waitFor();
    return opened;
  };
  if (has_provider) {
    await until(
      "the node knows the provider",
      async () => (await (await fetch(`${base}/v1/issuers`)).json()).issuers[0].authorization_endpoint,
    );
  }
  return { base, token, provider, client, api, listed, visit, visitWith };
}

async function atProvider(page, email, action = "Sign in") {
  await button(page, "Sign in with company").click();
  await page.getByLabel("Email").fill(email);
  await button(page, action).click();
}

async function save(page, text) {
  await field(page).fill(text);
  await button(page, "Save").click();
}

scenario("identities: Edit changes a token, but only over what it has shown", async (browser) => {
  const { token, api, listed, visitWith } = await begin(browser, false);
  const grants = [{ prefix: "app/", access: "write", max_bytes: 1_234_567 }];
  const { id } = await api("POST", "/v1/tokens", { name: "web", grants, ttl: "1h" });
  const { page, check } = await visitWith(token, "#/tokens");
  const edit = async () => {
    await row(page, "web").click();
    await button(page, "Edit…").click();
  };
  const saved = async () => {
    const reloaded = page.waitForResponse((each) => each.request().method() === "GET" && each.url().includes("/v1/tokens"));
    await button(page, "Save").click();
    await reloaded;
    await dialog(page).waitFor({ state: "detached" });
    return listed("web");
  };
  await edit();
  await button(page, "Add prefix").click();
  await page.getByPlaceholder("such as app/").last().fill("flags/");
  await checkAccess(page, "the form");
  await api("PATCH", `/v1/tokens/${id}`, { grants: [{ prefix: "theirs/", access: "read" }] });
  await button(page, "Save").click();
  await dialog(page).getByText("The token has changed since").waitFor();
  await dialog(page).getByText("theirs/ (read)").waitFor();
  equal((await listed("web")).revision, 1, "the revision after a conflict");
  const first = await saved();
  same(
    first.grants.map(({ prefix, max_bytes }) => [prefix, max_bytes]),
    [
      ["app/", 1_234_567],
      ["flags/", null],
    ],
    "the grants",
  );
  good(first.expire, "the expiry is kept");
  await row(page, "flags/").waitFor();
  await edit();
  await page.getByLabel("Size limit").fill("2MiB");
  await page.getByLabel("Expiry").selectOption("never");
  const second = await saved();
  same([second.grants[0].max_bytes, second.expire], [2 ** 21, undefined], "the limit and the expiry");
  await row(page, "2.0 MiB").waitFor();
  await edit();
  await page.getByLabel("Expiry").selectOption("after");
  await page.getByLabel("Expires after").fill("2h");
  good(Date.parse((await saved()).expire) > Date.parse(first.expire), "the new TTL");
  check();
});

scenario("identities: an open page follows its token's grants, and keeps its draft", async (browser) => {
  const { client, api, visitWith } = await begin(browser, false);
  await client().set("app/a", "1");
  const made = await api("POST", "/v1/tokens", { name: "web", grants: [{ prefix: "app/", access: "read" }] });
  const grant = (...prefixes) =>
    api("PATCH", `/v1/tokens/${made.id}`, { grants: prefixes.map((prefix) => ({ prefix, access: "write" })) });
  const { page, check } = await visitWith(made.token, "#/values?prefix=app/&name=app/a");
  await page.getByText(/^Your token can/).waitFor();
  await grant("app/");
  await page.getByText(/^Your token can/).waitFor({ state: "detached" });
  await field(page).fill("draft");
  await page.evaluate(() => (window.marker = "kept"));
  // A second tab passes on a new session, whose grants this tab hasn't polled yet.
  await grant("app/", "more/");
  await (await page.context().newPage()).goto(page.url());
  await page.locator(".account").click();
  await dialog(page).getByText("more/ (read and write)").waitFor();
  same([await page.evaluate(() => window.marker), await fieldText(page)], ["kept", "draft"], "the page and its draft");
  check();
});

scenario("identities: a cluster administrator finds a lost write in another store", async (browser) => {
  const { token, client, api, visitWith } = await begin(browser, false);
  await api("POST", "/v1/stores", { name: "shop" });
  await client("shop").set("a", "old");
  const { page, check } = await visitWith(token, "#/values?store=shop&name=a");
  await field(page).waitFor();
  await page.route(/\/v1\/(values\/|txn)/, async (route) => {
    if (route.request().method() === "GET" || route.request().postDataJSON().dry_run) return route.continue();
    await route.fetch();
    return route.fulfill({ status: 400, json: { detail: "Lost.", outcome: "unknown" } });
  });
  await save(page, "new");
  await button(toast(page), "Undo").click();
  await dialog(page)
    .getByText(/by cluster:\S+ matches it/)
    .waitFor();
  check();
});

scenario("identities: a person signs in through a token that is bound to claims", async (browser) => {
  const { base, token, provider, client, listed, visit, visitWith } = await begin(browser, true);
  await client().set("app/a", "old");
  const { page: admin, check: checkAdmin } = await visitWith(token, "#/tokens");
  await button(admin, "Create token").click();
  await admin.getByLabel("Name", { exact: true }).fill("ops");
  await admin.getByLabel("Used by").selectOption("company");
  await admin.getByPlaceholder("such as app/").fill("app/");
  await dialog(admin)
    .getByLabel(/^Access/)
    .selectOption("write");
  await admin.getByPlaceholder("such as groups").fill("groups");
  await button(admin, "Create").click();
  await admin.getByText("Enter a name and a value for each claim.").waitFor();
  await admin.getByPlaceholder("such as ops").fill("ops");
  await checkAccess(admin, "the form");
  await button(admin, "Create").click();
  await admin.getByText("This token has no secret.").waitFor();
  await admin.keyboard.press("Escape");
  await row(admin, "company with groups=ops").waitFor();

  const { page, check } = await visit(`${base}/#/values?prefix=app/&name=app/a`, {});
  const redeeming = page.waitForRequest(/\/v1\/authenticate/).then((request) => [request.postDataJSON().code, page.url()]);
  await atProvider(page, "ana@example.com");
  const [code, address] = await redeeming;
  good(!address.includes(code), "the code is still in the address");
  await save(page, "new");
  await page.getByText(/^Saved\./).waitFor();
  await page.getByRole("link", { name: "Events" }).click();
  await row(page, ana).waitFor();
  const readLog = () => readFile(provider.access_log, "utf8");
  await until("the access log has the sign-in", async () => (await readLog()).includes("/v1/authenticate"));
  good(!(await readLog()).includes(code), "the access log has the code");

  await button(admin, "Refresh").click();
  await admin.getByLabel("Search", { exact: true }).fill("sign-in");
  await row(admin, ana).click();
  await dialog(admin).getByText("ops", { exact: true }).waitFor();
  equal(await button(admin, "Edit…").count(), 0, "Edit for a sign-in");
  await button(admin, "Revoke").click();
  await page.getByText("Your session has ended.").waitFor();
  // The provider still knows the person.
  await button(page, "Sign in with company").click();
  await button(page, ana).waitFor();
  await page.reload();
  await button(page, ana).click();
  await button(page, "Sign out").click();
  await page.getByText("You are signed out.").waitFor();
  equal(await listed(ana), undefined, "the sign-in after signing out");
  check();
  checkAdmin();
});

scenario("identities: a sign-in returns to its store and address below a proxy's path", async (browser) => {
  const { base, client, api, listed, visit } = await begin(browser, true);
  const { origin } = await ask({ do: "proxy", paths: { "/cairn/": base } });
  if (!origin) throw new MissingTool("nginx is not installed");
  await api("POST", "/v1/stores", { name: "shop" });
  await api("POST", "/v1/tokens", for_ops, "shop");
  await client("shop").set("app/a", "in the shop");
  const { page, check } = await visit(`${origin}/cairn/#/values?store=shop&prefix=app/&name=app/a`, {});
  await atProvider(page, "ana@example.com");
  await until("the value", async () => (await fieldText(page)) === "in the shop");
  good(page.url().startsWith(`${origin}/cairn/#/values?store=shop`), page.url());
  await button(page, ana).click();
  await button(page, "Sign out").click();
  await page.getByText("You are signed out.").waitFor();
  equal(await listed(ana, "shop"), undefined, "the sign-in after signing out");
  await page.getByLabel("Store", { exact: true }).fill("shop");
  await button(page, "Sign in with company").click();
  await row(page, "in the shop").waitFor();
  check();
});

scenario("identities: a refused, foreign or unrequested response signs nobody in", async (browser) => {
  const { base, provider, api, visit } = await begin(browser, true);
  await api("POST", "/v1/tokens", for_ops);
  const { page, check } = await visit(`${base}/#/locks`);
  let redeemed = 0;
  page.on("request", (request) => (redeemed += Number(request.url().includes("/v1/authenticate"))));
  const shows = async (text) => {
    await page.getByText(text).waitFor();
    equal(new URL(page.url()).search, "", "the query");
  };
  const respondWith = async (query) => {
    const leaving = page.waitForRequest((request) => request.url().startsWith(provider.url));
    await button(page, "Sign in with company").click();
    const state = new URL((await leaving).url()).searchParams.get("state");
    await page.getByLabel("Email").waitFor();
    await page.goto(`${base}/?${new URLSearchParams({ state, ...query })}`);
  };
  await atProvider(page, "", "Cancel");
  await shows("company refused the sign-in: access_denied");
  equal(page.url(), `${base}/#/locks`, "the address");
  await checkAccess(page, "the sign-in page");
  await respondWith({ error: "server_error", error_description: "<b>bold</b>" });
  await shows("server_error: <b>bold</b>");
  await respondWith({ code: "x", state: "other" });
  await shows("was not started in this tab");
  await respondWith({ code: "x", iss: base });
  await shows("The response is not from company.");
  equal(redeemed, 0, "redeemed codes");
  await atProvider(page, "bob@example.com");
  await shows(/^The sign-in failed\. .*match/);
  check();
});
