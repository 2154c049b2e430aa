// A shell command with a button that copies it.
import { CopyButton } from "./copy";

export function Command({ text }: { text: string }) {
  return (
    <div class="command">
      <pre tabIndex={0}>{text}</pre>
      <CopyButton text={() => text} label="Copy" />
    </div>
  );
}
