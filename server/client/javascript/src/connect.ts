// The whole client. The dashboard needs neither folders nor locks, and plans only later, so it loads only the base class.
import { a_function, a_moment, a_name, a_string, ArgumentError, check, checkedOptions } from "./arguments.js";
import { BaseClient, type TransactionResult } from "./client.js";
import { add, type Added, type AddOptions } from "./counters.js";
import { FollowedFolder, type Folder, type OnChange } from "./folder.js";
import { elect, lock, type ElectOptions, type HeldLock, type LockOptions, type Work } from "./lock.js";
import { binaryOf } from "./names.js";
import type { CallOptions, ConnectOptions } from "./nodes.js";
import { call_rules, checkedDeleteOptions, checkedOperations, connect_rules, elect_rules, lock_rules, type DeleteOptions, type WriteOptions } from "./options.js";
import { checkedSettings, copy_rules, plan_rules, revert_rules, some_indexes, sync_rules } from "./plan_options.js";
import { sendPlan, type CopyOptions, type Indexes, type Plan, type RevertOptions, type Settings, type SyncOptions, type UndoOptions } from "./plans.js";
import type { Amount, Operation, TransactionOptions } from "./requests.js";
import { tokenOfFile } from "./token_file.js";
import type { Value } from "./values.js";

export class Client extends BaseClient {
  private readonly held = new Set<HeldLock>();

  override async delete(name: string, given: DeleteOptions = {}): Promise<Value | null> {
    const locks = [...this.held].filter((each) => each.name === name);
    return this.releasing(locks, () => checkedDeleteOptions(name, given).index, given, () => super.delete(name, given));
  }

  override async deletePrefix(prefix: string, given: WriteOptions = {}): Promise<number> {
    check("deletePrefix()", "the prefix", prefix, a_name);
    const locks = [...this.held].filter(({ name }) => binaryOf(name).startsWith(binaryOf(prefix)));
    return this.releasing(locks, () => undefined, given, () => super.deletePrefix(prefix, given));
  }

  override async txn(given_operations: readonly Operation[], given: TransactionOptions & CallOptions = {}): Promise<TransactionResult> {
    const operations = checkedOperations(given_operations);
    const deletes = operations.flatMap((each) => ("delete" in each && each.delete) || []);
    const conditions = [...deletes, ...operations.flatMap((each) => ("check" in each && each.check) || [])];
    const locks = [...this.held].filter(({ name }) => deletes.some((each) => each.name === name));
    const requiredIndex = (name: string) => conditions.find((each) => each.name === name && each.index !== undefined)?.index;
    return this.releasing(locks, requiredIndex, given, () => super.txn(operations, given));
  }

  /**
   * Runs a deletion that covers these locks, and marks those as released that were still held. If the deletion requires no
   * index, a read before it shows that.
   */
  private releasing<T>(locks: HeldLock[], requiredIndex: (name: string) => number | undefined, options: CallOptions, remove: () => Promise<T>): Promise<T> {
    if (locks.length === 0) return remove();
    const readIndex = (name: string) => this.get(name, { signal: options.signal, timeout: options.timeout }).then((found) => found?.index, () => 0);
    const deletion = (async () => {
      const indexes = await Promise.all(locks.map(({ name }) => requiredIndex(name) ?? readIndex(name)));
      const result = await remove();
      for (const [position, each] of locks.entries()) each.is_released ||= each.index === indexes[position] && each.isValid();
      return result;
    })();
    for (const each of locks) each.deletions = Promise.allSettled([each.deletions, deletion]);
    return deletion;
  }

  /**
   * Adds to a counter, and returns the sum in the type of `by`. A missing value counts as 0. With a number, a sum beyond the
   * safe integers fails with status 412 and changes nothing.
   */
  add(name: string, by?: number, given?: AddOptions): Promise<Added>;
  add(name: string, by: bigint, given?: AddOptions<Amount>): Promise<Added<bigint>>;
  add(name: string, by: Amount = 1, given: AddOptions<Amount> = {}): Promise<Added<Amount>> {
    return add(this.nodes, name, by, given);
  }

