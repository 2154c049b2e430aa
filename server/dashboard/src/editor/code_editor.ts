// CodeMirror, set up for one value. The page loads this part when it first shows a text.
import { defaultKeymap, history, historyKeymap, isolateHistory } from "@codemirror/commands";
import { jsonLanguage } from "@codemirror/lang-json";
import { yamlLanguage } from "@codemirror/lang-yaml";
import { bracketMatching, StreamLanguage } from "@codemirror/language";
import { toml } from "@codemirror/legacy-modes/mode/toml";
import { openSearchPanel, search, searchKeymap } from "@codemirror/search";
import { Compartment, EditorState, StateEffect, StateField, type Extension, type Text } from "@codemirror/state";
import { Decoration, EditorView, highlightSpecialChars, keymap, lineNumbers, type DecorationSet } from "@codemirror/view";
import { code_theme } from "./code_theme";
import type { Language } from "./content_kind";

export interface EditorSettings {
  language: Language | null;
  read_only: boolean;
  /** The editable element gets these. */
  attributes: Record<string, string>;
}

const languages: Record<Language, Extension> = { JSON: jsonLanguage, YAML: yamlLanguage, TOML: StreamLanguage.define(toml) };

function errorMarks(text: Text, offset: number): DecorationSet {
  const line = text.lineAt(Math.min(offset, text.length));
  const marks = [Decoration.line({ class: "cm-error-line" }).range(line.from)];
  const [character] = text.sliceString(offset, Math.min(offset + 2, line.to));
  if (character) marks.push(Decoration.mark({ class: "cm-error" }).range(offset, offset + character.length));
  return Decoration.set(marks, true);
}

const set_error = StateEffect.define<DecorationSet>();
const error_field = StateField.define<DecorationSet>({
  create: () => Decoration.none,
  // An edit may have fixed the error, so the mark waits for the next check.
  update: (marks, { effects, docChanged }) =>
    effects.find((effect) => effect.is(set_error))?.value ?? (docChanged ? Decoration.none : marks),
  provide: (field) => EditorView.decorations.from(field),
});

/** Chromium would keep the colour of the replaced text with an inline style, which violates the Content-Security-Policy. */
function typeOverSelection({ inputType, data, isComposing }: InputEvent, view: EditorView): boolean {
  const selection = getSelection();
  if (inputType !== "insertText" || !data || isComposing || view.state.readOnly || !selection || selection.isCollapsed) return false;
  // The editor's state can be one event behind the browser's selection.
  const range = selection.getRangeAt(0);
  const from = view.posAtDOM(range.startContainer, range.startOffset);
  const changes = { from, to: view.posAtDOM(range.endContainer, range.endOffset), insert: view.state.toText(data) };
  view.dispatch({ changes, selection: { anchor: from + changes.insert.length }, userEvent: "input.type", scrollIntoView: true });
  return true;
}

/** All texts have \n as their only line end; value_text.ts restores the others. Offsets count UTF-16 code units. */
export class CodeEditor {
  private readonly view: EditorView;
  private readonly settings = new Compartment();
  private readonly undo_history = new Compartment();

  /** `onText` gets the user's edits, but not those of setText(). */
  constructor(parent: Element, private text: string, onText: (text: string) => void) {
    const extensions = [
      this.settings.of([]),
      this.undo_history.of(history()),
      lineNumbers(),
      highlightSpecialChars(),
      bracketMatching(),
      search({ top: true }),
      // Tab has no binding, so that it moves the focus on.
      keymap.of([...searchKeymap, ...historyKeymap, ...defaultKeymap]),
      error_field,
      code_theme,
      EditorView.domEventHandlers({ beforeinput: typeOverSelection }),
      EditorView.lineWrapping,
      EditorView.updateListener.of(({ docChanged, state }) => {
        const edited = docChanged ? state.doc.toString() : this.text;
        if (edited === this.text) return;
        this.text = edited;
        onText(edited);
      }),
    ];
    this.view = new EditorView({ parent, doc: text, extensions });
  }

  configure({ language, read_only, attributes }: EditorSettings): void {
    const extensions = [
      language ? languages[language] : [],
      EditorState.readOnly.of(read_only),
      EditorView.contentAttributes.of({ ...attributes, tabindex: "0" }),
    ];
    this.view.dispatch({ effects: this.settings.reconfigure(extensions) });
  }

  /** A stored text clears the undo history, because Ctrl+Z must not take back somebody else's change. */
  setText(text: string, is_stored: boolean): void {
    const old = this.text;
    if (text === old) return;
    this.text = text;
    // Replacing only the part that differs keeps the cursor and the scroll position.
    const common_max = Math.min(old.length, text.length);
    let [head, tail] = [0, 0];
    while (head < common_max && old[head] === text[head]) head += 1;
    while (head + tail < common_max && old.at(-1 - tail) === text.at(-1 - tail)) tail += 1;
    this.view.dispatch({
      changes: { from: head, to: old.length - tail, insert: text.slice(head, text.length - tail) },
      annotations: isolateHistory.of("full"),
      effects: is_stored ? this.undo_history.reconfigure([]) : [],
    });
    if (is_stored) this.view.dispatch({ effects: this.undo_history.reconfigure(history()) });
  }

  /** The mark lasts until the text changes. Without an offset, this removes it. */
  markError(offset: number | undefined): void {
    this.view.dispatch({ effects: set_error.of(offset === undefined ? Decoration.none : errorMarks(this.view.state.doc, offset)) });
  }

  /** Also takes the focus, and scrolls to the selection. */
  select(from: number, to: number): void {
    const selection = { anchor: Math.min(from, this.text.length), head: Math.min(to, this.text.length) };
    this.view.dispatch({ selection, effects: EditorView.scrollIntoView(selection.anchor, { y: "center" }) });
    this.view.focus();
  }

  openSearch(): void {
    openSearchPanel(this.view);
  }

  destroy(): void {
    this.view.destroy();
  }
}
