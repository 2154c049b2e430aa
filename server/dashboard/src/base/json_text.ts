// Recognizes JSON, and says what is wrong with it. Pure.

/** By its beginning. An INI section, a line of a log and a {{template}} begin with brackets too. */
export function looksLikeJson(text: string): boolean {
  return /^[\s[]*(\{\s*(["'}]|\w+\s*:|$)|\[\s*(["\]]|(-?[\d.]+|true|false|null)\s*(,|\][\s\]]*$|\],)))/.test(text.slice(0, 200));
}

export interface Fault {
  /** In the text. */
  offset: number;
  /** Ends a sentence. */
  reason: string;
  /** `cairn set --validate` accepts it, because some programs do. */
  is_tolerated?: boolean;
}

/** Such as "line 2, column 7". */
export function placeText(text: string, offset: number): string {
  const lines = text.slice(0, offset).split("\n");
  return `line ${lines.length}, column ${[...(lines.at(-1) ?? "")].length + 1}`;
}

export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Of the string whose quote is at `begin`: where it ends, or what is wrong with it. */
function stringEnd(text: string, begin: number): number | Fault {
  const special = /["\u0000-\u001f]|\\(["\\/bfnrt]|u[\da-fA-F]{4})?/g;
  special.lastIndex = begin + 1;
  for (let found = special.exec(text); found && found[0] !== "\n"; found = special.exec(text)) {
    if (found[0] === '"') return special.lastIndex;
    if (found[0] === "\\") return { offset: found.index, reason: "write a backslash as \\\\." };
    if (!found[1]) return { offset: found.index, reason: "escape this control character, such as \\t for a tab." };
  }
  return { offset: begin, reason: "this string has no closing quote." };
}

/** Names what is there instead. A no-break space or a typographic quote looks like the right character. */
function foundText(text: string, offset: number): string {
  const word = /^(?:[\w.+-]+|[^])/u.exec(text.slice(offset, offset + 20))?.[0];
  if (word === undefined) return "";
  return `, not ${/^[!-~]/.test(word) ? word : `U+${word.codePointAt(0)?.toString(16).toUpperCase().padStart(4, "0")}`}`;
}

type Expected = "a value" | "a key in double quotes" | "a colon" | "more";

/** Has spaces in place of comments and byte order marks, so that all offsets stay. */
function withoutComments(text: string): string {
  const blank = (part: string) => " ".repeat(part.length);
  const parts = /^\ufeff+|"[^"\\\n]*(?:\\.[^"\\\n]*)*"?|\/\/[^\r\n]*|\/\*[^]*?(\*\/|$)/g;
  return text.replace(parts, (part, comment_end?: string) => (part.startsWith('"') || comment_end === "" ? part : blank(part)));
}

/** Whether it is an object or an array. It may have comments. */
export function isJsonContainer(text: string): boolean {
  const plain = /^\s*[{[/]/.test(text) ? withoutComments(text) : "";
  return /^\s*[{[]/.test(plain) && isJson(plain);
}

function unexpectedText(text: string, offset: number, wanted: string): string {
  if (text.startsWith("/*", offset)) return "this comment has no closing */.";
  return text.startsWith("#", offset) ? "begin a comment with //." : `expected ${wanted}${foundText(text, offset)}.`;
}

/** Null: it is valid, apart from comments. JSON.parse() names no place for many errors, and in some browsers for none. */
export function jsonFault(commented: string): Fault | null {
  if (isJson(commented)) return null;
  const text = withoutComments(commented);
  if (isJson(text)) return null;
  const tokens = /[ \t\r\n]*((?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.])|[^]|$)/y;
  const closers: string[] = [];
  let expected = "a value" as Expected;
  let previous = { token: "", offset: 0 };
  while (true) {
    const token = tokens.exec(text)?.[1] ?? "";
    const offset = tokens.lastIndex - token.length;
    const closer = closers.at(-1);
    const is_value = expected === "a value";
    if (token === closer && previous.token === ",") return { offset: previous.offset, reason: "remove this comma." };
    if (token === closer && (expected === "more" || /^[{[]$/.test(previous.token))) {
      closers.pop();
      expected = "more";
    } else if (token === '"' && (is_value || expected === "a key in double quotes")) {
      const end = stringEnd(text, offset);
      if (typeof end !== "number") return end;
      tokens.lastIndex = end;
      expected = is_value ? "more" : "a colon";
    } else if (is_value && (token === "{" || token === "[")) {
      closers.push(token === "{" ? "}" : "]");
      if (token === "{") expected = "a key in double quotes";
    } else if (is_value && (token.length > 1 || (/\d/.test(token) && !/[\w.]/.test(text.charAt(offset + 1))))) {
      expected = "more";
    } else if (expected === "a colon" && token === ":") {
      expected = "a value";
    } else if (expected === "more" && token === "," && closer) {
      expected = closer === "}" ? "a key in double quotes" : "a value";
    } else {
      const wanted = expected !== "more" ? expected : closer ? `a comma or ${closer}` : "the end of the text";
      return { offset, reason: unexpectedText(text, offset, wanted) };
    }
    previous = { token, offset };
  }
}
