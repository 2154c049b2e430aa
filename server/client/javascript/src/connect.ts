// The whole client. The dashboard needs neither folders nor locks, so it loads only the base class.
import { a_function, a_name, a_string, check, checkedOptions } from "./arguments.js";
import { BaseClient } from "./client.js";
import { FollowedFolder, type Folder, type OnChange } from "./folder.js";
import { elect, lock, type ElectOptions, type HeldLock, type LockOptions, type Work } from "./lock.js";
import { Releases } from "./lock_backoff.js";
import type { CallOptions, ConnectOptions } from "./nodes.js";
import { call_rules, elect_rules, lock_rules } from "./options.js";

export class Client extends BaseClient {
  private readonly releases = new Releases();
  private readonly held = new Set<HeldLock>();

  override async delete(...given: Parameters<BaseClient["delete"]>): ReturnType<BaseClient["delete"]> {
    const deleted = await super.delete(...given);
    if (deleted) this.recordRelease(given[0], given[1]?.index);
    return deleted;
  }

  override async txn(...given: Parameters<BaseClient["txn"]>): ReturnType<BaseClient["txn"]> {
    const result = await super.txn(...given);
    const checks = given[0].flatMap((operation) => ("check" in operation && operation.check) || []);
    for (const { name, index } of given[0].flatMap((operation) => ("delete" in operation && operation.delete) || [])) {
      this.recordRelease(name, index ?? checks.find((each) => each.name === name)?.index);
    }
    return result;
  }

  /** Work that deletes its lock by its index, such as together with its last write, has released it. */
  private recordRelease(name: string, index: number | undefined): void {
    for (const each of this.held) {
      each.is_deleted ||= each.name === name;
      each.is_released ||= each.name === name && each.index === index;
    }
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
    return lock({ client: this, nodes: this.nodes, releases: this.releases, held: this.held }, name, work, checkedOptions("lock()", given, lock_rules));
  }

  /** Calls `work` while being the leader, again whenever leadership was lost, until it returns or `signal` aborts. */
  async elect<T>(name: string, candidate: string, work: Work<T>, given: ElectOptions = {}): Promise<T> {
    check("elect()", "the name", name, a_name);
    check("elect()", "the candidate", candidate, a_string);
    check("elect()", "the work", work, a_function);
    return elect({ client: this, nodes: this.nodes, releases: this.releases, held: this.held }, name, candidate, work, checkedOptions("elect()", given, elect_rules));
  }
}

/** `endpoints` are the addresses of all nodes, such as "http://10.0.0.1:8080". */
export function connect(endpoints: string | readonly string[], options: ConnectOptions = {}): Client {
  return new Client(typeof endpoints === "string" ? [endpoints] : endpoints, options);
}
