// The editor and the content of values: checks, the switch, differences, files and images; and what it says when it can't
// read or save.
import { readFile } from "node:fs/promises";
import { deflateSync } from "node:zlib";
import {
  ask,
  checkAccess,
  choose,
  equal,
  field,
  fieldText,
  good,
  longScenario,
  open,
  panel,
  put,
  scenario,
  startCluster,
  until,
} from "./harness.mjs";
import { load, same } from "./units.mjs";

const button = (page, name) => page.getByRole("button", { name, exact: true });
const verdict = (page, text) => page.locator(".verdict", { hasText: text }).waitFor();
const saved = (page) => verdict(page, /^Saved\. The index is now/);
const question = (page, name) => page.getByRole("dialog", { name });
const stored = async ({ base }, name) => Buffer.from(await (await fetch(`${base}/v1/raw/${name}`)).arrayBuffer());
const utf16 = (text) => Buffer.from(`\ufeff${text}`, "utf16le");
const upload = (page, name, buffer) => page.locator(".editor [type=file]").setInputFiles({ name, mimeType: "text/html", buffer });

async function store({ base }, name, body) {
  good((await fetch(`${base}/v1/raw/${name}`, { method: "PUT", body })).ok, `${name} is written`);
}

async function show(page, name) {
  await page.evaluate((hash) => (location.hash = hash), `#/values?name=${encodeURIComponent(name)}`);
  await panel(page, name).locator(".editor").waitFor();
}

async function create(page, name) {
  await button(page, "Create value").first().click();
  await panel(page, "Create value").getByLabel("Name", { exact: true }).fill(name);
}

/** One red pixel, in a file that may claim more. */
function png(width = 1, height = 1) {
  const chunk = (type, data) => {
    const whole = Buffer.concat([Buffer.alloc(4), Buffer.from(type), data, Buffer.alloc(4)]);
    let crc = ~0;
    for (const byte of whole.subarray(4, -4)) {
      crc ^= byte;
      for (let bit = 0; bit < 8; bit += 1) crc = (crc >>> 1) ^ (crc & 1 ? 0xedb88320 : 0);
    }
    whole.writeUInt32BE(data.length);
    whole.writeInt32BE(~crc, whole.length - 4);
    return whole;
  };
  const header = Buffer.from([0, 0, 0, 0, 0, 0, 0, 0, 8, 2, 0, 0, 0]);
  header.writeUInt32BE(width, 0);
  header.writeUInt32BE(height, 4);
  const pixels = deflateSync(Buffer.from([0, 255, 0, 0]));
  const signature = Buffer.from("89504e470d0a1a0a", "hex");
  return Buffer.concat([signature, chunk("IHDR", header), chunk("IDAT", pixels), chunk("IEND", Buffer.alloc(0))]);
}

/** The same numbers in every run. */
function randomBelow() {
  let state = 1;
  return (limit) => (state = (state * 48271) % 0x7fffffff) % limit;
}

scenario("unit: editing keeps encodings and line ends", async () => {
  const { bytesOfDraft, draftOf, formatNote, hex_bytes_max, sameBytes } = await load("editor/value_text.ts");
  const typed = (value, text) => bytesOfDraft({ ...draftOf(value), text });
  equal(typed("one\r\ntwo\r\n", "one\n2\n3\n"), "one\r\n2\r\n3\r\n", "CR LF");
  equal(typed("one\rtwo", "one\n2\n"), "one\r2\r", "CR");
  equal(typed("a\r\nb\nc\r\nd\re", "a\nB\nc\nnew\nd\ne"), "a\r\nB\nc\r\nnew\r\nd\re", "mixed");
  equal(typed("a\r\nb\nc\r\n", "b\nc\n"), "b\nc\r\n", "mixed, a line less");
  equal(typed("\ufeffold", "new"), "\ufeffnew", "byte order mark");
  good(sameBytes(typed(new Uint8Array(utf16("a\r\n")), "😀\n"), utf16("😀\r\n")), "UTF-16LE");
  good(sameBytes(typed(new Uint8Array(utf16("a").swap16()), "b"), utf16("b").swap16()), "UTF-16BE");
  const lines = Array.from({ length: 3000 }, (_, i) => `${i}${i % 3 ? "\n" : "\r\n"}`).join("");
  equal(typed(lines, `top\n${lines.replace(/\r/g, "")}end`), `top\r\n${lines}end`, "too many lines to compare");
  const note = (value) => formatNote(draftOf(value), value);
  equal(note(new Uint8Array([0x63, 0xe9])), "Shown as hex because it is not UTF-8 text.", "Latin-1");
  equal(note("a\0b\0"), "Shown as hex because it contains NUL bytes.", "UTF-16 without a mark");
  equal(draftOf(new Uint8Array(hex_bytes_max + 1).fill(0x80)).format, "large", "too long for digits");
  const below = randomBelow();
  const pieces = [[10], [13], [13, 10], [97], [0], [0xff, 0xfe], [0xfe, 0xff], [0xef, 0xbb, 0xbf], [0xd8], [0xc3, 0xa9]];
  for (let round = 0; round < 5000; round += 1) {
    const bytes = new Uint8Array(Array.from({ length: below(7) }, () => pieces[below(pieces.length)]).flat());
    good(sameBytes(bytesOfDraft(draftOf(bytes)), bytes), `${bytes} comes back`);
  }
});

