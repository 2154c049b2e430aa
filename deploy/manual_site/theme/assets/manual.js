// The menu, the search and the diagrams. No module and no fetch(): browsers refuse both to a page that is opened as a file.
"use strict";

/** @typedef {{location: string, title: string, page: string, text: string}} Section */
/** @type {Window & {manual_sections?: Section[], lunr?: any, mermaid?: {initialize(options: object): void, run(): Promise<void>}}} */
const loaded = window;
const results_max = 30;
const words_max = 20;
const completion_weight = 0.3;

/** @param {string} id */
const part = (id) => /** @type {HTMLElement} */ (document.getElementById(id));
const home = /** @type {HTMLAnchorElement} */ (part("_home")).href;
const input = /** @type {HTMLInputElement} */ (part("_search"));
const results = part("_results");

/**
 * @param {string} tag
 * @param {string} text
 */
function element(tag, text) {
  const made = document.createElement(tag);
  made.textContent = text;
  return made;
}

/** @type {any} */
let index;
/** @type {Map<string, string>} Each word of the manual, with its stem. The index has only the stems. */
const stems = new Map();

/** @param {string} word */
function stemOf(word) {
  // Porter's stemmer makes "ad" of these two.
  const stem = /^add(ing|ed)$/.test(word) ? "add" : String(loaded.lunr.stemmer(new loaded.lunr.Token(word)));
  // Lunr confuses digits with the numbers of its own nodes, and then loses words or throws. Full-width digits are safe.
  return stem.replace(/\d/g, (digit) => String.fromCharCode(0xff10 + Number(digit)));
}

/** @param {string} word */
function recordStem(word) {
  const stem = stems.get(word) ?? stemOf(word);
  stems.set(word, stem);
  return stem;
}

