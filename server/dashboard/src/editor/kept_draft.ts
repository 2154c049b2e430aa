// Carries unsaved text over a session that expires or is revoked. The tab's storage then holds the whole draft,
// including whatever it still contains of the stored value, and the index of the version that it began with.
import { useLayoutEffect } from "preact/hooks";
import { offerDraft, takeDraft } from "../connection/handover";
import type { EditState, ValueEdit } from "./value_edit";
import { bytesOfDraft, draftOf } from "./value_text";

type Kept = Pick<EditState, "name" | "draft" | "ttl" | "drops_expiry" | "comment"> & { index: number };

function keptOf(edit: ValueEdit): Kept | null {
  const { name, draft, bytes, ttl, drops_expiry, comment, basis, is_foreign } = edit.state.get();
  // A large draft is an uploaded file, which the person still has.
  if (!edit.is_dirty || draft.format === "large") return null;
  // A draft of text also holds the text that it began with.
  const typed = draft.format === "text" && bytes !== null ? draftOf(bytes) : draft;
  return { name, draft: typed, ttl, drops_expiry, comment, index: is_foreign ? -1 : (basis?.index ?? 0) };
}

function restore(edit: ValueEdit, { index, ...typed }: Kept): void {
  const is_unchanged = (edit.state.get().basis?.index ?? 0) === index;
  // With the old index, the next save shows the conflict.
  // An empty text stands for the old version, so a merge drops nothing. Discarding the draft shows the current value.
  const outdated = { basis: index === 0 ? null : { name: typed.name, value: "", index }, is_foreign: index < 0 };
  edit.state.update({ ...typed, bytes: bytesOfDraft(typed.draft), ...(!is_unchanged && outdated) });
}

export function useKeptDraft(edit: ValueEdit): void {
  useLayoutEffect(() => {
    const kept = takeDraft() as Kept | null;
    if (kept) restore(edit, kept);
    return offerDraft(() => keptOf(edit));
  }, [edit]);
}