scenario("unit: editing knows what a text is meant to be, and where it is wrong", async () => {
  const { checkContent, flipped, jsonFault } = await load("editor/content_check.ts", "editor/content_kind.ts", "base/json_text.ts");
  same(["true", "False\n", "TRUE"].map(flipped), ["false", "True\n", "FALSE"], "flipped");
  const laughs = Array.from({ length: 30 }, (_, i) => `a${i + 1}: &a${i + 1} [${Array(9).fill(`*a${i}`)}]`).join("\n");
  const cases = [
    ["a.json", "", '{"a":1,}', "Not valid JSON at line 1, column 7: remove this comma."],
    ["A.JSON", "", '{\n"😀":1 "b":2}', "Not valid JSON at line 2, column 7: expected a comma or }, not \"."],
    ["a.json", "", '["C:\\dir"]', "Not valid JSON at line 1, column 5: write a backslash as \\\\."],
    ["a.json", "", '{"a":"b\n}', "Not valid JSON at line 1, column 6: this string has no closing quote."],
    ["a.json", "", "[1, // one\n2 /* two", "Not valid JSON at line 2, column 3: this comment has no closing */."],
    ["a.json", "", "", "Not valid JSON at line 1, column 1: expected a value."],
    ["a.json", "", "[".repeat(100_000), "Not valid JSON at line 1, column 100001: expected a value."],
    ["a", "[1]", "NaN", "Not valid JSON at line 1, column 1: expected a value, not NaN."],
    ["a", "[1]", "[\u00a01]", "Not valid JSON at line 1, column 2: expected a value, not U+00A0."],
    ["a", "", "{a:1}", "Not valid JSON at line 1, column 2: expected a key in double quotes, not a."],
    ["a", "text", '{"a":1}', "Valid JSON"],
    ["a", '{"a":1}\n{"a":2}', '{"a":1}\n{"a":3}', ""],
    ["a.jsonc", "{}", "{} // none", ""],
    ...["[db]\nport=1", "[[db]]\n", "{{ name }}", "[2024-01-01] up", "[::1]:80"].map((text) => ["a", "", text, ""]),
    ["a", "false\n", "ture\n", "This value was false. Now it is not true, false or a percentage."],
    ["a", "false\n", "true", ""],
    ["a.json", "", null, "This value is meant to be text, but these bytes are not UTF-8."],
    ["a", "text", null, ""],
    ["a.toml", "", "a = 9223372036854775807\nb = 'C:\\'\nc = [07:32:00, -inf, {d.e = 0xff}]\n[[constructor]]\n", "Valid TOML"],
    ["a.toml", "", "a = 1\na = 2", /^Not valid TOML at line 2, column 1/],
    ["a.toml", "", `a = ${"[".repeat(50_000)}`, /^Not valid TOML/],
    ["a.yml", "", "a: !Ref b\n---\n- !!binary x\n- &x {}\n- {<<: *x, <<: *x}\n", "Valid YAML"],
    ["a.yaml", "", `a0: &a0 x\n${laughs}`, "Valid YAML"],
    ["a.yaml", "", "a: 1\n---\nb: 1\nb: 2", "Not valid YAML at line 4, column 1: this key occurs twice."],
    ["a.yaml", "", "a: *.example.com", /^Not valid YAML at line 1, column 4: this alias has no anchor/],
    ["a.yaml", "", "a:\n\tb: 1", /^Not valid YAML at line 2, column 1: Tabs/],
    ["a.yaml", "", "a: 1\nb:\u00a02\nc: 3", /^Not valid YAML at line 2.*no-break space/],
    ["a.yaml", "", "[".repeat(5000), /^Not valid YAML/],
    ["a", "a: 1\nb: 2\n", "a: 1\n b: 2\n", /^Not valid YAML at line 1/],
    ["a", "To: me\nRe: a: b\n", "To: you\nRe: a: b\n", ""],
  ];
  for (const [name, before, text, expected] of cases) {
    const finding = await checkContent(name, before, text);
    const what = `${name} ${JSON.stringify(text?.slice(0, 40))}`;
    if (expected instanceof RegExp) good(expected.test(finding.text), `${what}: ${finding.text}`);
    else equal(finding.text, expected, what);
    equal(finding.question === null && !finding.is_doubtful, /^(Valid|$)/.test(finding.text), `${what} is fine`);
  }
  // No error is found before the first character that was changed, except at the beginning of its token.
  const below = randomBelow();
  const valid = '{"a": [1, -2.5e3, true, null, {}], "b\\n\\u00e9": {"c": [[], "d"]}, "e": 0}';
  for (let round = 0; round < 5000; round += 1) {
    const at = below(valid.length);
    const text = valid.slice(0, at) + ["", ...'{}[]",:\\ 0.-ex\n'][below(16)] + valid.slice(at + below(2));
    const fault = jsonFault(text);
    good(fault === null || (fault.offset >= at - 12 && fault.offset <= text.length), `${text}: ${fault?.offset}`);
  }
});

