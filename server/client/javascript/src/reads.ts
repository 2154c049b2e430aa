// Which requests certainly write nothing. They may be repeated on any node, and have no outcome.
import type { Request } from "./requests.js";

const isObject = (given: unknown): given is Record<string, unknown> => typeof given === "object" && given !== null;

export function isReadOperation(operation: unknown): boolean {
  return isObject(operation) && Object.keys(operation).every((kind) => kind === "get" || kind === "check");
}

/** Undefined: the node will refuse it. */
function parsed(body: string): unknown {
  try {
    return JSON.parse(body);
  } catch {
    return undefined;
  }
}

export function onlyReads({ method, path, body = "" }: Request): boolean {
  if (method !== "POST") return ["GET", "HEAD", "OPTIONS"].includes(method);
  const [route = ""] = path.split("?");
  if (route.startsWith("/ofrep/")) return true;
  const members = /^\/v1\/(values\/|(txn|undo|revert|copy|rename|sync)$)/.test(route) ? parsed(body) : undefined;
  if (!isObject(members)) return false;
  if (route.startsWith("/v1/values/")) return Object.keys(members).join() === "get";
  return route === "/v1/txn" ? Array.isArray(members.operations) && members.operations.every(isReadOperation) : members.dry_run === true;
}
