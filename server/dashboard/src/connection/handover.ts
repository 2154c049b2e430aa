// What a page leaves in the tab's storage when its session ends: that it has ended, and the text that wasn't saved.
import { home_path, ownKey } from "../base/home";
import { formatPlace, place } from "../base/place";
import { identityOf, session, storeName } from "./session";

interface KeptDraft {
  /** Empty: the cluster needed no token, so anybody may have the draft. */
  owner: string;
  store: string;
  /** The open value; empty: a new one. */
  name: string;
  /** Where its editor is. Missing: the page has gone there once. */
  address?: string;
  content: unknown;
}

export interface Handover {
  reason: "signed-out" | "ended" | "required";
  draft?: KeptDraft;
  /** The storage had no room for the draft. */
  is_draft_lost?: boolean;
}

const key = ownKey("cairn-handover");

let readDraft: (() => unknown) | null = null;

/** `read` returns the unsaved text as JSON data, or null. Returns a function that withdraws it. */
export function offerDraft(read: () => unknown): () => void {
  readDraft = read;
  return () => {
    if (readDraft === read) readDraft = null;
  };
}

export function readHandover(): Handover | null {
  try {
    return JSON.parse(sessionStorage.getItem(key) ?? "null") as Handover | null;
  } catch {
    // The browser allows no storage.
    return null;
  }
}

/** Call this while the editor is still shown. */
export function makeHandover(reason: Handover["reason"]): Handover {
  const content = readDraft?.();
  const { view, prefix, name } = place.get();
  if (!content || name === null) return { reason };
  const store = storeName();
  const address = formatPlace({ view, prefix, name });
  return { reason, draft: { owner: identityOf(session.get().session), store, name, address, content } };
}

/** Empties this cluster's part of the tab's storage, and leaves only `handover` there. */
export function replaceStorage(handover: Handover): void {
  try {
    for (const each of Object.keys(sessionStorage)) {
      if (each.replace(/^cairn-[^/]*/, "") === home_path) sessionStorage.removeItem(each);
    }
    sessionStorage.setItem(key, JSON.stringify(handover));
  } catch {
    // Without a draft, it fails only if there is no storage to empty.
    if (handover.draft) replaceStorage({ reason: handover.reason, is_draft_lost: true });
  }
}

/** After a sign-in, this opens the editor of a draft for its owner, and deletes the draft for anybody else. */
export function receiveHandover(): void {
  const handover = readHandover();
  if (!handover) return;
  const { draft } = handover;
  if (!draft || (draft.owner && draft.owner !== identityOf(session.get().session))) return sessionStorage.removeItem(key);
  if (!draft.address) return;
  sessionStorage.setItem(key, JSON.stringify({ ...handover, draft: { ...draft, address: undefined } }));
  location.replace(draft.address);
}

/** Returns the draft that was kept for the open value, once; null: there is none. */
export function takeDraft(): unknown {
  const draft = readHandover()?.draft;
  if (session.get().status !== "active" || draft?.name !== place.get().name || draft.store !== storeName()) return null;
  sessionStorage.removeItem(key);
  return draft.content;
}
