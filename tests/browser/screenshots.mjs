// One picture of each view, for the documentation: a cluster in which several teams and programs have worked.
import { join } from "node:path";
import { ask, choose, openBrowser, openPage, panel, row, startCluster, until } from "./harness.mjs";

const checkout = {
  currency: "EUR",
  providers: ["adyen", "stripe"],
  retries: 3,
  timeout_ms: 2500,
  free_shipping_from: 50,
};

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
  await create("deploy", [{ prefix: "config/", access: "write" }, { prefix: "services/", access: "write" }], "90d");
  await create("checkout", [{ prefix: "config/checkout", access: "read" }, { prefix: "flags/", access: "read" }]);
  await create("grafana", [{ prefix: "", access: "read" }], "365d");
  await until("the tokens everywhere", async () => {
    const answers = await Promise.all(Object.values(bases).map((each) => send(each, tokens.grafana, "GET", "/v1/cluster")));
    return answers.length > 0;
  });
  await send(base, tokens.ops, "DELETE", `/v1/tokens/${own.id}`);
  return tokens;
}

async function fill(write, remove) {
  for (const service of ["api", "billing", "mail", "search", "web", "worker"]) {
    await write("deploy", `services/${service}/host`, `${service}.internal`);
    await write("deploy", `services/${service}/replicas`, service === "web" ? "6" : "2");
    await write("deploy", `services/${service}/version`, "2026.12.3");
  }
  await write("deploy", "config/checkout", JSON.stringify({ ...checkout, providers: ["adyen"], free_shipping_from: undefined }));
  await write("web-team", "config/checkout", JSON.stringify({ ...checkout, free_shipping_from: undefined }));
  await write("deploy", "config/checkout", JSON.stringify({ ...checkout, retries: 5 }));
  await write("ops", "config/checkout", JSON.stringify({ ...checkout, retries: 30, timeout_ms: 250 }));
  await write("web-team", "config/checkout", JSON.stringify(checkout));
  await write("deploy", "config/mail", JSON.stringify({ from: "shop@example.com", batch: 50 }));
  await write("deploy", "config/search", JSON.stringify({ shards: 12, timeout_ms: 250, synonyms: true }));
  await write("web-team", "config/banner", "Free shipping over 50 € until Sunday");
  await write("deploy", "config/limits", JSON.stringify({ uploads_mb: 20, requests_per_minute: 600 }));
  await write("ops", "flags/new-basket", "true");
  await write("ops", "flags/dark-launch", "5%");
  await write("web-team", "flags/dark-launch", "10%");
  await write("ops", "flags/old-search", "off");
  await remove("ops", "flags/old-search");
  await write("web-team", "leader/scheduler", "worker-7", { ttl: "15m" });
  await write("web-team", "locks/report-2031", "worker-2", { ttl: "1s" });
  await write("web-team", "motd", "Maintenance on Sunday, 06:00 to 07:00 UTC");
  await write("deploy", "config/db/host", "db-1");
  await write("deploy", "config/db/replica", "db-2");
  await write("web-team", "config/gift-cards", "true");
  await write("deploy", "config/shipping.json", `${JSON.stringify({ carriers: ["post", "courier"], days: 3, timeout_ms: 2500 }, null, 2)}\n`);
  await write("web-team", "staging/checkout", JSON.stringify({ currency: "EUR", retries: 3 }));
  await write("web-team", "staging/banner", "Free shipping");
  await write("web-team", "locks/nightly-report", "build-3 pid 4711", { ttl: "10m" });
  for (const number of [1, 2]) {
    const lease = `sessions/api-${number}`;
    await write("web-team", lease, `10.0.0.${number}`, { ttl: "15m" });
    await write("web-team", `registry/api/${number}`, `10.0.0.${number}:80`, { lease });
    await write("web-team", `registry/metrics/${number}`, `10.0.0.${number}:9100`, { lease });
  }
}

/** Of the editor, an import and the locks. */
async function shootChanges(shoot) {
  await shoot("editor", "#/values?prefix=config/&name=config/shipping.json", async (page) => {
    const text = page.locator("textarea");
    await text.fill((await text.inputValue()).replace("2500", "250,"));
    await page.getByText("remove this comma").waitFor();
  });
  await shoot("import", "#/values?prefix=staging/", async (page) => {
    await choose(page, "Actions for this list", "Import…");
    const lines = [
      { name: "prod/banner", value: "Free shipping" },
      { name: "prod/checkout", value: JSON.stringify({ currency: "EUR", retries: 5 }) },
      { name: "prod/sale", value: "true", ttl: "48h" },
      { name: "prod/worker", value: "10.0.0.9", lease: "sessions/worker-1" },
    ].map((line) => JSON.stringify(line));
    const file = { name: "prod.ndjson", mimeType: "text/plain", buffer: Buffer.from(lines.join("\n")) };
    await page.getByLabel("File to import").setInputFiles(file);
    await page.getByLabel("Replace values that differ").check();
    await page.getByRole("button", { name: "Import 2 values" }).waitFor();
  });
  await shoot("locks", "#/locks", async (page) => {
    await page.locator('.cell-name[title="sessions/api-1"]').click();
    await panel(page).getByRole("link", { name: "registry/metrics/1" }).waitFor();
  }, { viewport: { width: 1280, height: 560 } });
}

