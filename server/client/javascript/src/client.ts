import {
  a_boolean,
  a_duration,
  a_name,
  a_quota,
  a_store_name,
  a_value,
  an_index,
  ArgumentError,
  check,
  checkedOptions,
} from "./arguments.js";
import { Attempt, stopwatch } from "./attempt.js";
import { Backlog } from "./backlog.js";
import {
  changesPageOf,
  changesRequest,
  heldMoment,
  momentText,
  type ChangeFilter,
  type Moment,
  type PastChange,
} from "./changes.js";
import { CairnError, isMissingValue } from "./error.js";
import { hasIdempotencyKey, Nodes, type CallOptions, type ConnectOptions } from "./nodes.js";
import type { StreamOptions } from "./opening.js";
import {
  call_rules,
  changes_rules,
  checkCombination,
  checkedDeleteOptions,
  checkedOperations,
  checkedRequest,
  connect_rules,
  events_rules,
  get_rules,
  list_rules,
  read_rules,
  set_rules,
  store_rules,
  txn_rules,
  watch_rules,
  write_rules,
  type DeleteOptions,
  type WriteOptions,
} from "./options.js";
import { isReadOperation, onlyReads } from "./reads.js";
import {
  deletePrefixRequest,
  deleteRequest,
  getRequest,
  namePath,
  renewRequest,
  setRequest,
  transactionRequest,
  withQuery,
  type Consistency,
  type Operation,
  type Request,
  type SetOptions,
  type StreamMessage,
  type TransactionOptions,
} from "./requests.js";
import { objectWith, readJsonOrBytes } from "./responses.js";
import { createStoreRequest, deleteStoreRequest, storeOf, updateStoreRequest, type StoreInfo, type StoreSettings } from "./stores.js";
import { changeOf, follow, Watched, type Change, type Update } from "./stream.js";
import { Subscription } from "./subscription.js";
import {
  attributesOf,
  decodeValue,
  withMarks,
  type Bytes,
  type Expiry,
  type JsonBytes,
  type JsonMarks,
  type Moved,
  type Value,
  type ValueMarks,
} from "./values.js";

export interface ReadOptions extends CallOptions {
  consistency?: Consistency | undefined;
}

export interface GetOptions extends ReadOptions {
  /** Reads the state of an earlier moment. Fails with status 410 if the history doesn't reach back to it. */
  at?: Moment | undefined;
}

export interface WatchOptions extends StreamOptions {
  /** With `prefix`: called when the loop has had all current values; after a long interruption, once more. */
  onSynced?(): void;
}

export interface Written {
  index: number;
  /** The value before; only of a write with an index. */
  previous?: { value: Bytes; index: number };
}

/** What an operation of a transaction did: see "Transactions" in the HTTP API. */
export interface OperationResult extends Expiry, ValueMarks {
  index?: number;
  /** Of a get; null: the value doesn't exist. Of an add: the sum in decimal. */
  value?: Bytes | null;
  deleted?: boolean;
  previous?: { value: Bytes; index: number };
}

export interface TransactionResult {
  index: number;
  /** One for each operation. */
  results: OperationResult[];
}

export interface Version extends ValueMarks, Moved {
  /** Null: deleted. */
  value: Bytes | null;
  index: number;
  /** ISO 8601 */
  time: string;
  /** Name of the token that wrote it. */
  by?: string;
  /** Why it was written. */
  comment?: string;
  /** Name of the value that this version was tied to. */
  lease?: string;
  /** A TTL ended the value. */
  expired?: boolean;
}

export interface History {
  versions: Version[];
  /** There were older ones, which are no longer kept. */
  truncated: boolean;
}

export interface Usage {
  values: number;
  /** Names, contents and lease names, plus 200 bytes for each value. */
  bytes: number;
  /** The limit of the store; only without a prefix. */
  maxBytes?: number;
}

/** What an access token allows, as in the requests and responses of /v1/tokens. */
export interface Grant {
  /** write includes read; admin is for everything, backup for downloading backups; these two have no prefix. */
  access: "read" | "write" | "admin" | "backup" | "backup_all_stores";
  prefix?: string;
  /** Only for write: the token can't grow the data under the prefix beyond this size. */
  max_bytes?: number;
}

type Wire = JsonBytes & Expiry & ValueMarks & { name: string; index: number };
type WirePrevious = { prev_value?: JsonBytes & { index: number } };

const page_max = 1000;

