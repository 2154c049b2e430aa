// The optional comment of a change: its field, and its text.
import { useState } from "preact/hooks";
import { visibleLine } from "../base/bytes";

const comment_bytes_max = 500;

/** What a write sends for this input. */
export function sentComment(typed: string): string | undefined {
  return typed.trim() || undefined;
}

const excessBytes = (typed: string) => new TextEncoder().encode(sentComment(typed)).length - comment_bytes_max;

export const isCommentValid = (typed: string) => excessBytes(typed) <= 0;

interface FieldProps {
  typed: string;
  disabled?: boolean;
  onType(text: string): void;
}

export function CommentField({ typed, disabled, onType }: FieldProps) {
  const excess = excessBytes(typed);
  return (
    <div class="comment-field">
      <input
        aria-label="Comment"
        placeholder="Comment (optional)"
        autocomplete="off"
        value={typed}
        readOnly={disabled}
        aria-invalid={excess > 0}
        onInput={(event) => onType(event.currentTarget.value)}
      />
      {excess > 0 && <span class="bad" role="alert">The comment has {comment_bytes_max + excess} bytes; the limit is {comment_bytes_max}.</span>}
    </div>
  );
}

/** The state of a dialog's comment. `field` has the props for CommentField. */
export function useComment(): { comment: string | undefined; is_valid: boolean; field: FieldProps } {
  const [typed, onType] = useState("");
  return { comment: sentComment(typed), is_valid: isCommentValid(typed), field: { typed, onType } };
}

/** Anybody who can write chooses this text, so control characters become visible. */
export function Comment({ text, is_cut }: { text: string | undefined; is_cut?: boolean }) {
  if (!text) return null;
  const shown = visibleLine(text);
  return <q class={is_cut ? "comment cut" : "comment"} title={is_cut ? shown : undefined}>{shown}</q>;
}