export async function takeScreenshots(directory) {
  const cluster = await startCluster(3, true);
  const tokens = await createTokens(cluster);
  const path = (name) => `/v1/values/${name}`;
  const write = (who, name, value, more = {}) => send(cluster.base, tokens[who], "PUT", path(name), { value, ...more });
  const remove = (who, name) => send(cluster.base, tokens[who], "DELETE", path(name));
  await fill(write, remove);
  const { applied_index } = await send(cluster.base, tokens.ops, "GET", "/v1/cluster");
  /** As if all this had taken days. */
  const spreadTimes = async (route) => {
    const response = await route.fetch();
    const { versions, ...rest } = await response.json();
    const timeOf = (index) => new Date(Date.now() - Math.max(0, applied_index + 15 - index) ** 2 * 7_000).toISOString();
    await route.fulfill({ response, json: { ...rest, versions: versions?.map((each) => ({ ...each, time: timeOf(each.index) })) } });
  };
  const browser = await openBrowser();
  const shoot = async (name, hash, act, options = {}) => {
    const { page, context } = await openPage(browser, `${cluster.base}/${hash}`, [], { viewport: wide, ...options });
    await page.route("**/v1/history/**", spreadTimes);
    await page.getByLabel("Access token").fill(tokens.ops);
    await page.keyboard.press("Enter");
    await page.locator(".account").waitFor();
    await act(page);
    // Times of earlier events arrive, and the mouse shows nothing.
    await page.mouse.move(0, 0);
    await page.waitForTimeout(1500);
    await page.screenshot({ path: join(directory, `${name}.png`) });
    await context.close();
    console.log(`PASS ${name}.png`);
  };

  const history = "#/values?prefix=config/&name=config/checkout";
  const showVersion = async (page) => {
    await panel(page).getByRole("button", { name: /^updated/ }).nth(1).click();
    await panel(page).getByLabel("Difference").waitFor();
  };
  await shoot("history", history, showVersion);
  await shoot("values", "#/values?prefix=config/", (page) => row(page, "config/search").waitFor());
  await shoot("find", "#/values", async (page) => {
    await row(page, "services/").waitFor();
    await page.keyboard.press("Control+k");
    await page.keyboard.type("web");
    await page.getByRole("option", { name: "services/web/host" }).waitFor();
  }, { colorScheme: "dark" });
  await shoot("conflict", history, async (page) => {
    await page.getByRole("button", { name: "Format JSON" }).click();
    const text = await page.locator("textarea").inputValue();
    await page.locator("textarea").fill(text.replace("EUR", "CHF"));
    await write("deploy", "config/checkout", JSON.stringify({ ...checkout, retries: 4, gift_cards: true }));
    await page.getByRole("button", { name: "Save", exact: true }).click();
    await page.locator(".sides").waitFor();
  });
  await shootChanges(shoot);
  const moves = Object.entries({ host: "db-2", port: "5433" }).map(([name, value]) => ({ put: { name: `config/db/${name}`, value } }));
  await send(cluster.base, tokens.deploy, "POST", "/v1/txn", { operations: [...moves, { delete: { name: "config/db/replica" } }] });
  await remove("ops", "flags/new-basket");
  await shoot("events", "#/events", (page) => row(page, "3 changes at once").click());
  await shoot("phone-dark", history, showVersion, { viewport: { width: 390, height: 800 }, colorScheme: "dark" });
  await shoot("tokens", "#/tokens", (page) => page.locator(".virtual-row").nth(4).waitFor(), {
    viewport: { width: 1280, height: 360 },
  });

  const { leader } = await send(cluster.base, tokens.ops, "GET", "/v1/cluster");
  const load = setInterval(() => void write("web-team", "flags/dark-launch", `${Math.ceil(Math.random() * 20)}%`).catch(() => {}), 20);
  await shoot("cluster", "", async (page) => {
    await page.locator(`.card.leads[aria-label="Node ${leader}"]`).waitFor();
    await page.waitForTimeout(45_000);
  }, { viewport: { width: 1280, height: 985 } });
  await shoot("trouble", "", async (page) => {
    await page.locator(".card.leads").waitFor();
    for (const node of cluster.ids.slice(1)) await ask({ do: "kill", node });
    await page.getByText(/writes per second .* fail/).waitFor();
  }, { viewport: { width: 1280, height: 520 } });
  clearInterval(load);
  await browser.close();
  process.exit(0);
}