function valueOf(wire: Wire): Value {
  return { name: wire.name, value: decodeValue(wire) ?? "", index: wire.index, ...attributesOf(wire) };
}

function previousOf({ prev_value }: WirePrevious): { previous?: { value: Bytes; index: number } } {
  return prev_value ? { previous: { value: decodeValue(prev_value) ?? "", index: prev_value.index } } : {};
}

async function* changesOf(messages: () => AsyncIterable<StreamMessage>, onSynced?: () => void): AsyncGenerator<Change> {
  for await (const message of messages()) {
    const change = changeOf(message);
    if (change) yield change;
    if (message.type === "synced") onSynced?.();
  }
}

/**
 * One client for all requests of a program. Every method throws a CairnError, or the reason of its signal. For a wrong
 * argument it throws a TypeError and sends nothing.
 */
export class BaseClient {
  protected readonly nodes: Nodes;

  constructor(endpoints: readonly string[], options: ConnectOptions) {
    this.nodes = new Nodes(endpoints, checkedOptions("connect()", options, connect_rules));
  }

  /** The node in use, such as "http://127.0.0.1:8080". */
  get endpoint(): string {
    return this.nodes.current;
  }

  /** Replaces the addresses. Requests and streams that are under way move to the first one. */
  use(endpoints: readonly string[]): void {
    this.nodes.use(endpoints);
  }

  /** Null if there is no value. */
  async get(name: string, given: GetOptions = {}): Promise<Value | null> {
    check("get()", "the name", name, a_name);
    const { consistency, at, ...options } = checkedOptions("get()", given, get_rules);
    const request = getRequest(name, consistency, momentText(at));
    try {
      return valueOf((await this.nodes.ask(request, "harmless", options, objectWith("index", name))) as Wire);
    } catch (error) {
      if (error instanceof CairnError && isMissingValue(error)) return null;
      throw error;
    }
  }

  async set(name: string, value: Bytes, given: SetOptions & WriteOptions = {}): Promise<Written> {
    return this.write("set()", name, value, checkedOptions("set()", given, set_rules));
  }

  /** As set(), but fails with status 412 if there is no value. */
  async update(name: string, value: Bytes, given: SetOptions & WriteOptions = {}): Promise<Written> {
    const options = checkedOptions("update()", given, set_rules);
    if (options.create) throw new ArgumentError("update(): create is not supported; use set()");
    return this.write("update()", name, value, { index: "*", ...options });
  }

  private async write(where: string, name: string, value: Bytes, options: SetOptions & WriteOptions): Promise<Written> {
    check(where, "the name", name, a_name);
    check(where, "the value", value, a_value);
    checkCombination(where, options);
    const answer = await this.nodes.ask(setRequest(name, value, options), "keyed", options, objectWith("index", name));
    const { index, ...rest } = answer as { index: number } & WirePrevious;
    return { index, ...previousOf(rest) };
  }

  /** Sets when the value with this index expires, counted from now. The index stays the same. */
  async renew(name: string, ttl: string, index: number, given: WriteOptions = {}): Promise<void> {
    check("renew()", "the name", name, a_name);
    check("renew()", "the ttl", ttl, a_duration);
    check("renew()", "the index", index, an_index);
    const { comment, ...options } = checkedOptions("renew()", given, write_rules);
    await this.nodes.ask(renewRequest(name, ttl, index, comment), "harmless", options);
  }

  /** Returns the deleted value; null if there was none. With an index, fails with status 412 unless the value has it. */
  async delete(name: string, given: DeleteOptions = {}): Promise<Value | null> {
    check("delete()", "the name", name, a_name);
    const { index, comment, ...options } = checkedDeleteOptions(name, given);
    try {
      return valueOf((await this.nodes.ask(deleteRequest(name, index, comment), "keyed", options, objectWith("index", name))) as Wire);
    } catch (error) {
      if (error instanceof CairnError && isMissingValue(error)) return null;
      throw error;
    }
  }

  /** Deletes all values whose names start with the prefix, at once. Returns how many there were. */
  async deletePrefix(prefix: string, given: WriteOptions = {}): Promise<number> {
    check("deletePrefix()", "the prefix", prefix, a_name);
    const { comment, ...options } = checkedOptions("deletePrefix()", given, write_rules);
    const request = deletePrefixRequest(prefix, comment);
    return ((await this.nodes.ask(request, "keyed", options, objectWith("deleted"))) as { deleted: number }).deleted;
  }

