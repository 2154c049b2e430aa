// Recognizes feature flags, and changes their text without touching what surrounds it. Pure.
import type { Bytes } from "cairn-client/values";

export interface Flag {
  /** The whole value, with its byte order mark and white space. */
  text: string;
  /** Such as "True" or "25%". */
  word: string;
  /** A number is a percentage. */
  setting: boolean | number;
}

const flag_pattern = /^\ufeff?[ \t-\r]*(true|false|True|False|TRUE|FALSE|(?:100|[1-9]?\d)%)[ \t-\r]*$/;
// Lists keep the text of every flag in memory.
const flag_characters_max = 1024;

/** Whether the name is in the default folder of flags, or in one such as web-flags/. */
export function isFlagName(name: string): boolean {
  return name.startsWith("flags/") || name.includes("-flags/");
}

export function flagOf(text: Bytes): Flag | undefined {
  if (typeof text !== "string" || text.length > flag_characters_max) return undefined;
  const word = flag_pattern.exec(text)?.[1];
  if (word === undefined) return undefined;
  return { text, word, setting: word.endsWith("%") ? parseInt(word) : word.toLowerCase() === "true" };
}

/** A boolean keeps its capitalization. */
export function withSetting(flag: Flag, setting: Flag["setting"]): Flag {
  let word = typeof setting === "number" ? `${setting}%` : String(setting);
  if (/^[A-Z]+$/.test(flag.word)) word = word.toUpperCase();
  else if (/^[A-Z]/.test(flag.word)) word = word.charAt(0).toUpperCase() + word.slice(1);
  return { text: flag.text.replace(flag.word, word), word, setting };
}
