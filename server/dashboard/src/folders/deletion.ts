// Deletes a folder of any size. One request takes 10,000 values, so a larger folder goes in parts.
import type { BaseClient } from "cairn-client/client";
import { hasStatus } from "cairn-client/error";
import { withQuery } from "cairn-client/requests";
import { deletePrefix } from "../connection/connection";
import { step_operations } from "../connection/write_limits";

export const deleted_together_max = 10_000;

/** In whole characters. */
function commonStart(one: string, other: string): string[] {
  const [ones, others] = [[...one], [...other]];
  const end = ones.findIndex((character, i) => character !== others[i]);
  return end < 0 ? ones : ones.slice(0, end);
}

export class Deletion {
  deleted = 0;
  /** The index of each write so far. */
  readonly indexes: number[] = [];
  /** The last prefix that had too many values for one request. */
  private crowded: string;

  /** `stop` lets the current request end, so that the count is right. */
  constructor(
    private readonly client: BaseClient,
    private readonly folder: string,
    private readonly stop: AbortSignal,
    private readonly onProgress: (deleted: number) => void,
    private readonly comment?: string,
  ) {
    this.crowded = folder;
  }

  /** `expected`: the number of values. It bounds the work, because writers could stay ahead forever. */
  async run(expected: number): Promise<void> {
    if (await this.deletePrefix(this.folder)) return;
    let after: string | undefined;
    for (let pages = 2 * Math.ceil(expected / step_operations) + 100; pages > 0; pages -= 1) {
      const path = withQuery("/v1/values", { prefix: this.folder, keys_only: "true", limit: step_operations, after });
      const page = (await this.client.request({ method: "GET", path })) as { values: { name: string }[]; next?: string };
      await this.deletePage(page.values.map(({ name }) => name));
      after = page.next;
      if (after === undefined) break;
    }
    // This takes what others have written meanwhile.
    if (!(await this.deletePrefix(this.folder))) throw new Error("Other clients keep writing here. Stop them, and try again.");
  }

  /** If the names share more than the crowded prefix, one request also deletes those of later pages. */
  private async deletePage(names: string[]): Promise<void> {
    const shared = commonStart(names[0] ?? "", names[names.length - 1] ?? "");
    for (let size = commonStart(shared.join(""), this.crowded).length + 1; size <= shared.length; size += 1) {
      const prefix = shared.slice(0, size).join("");
      if (prefix.startsWith(this.folder) && (await this.deletePrefix(prefix))) return;
      this.crowded = prefix;
    }
    await this.deleteNames(names);
  }

  /** Leases may have too many values together, but one alone never has. */
  private async deleteNames(names: string[]): Promise<void> {
    if (names.length === 0) return;
    const is_done = await this.send(async () => {
      const { results, index } = await this.client.txn(names.map((name) => ({ delete: { name } })), { comment: this.comment });
      return { deleted: results.filter((result) => result.deleted).length, index };
    });
    if (is_done || names.length === 1) return;
    await this.deleteNames(names.slice(0, names.length >> 1));
    await this.deleteNames(names.slice(names.length >> 1));
  }

  private deletePrefix(prefix: string): Promise<boolean> {
    return this.send(() => deletePrefix(prefix, this.comment));
  }

  /** False: it is too much for one request. */
  private async send(request: () => Promise<{ deleted: number; index: number }>): Promise<boolean> {
    this.stop.throwIfAborted();
    try {
      const { deleted, index } = await request();
      this.deleted += deleted;
      if (deleted > 0) this.indexes.push(index);
    } catch (error) {
      if (hasStatus(error, 409, 413)) return false;
      throw error;
    }
    this.onProgress(this.deleted);
    return true;
  }
}