/** @param {Section[]} sections */
function makeIndex(sections) {
  // A name such as --log-level or cairn_raft_has_leader is found by its words.
  loaded.lunr.tokenizer.separator = /[^\p{L}\p{N}]/u;
  return loaded.lunr(/** @param {any} builder */ (builder) => {
    /** @param {any} token */
    const stemmer = (token) => token.update(recordStem);
    loaded.lunr.Pipeline.registerFunction(stemmer, "recordStem");
    builder.pipeline.reset(); // keeps the stop words, because options such as --to have these names
    builder.pipeline.add(stemmer);
    builder.field("title", { boost: 5 });
    builder.field("page");
    builder.field("text");
    // The generated pages repeat many words of the manual, and explain less.
    sections.forEach((section, id) => builder.add({ ...section, id }, { boost: /^(reference|repository)\//.test(section.location) ? 0.5 : 1 }));
  });
}

/**
 * Leaves out words such as "a" and "to", unless they name an option or there are no others.
 * @param {string} text
 */
function wordsOf(text) {
  /** @type {string[]} */
  const all = loaded.lunr.tokenizer(text).map(String);
  const kept = all.filter((word) => loaded.lunr.stopWordFilter(word) || text.includes(`--${word}`));
  return kept.length > 0 ? kept : all;
}

/**
 * @param {string} stem
 * @returns {{ref: number, score: number}[]} `ref` is the position of a section
 */
function matchesOf(stem) {
  return index.query(/** @param {any} query */ (query) => query.term(stem, { usePipeline: false }));
}

/**
 * Scores the sections that have the word. If it may be unfinished, longer words that begin with it count too.
 * Lunr's wildcard can't find those words: "certifica" is already longer than the stem "certif".
 * @param {string} word
 * @param {boolean} is_last whether the text ends with it
 */
function scoresOf(word, is_last) {
  const scores = new Map(matchesOf(stemOf(word)).map(({ ref, score }) => [ref, score]));
  if (!is_last && scores.size > 0) return scores;
  const completions = new Set([...stems].filter(([longer]) => longer.startsWith(word)).map(([, stem]) => stem));
  for (const { ref, score } of [...completions].flatMap(matchesOf)) {
    scores.set(ref, Math.max(scores.get(ref) ?? 0, score * completion_weight));
  }
  return scores;
}

/**
 * Lunr ranks. Before its rank come a title that is the query, options as typed, a title that begins with the query,
 * and the number of words that were found.
 * @param {Section[]} sections
 * @param {string} text in lower case
 */
function search(sections, text) {
  index ??= makeIndex(sections);
  const words = wordsOf(text).slice(0, words_max);
  /** @type {Map<Section, {words: number, score: number}>} */
  const found = new Map();
  for (const word of words) {
    for (const [ref, score] of scoresOf(word, word === words.at(-1) && text.endsWith(word))) {
      const before = found.get(sections[ref]) ?? { words: 0, score: 0 };
      found.set(sections[ref], { words: before.words + 1, score: before.score + score });
    }
  }
  /** @param {Section} section */
  const isNamed = (section) => Number(section.title.toLowerCase() === text);
  /** @param {Section} section */
  const isBegun = (section) => Number(section.title.toLowerCase().startsWith(text));
  const options = (text.match(/--\w[\w-]*/g) ?? []).slice(0, words_max).map((option) => new RegExp(`${option}(?![\\w-])`));
  /** @param {Section} section */
  const optionsIn = (section) => options.filter((option) => option.test(section.text)).length;
  return [...found]
    .sort(([a, x], [b, y]) => isNamed(b) - isNamed(a) || optionsIn(b) - optionsIn(a) || isBegun(b) - isBegun(a) ||
      y.words - x.words || y.score - x.score)
    .map(([section]) => section);
}

function showResults() {
  const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
  results.hidden = words.length === 0;
  if (results.hidden || !loaded.manual_sections) return;
  const found = search(loaded.manual_sections, words.join(" "));
  const entries = found.slice(0, results_max).map((section) => {
    const link = element("a", section.title === section.page ? section.page : `${section.page} › ${section.title}`);
    link.setAttribute("href", new URL(section.location, home).href);
    const start = Math.max(0, section.text.toLowerCase().indexOf(words[0]) - 50);
    const end = start + 170;
    link.append(element("small", `${start ? "…" : ""}${section.text.slice(start, end)}${end < section.text.length ? "…" : ""}`));
    return link;
  });
  const count = found.length > results_max ? `The best ${results_max} of ${found.length}` : found.length || "No";
  const status = element("p", `${count} ${found.length === 1 ? "result" : "results"}`);
  status.setAttribute("role", "status");
  results.replaceChildren(status, ...entries);
}

function loadSections() {
  const script = document.createElement("script");
  script.src = new URL("assets/sections.js", home).href;
  script.onload = showResults;
  script.onerror = () => results.replaceChildren(element("p", "Can't load the search index. Reload the page."));
  results.replaceChildren(element("p", "Loading…"));
  document.head.append(script);
}

input.addEventListener("focus", loadSections, { once: true });
input.addEventListener("focus", showResults);
input.addEventListener("input", showResults);
document.addEventListener("click", (event) => {
  if (event.target !== input) results.hidden = true;
});
document.addEventListener("keydown", (event) => {
  const stops = [input, ...Array.from(results.querySelectorAll("a"))];
  const position = stops.findIndex((stop) => stop === event.target);
  if (event.key === "/" && event.target !== input) input.focus();
  else if (results.hidden || position < 0) return;
  else if (event.key === "Escape") results.hidden = true;
  else if (event.key === "ArrowDown") stops[position + 1]?.focus();
  else if (event.key === "ArrowUp") stops[position - 1]?.focus();
  else if (event.key === "Enter" && position === 0) stops[1]?.click();
  else return;
  event.preventDefault();
});

part("_menu").addEventListener("click", () => {
  part("_menu").setAttribute("aria-expanded", String(document.body.classList.toggle("menu-open")));
});
const current = document.querySelector("[aria-current]");
if (current) part("_pages").scrollTop = current.getBoundingClientRect().top - innerHeight / 2;

loaded.mermaid?.initialize({ startOnLoad: false, theme: matchMedia("(prefers-color-scheme: dark)").matches ? "dark" : "neutral" });
// Diagrams change the height of the page, and so move the heading that the address names.
void loaded.mermaid?.run().then(() => document.querySelector(":target")?.scrollIntoView());
