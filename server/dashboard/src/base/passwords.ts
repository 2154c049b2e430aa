// Finds passwords inside of texts. Pure. It takes the same steps as the command line's terminal/passwords.cc, which says why.
// A test compares the two on generated texts.

/** Where a password begins and ends. */
export type Range = [number, number];

const spaces = " \t\r\n";
const address_ends = ' \t\r\n"';

const pem_begin = "-----BEGIN ";

/** How a key or token starts, the punctuation that can follow among letters and digits, and the rest's shortest length. */
const known_forms: [string, string, number][] = [
  ["cairn_", "_-", 43], ["cairn_user.", "_-", 43],
  ["eyJ", "._-+/=", 20],
  ["sk_live_", "_", 8], ["sk_test_", "_", 8], ["rk_live_", "_", 8], ["rk_test_", "_", 8], ["whsec_", "_", 8],
  ["ghp_", "_", 8], ["gho_", "_", 8], ["ghu_", "_", 8], ["ghs_", "_", 8], ["ghr_", "_", 8], ["github_pat_", "_", 8],
  ["glpat-", "._-", 8],
  ["xoxb-", "-", 8], ["xoxp-", "-", 8], ["xapp-", "-", 8], ["hooks.slack.com", "/\\_-", 12],
  ["discord.com/api/webhooks", "/_-", 8],
  ["AKIA", "", 16], ["ASIA", "", 16], ["AIza", "_-", 35], ["GOCSPX-", "_-", 8],
  ["sk-", "_-", 32],
  ["npm_", "", 36], ["pypi-AgE", "_-", 8], ["SG.", "._-", 60], ["hvs.", "_-", 24], ["AGE-SECRET-KEY-", "", 8],
];
// A word can also follow an escape such as \n.
const known_start = new RegExp(
  `(?<=^|[^A-Za-z0-9]|\\\\.)(?:${known_forms.map(([start]) => start.replaceAll(".", "\\.")).join("|")})`,
  "g",
);

const nameLength = (text: string) => text.search(/[^\w.-]|$/);

class Scanner {
  readonly ranges: Range[] = [];
  unnamed_value_end = 0;

  constructor(
    readonly text: string,
    readonly isSecretName: (name: string) => boolean,
  ) {}

  isAny(letters: string, at: number): boolean {
    return at >= 0 && at < this.text.length && letters.includes(this.text.charAt(at));
  }

  until(letters: string, from: number): number {
    let at = Math.min(from, this.text.length);
    while (at < this.text.length && !this.isAny(letters, at)) at += 1;
    return at;
  }

  after(letters: string, from: number): number {
    let at = Math.min(from, this.text.length);
    while (this.isAny(letters, at)) at += 1;
    return at;
  }

  /** Ignores the case of the text. `word` is in lower case. */
  hasWord(word: string, at: number): boolean {
    return this.text.slice(at, at + word.length).toLowerCase() === word;
  }

  add(begin: number, end: number): void {
    if (begin < end) this.ranges.push([begin, end]);
  }
}

// ---- addresses. These two return a range in their last argument.

