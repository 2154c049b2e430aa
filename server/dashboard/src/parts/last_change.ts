// The last change that this tab has made. It is also in the tab's storage, so that Undo works after a reload.
import { last_change_key } from "../base/place";
import { Store } from "../base/store";
import { serverNow } from "../connection/clock";
import { connection } from "../connection/connection";
import { session, storeName } from "../connection/session";

/** Two names, or two folders with their slashes. */
export interface NamePair {
  source: string;
  target: string;
  is_folder: boolean;
}

/** Says how to take a change back. */
export interface UndoDetails {
  /** The name of the changed value, if the message doesn't contain it. */
  name?: string;
  /** The page follows this move after the undo. */
  way_back?: NamePair;
  /** The index of a write that got no response and was found in the history. It may be somebody else's. */
  found?: number;
  /** Looks for a write that got no response, and returns all indexes. A reload loses it. */
  settle?: (signal: AbortSignal) => Promise<readonly number[]>;
}

export interface Done extends UndoDetails {
  text: string;
  /** The writes that Undo takes back, oldest first; empty: there are none. */
  indexes: readonly number[];
  /** When it was made, by the cluster's clock. Only a change from before a reload has it. */
  made_ms?: number;
}

/** The palette offers to undo this change, also after its message has gone. */
export const last_change = new Store<Done | null>(null);

/** Indexes mean nothing in another store, and the change is not for the next person to undo. */
const owner = () => JSON.stringify([connection.get().cluster?.cluster_id, storeName(), session.get().session?.name]);

let newest_index = 0;

/** The index of this page's newest confirmed write; 0: it has made none. */
export function newestOwnIndex(): number {
  return newest_index;
}

export function setLastChange(change: Done | null): void {
  newest_index = Math.max(newest_index, change?.indexes.at(-1) ?? 0);
  last_change.set(change);
  try {
    sessionStorage.removeItem(last_change_key);
    if (change?.indexes.length) sessionStorage.setItem(last_change_key, JSON.stringify({ owner: owner(), change: { ...change, made_ms: serverNow() } }));
  } catch {
    // Without storage, Undo lasts until a reload.
  }
}

function readKept(): { owner: string; change: Done } | null {
  try {
    return JSON.parse(sessionStorage.getItem(last_change_key) ?? "null") as { owner: string; change: Done } | null;
  } catch {
    return null;
  }
}

/** Calls `onRestored` once the page shows the same store to the same person. Returns a function that stops waiting. */
export function restoreLastChange(onRestored: (change: Done) => void): () => void {
  const kept = readKept();
  if (!kept) return () => {};
  const stop = connection.subscribe(() => {
    if (connection.get().status !== "connected" || kept.owner !== owner()) return;
    stop();
    // A newer change may have replaced it.
    if (readKept()?.change.made_ms !== kept.change.made_ms) return;
    last_change.set(kept.change);
    onRestored(kept.change);
  });
  return stop;
}
