export { connect, type Client, type ClientOptions } from "./connect.js";
export { CairnError } from "./error.js";
export { nameFromBytes, nameToBytes, toBytes } from "./values.js";
export type { TokenSource } from "./attempt.js";
export type { ChangeFilter, Moment, PastChange } from "./changes.js";
export type {
  GetOptions,
  Grant,
  History,
  OperationResult,
  ReadOptions,
  TransactionResult,
  Usage,
  Version,
  WatchOptions,
  Written,
} from "./client.js";
export type { Added, AddOptions } from "./counters.js";
export type { Conflict, FailedCondition } from "./error.js";
export type { Folder, OnChange } from "./folder.js";
export type { ElectOptions, Held, LockOptions, Work } from "./lock.js";
export type { CallOptions, ConnectOptions } from "./nodes.js";
export type { StreamOptions } from "./opening.js";
export type { DeleteOptions, WriteOptions } from "./options.js";
export type { CopyOptions, Indexes, Plan, PlanEntry, PlannedChange, PlanOptions, RevertOptions, Setting, Settings, Skipped, SyncOptions, UndoOptions } from "./plans.js";
export type { Amount, Consistency, CounterOptions, Operation, Request, SetOptions, TransactionOptions } from "./requests.js";
export type { StoreInfo, StoreMove, StoreSettings } from "./stores.js";
export type { Change, Update } from "./stream.js";
export type { Bytes, ChangeMarks, Expiry, Moved, Value, ValueMarks, ValueType } from "./values.js";
