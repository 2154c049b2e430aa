// Guesses from a name whether its value should stay off a shared screen. This is no access control. Pure.
import type { Bytes } from "cairn-client/values";
import { flagOf } from "./flag_text";

// These patterns match the result of wordsOf().
const secret_words = [
  /(password|passwd|passphrase|secret|credential)s?\b/,
  /token\b|\b(pwd|creds|dsn)\b|\bpass$/,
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

/** Whether to hide these values of `name`. A flag such as flags/reset-password is no secret, nor is an empty value. */
export function isSecret(name: string, ...values: (Bytes | null)[]): boolean {
  if (values.every((value) => !value || flagOf(value))) return false;
  const words = wordsOf(name);
  return /\.env(\.\w+)?$/.test(name) || (!setting_ending.test(words) && secret_words.some((pattern) => pattern.test(words)));
}
