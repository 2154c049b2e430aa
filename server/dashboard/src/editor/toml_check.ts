// Finds the first syntax error in a TOML text. The page loads this part when it first needs it. Pure.
import { parse, TomlError } from "smol-toml";
import type { Fault } from "../base/json_text";

/** Returns null for a valid text. */
export function tomlFault(text: string): Fault | null {
  try {
    // By default, the parser rejects valid integers of more than 53 bits.
    parse(text, { integersAsBigInt: true });
    return null;
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const line_offset = text.split("\n", error.line - 1).reduce((sum, line) => sum + line.length + 1, 0);
    const reason = error.message.split("\n", 1)[0].replace("Invalid TOML document: ", "").replace(/\.?$/, ".");
    return { offset: line_offset + error.column - 1, reason };
  }
}
