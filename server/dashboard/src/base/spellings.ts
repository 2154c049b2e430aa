// Finds a name by the spellings that programs use for it, such as db.maxPool or DB_MAXPOOL for db/max-pool. Pure.

const separators = "[._:/-]";
const boundary = "(?:(?<![A-Za-z\\d])|(?![A-Za-z\\d])|(?<=[a-z\\d])(?=[A-Z]))";

/** Empty for a word that is only searched as it is, such as a plain word, a path, a URL or an IP address. */
function partsOf(word: string): string[] {
  if (!/^[\w.:/-]{3,200}$/.test(word) || !/[a-z]{2}/i.test(word) || word.includes("//") || !/[._:-]|[a-z][A-Z]/.test(word)) return [];
  const parts = word.split(/[._:/-]+|(?<=[a-z])(?=[A-Z])/).filter(Boolean);
  return parts.length > 1 ? parts : [];
}

/** Matches whole words of a name, so example.com doesn't find example/common. Numbers stay apart: a.1.1 isn't a/11. */
function patternOf(parts: readonly string[]): RegExp {
  const characters = [...parts.join(" ").replace(/(?<!\d) | (?!\d)/g, "")];
  const pieces = characters.map((character, i) => {
    if (character === " ") return `${separators}+`;
    const is_joined = i === 0 || /^[\d ]\d$/.test(`${characters[i - 1]}${character}`);
    return `${is_joined ? "" : `${separators}*`}[${character.toLowerCase()}${character.toUpperCase()}]`;
  });
  return new RegExp(boundary + pieces.join("") + boundary);
}

// One search is compared with many names.
let compiled: { search: string; patterns: (RegExp | null)[] } = { search: "", patterns: [] };

/** The search with its words as `name` spells them. Words that the name has already, or doesn't have at all, stay. */
export function respelled(search: string, name: string): string {
  const words = search.split(" ");
  if (compiled.search !== search) compiled = { search, patterns: words.map(partsOf).map((parts) => (parts.length > 0 ? patternOf(parts) : null)) };
  const spell = (word: string, pattern?: RegExp | null) => (pattern && !name.toLowerCase().includes(word.toLowerCase()) && pattern.exec(name)?.[0]) || word;
  return words.map((word, i) => spell(word, compiled.patterns[i])).join(" ");
}

/** Words that names in other spellings contain, among many other names. It is `search` itself if that has no other spelling. */
export function widened(search: string): string {
  // Spring's variables drop dashes, so only the ends of MAXPOOL are sure to be in the name.
  const ends = (part: string) => (part.length > 4 ? `${part.slice(0, 2)} ${part.slice(-2)}` : part);
  const widen = (word: string) => partsOf(word).map((part) => (/[a-z]/.test(word) ? part : ends(part))).join(" ") || word;
  return search.split(" ").map(widen).join(" ");
}
