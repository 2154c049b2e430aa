// The menu, the search and the diagrams. No module and no fetch(): browsers refuse both to a page that is opened as a file.
"use strict";

/** @typedef {{location: string, title: string, page: string, text: string}} Section */
/** @type {Window & {manual_sections?: Section[], mermaid?: {initialize(options: object): void, run(): Promise<void>}}} */
const loaded = window;
const results_max = 30;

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

/**
 * 0 unless the section has every word. Words match as typed, so that names such as --log-level are found.
 * @param {Section} section
 * @param {string[]} words
 */
function score(section, words) {
  const [title, page, text] = [section.title, section.page, section.text].map((each) => each.toLowerCase());
  const phrase = words.join(" ");
  let sum = (title === phrase ? 50 : 0) + (title.includes(phrase) ? 10 : 0) + (text.includes(phrase) ? 3 : 0);
  for (const word of words) {
    const points = (title.includes(word) ? 10 : 0) + (page.includes(word) ? 3 : 0) + Math.min(5, text.split(word).length - 1);
    if (points === 0) return 0;
    sum += points;
  }
  return sum;
}

function showResults() {
  const words = input.value.toLowerCase().split(/\s+/).filter(Boolean);
  results.hidden = words.length === 0;
  if (results.hidden || !loaded.manual_sections) return;
  const found = loaded.manual_sections
    .map((section) => ({ section, points: score(section, words) }))
    .filter(({ points }) => points > 0)
    .sort((a, b) => b.points - a.points);
  const entries = found.slice(0, results_max).map(({ section }) => {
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
