// Splits a name for a narrow column, so that two rows that differ never look the same. Pure.

export interface NamePart {
  text: string;
  /** A `head` may be cut. A `distinct` part tells the name from similar ones. The `tail` is its end. */
  kind: "head" | "distinct" | "tail";
}

const tail = /[^]{0,12}$/u;
/** A tail beside a distinct part can shrink to this many characters (lists.css). */
const tail_characters_min = 6;
/** The distinct parts get shorter in these steps, until there is room for what can't be cut. */
const distinct_lengths = [10, 6, 4, 3, 2, 1];

function commonLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

/** The word around a position, or the nearest characters of a long one. A shorter name can differ at a separator. */
function wordAround(text: string, position: number, length_max: number): [number, number] {
  const before = /[^/._\- ]*$/.exec(text.slice(Math.max(0, position - Math.floor(length_max / 2)), position))?.[0].length ?? 0;
  const after = /^[^][^/._\- ]*/.exec(text.slice(position, position - before + length_max))?.[0].length ?? 0;
  // No part ends between the two halves of a character.
  const whole = (at: number, step: number) => (/[\udc00-\udfff]/.test(text.charAt(at)) ? at + step : at);
  return [whole(position - before, -1), whole(position + after, 1)];
}

function splitAt(text: string, positions: readonly number[], distinct_length: number): NamePart[] {
  const parts: NamePart[] = [];
  let done = 0;
  const add = (kind: NamePart["kind"], until: number) => {
    if (until > done) parts.push({ kind, text: text.slice(done, until) });
    done = Math.max(done, until);
  };
  // An ellipsis saves nothing in a head of two characters.
  const addHead = (until: number) => add(until - done > 2 || positions.length === 0 ? "head" : "distinct", until);
  for (const position of positions) {
    if (position < done) continue;
    const [begin, until] = wordAround(text, position, distinct_length);
    addHead(begin);
    add("distinct", until);
  }
  addHead(text.search(tail));
  add("tail", text.length);
  return parts;
}

const uncutLength = ({ kind, text }: NamePart) => Math.min(text.length, kind === "head" ? 2 : kind === "tail" ? tail_characters_min : Infinity);

/** `others` are the names that are drawn with it. In one folder, those with another end differ in their tail. */
export function nameParts(text: string, others: readonly string[], room_characters: number): NamePart[] {
  const end = text.slice(-tail_characters_min);
  const folder_length = text.lastIndexOf("/") + 1;
  const positions = new Set<number>();
  for (const other of others) {
    const position = commonLength(text, other);
    if (other !== text && (position < folder_length || other.endsWith(end))) positions.add(position);
  }
  const sorted = [...positions].sort((a, b) => a - b);
  let parts: NamePart[] = [];
  for (const length of distinct_lengths) {
    parts = splitAt(text, sorted, length);
    if (parts.reduce((sum, part) => sum + uncutLength(part), 0) <= room_characters) break;
  }
  // A short tail needs less than the least width of one.
  return parts.map((part) => (part.kind === "tail" && sorted.length > 0 && part.text.length <= tail_characters_min ? { ...part, kind: "distinct" } : part));
}
