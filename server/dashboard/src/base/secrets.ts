// Guesses which values, and which parts of values, should stay off a shared screen. This is no access control. Pure.
// The command line has the same rules in terminal/secrets.h; tests/browser/secrets.json has the examples for both.
import type { Bytes } from "cairn-client/values";
import { flagOf } from "./flag_text";

// These patterns match the result of wordsOf().
const secret_words = [
  /(password|passwd|passphrase|secret|credential)s?\b/,
  /(token|pwd)\b|\b(creds|dsn)\b/,
  /((?<!by|com|over|low|high|multi)pass|pw|\bauth)$/,
  /(\/ |^)tokens \/|\b(api|access|auth|refresh) tokens\b/,
  /\b(api|access|auth|encryption|license|master|priv|private|signing|ssh|tls) ?keys?\b/,
  /(?<!\b(cache|foreign|partition|primary|public|routing|sort)) key( pem)?$/,
  /\bid (rsa|ecdsa|ed25519)$|\b(database|db) ur[il]$|\bconnection string$/,
];
// A name such as token_ttl is a setting about a secret. The word before it must be in the same part of the path.
const setting_ending = /\w (count|enabled|expiry|length|lifetime|limit|timeout|ttl)$/;

/** For "app/DBPassword", returns "app / db password". */
function wordsOf(name: string): string {
  return (name.match(/ed25519|[A-Z]+(?![a-z])|[A-Z]?[a-z]+|\d+|\//g) ?? []).join(" ").toLowerCase();
}

function isSecretName(name: string): boolean {
  const words = wordsOf(name);
  return !setting_ending.test(words) && secret_words.some((pattern) => pattern.test(words));
}

/** Whether to hide these values of `name`. A flag such as flags/reset-password is no secret, nor is an empty value. */
export function isSecret(name: string, ...values: (Bytes | null)[]): boolean {
  if (values.every((value) => !value || flagOf(value))) return false;
  return /\.env(\.\w+)?$/.test(name) || isSecretName(name);
}

export const mask = "••••••••";

const scanned_characters_max = 64 << 10;

// The first group of each stays. A user can have @ in it, and a password also /, but digits before a slash are a port.
const address_passwords = [
  /(:(?:\\?\/){2}[^\s:/"[]*:)(?!\d+[/?#,;\\])(?:(?!:\\?\/\\?\/)[^\s"])+(?=@)/g,
  // A token in place of the user.
  /(:(?:\\?\/){2})[\w-]{20,}(?=@)/g,
  // redis-cli takes a lone word for the password.
  /(rediss?:\/\/)[^\s:/@"]+(?=@)/g,
  // An address without a scheme, unless it is an image with its digest; and Oracle's JDBC driver.
  /((?<![^\s"'=])(?!mailto:|jdbc:oracle:)[\w.-]+:)(?!\\?\/\\?\/)(?:(?!:\\?\/\\?\/)[^\s"]){1,256}(?=@(?!sha256:))/g,
  /(jdbc:oracle:\w+:\w+\/)[^\s@]{1,256}(?=@)/g,
];

/** As in JSON, also inside a string of JSON; in a connection string or a query; in YAML. Also {"name": KEY, "value": …}. */
const key_pattern = /(?<![\w.-])([\w.-]+)(?:(?:",\s*"[Vv]alue)?\\*["']\s*:\s*|[ \t]*=[ \t]*|:[ \t]+)/g;
const quoted_value = /(\\"|"|')((?:\1\1(?![\s,;}\]]|$)|(?!\1)(?:\\[^]|[^\\]))*)/y;

/** After the bracket that closes the one at `begin`. */
function bracketsEnd(text: string, begin: number): number {
  const tokens = /"[^"\\]*(?:\\.[^"\\]*)*"?|[{}[\]]/g;
  tokens.lastIndex = begin;
  let depth = 0;
  for (let found = tokens.exec(text); found; found = tokens.exec(text)) {
    if (found[0] === "{" || found[0] === "[") depth += 1;
    else if ((found[0] === "}" || found[0] === "]") && --depth === 0) return tokens.lastIndex;
  }
  return text.length;
}

/** Where the value after this match of `key_pattern` begins and ends, without its quotes. */
function valueRange(text: string, { 0: key, index }: RegExpExecArray): [number, number] {
  const begin = index + key.length;
  quoted_value.lastIndex = begin;
  const [, quote = "", content = ""] = quoted_value.exec(text) ?? [];
  if (quote) return [begin + quote.length, begin + quote.length + content.length];
  const is_assignment = key.includes("=");
  if (!is_assignment && /[{[]/.test(text.charAt(begin))) return [begin, bracketsEnd(text, begin)];
  let pattern = /[|>][+-]?(?:\r?\n[ \t].*)+|.*/y;
  if (/["']/.test(key)) pattern = /[^\s,}\]]*/y;
  else if (is_assignment && /[?&]/.test(text.charAt(index - 1))) pattern = /[^&\s"]*/y;
  // Only a connection string ends its values with a semicolon, and another key follows it there.
  else if (is_assignment) pattern = /\{(?:[^}]|\}\})*\}(?=;|\s*$)|(?:(?!;\s*(?:[\w ]{1,40}=|$)|;?"\s*[,}\]]).)*/y;
  pattern.lastIndex = begin;
  return [begin, begin + (pattern.exec(text)?.[0].length ?? 0)];
}

// The groups are what stays, and the content. What stays has the names: of the element, and in its "key" or "name".
const xml_settings = [
  /(\b(?:key|name)=["'][^"'<>]{1,100}["']\s+value=["'])((?<=")[^"<]*|[^'<]*)/gi,
  /(<(?:key|name)>[^<]{1,100}<\/(?:key|name)>\s*<(?:value|string)>)([^<]*)/gi,
  /(<[\w.:-]{1,100}(?:\s[^<>]{0,500})?(?<!\/)>(?:\s*<value>)?)(\s*<!\[CDATA\[[^]*?(?:\]\]>|$)|[^<]+(?=<\/))/gi,
];

function maskXmlSetting(whole: string, start: string, content: string): string {
  const names = [/^<([\w.:-]+)/.exec(start)?.[1], /\b(?:key|name)(?:=["']|>)([^"'<>]+)/i.exec(start)?.[1]];
  return names.some((name) => name && isSecretName(name)) && !/^(|true|false)$/i.test(content.trim()) ? start + mask : whole;
}

function withoutPasswords(whole: string): string {
  const without_xml = whole.includes("<") ? xml_settings.reduce((rest, pattern) => rest.replace(pattern, maskXmlSetting), whole) : whole;
  const text = address_passwords.reduce((rest, pattern) => rest.replace(pattern, `$1${mask}`), without_xml);
  let [shown, end] = ["", 0];
  key_pattern.lastIndex = 0;
  for (let key = key_pattern.exec(text); key; key = key_pattern.exec(text)) {
    const name = key[1] ?? "";
    if (!isSecretName(name) && !/^(Authorization|sig|SharedAccessSignature)$/i.test(name)) continue;
    const [from, to] = valueRange(text, key);
    if (to - from <= "false".length && /^(|null|true|false|\{\}|\[\])$/i.test(text.slice(from, to))) continue;
    shown += text.slice(end, from) + mask;
    end = key_pattern.lastIndex = to;
  }
  return shown + text.slice(end);
}

const hasUtf16Mark = ([first, second]: Uint8Array) => (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);

/** Whether a difference would show text that maskPasswords() doesn't read: the end of a long value, or UTF-16. */
export function hasUnscannedText(value: Bytes | null): boolean {
  return typeof value === "string" ? value.length > scanned_characters_max : value !== null && hasUtf16Mark(value);
}

/** The first 64 KiB of a text, with a mask for each password in a URL, a connection string, JSON or XML. Undefined: they have none. */
export function maskPasswords(value: Bytes | null): string | undefined {
  if (typeof value !== "string" || !/[:=<]/.test(value)) return undefined;
  const text = value.slice(0, scanned_characters_max);
  const masked = withoutPasswords(text);
  return masked === text ? undefined : masked;
}

/** Whether a preview must not show the value unasked. */
export const mayHavePassword = (value: Bytes | null) => hasUnscannedText(value) || maskPasswords(value) !== undefined;
