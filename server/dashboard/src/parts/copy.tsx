// A button that copies a line, and says that it did.
import { useMemo, useState } from "preact/hooks";
import { tell } from "./toast";

const title_characters = 300;

async function copyText(text: string, beside: Element | null): Promise<void> {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  // Pages without https that aren't on localhost have no clipboard; the old way still works there.
  const area = document.createElement("textarea");
  area.value = text;
  // Beside an open dialog nothing can be selected.
  (beside?.closest("dialog") ?? document.body).append(area);
  area.select();
  const copied = document.execCommand("copy");
  area.remove();
  if (beside instanceof HTMLElement) beside.focus();
  if (!copied) throw new Error("not copied");
  return undefined;
}

const blocked_text = "Copying was blocked by the browser";

/** For menus, which are gone by then. */
export async function copyAndTell(text: string): Promise<void> {
  await copyText(text, document.activeElement).then(
    () => tell("Copied"),
    () => tell(blocked_text),
  );
}

interface Props {
  text: () => string;
  label?: string;
  onCopied?(): void;
}

export function CopyButton({ text, label = "Copy as curl", onCopied }: Props) {
  const [note, setNote] = useState("");
  // The line may hold a whole value.
  const title = useMemo(() => {
    const line = text();
    return line.length > title_characters ? `${line.slice(0, title_characters)}…` : line;
  }, [text]);
  const copy = async (button: HTMLElement) => {
    try {
      await copyText(text(), button);
      setNote("Copied");
      onCopied?.();
    } catch {
      setNote(blocked_text);
    }
    setTimeout(() => setNote(""), 2000);
  };
  return (
    <button type="button" class="quiet" title={title} onClick={(event) => void copy(event.currentTarget)}>
      <span aria-live="polite">{note || label}</span>
    </button>
  );
}