function urlPassword(scheme: string, rest: string): Range {
  const login = rest.slice(0, rest.lastIndexOf("@"));
  const colon = login.search(/[:/[]/);
  if (login[colon] === ":" && !/^\d+[/?#,;\\]/.test(login.slice(colon + 1))) return [colon + 1, login.length];
  const user = rest.slice(0, rest.indexOf("@"));
  return [0, (/rediss?$/.test(scheme) ? !/[:/]/.test(user) : /^[\w-]{20,}$/.test(user)) ? user.length : 0];
}

function passwordWithoutScheme(word: string): Range {
  const login = word.slice(0, word.lastIndexOf("@"));
  const oracle = login.indexOf("jdbc:oracle:");
  if (oracle >= 0) return [login.indexOf("/", oracle) + 1 || login.length, login.length];
  const user = word.startsWith("@sha256:", login.length) ? null : /(?:^|['=])(?!mailto:)[\w.-]+:/.exec(login);
  return [user ? user.index + user[0].length : login.length, login.length];
}

function addAddresses(scanner: Scanner): void {
  const { text } = scanner;
  for (let at = text.indexOf("@"); at >= 0; at = text.indexOf("@", at)) {
    let begin = at;
    while (begin > 0 && !scanner.isAny(address_ends, begin - 1)) begin -= 1;
    at = scanner.until(address_ends, at);
    // The odd parts are the separators.
    text.slice(begin, at).split(/(:\/\/|:\\\/\\\/)/).forEach((part, number, parts) => {
      const [from, to] = !part.includes("@") ? [0, 0] : number === 0 ? passwordWithoutScheme(part) : urlPassword(parts[number - 2] ?? "", part);
      scanner.add(begin + from, begin + to);
      begin += part.length;
    });
  }
}

// ---- keys and their values

/** -1: no value follows. */
function valueBegin(scanner: Scanner, key_end: number): number {
  const sign = scanner.after(" \t", key_end);
  if (scanner.isAny("=", sign)) return scanner.after(" \t", sign + 1);
  if (scanner.isAny(":", key_end) && scanner.isAny(spaces, key_end + 1)) return yamlBegin(scanner, key_end);
  const member = scanner.text.startsWith('",', key_end) ? scanner.after(spaces, key_end + 2) : -1;
  const quote = scanner.after("\\", member >= 0 && scanner.hasWord('"value', member) ? member + 6 : key_end);
  if (!scanner.isAny("\"'", quote)) return -1;
  const colon = scanner.after(spaces, quote + 1);
  return scanner.isAny(":", colon) ? scanner.after(spaces, colon + 1) : -1;
}

/** The argument after an option such as --password, in a command line or a JSON list. -1: there is none. */
function argumentBegin(scanner: Scanner, key: string, key_end: number): number {
  if (!key.startsWith("--") || key.startsWith("---")) return -1;
  if (scanner.text.startsWith('",', key_end)) {
    const quote = scanner.after(spaces, key_end + 2);
    return scanner.isAny('"', quote) && !scanner.isAny("-", quote + 1) ? quote : -1;
  }
  const begin = scanner.after(" \t", key_end);
  return begin > key_end && !scanner.isAny("-\r\n", begin) ? begin : -1;
}

function namedValueColon(scanner: Scanner, key_begin: number, key_end: number): number {
  const { text } = scanner;
  let at = scanner.after(" \t", key_end + Number(scanner.isAny("\"'", key_end)));
  if (!scanner.isAny("#,\r\n", at)) return key_end;
  at = scanner.after(" \t\r\n,", at);
  for (let comments = 0; comments < 5 && scanner.isAny("#", at); comments += 1) at = scanner.after(spaces, at + text.slice(at, at + 200).search(/[\r\n]|$/));
  if (!text.startsWith("value:", at)) return key_end;
  let label_end = key_begin;
  while (scanner.isAny(" \t\"'", label_end - 1)) label_end -= 1;
  return text.endsWith("name:", label_end) || text.endsWith("key:", label_end) ? at + 5 : key_end;
}

function quotedEnd(scanner: Scanner, quote: string, from: number): number {
  const { text } = scanner;
  for (let at = from; at < text.length; ) {
    const next = at + 2 * quote.length;
    if (!text.startsWith(quote, at)) at += text[at] === "\\" ? 2 : 1;
    else if (next < text.length && text.startsWith(quote, at + quote.length) && !scanner.isAny(" \t\r\n,;}]", next)) at = next;
    else return at;
  }
  return text.length;
}

function assignedEnd(scanner: Scanner, from: number): number {
  const { text } = scanner;
  let at = from;
  if (scanner.isAny("{", at)) for (at = scanner.until("}\n", at); text.startsWith("}}", at); ) at = scanner.until("}\n", at + 2);
  for (; scanner.isAny(';"', (at = scanner.until(';"\r\n', at))); at += 1) {
    const quote = text[at] === ";" ? at + 1 : at;
    const next = scanner.after(spaces, at + 1);
    if (text[at] === ";" && /^(?:[\w ]+=|$)/.test(text.slice(next, next + 41))) break;
    if (scanner.isAny('"', quote) && scanner.isAny(",}]", scanner.after(spaces, quote + 1))) break;
  }
  return at;
}

function bracketsEnd(scanner: Scanner, from: number): number {
  for (let [at, depth] = [from, 0]; (at = scanner.until('"{}[]', at)) < scanner.text.length; at += 1) {
    if (scanner.isAny('"', at)) at = quotedEnd(scanner, '"', at + 1);
    else if (scanner.isAny("{[", at)) depth += 1;
    else if (--depth === 0) return at + 1;
  }
  return scanner.text.length;
}

function lineBegin(scanner: Scanner, at: number): number {
  let begin = at;
  while (begin > 0 && !scanner.isAny("\r\n", begin - 1)) begin -= 1;
  return begin;
}

function indentOf(scanner: Scanner, at: number): number {
  const line = lineBegin(scanner, at);
  return scanner.after(" \t-", line) - line;
}

function yamlBegin(scanner: Scanner, colon: number): number {
  const begin = scanner.after(" \t", colon + 1);
  const next = scanner.after(spaces, begin);
  if (next === begin || next === scanner.text.length || indentOf(scanner, next) <= indentOf(scanner, colon)) return begin;
  return /^#|:$|: /.test(scanner.text.slice(next, scanner.until("\r\n", next))) ? begin : next;
}

function yamlEnd(scanner: Scanner, colon: number, begin: number): number {
  let end = scanner.until("\r\n", begin);
  if (scanner.isAny("|>!&", begin) || begin > scanner.after(" \t", colon + 1)) {
    const key_indent = indentOf(scanner, colon);
    for (let next: number; (next = scanner.after(spaces, end)) < scanner.text.length && next - lineBegin(scanner, next) > key_indent; ) end = scanner.until("\r\n", next);
  }
  return end;
}

function isBeforeSecretName(scanner: Scanner, value_end: number): boolean {
  const named = /[ \t\r\n,"']*(?:name|key)"*:[ \t"']*([\w.-]*)/y;
  named.lastIndex = value_end;
  return scanner.isSecretName(named.exec(scanner.text)?.[1] ?? "");
}

/** Returns where the search goes on. */
function addKeyedValue(scanner: Scanner, key_begin: number, key: string): number {
  const { text } = scanner;
  const key_end = namedValueColon(scanner, key_begin, key_begin + key.length);
  let begin = valueBegin(scanner, key_end);
  const is_argument = begin < 0;
  if (is_argument) begin = argumentBegin(scanner, key, key_end);
  const may_be_named_later = key === "value" && key_begin >= scanner.unnamed_value_end;
  if (begin < 0 || !(may_be_named_later || scanner.isSecretName(key) || /^(Authorization|sig|SharedAccessSignature)$/i.test(key))) return key_begin + key.length;
  const quote = /^(?:\\"|"|')/.exec(text.slice(begin, begin + 2))?.[0];
  let end: number;
  if (quote) end = quotedEnd(scanner, quote, (begin += quote.length));
  else if (is_argument) end = scanner.until(address_ends, begin);
  else if (scanner.isAny("=", scanner.after(" \t", key_end))) end = scanner.isAny("?&", key_begin - 1) ? scanner.until('& \t\r\n"', begin) : assignedEnd(scanner, begin);
  else if (scanner.isAny("{[", begin)) end = bracketsEnd(scanner, begin);
  else end = scanner.isAny(":", key_end) ? yamlEnd(scanner, key_end, begin) : scanner.until(" \t\r\n,}]", begin);
  if (may_be_named_later && !isBeforeSecretName(scanner, end)) {
    scanner.unnamed_value_end = end;
    return key_begin + key.length;
  }
  if (!/^(null|true|false|\{\}|\[\])$/i.test(text.slice(begin, end))) scanner.add(begin, end);
  return end;
}

// ---- XML

/** The range of an attribute's value in `tag`; empty if there is none. */
function attributeOf(tag: string, name: string): Range {
  const found = new RegExp(`[ \\t\\r\\n]${name}[ \\t\\r\\n]*=[ \\t\\r\\n]*(["'])`, "i").exec(tag);
  if (!found) return [0, 0];
  const begin = found.index + found[0].length;
  const end = tag.indexOf(found[1] ?? "", begin);
  return [begin, end < 0 ? tag.length : end];
}

function afterTag(scanner: Scanner, tag: string, at: number): number {
  const begin = scanner.after(spaces, at);
  return scanner.hasWord(tag, begin) ? begin + tag.length : at;
}

function addUnlessSwitch(scanner: Scanner, begin: number, end: number): void {
  if (!/^(|true|false)$/i.test(scanner.text.slice(begin, end).trim())) scanner.add(begin, end);
}

function addXmlContent(scanner: Scanner, begin: number): number {
  const { text } = scanner;
  const is_cdata = afterTag(scanner, "<![cdata[", begin) > begin;
  const cdata_end = is_cdata ? text.indexOf("]]>", begin) : -1;
  const end = !is_cdata ? scanner.until("<", begin) : cdata_end < 0 ? text.length : cdata_end + 3;
  if (is_cdata || text.startsWith("</", end)) addUnlessSwitch(scanner, begin, end);
  return end;
}

function tagEnd(scanner: Scanner, from: number): number {
  let at = from;
  while (scanner.isAny("=", (at = scanner.until("<>=", at)))) {
    at = scanner.after(spaces, at + 1);
    const closing = scanner.isAny("\"'", at) ? scanner.until(`${scanner.text.charAt(at)}<`, at + 1) : -1;
    if (scanner.isAny("\"'", closing)) at = closing;
  }
  return at;
}

/** `begin` is after a "<". Returns where the search goes on. */
function addXmlSetting(scanner: Scanner, begin: number): number {
  const { text, isSecretName } = scanner;
  const end = tagEnd(scanner, begin);
  const tag = text.slice(begin, end);
  if (!scanner.isAny(">", end) || nameLength(tag) === 0) return end;
  if (/^(key|name)$/i.test(tag)) {
    const name_end = scanner.until("<", end);
    const closed = afterTag(scanner, `</${tag.toLowerCase()}>`, name_end);
    const value = Math.max(afterTag(scanner, "<value>", closed), afterTag(scanner, "<string>", closed));
    if (value > closed && isSecretName(text.slice(end + 1, name_end))) return addXmlContent(scanner, value);
  }
  const has_secret_key = ["key", "name"].some((name) => isSecretName(tag.slice(...attributeOf(tag, name))));
  const [from, to] = attributeOf(tag, "value");
  if (has_secret_key) addUnlessSwitch(scanner, begin + from, begin + to);
  const is_secret_element = has_secret_key || isSecretName(tag.slice(0, tag.search(/[ \t\r\n]|$/)));
  return is_secret_element && !tag.endsWith("/") ? addXmlContent(scanner, afterTag(scanner, "<value>", end + 1)) : end;
}

/** Returns where the search goes on. */
function addNextKnownForm(scanner: Scanner, from: number): number {
  const { text } = scanner;
  known_start.lastIndex = from;
  const begin = known_start.exec(text)?.index ?? text.length;
  for (const [start, punctuation, rest_length_min] of known_forms) {
    if (!text.startsWith(start, begin)) continue;
    let end = begin + start.length;
    while (/[A-Za-z0-9]/.test(text.charAt(end)) || scanner.isAny(punctuation, end)) end += 1;
    if (end - begin < start.length + rest_length_min) continue;
    scanner.ranges.push([begin, end]);
    return end;
  }
  return begin + 1;
}

/** `label` is after the "BEGIN" of a PEM block. Returns where the search goes on. */
function addPrivateKey(scanner: Scanner, label: number): number {
  const dashes = scanner.until("-", label);
  if (!scanner.text.slice(label, dashes).includes("PRIVATE KEY")) return label;
  const begin = scanner.after("-", dashes);
  const found = scanner.text.indexOf("-----END ", begin);
  const end = found < 0 ? scanner.text.length : found;
  if (end > begin) scanner.ranges.push([begin, end]);
  return end;
}

/** The ranges are in no order, and can overlap. */
export function findPasswords(text: string, isSecretName: (name: string) => boolean): Range[] {
  const scanner = new Scanner(text, isSecretName);
  addAddresses(scanner);
  const keys = /[\w.-]+/g;
  for (let key = keys.exec(text); key; key = keys.exec(text)) keys.lastIndex = addKeyedValue(scanner, key.index, key[0]);
  for (let at = text.indexOf("<"); at >= 0; ) at = text.indexOf("<", addXmlSetting(scanner, at + 1));
  for (let at = 0; at < text.length; ) at = addNextKnownForm(scanner, at);
  for (let at = text.indexOf(pem_begin); at >= 0; ) {
    at = text.indexOf(pem_begin, addPrivateKey(scanner, at + pem_begin.length));
  }
  return scanner.ranges;
}