scenario("editing: a check asks before broken JSON, YAML or a typo for false is saved", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "flags/a", "False\n", { ttl: "1h" });
  await put(cluster.base, "app.yaml", "a: 1\n");
  const { page, close } = await open(browser, cluster, "#/values");
  await create(page, "new.json");
  await field(page).fill('{"a":1,}');
  await button(page, "Create").click();
  await question(page, "Save text that isn't valid JSON?").getByText("line 1, column 7").waitFor();
  await button(page, "Keep editing").click();
  await until("the comma is selected", () => page.evaluate(() => String(getSelection()) === ","));
  await page.keyboard.press("Control+s");
  await button(page, "Save anyway").click();
  await panel(page, "new.json").waitFor();
  equal(String(await stored(cluster, "new.json")), '{"a":1,}', "a check doesn't forbid");

  await show(page, "flags/a");
  await field(page).fill("ture");
  await button(page, "Save").click();
  await question(page, "Save text that isn't a flag?").waitFor();
  await button(page, "Keep editing").click();
  await panel(page).getByRole("switch", { checked: false }).press("Space");
  await panel(page).getByRole("switch", { checked: true }).waitFor();
  same(await page.locator(".changes .difference > div > span:last-child").allTextContents(), ["False", "True"], "the change");
  equal(String(await stored(cluster, "flags/a")), "False\n", "before saving");
  await button(page, "Save").click();
  await saved(page);
  equal(String(await stored(cluster, "flags/a")), "True\n", "case and line end");
  good((await (await fetch(`${cluster.base}/v1/values/flags/a`)).json()).expire, "it still expires");

  await show(page, "app.yaml");
  await field(page).fill("a: 1\n\tb: 2\n");
  await page.keyboard.press("Control+s");
  await question(page, "Save text that isn't valid YAML?").getByText(/at line \d/).waitFor();
  await close();
});

scenario("editing: an INI file with mixed line ends is text, and keeps them", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "ini", "[db]\r\nhost=a\nport=1\r\n");
  const { page, close } = await open(browser, cluster, "#/values?name=ini");
  equal(await fieldText(page), "[db]\nhost=a\nport=1\n", "as text");
  await page.getByText("Saving keeps mixed line endings.").waitFor();
  equal(await page.locator(".verdict").textContent(), "", "no verdict");
  await field(page).fill("[db]\nhost=b\nport=1\n");
  await button(page, "Save").click();
  await saved(page);
  equal(String(await stored(cluster, "ini")), "[db]\r\nhost=b\nport=1\r\n", "each line keeps its end");
  await close();
});

