// An undo or a revert as a line for a shell.
import { jsonRequest } from "cairn-client/requests";
import { connection } from "../connection/connection";
import { curlLine } from "../connection/curl";
import { commandLine, commentOption } from "../folders/task";
import type { RestoreRequest } from "./restore_preview";

/** It uses curl for what `cairn` can't say: a choice of names, or a prefix that is no folder. */
export function restoreCommand(request: RestoreRequest, skips_conflicts: boolean, comment: string | undefined): string {
  const { action, names } = request;
  const options = `${skips_conflicts ? " --skip-conflicts" : ""}${commentOption(comment)}`;
  const curl = (subject: object) => {
    const body = { ...subject, names, skip_conflicts: skips_conflicts || undefined, comment };
    return curlLine(connection.get().base, jsonRequest("POST", `/v1/${action}`, body));
  };
  if (action === "undo") {
    return names ? curl({ indexes: request.indexes }) : commandLine("undo", request.indexes.map(String), options);
  }
  const { prefix, all, to } = request;
  if (names || (prefix && !prefix.endsWith("/"))) return curl({ prefix, all, to });
  if (prefix) return commandLine("revert", prefix, ` --to ${String(to)}${options}`);
  return commandLine("revert --all --to", String(to), options);
}
