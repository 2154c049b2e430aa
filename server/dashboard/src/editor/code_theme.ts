// CodeMirror in the colours of theme.css, which makes it follow the light and the dark theme.
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { EditorView } from "@codemirror/view";
import { tags } from "@lezer/highlight";

const syntax = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--key)" },
  { tag: [tags.string, tags.content], color: "var(--string)" },
  { tag: [tags.number, tags.bool, tags.null, tags.atom, tags.labelName, tags.typeName], color: "var(--number)" },
  { tag: [tags.comment, tags.meta], color: "var(--muted)" },
]);

const control = { fontSize: "12px", background: "var(--panel)", border: "1px solid var(--edge)", borderRadius: "var(--radius)" };

const frame = EditorView.theme({
  "&": { flex: "1", minWidth: "0" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { flex: "1 1 auto", height: "auto", font: "inherit", overflow: "auto" },
  ".cm-content": { padding: "8px 0", caretColor: "var(--text)" },
  ".cm-line": { padding: "0 8px" },
  ".cm-gutters": { color: "var(--muted)", background: "var(--bg)", borderColor: "var(--line)" },
  ".cm-lineNumbers .cm-gutterElement": { minWidth: "32px", padding: "0 8px" },
  ".cm-specialChar": { color: "var(--bad)" },
  "&.cm-focused .cm-matchingBracket": { background: "var(--accent-soft)" },
  // Plain text may have any brackets, and only the checks say what is an error.
  "&.cm-focused .cm-nonmatchingBracket": { background: "none" },
  ".cm-error-line": { background: "var(--bad-bg)", boxShadow: "inset 3px 0 var(--bad)" },
  ".cm-error": { background: "var(--removed-strong)", borderBottom: "2px solid var(--bad)" },
  ".cm-error, .cm-error *": { color: "var(--text)" },
  ".cm-searchMatch": { background: "var(--warn-bg)", outline: "1px solid var(--warn)" },
  ".cm-searchMatch-selected": { outlineWidth: "2px" },
  ".cm-panels": { font: "13px/20px var(--sans)", color: "inherit", background: "var(--bg)", borderColor: "var(--line)" },
  ".cm-textfield, .cm-button, .cm-button:active": control,
  ".cm-textfield": { width: "calc(100% - 180px)", minWidth: "100px" },
  ".cm-panel.cm-search": { paddingRight: "var(--control)" },
  ".cm-panel.cm-search label": { display: "inline-block", fontSize: "12px" },
  ".cm-panel.cm-search [name=close]": { top: "4px", right: "0", width: "var(--control)" },
  // This button selects all matches, but the editor has only one selection.
  ".cm-search [name=select]": { display: "none" },
});

export const code_theme = [frame, syntaxHighlighting(syntax)];