longScenario("editing: a file becomes a new value, and is downloaded with the same bytes", async (browser) => {
  const cluster = await startCluster(1);
  const { page, close } = await open(browser, cluster, "#/values");
  await create(page, "files/");
  await upload(page, "logo", png());
  await page.getByText("PNG image, 1 × 1 pixels").waitFor();
  const pixel = () => page.locator(".picture canvas").evaluate((own) => own.getContext("2d").getImageData(0, 0, 1, 1).data.join());
  await until("a red pixel", async () => (await pixel()) === "255,0,0,255");
  await button(page, "Create").click();
  await panel(page, "files/logo").locator(".picture").waitFor();
  good(png().equals(await stored(cluster, "files/logo")), "uploaded");
  const download = page.waitForEvent("download");
  await choose(page, "Actions for this value", "Download");
  equal((await download).suggestedFilename(), "logo", "the file's name");
  good(png().equals(await readFile(await (await download).path())), "downloaded");
  await close();
});

async function signInAs(browser, cluster, grants, hash) {
  const headers = { Authorization: `Bearer ${cluster.token}`, "Content-Type": "application/json" };
  const body = JSON.stringify({ name: "team", grants });
  const { token } = await (await fetch(`${cluster.base}/v1/tokens`, { method: "POST", headers, body })).json();
  const opened = await open(browser, cluster, hash);
  await opened.page.getByLabel("Access token").fill(token);
  await button(opened.page, "Sign in").last().click();
  return opened;
}

scenario("editing: a link to a value that can't be read says why", async (browser) => {
  const cluster = await startCluster(1, true);
  const { page, close } = await signInAs(browser, cluster, [{ access: "read", prefix: "app/" }], "#/values?name=secret");
  await panel(page, "secret").getByText("Your token can't read this value.").waitFor();
  await page.evaluate(() => (location.hash = `#/values?name=app/${"x".repeat(5000)}`));
  await panel(page).locator("p.bad", { hasText: /name/ }).waitFor();
  await close();
});

scenario("unit: a value that is full of control characters is compared as binary", async () => {
  const { shownPair } = await load("editor/difference.tsx");
  equal(shownPair("a\0", "\0".repeat(300_000)).join("|"), "a\u2400|binary, 293 KiB", "what is compared");
});

longScenario("editing: the panel follows renewals and the cluster's clock", async (browser) => {
  const cluster = await startCluster(1);
  const { index } = await put(cluster.base, "session", "x", { ttl: "40s" });
  const { page, close } = await open(browser, cluster, "#/values");
  await page.clock.setSystemTime(Date.now() + 3 * 86_400_000);
  await page.reload();
  await show(page, "session");
  await page.locator(".facts", { hasText: /expires in [1-9]\d s/ }).waitFor();
  await page.locator(".timeline time", { hasText: /^\d\d:\d\d:\d\d$/ }).waitFor();
  const headers = { "Content-Type": "application/json", "If-Match": `"${index}"` };
  good((await fetch(`${cluster.base}/v1/values/session`, { method: "PATCH", headers, body: '{"ttl":"5h"}' })).ok, "renewed");
  await page.locator(".facts", { hasText: "expires in 4 h" }).waitFor();
  await close();
});

longScenario("editing: the place of an error comes into sight", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "long.json", `[\n${"1,\n".repeat(200)}x,\n${"1,\n".repeat(200)}1]`);
  const { page, close } = await open(browser, cluster, "#/values?name=long.json");
  await verdict(page, "line 202, column 1");
  await button(page, "Go there").click();
  const isInSight = (mark) => {
    const { x, y } = mark.getBoundingClientRect();
    return mark.contains(document.elementFromPoint(x + 3, y + 3));
  };
  await until("scrolled", () => page.locator(".cm-error").evaluate(isInSight));
  await close();
});

