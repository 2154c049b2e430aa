// The text of an edit, in CodeMirror. A plain text area takes its place until that is loaded, and stays if loading fails.
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Store, useStore } from "../base/store";
import type { CodeEditor } from "./code_editor";
import type { Finding } from "./content_check";
import type { Language } from "./content_kind";

interface Props {
  text: string;
  /** The cluster has this text, or it was merged with the cluster's. */
  is_stored: boolean;
  language: Language | null;
  finding: Finding;
  invalid: boolean;
  /** It can be read and copied only. */
  fixed: boolean;
  onText(text: string): void;
}

export const verdict_id = "value-verdict";

let Editor: typeof CodeEditor | undefined;
// The page shows one value at a time.
const open_editor = new Store<CodeEditor | null>(null);

/** Puts the cursor at the place of an error. */
export function showPlace(offset: number): void {
  open_editor.get()?.markError(offset);
  open_editor.get()?.select(offset, offset + 1);
  const area = document.querySelector<HTMLTextAreaElement>(".text-field textarea");
  if (!area) return;
  area.blur();
  area.setSelectionRange(offset, offset);
  // Browsers scroll to the cursor when a field gets the focus, but not to a selection.
  area.focus();
  area.setSelectionRange(offset, offset + 1);
}

/** A phone has no Ctrl+F, and the browser's own search sees only the lines near the screen. */
export function FindButton() {
  const editor = useStore(open_editor);
  if (!editor) return null;
  return (
    <button type="button" class="quiet" title="Find and replace (Ctrl+F)" onClick={() => editor.openSearch()}>
      Find
    </button>
  );
}

/** Creates the editor in `frame` as soon as its code is there. It takes over the focus and cursor of the text area. */
function useEditor(props: Props) {
  const frame = useRef<HTMLDivElement>(null);
  const latest = useRef(props);
  latest.current = props;
  const [editor, setEditor] = useState<CodeEditor | null>(null);
  const [has_failed, setFailed] = useState(false);
  useLayoutEffect(() => {
    let created: CodeEditor | undefined;
    const create = (Loaded: typeof CodeEditor) => {
      Editor = Loaded;
      if (!frame.current) return;
      const area = frame.current.querySelector("textarea");
      created = new Loaded(frame.current, latest.current.text, (text) => latest.current.onText(text));
      if (area && area === document.activeElement) created.select(area.selectionStart, area.selectionEnd);
      setEditor(created);
      open_editor.set(created);
    };
    if (Editor) create(Editor);
    else import("./code_editor").then((part) => create(part.CodeEditor), () => setFailed(true));
    return () => {
      created?.destroy();
      if (open_editor.get() === created) open_editor.set(null);
    };
  }, []);
  return { frame, editor, has_failed };
}

export function TextField(props: Props) {
  const { text, is_stored, language, finding, invalid, fixed, onText } = props;
  const { frame, editor, has_failed } = useEditor(props);
  const is_invalid = invalid || finding.offset !== undefined;
  const attributes = { "aria-label": "Value", "aria-describedby": verdict_id, "aria-invalid": `${is_invalid}` } as const;
  useLayoutEffect(() => editor?.configure({ language, read_only: fixed, attributes }), [editor, language, fixed, is_invalid]);
  useLayoutEffect(() => editor?.setText(text, is_stored), [editor, text]);
  useLayoutEffect(() => editor?.markError(finding.offset), [editor, finding]);
  return (
    <>
      {/* CodeMirror's "Go to line" is a form, whose submit event must not save the value. */}
      <div class="text-field" ref={frame} onSubmit={(event) => event.stopPropagation()}>
        {!Editor && (
          <textarea
            {...attributes}
            rows={text.split("\n", 40).length}
            spellcheck={false}
            autocapitalize="off"
            value={text}
            readOnly={fixed}
            onInput={(event) => onText(event.currentTarget.value)}
          />
        )}
      </div>
      {has_failed && <p class="note format">Line numbers and search could not be loaded from {location.host}.</p>}
    </>
  );
}
