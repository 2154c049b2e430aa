// Guesses which values, and which parts of values, should stay off a shared screen. This is no access control. Pure.
// The command line has the same rules in terminal/secrets.h; tests/browser/secrets.json has the examples for both.
import type { Bytes } from "cairn-client/values";
import { flagOf } from "./flag_text";
import { findPasswords } from "./passwords";

// These patterns match the result of wordsOf().
const secret_words = [
  /(password|passwd|passphrase|secret|credential)s?\b/,
  /(token|pwd)\b|\b(creds|dsn)\b/,
  /((?<!by|com|over|low|high|multi)pass|pw|\bauth)$/,
  /(\/ |^)tokens \/|\b(api|access|auth|refresh) tokens\b/,
  /\b(api|access|auth|encryption|license|master|priv|private|signing|ssh|tls) ?keys?\b/,
  /(?<!\b(cache|foreign|partition|primary|public|routing|sort)) key( pem)?$/,
  /\bid (rsa|ecdsa|ed25519)$|\b(database|db) ur[il]$|\b(connection string|salt|webhook url)$/,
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

function withoutPasswords(text: string): string {
  let [shown, done] = ["", -1];
  // Ranges that touch or overlap get one mask.
  for (const [begin, end] of findPasswords(text, isSecretName).sort(([a], [b]) => a - b)) {
    if (begin > done) shown += text.slice(Math.max(done, 0), begin) + mask;
    done = Math.max(done, end);
  }
  return shown + text.slice(Math.max(done, 0));
}

const hasUtf16Mark = ([first, second]: Uint8Array) => (first === 0xff && second === 0xfe) || (first === 0xfe && second === 0xff);

/** Whether a difference would show text that maskPasswords() doesn't read: the end of a long value, or UTF-16. */
export function hasUnscannedText(value: Bytes | null): boolean {
  return typeof value === "string" ? value.length > scanned_characters_max : value !== null && hasUtf16Mark(value);
}

/** The first 64 KiB of a text, with a mask for each password and each well-known form of key. Undefined: they have none. */
export function maskPasswords(value: Bytes | null): string | undefined {
  if (typeof value !== "string") return undefined;
  const text = value.slice(0, scanned_characters_max);
  const masked = withoutPasswords(text);
  return masked === text ? undefined : masked;
}

/** Whether a preview must not show the value unasked. */
export const mayHavePassword = (value: Bytes | null) => hasUnscannedText(value) || maskPasswords(value) !== undefined;