longScenario("editing: without a leader, saving and deleting say so and send nothing", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "k", "old");
  const { page, close } = await open(browser, cluster, "#/values?name=k", { bypassCSP: true });
  await field(page).fill("new");
  for (const node of [2, 3]) await ask({ do: "kill", node });
  await page.getByText("Connected to node 1 · no leader").waitFor();
  const writes = [];
  page.on("request", (request) => ["PUT", "POST", "DELETE"].includes(request.method()) && writes.push(request.url()));
  await button(page, "Save").click();
  await verdict(page, "The cluster has no leader. The change was not sent.");
  await choose(page, "Actions for this value", "Delete…");
  await button(page, "Delete").click();
  await page.getByRole("dialog").getByText("The cluster has no leader. The change was not sent.").waitFor();
  await checkAccess(page, "no leader");
  await button(page, "Cancel").click();
  same(writes, [], "what was sent");
  equal(await fieldText(page), "new", "kept");
  await ask({ do: "start", node: 2 });
  await page.getByText(/Connected to node \d · ready/).waitFor();
  await button(page, "Save").click();
  await saved(page);
  await close();
});

longScenario("editing: a save during which the quorum is lost isn't said to have failed", async (browser) => {
  const cluster = await startCluster();
  await put(cluster.base, "k", "old");
  const { page, close } = await open(browser, cluster, "#/values?name=k");
  await field(page).fill("new");
  let is_first = true;
  await page.route("**/v1/values/k?*", async (route) => {
    if (route.request().method() !== "PUT" || !is_first) return route.continue();
    is_first = false;
    for (const node of [2, 3]) await ask({ do: "kill", node });
    return route.abort();
  });
  await button(page, "Save").click();
  await page.getByText("The cluster has no leader. Still trying…").waitFor();
  await verdict(page, "The cluster has no leader. Check whether the change was applied.");
  await button(page, "Save").click();
  await verdict(page, "Your earlier attempt may still be applied.");
  // As if the write had been in the log.
  await ask({ do: "start", node: 2 });
  await until("a leader", () => put(cluster.base, "k", "new"));
  await verdict(page, "Your earlier save was applied.");
  equal(await button(page, "Save").isDisabled(), true, "nothing is left to save");
  await close();
});

longScenario("editing: files in other encodings, large files, and files that are too large", async (browser) => {
  const cluster = await startCluster(1);
  await store(cluster, "wide.json", utf16('{"a":1}\r\n'));
  await store(cluster, "marked", "\ufefftrue\r\n");
  const { page, close } = await open(browser, cluster, "#/values?name=wide.json");
  await page.getByText("Saving keeps UTF-16LE and CRLF line endings.").waitFor();
  equal(await button(page, "Save").isDisabled(), true, "opening changes nothing");
  await field(page).fill('{"a":2}\n');
  await button(page, "Save").click();
  await saved(page);
  good(utf16('{"a":2}\r\n').equals(await stored(cluster, "wide.json")), "UTF-16");
  await upload(page, "a.json", Buffer.from('{"a":2}\r\n'));
  await page.locator(".changes .removed", { hasText: "UTF-16LE" }).waitFor();
  await button(page, "Revert").click();
  await show(page, "marked");
  await panel(page).getByRole("switch").click();
  await button(page, "Save").click();
  await saved(page);
  equal(String(await stored(cluster, "marked")), "\ufefffalse\r\n", "byte order mark");

  await show(page, "blob");
  await page.locator(".editor").evaluate((form) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([new Uint8Array(1 << 20).fill(0x80)], "blob"));
    form.dispatchEvent(new DragEvent("drop", { dataTransfer, cancelable: true }));
  });
  await button(page, "Create").click();
  await saved(page);
  good(Buffer.alloc(1 << 20, 0x80).equals(await stored(cluster, "blob")), "dropped");
  for (const mebibytes of ["1.5", "8.0"]) {
    await upload(page, "big", Buffer.alloc(mebibytes * 2 ** 20, 0x80));
    await page.getByText(`${mebibytes} MiB and is too large to edit`).waitFor();
    await button(page, "Save").click();
    await verdict(page, new RegExp(`This value has ${mebibytes} MiB.*too large.*1048576`));
  }
  await page.locator(".editor").evaluate((form) => {
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([new Uint8Array(65 << 20)], "huge"));
    form.dispatchEvent(new DragEvent("drop", { dataTransfer, cancelable: true }));
  });
  await verdict(page, "huge is too large: it has 65 MiB.");
  await close();
});