  /** Takes back the writes at these indexes, in one transaction. A newer change of one of their values is a conflict. */
  async undo(indexes: Indexes | readonly Indexes[], given: UndoOptions = {}): Promise<Plan> {
    check("undo()", "the indexes", indexes, some_indexes);
    return sendPlan(this.nodes, { action: "undo", indexes: [indexes].flat(), ...checkedOptions("undo()", given, plan_rules) });
  }

  /** Makes the values of `prefix` or `name` what they were at the moment `to`, in one transaction. */
  async revert(given: RevertOptions): Promise<Plan> {
    const options = checkedOptions("revert()", given, revert_rules);
    check("revert()", "to", options.to, a_moment);
    return sendPlan(this.nodes, { action: "revert", ...options });
  }

  /** Copies a value, or a folder if both names end with a slash, in one transaction. */
  async copy(from: string, to: string, given: CopyOptions = {}): Promise<Plan> {
    return this.transfer("copy", from, to, given);
  }

  /** Like copy(), but also deletes the source. Without `overwrite`, a target that differs is a conflict. */
  async rename(from: string, to: string, given: CopyOptions = {}): Promise<Plan> {
    return this.transfer("rename", from, to, given);
  }

  private transfer(action: "copy" | "rename", from: string, to: string, given: CopyOptions): Promise<Plan> {
    check(`${action}()`, "the source", from, a_name);
    check(`${action}()`, "the target", to, a_name);
    return sendPlan(this.nodes, { action, from, to, ...checkedOptions(`${action}()`, given, copy_rules) });
  }

  /** Makes the folder `prefix` have these values, in one transaction. It writes only those that differ. */
  async sync(prefix: string, values: Settings, given: SyncOptions = {}): Promise<Plan> {
    check("sync()", "the prefix", prefix, a_name);
    return sendPlan(this.nodes, { action: "sync", prefix, values: checkedSettings(values), ...checkedOptions("sync()", given, sync_rules) });
  }

  /**
   * Loads a folder and keeps it current, until it is closed or `signal` aborts. Calls `onChange` before it returns, and with
   * the newest values after changes. `timeout` limits the first download.
   */
  async follow(prefix: string, onChange?: OnChange, given: CallOptions = {}): Promise<Folder> {
    check("follow()", "the prefix", prefix, a_name);
    if (onChange !== undefined) check("follow()", "onChange", onChange, a_function);
    return new FollowedFolder(this.nodes, prefix, checkedOptions("follow()", given, call_rules)).start(onChange);
  }

  /**
   * Calls `work` while holding a lock, and returns what it returns. Throws an error with status 412 if somebody else has
   * the lock for longer than `wait`, and one with the code LOCK_LOST if the lock was lost meanwhile.
   */
  async lock<T>(name: string, work: Work<T>, given: LockOptions = {}): Promise<T> {
    check("lock()", "the name", name, a_name);
    check("lock()", "the work", work, a_function);
    return lock({ nodes: this.nodes, held: this.held }, name, work, checkedOptions("lock()", given, lock_rules));
  }

  /** Calls `work` while being the leader, again whenever leadership was lost, until it returns or `signal` aborts. */
  async elect<T>(name: string, candidate: string, work: Work<T>, given: ElectOptions = {}): Promise<T> {
    check("elect()", "the name", name, a_name);
    check("elect()", "the candidate", candidate, a_string);
    check("elect()", "the work", work, a_function);
    return elect({ nodes: this.nodes, held: this.held }, name, candidate, work, checkedOptions("elect()", given, elect_rules));
  }
}

export interface ClientOptions extends ConnectOptions {
  /** In Node.js: a file with the token, instead of `token`. The client follows its changes. */
  tokenFile?: string | undefined;
}

/** `endpoints` are the addresses of all nodes, such as "http://10.0.0.1:8080". */
export function connect(endpoints: string | readonly string[], given: ClientOptions = {}): Client {
  const { tokenFile, ...options } = checkedOptions("connect()", given, { ...connect_rules, tokenFile: a_string });
  if (tokenFile && options.token) throw new ArgumentError("connect() takes either token or tokenFile.");
  if (tokenFile) options.token = tokenOfFile(tokenFile);
  return new Client(typeof endpoints === "string" ? [endpoints] : endpoints, options);
}
