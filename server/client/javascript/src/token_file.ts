// The option `tokenFile`, for Node.js.
import { ArgumentError } from "./arguments.js";
import type { TokenSource } from "./attempt.js";

interface Files {
  statSync(path: string): { size: number; isFile(): boolean };
  readFileSync(path: string, encoding: "utf8"): string;
}

const file_bytes_max = 16_384;

function readToken(path: string): string {
  // Bundlers for browsers would try to resolve an import.
  const { process } = globalThis as { process?: { getBuiltinModule?(name: "node:fs"): Files } };
  const files = process?.getBuiltinModule?.("node:fs");
  if (!files) throw new Error("tokenFile needs Node.js");
  // These calls block, so that a burst of requests needs only one file descriptor.
  const status = files.statSync(path);
  if (!status.isFile()) throw new Error("it isn't a regular file");
  const token = status.size <= file_bytes_max ? files.readFileSync(path, "utf8").trim() : "";
  if (!/^[ -~]+$/.test(token)) throw new Error("it doesn't contain a token");
  return token;
}

function unreadable(path: string, { message }: Error): ArgumentError {
  // The usual message would repeat the secret.
  if (/^(cairn_|eyJ)[\w.~-]{26,}\s*$/.test(path)) return new ArgumentError("tokenFile needs a path, not the token itself.");
  return new ArgumentError(`Can't read the token file ${JSON.stringify(path)}: ${message}`);
}

/** Reads the file for each request. While it is missing or empty, as during a copy, the last token counts. */
export function tokenOfFile(path: string): TokenSource {
  let last: string | undefined;
  return (refused) => {
    try {
      last = readToken(path);
    } catch (error) {
      if (last === undefined) throw unreadable(path, error as Error);
    }
    return last === refused?.token ? undefined : last;
  };
}
