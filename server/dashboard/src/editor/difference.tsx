// What differs between two versions of a value: line by line, or as two pictures.
import { useLayoutEffect, useMemo, useRef } from "preact/hooks";
import { toBytes, type Bytes } from "cairn-client/values";
import { prettyJson, sizeText, toHex, visibleText } from "../base/bytes";
import { diffRows, type DiffRow } from "../base/diff_rows";
import { diffLines } from "../base/line_diff";
import { ImageView, pictureOf } from "./image_view";
import { decode, hex_bytes_max, lineEndsOf, sameBytes, type Decoded } from "./value_text";

function digitsOf(value: Bytes): string {
  const bytes = toBytes(value);
  return bytes.length > hex_bytes_max ? `binary, ${sizeText(bytes.length)}` : toHex(bytes).replace(/(.{47}) /g, "$1\n");
}

/** The encoding and the line ends are shown where they can be what differs. */
function textOf({ text, encoding }: Decoded, other: Decoded): string {
  const is_crlf = lineEndsOf(text) === "CRLF" && lineEndsOf(other.text) === "CRLF";
  const lines = visibleText(text).replace(/\r(\n?)/g, is_crlf ? "\n" : "\u240d\n");
  return encoding === other.encoding ? lines : `(${encoding})\n${lines}`;
}

// A browser needs seconds to lay out some hundred thousand of their symbols.
const control_characters_max = 1000;

/** Null: it is compared as digits. */
function readable(value: Bytes): Decoded | null {
  const decoded = decode(value);
  if (!decoded) return null;
  const controls = decoded.text.length - decoded.text.replace(/[^\P{Cc}\t\n\r]+/gu, "").length;
  return controls > control_characters_max ? null : decoded;
}

/** Two versions as texts to compare. JSON in both is laid out alike, unless the layout is all that differs. */
export function shownPair(one: Bytes, other: Bytes): [string, string] {
  const [these, those] = [readable(one), readable(other)];
  const one_text = these ? textOf(these, those ?? these) : digitsOf(one);
  const other_text = those ? textOf(those, these ?? those) : digitsOf(other);
  const [one_json, other_json] = [prettyJson(one_text), prettyJson(other_text)];
  if (one_json === null || other_json === null) return [one_text, other_text];
  return one_json === other_json && one_text !== other_text ? [one_text, other_text] : [one_json, other_json];
}

const sign = { same: " ", removed: "−", added: "+", skipped: "" };
const spoken = { same: "", removed: "removed: ", added: "added: ", skipped: "" };

function Line({ kind, parts: [begin, changed, end] }: DiffRow) {
  return (
    <div class={kind}>
      {spoken[kind] && <span class="sr">{spoken[kind]}</span>}
      <span class="gutter" aria-hidden="true">
        {sign[kind]}
      </span>
      <span>
        {begin}
        {changed && <b>{changed}</b>}
        {end}
      </span>
    </div>
  );
}

interface Props {
  /** Null: there was no value, which is not an empty text. */
  old: Bytes | null;
  now: Bytes | null;
  /** Very long lines are cut down to what is around their change, because their layout would interrupt typing. */
  brief?: boolean;
}

const brief_line_characters_max = 2000;
const context_characters = 60;

function shortened(row: DiffRow): DiffRow {
  const [begin, changed, end] = row.parts;
  if (begin.length + changed.length + end.length <= brief_line_characters_max) return row;
  const cut = (text: string, kept: number) => (text.length > 2 * kept ? `${text.slice(0, kept)} … ${text.slice(-kept)}` : text);
  return { ...row, parts: [cut(begin, context_characters), cut(changed, brief_line_characters_max / 2), cut(end, context_characters)] };
}

function rowsOf({ old, now }: Props): DiffRow[] {
  if (old !== null && now !== null) return diffRows(diffLines(...shownPair(old, now)));
  const [text] = shownPair(old ?? now ?? "", old ?? now ?? "");
  return diffRows([{ same: false, one: old === null ? "" : text, other: now === null ? "" : text }]);
}

/** Says what the lines don't show; empty: they show it. */
function remarkOn({ old, now }: Props, rows: DiffRow[]): string {
  if (sameBytes(old ?? "", now ?? "")) return "No difference.";
  if (rows.every(({ kind }) => kind === "same" || kind === "skipped")) return "The bytes differ in a way that can't be shown.";
  if (typeof old !== "string" || typeof now !== "string" || old.endsWith("\n") === now.endsWith("\n")) return "";
  return `The final line ending is ${now.endsWith("\n") ? "added" : "removed"}.`;
}

function Lines(props: Props) {
  const rows = rowsOf(props);
  const remark = remarkOn(props, rows);
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const first = box.current?.querySelector<HTMLElement>(".removed, .added");
    if (box.current && first) box.current.scrollTop = first.offsetTop - box.current.clientHeight / 3;
  });
  return (
    <>
      {remark && <p class="note">{remark}</p>}
      <div class="difference" role="group" aria-label="Difference" tabIndex={0} ref={box}>
        {rows.map((row, i) => (
          <Line key={i} {...(props.brief ? shortened(row) : row)} />
        ))}
      </div>
    </>
  );
}

/** What became of the older version. */
export function Difference({ old, now, brief }: Props) {
  return useMemo(() => {
    const [before, after] = [pictureOf(old), pictureOf(now)];
    const has_pictures = (before || after) && (before || !old?.length) && (after || !now?.length);
    if (!has_pictures) return <Lines old={old} now={now} brief={brief} />;
    return (
      <div class="pictures" role="group" aria-label="Difference" tabIndex={0}>
        {before && <ImageView picture={before} label="Before" />}
        {after && <ImageView picture={after} label="After" />}
      </div>
    );
  }, [old, now]);
}