  /**
   * All values whose names start with the prefix, in name order, as they were at one moment. `search`: only those whose
   * name or value contains each of these words. They are then as they were when their page was read.
   */
  async *list(prefix = "", given: { search?: string | undefined } & GetOptions = {}): AsyncGenerator<Value> {
    check("list()", "the prefix", prefix, a_name);
    const { search, ...options } = checkedOptions("list()", given, list_rules);
    if (search !== undefined && options.at !== undefined) throw new ArgumentError("list(): use only one of search and at");
    for await (const page of this.pages({ prefix, search, limit: page_max }, options)) {
      for (const value of page) yield valueOf(value);
    }
  }

  /** The same without the values. */
  async *names(prefix = "", given: GetOptions = {}): AsyncGenerator<string> {
    check("names()", "the prefix", prefix, a_name);
    const options = checkedOptions("names()", given, get_rules);
    for await (const page of this.pages({ prefix, limit: page_max, keys_only: "true" }, options)) {
      for (const { name } of page) yield name;
    }
  }

  private async *pages(
    query: Record<string, string | number | undefined>,
    { consistency, at, ...options }: GetOptions,
  ): AsyncGenerator<Wire[]> {
    let after: string | undefined;
    let index: number | undefined;
    do {
      const path = withQuery("/v1/values", { ...query, consistency, after, at: momentText(index ?? at) });
      const page = (await this.nodes.ask({ method: "GET", path }, "harmless", options)) as {
        values: Wire[];
        next?: string;
        index?: number;
      };
      yield page.values;
      after = page.next;
      index ??= page.index;
    } while (after !== undefined);
  }

  /** Counts the values whose names start with the prefix, and their size. */
  async usage(prefix = "", given: ReadOptions = {}): Promise<Usage> {
    check("usage()", "the prefix", prefix, a_name);
    const { consistency, ...options } = checkedOptions("usage()", given, read_rules);
    const path = withQuery("/v1/usage", { prefix, consistency });
    const answer = await this.nodes.ask({ method: "GET", path }, "harmless", options);
    const { values, bytes, max_bytes } = answer as { values: number; bytes: number; max_bytes?: number };
    return { values, bytes, ...(max_bytes === undefined ? {} : { maxBytes: max_bytes }) };
  }

  /** Applies all operations at one index, or throws an error with status 412 and `failed`. */
  async txn(operations: readonly Operation[], given: TransactionOptions & CallOptions = {}): Promise<TransactionResult> {
    const checked = checkedOperations(operations);
    const options = checkedOptions("txn()", given, txn_rules);
    const repeat = checked.every(isReadOperation) ? "harmless" : "keyed";
    const answer = await this.nodes.ask(transactionRequest(checked, options), repeat, options, objectWith("results"));
    const { index, results } = answer as { index: number; results: (OperationResult & JsonBytes & WirePrevious)[] };
    return {
      index,
      results: results.map(({ value, value_base64, prev_value, ...rest }) => ({
        ...rest,
        ...(value === undefined && value_base64 === undefined ? {} : { value: decodeValue({ value, value_base64 }) }),
        ...previousOf({ prev_value }),
      })),
    };
  }

  /** The latest versions, newest first. */
  async history(name: string, given: ReadOptions = {}): Promise<History> {
    check("history()", "the name", name, a_name);
    const { consistency, ...options } = checkedOptions("history()", given, read_rules);
    const versions: Version[] = [];
    let after: number | undefined;
    while (true) {
      const path = withQuery(namePath("/v1/history/", name), { consistency, after });
      const page = (await this.nodes.ask({ method: "GET", path }, "harmless", options)) as {
        versions: (Omit<Version, "value"> & JsonBytes & JsonMarks & { deleted?: boolean })[];
        next?: number;
        truncated?: boolean;
      };
      for (const { value, value_base64, deleted: _, ...rest } of page.versions) {
        versions.push({ ...withMarks(rest), value: decodeValue({ value, value_base64 }) });
      }
      if (page.next === undefined) return { versions, truncated: page.truncated === true };
      after = page.next;
    }
  }