longScenario("editing: images are known by their bytes, and markup stays text", async (browser) => {
  const cluster = await startCluster(1);
  const svg = '<svg xmlns="http://www.w3.org/2000/svg"><rect id="drawn" width="9" height="9"/></svg>';
  await store(cluster, "a.svg", svg);
  await store(cluster, "absurd", png(60_000, 60_000));
  await store(cluster, "cut", png().subarray(0, 36));
  const { page, close } = await open(browser, cluster, "#/values?name=a.svg");
  equal(await fieldText(page), svg, "as text");
  equal(await page.locator("#drawn, .picture").count(), 0, "drawn");
  await page.evaluate(() => {
    const [address, decode] = [URL.createObjectURL, createImageBitmap];
    Object.assign(window, { types: [], decoded: 0 });
    URL.createObjectURL = (blob) => window.types.push(blob.type) && address(blob);
    window.createImageBitmap = (blob) => ++window.decoded && decode(blob);
  });
  await choose(page, "Actions for this value", "Download");
  same(await page.evaluate(() => window.types), ["application/octet-stream"], "the type of a download");
  await show(page, "absurd");
  await page.getByText("60000 × 60000 pixels. It has too many pixels for a preview.").waitFor();
  await button(page, "Show as hex").click();
  good((await fieldText(page)).startsWith("89 50 4e 47"), "digits");
  equal(await page.evaluate(() => window.decoded), 0, "decoded");
  await show(page, "cut");
  await page.getByText("It is damaged.").waitFor();
  const encoded = async (type, quality) => {
    const address = await page.evaluate((format) => {
      const canvas = Object.assign(document.createElement("canvas"), { width: 300, height: 20 });
      return canvas.toDataURL(...format);
    }, [type, quality]);
    return Buffer.from(address.split(",")[1], "base64");
  };
  const files = [
    ["JPEG image, 300 × 20", await encoded("image/jpeg")],
    ["WebP image, 300 × 20", await encoded("image/webp", 0.5)],
    ["GIF image, 1 × 1", Buffer.from("474946383961010001008000000000ffffffff21f90400000000002c00000000010001000002024401003b", "hex")],
    ["BMP image, 1 × 1", Buffer.from(`424d3a000000000000003600000028000000010000000100000001001800${"00".repeat(24)}0000ff00`, "hex")],
  ];
  for (const [about, bytes] of files) {
    await upload(page, "a.txt", bytes);
    await page.locator(".editor > .picture", { hasText: about }).locator("canvas:not([width='0'])").waitFor();
  }
  await close();
});

longScenario("editing: YAML can be saved when its check can't be loaded", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "plain", "text");
  await put(cluster.base, "a.yaml", "a: 1");
  const { page, close } = await open(browser, cluster, "#/values?name=plain");
  await field(page).waitFor();
  await page.route("**/yaml_check*", (route) => route.abort());
  await page.reload();
  await field(page).waitFor();
  await show(page, "a.yaml");
  await verdict(page, "The YAML check could not be loaded.");
  await field(page).fill("a: 2");
  await button(page, "Save").click();
  await button(page, "Save anyway").click();
  await saved(page);
  await close();
});

longScenario("editing: every state is accessible, wide and on a phone", async (browser) => {
  const cluster = await startCluster(1);
  await put(cluster.base, "flag", "false");
  await put(cluster.base, "a.json", '{"a": 1}');
  await store(cluster, "logo", png());
  for (const [width, colorScheme] of [[1280, "light"], [390, "dark"]]) {
    const options = { viewport: { width, height: 800 }, colorScheme, bypassCSP: true };
    const { page, close } = await open(browser, cluster, "#/values?name=flag", options);
    await panel(page).getByRole("switch").click();
    await checkAccess(page, "a switch and its change");
    await button(page, "Revert").click();
    await show(page, "a.json");
    await field(page).fill('{"a": 1,}');
    await checkAccess(page, "an error");
    await button(page, "Revert").click();
    await show(page, "logo");
    await upload(page, "other", png(2, 1));
    await page.locator(".pictures").waitFor();
    await checkAccess(page, "two images");
    await close();
  }
});
