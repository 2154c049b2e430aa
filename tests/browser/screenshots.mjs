// The pictures of the manual: a cluster with a few values and some load.
import { join } from "node:path";
import { field, fieldText, openBrowser, openPage, startCluster, until } from "./harness.mjs";

const wide = { width: 1280, height: 720 };

async function send(base, token, method, path, body) {
  const headers = { Authorization: `Bearer ${token}`, "Content-Type": "application/json" };
  const response = await fetch(base + path, { method, headers, body: JSON.stringify(body) });
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${await response.text()}`);
  return response.json();
}

/** Tokens of those who work with the cluster, by name. The one of these tests is gone then. */
async function createTokens({ base, bases, token }) {
  const [own] = (await send(base, token, "GET", "/v1/tokens")).tokens;
  const tokens = {};
  const create = async (name, grants, ttl) => {
    tokens[name] = (await send(base, token, "POST", "/v1/tokens", { name, grants, ttl })).token;
  };
  await create("ops", [{ access: "admin" }]);
  await create("web-team", [{ access: "write", prefix: "" }], "365d");
  await create("deploy", [{ prefix: "config/", access: "write" }], "90d");
  await until("the tokens everywhere", async () => {
    const answers = await Promise.all(Object.values(bases).map((each) => send(each, tokens.deploy, "GET", "/v1/cluster")));
    return answers.length > 0;
  });
  await send(base, tokens.ops, "DELETE", `/v1/tokens/${own.id}`);
  return tokens;
}

async function fill(write) {
  await write("deploy", "config/mail", JSON.stringify({ from: "shop@example.com", batch: 50 }));
  await write("deploy", "config/search", JSON.stringify({ shards: 12, timeout_ms: 250, synonyms: true }));
  await write("web-team", "config/banner", "Free shipping over 50 € until Sunday");
  await write("deploy", "config/limits", JSON.stringify({ uploads_mb: 20, requests_per_minute: 600 }));
  await write("deploy", "config/db/host", "db-1");
  await write("deploy", "config/db/replica", "db-2");
  await write("web-team", "config/gift-cards", "true");
  await write("web-team", "config/maintenance", "false");
  await write("web-team", "config/new-checkout", "25%");
  await write("deploy", "config/shipping.json", `${JSON.stringify({ carriers: ["post", "courier"], days: 3, timeout_ms: 2500 }, null, 2)}\n`);
  const settings = {
    "Cache/Enabled": "true",
    "Cache/Url": "redis://shop:not-a-real-one@cache-1:6379/0",
    "ConnectionStrings/Default": "Server=db-1;Database=shop;User Id=shop;Password=not-a-real-one",
    "Logging/LogLevel/Default": "Information",
    "Logging/LogLevel/Shop": "Debug",
    "Mail/From": "shop@example.com",
    "Mail/Smtp/Host": "mail-1",
    "Mail/Smtp/Password": "not-a-real-one",
    "Mail/Smtp/Port": "587",
    Region: "eu-west",
  };
  for (const [name, value] of Object.entries(settings)) await write("web-team", `shop/${name}`, value);
}

export async function takeScreenshots(directory) {
  const cluster = await startCluster(3, true, ["--cluster-name", "production"]);
  const tokens = await createTokens(cluster);
  const path = (name) => `/v1/values/${name}`;
  const write = (who, name, value) => send(cluster.base, tokens[who], "PUT", path(name), { value });
  await fill(write);
  const browser = await openBrowser();
  const shoot = async (name, hash, act, options = {}) => {
    if (!name.includes(process.env.FILTER)) return;
    const { page, context } = await openPage(browser, `${cluster.base}/${hash}`, [], { viewport: wide, ...options });
    await page.getByLabel("Access token").fill(tokens.ops);
    await page.keyboard.press("Enter");
    await page.locator(".account").waitFor();
    await act(page);
    // The times of changes arrive, and the mouse shows nothing.
    await page.mouse.move(0, 0);
    await page.waitForTimeout(1500);
    await page.screenshot({ path: join(directory, `${name}.png`) });
    await context.close();
    console.log(`PASS ${name}.png`);
  };

  await shoot("editor", "#/values?prefix=config/&name=config/shipping.json", async (page) => {
    await field(page).fill((await fieldText(page)).replace("2500", "250,"));
    await page.getByText("remove this comma").waitFor();
  });

  await shoot("values", "#/values?prefix=shop/", (page) => page.getByRole("button", { name: "Collapse shop/Logging/", exact: true }).click(), { viewport: { width: 1280, height: 600 } });

  const puts = { "config/db/host": "db-3", "config/limits": JSON.stringify({ uploads_mb: 20, requests_per_minute: 6 }) };
  const operations = [...Object.entries(puts).map(([name, value]) => ({ put: { name, value } })), { delete: { name: "config/db/replica" } }];
  await send(cluster.base, tokens.deploy, "POST", "/v1/txn", { operations });
  await write("web-team", "config/banner", "We are sorry: the shop is slow today");
  await shoot("events", "#/events?prefix=config/&since=10m", async (page) => {
    await page.getByText("3 changes at once").click();
    await page.getByRole("button", { name: "Undo…" }).waitFor();
  });
  await shoot("undo", "#/events?prefix=config/&since=10m", async (page) => {
    await page.getByText("3 changes at once").click();
    await page.getByRole("button", { name: "Undo…" }).click();
    await page.getByRole("button", { name: "Undo 3 changes" }).waitFor();
  });

  const staging = { "checkout/new-flow": "true", "db/password": "not-a-real-one", "db/pool": "40", "mail/batch": "50", "search/synonyms": "true", "search/timeout_ms": "250" };
  const production = { "checkout/legacy-cart": "true", "checkout/new-flow": "25%", "db/password": "nor-is-this", "db/pool": "20", "mail/batch": "50" };
  for (const [folder, values] of Object.entries({ staging, production })) {
    for (const [name, value] of Object.entries(values)) await write("web-team", `web/${folder}/${name}`, value);
  }
  await shoot("copy", "#/values?prefix=web/staging/", async (page) => {
    await page.getByRole("button", { name: "Actions for this list" }).click();
    await page.getByRole("menuitem", { name: "Copy to…" }).click();
    await page.getByLabel("Target folder").fill("web/production/");
    await page.keyboard.press("Enter");
    await page.getByLabel("Copy db/pool").check();
  });

  const { leader } = await send(cluster.base, tokens.ops, "GET", "/v1/cluster");
  const load = setInterval(() => void write("web-team", "flags/dark-launch", `${Math.ceil(Math.random() * 20)}%`).catch(() => {}), 20);
  await shoot("cluster", "", async (page) => {
    await page.locator(`.card.leads[aria-label="Node ${leader}"]`).waitFor();
    await page.waitForTimeout(45_000);
  }, { viewport: { width: 1280, height: 985 } });
  clearInterval(load);
  await browser.close();
  process.exit(0);
}
