// What a page leaves in the tab's storage when its session ends: why it ended, where the person was, and the unsaved text.
import { home_path, ownKey } from "../base/home";
import { formatPlace, place } from "../base/place";
import { mayReadName, mayWrite } from "./rights";
import { identityOf, session, storeName } from "./session";

/** JSON data of the editor. `name` is the name that saving would write. */
interface KeptDraft {
  name: string;
}

interface Origin {
  /** Empty: the cluster needed no token. */
  owner: string;
  store: string;
  prefix: string;
  /** The open value; empty: a new one; null: none. */
  name: string | null;
  /** Missing: the page has gone there once. */
  address?: string;
}

export interface Handover {
  reason: "signed-out" | "ended" | "required";
  /** Missing after a sign-out, which keeps nothing. */
  origin?: Origin;
  draft?: KeptDraft;
  /** The storage had no room for the draft. */
  is_draft_lost?: boolean;
}

const key = ownKey("cairn-handover");

let readDraft: (() => KeptDraft | null) | null = null;

/** `read` returns the unsaved text as JSON data, or null. Returns a function that withdraws it. */
export function offerDraft(read: () => KeptDraft | null): () => void {
  readDraft = read;
  return () => {
    if (readDraft === read) readDraft = null;
  };
}

export function hasDraft(): boolean {
  return Boolean(readDraft?.());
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
  if (reason === "signed-out") return { reason };
  const { view, prefix, name } = place.get();
  const address = formatPlace({ view, prefix, name });
  const origin = { owner: identityOf(session.get().session), store: storeName(), prefix, name, address };
  return { reason, origin, draft: readDraft?.() ?? undefined };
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
    if (handover.draft) replaceStorage({ ...handover, draft: undefined, is_draft_lost: true });
  }
}

/** Two teams can have tokens of the same name, so the session also needs the rights for what was open. */
function mayResume({ owner, store, prefix, name }: Origin, draft: KeptDraft | undefined): boolean {
  const own = session.get().session;
  if (!own || (owner && owner !== identityOf(own)) || (own.store ?? store) !== store) return false;
  if (draft) return mayWrite(own.grants, draft.name || prefix);
  const shown = name || prefix;
  return shown === "" || mayReadName(own.grants, shown);
}

/** After a sign-in, this takes the owner back to the address and the draft. For anybody else, it deletes both. */
export function receiveHandover(): void {
  const handover = readHandover();
  if (!handover) return;
  const { origin, draft } = handover;
  sessionStorage.removeItem(key);
  if (!origin || !mayResume(origin, draft)) return;
  if (draft) sessionStorage.setItem(key, JSON.stringify({ ...handover, origin: { ...origin, address: undefined } }));
  // A link that the person opened while signed out takes precedence, unless a draft is waiting.
  const is_linked = place.get().name !== null || place.get().prefix !== "";
  if (origin.address && (draft || !is_linked)) location.replace(origin.address);
}

/** Returns the draft that was kept for the open value, once; null: there is none. */
export function takeDraft(): KeptDraft | null {
  const { origin, draft } = readHandover() ?? {};
  if (session.get().status !== "active" || !origin || !draft) return null;
  if (origin.name !== place.get().name || origin.store !== storeName()) return null;
  sessionStorage.removeItem(key);
  return draft;
}