  /**
   * The changes in the history that the token can read, newest first. It reads one page after the other while the loop
   * goes on. Fails with status 410 if the history doesn't reach back to `since` or `until`.
   */
  async *changes(given: ChangeFilter & ReadOptions = {}): AsyncGenerator<PastChange> {
    const { consistency, signal, timeout, ...filter } = checkedOptions("changes()", given, changes_rules);
    const elapsed = stopwatch();
    let after: string | undefined;
    do {
      const is_first = after === undefined;
      const since = is_first ? filter.since : heldMoment(filter.since, elapsed());
      // Many callers want only the latest few.
      const request = changesRequest({ ...filter, since }, { consistency, after, limit: is_first ? undefined : page_max });
      const page = changesPageOf(await this.nodes.ask(request, "harmless", { signal, timeout }));
      yield* page.changes;
      after = page.next;
    } while (after !== undefined);
  }

  /**
   * The current value, then every update. A slow reader skips values that were overwritten meanwhile. If a connection is
   * lost, the watch goes on with another node, until its signal aborts.
   */
  async *watch(name: string, given: WatchOptions = {}): AsyncGenerator<Update> {
    check("watch()", "the name", name, a_name);
    const { onSynced, prefix = name.endsWith("/"), ...options } = checkedOptions("watch()", given, watch_rules);
    const reading = new Attempt(options.signal);
    const messages = follow(this.nodes, "watch", name, { ...options, prefix, signal: reading.signal });
    try {
      yield* new Backlog(reading.signal).updates(messages, new Watched(prefix), onSynced);
    } finally {
      reading.end();
    }
  }

  /** Every change after this call, or after `cursor`. Later calls of this client wait until a node has subscribed it. */
  events(name: string, given: WatchOptions & { cursor?: string | undefined; cluster?: string | undefined } = {}): AsyncGenerator<Change> {
    try {
      check("events()", "the name", name, a_name);
      const { cursor, cluster, onSynced, ...others } = checkedOptions("events()", given, events_rules);
      const options = { ...others, prefix: others.prefix ?? name.endsWith("/") };
      if (cursor !== undefined) return changesOf(() => follow(this.nodes, "events", name, options, cursor, cluster), onSynced);
      const subscription = new Subscription(this.nodes, name, options, cluster);
      return changesOf(() => subscription.messages(), onSynced);
    } catch (error) {
      // As with the other iterators, the loop gets all errors.
      return changesOf(() => {
        throw error;
      });
    }
  }

  /** All stores in name order, with "default". This and the next three methods are for administrators of the cluster. */
  async listStores(given: ReadOptions = {}): Promise<StoreInfo[]> {
    const { consistency, ...options } = checkedOptions("listStores()", given, read_rules);
    const answer = await this.nodes.ask({ method: "GET", path: withQuery("/v1/stores", { consistency }) }, "harmless", options);
    return (answer as { stores: unknown[] }).stores.map(storeOf);
  }

  /** Fails with status 409 if the store exists. */
  async createStore(name: string, given: StoreSettings & CallOptions = {}): Promise<StoreInfo> {
    check("createStore()", "the name", name, a_store_name);
    const { maxBytes, ...options } = checkedOptions("createStore()", given, store_rules);
    return storeOf(await this.nodes.ask(createStoreRequest(name, maxBytes), "unsafe", options, objectWith("name", name)));
  }

  /** Sets or removes the quota. */
  async updateStore(name: string, given: Required<StoreSettings> & CallOptions): Promise<StoreInfo> {
    check("updateStore()", "the name", name, a_store_name);
    const { maxBytes, ...options } = checkedOptions("updateStore()", given, store_rules);
    check("updateStore()", "maxBytes", maxBytes, a_quota);
    return storeOf(await this.nodes.ask(updateStoreRequest(name, maxBytes), "unsafe", options));
  }

  /** Without `force`, fails with status 409 if the store has values. */
  async deleteStore(name: string, given: { force?: boolean | undefined } & CallOptions = {}): Promise<void> {
    check("deleteStore()", "the name", name, a_store_name);
    const { force, ...options } = checkedOptions("deleteStore()", given, { force: a_boolean, ...call_rules });
    await this.nodes.ask(deleteStoreRequest(name, force), "unsafe", options);
  }

  /** Any other request of the HTTP API. Returns its JSON, or else its bytes. A write is sent again only if that is safe. */
  async request(request: Request, given: CallOptions = {}): Promise<unknown> {
    const checked = checkedRequest(request);
    const options = checkedOptions("request()", given, call_rules);
    const repeat = onlyReads(checked) ? "harmless" : hasIdempotencyKey(checked) ? "keyed" : "unsafe";
    return this.nodes.ask(checked, repeat, options, readJsonOrBytes);
  }
}
