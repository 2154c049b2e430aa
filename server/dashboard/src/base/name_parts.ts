// Splits a name for a narrow column, so that two rows that differ never look the same. Pure.

export interface NamePart {
  text: string;
  /** A `head` may be cut. A `distinct` part tells the name from similar ones. The `tail` is its end. */
  kind: "head" | "distinct" | "tail";
}

const tail = /[^]{0,12}$/u;
/** A tail beside a distinct part can shrink to this many characters (lists.css). */
const tail_characters_min = 8;
const distinct_characters_max = 10;

function commonLength(a: string, b: string): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length += 1;
  return length;
}

/** The word around a position, or the nearest characters of a long one. A shorter name can differ at a separator. */
function wordAround(text: string, position: number): [number, number] {
  const before = /[^/._\- ]*$/.exec(text.slice(Math.max(0, position - distinct_characters_max / 2), position))?.[0].length ?? 0;
  const after = /^[^][^/._\- ]*/.exec(text.slice(position, position - before + distinct_characters_max))?.[0].length ?? 0;
  // No part ends between the two halves of a character.
  const whole = (at: number, step: number) => (/[\udc00-\udfff]/.test(text.charAt(at)) ? at + step : at);
  return [whole(position - before, -1), whole(position + after, 1)];
}

/** `others` are the names that are drawn with it. Those with another end differ in their tail. */
export function nameParts(text: string, others: readonly string[]): NamePart[] {
  const tail_begin = text.search(tail);
  const end = text.slice(-tail_characters_min);
  const positions = others.filter((other) => other !== text && other.endsWith(end)).map((other) => commonLength(text, other));
  const parts: NamePart[] = [];
  let done = 0;
  const add = (kind: NamePart["kind"], until: number) => {
    if (until > done) parts.push({ kind, text: text.slice(done, until) });
    done = Math.max(done, until);
  };
  // An ellipsis saves nothing in a head of two characters.
  const addHead = (until: number) => add(until - done > 2 || positions.length === 0 ? "head" : "distinct", until);
  for (const position of [...new Set(positions)].sort((a, b) => a - b)) {
    if (position < done) continue;
    const [begin, until] = wordAround(text, position);
    addHead(begin);
    add("distinct", until);
  }
  addHead(tail_begin);
  add(positions.length > 0 && text.length - done <= tail_characters_min ? "distinct" : "tail", text.length);
  return parts;
}
