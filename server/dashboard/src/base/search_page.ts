// One page of a search. Nodes find only the exact words, so other spellings of a name take further requests.
import { respelled, widened } from "./spellings";
import { nodeSearch, orderOf } from "./value_rows";

interface Found {
  values: { name: string }[];
  next?: string;
}

/** What differs between the requests for one page. */
export interface SearchQuery {
  search: string | undefined;
  keys_only?: "true";
  search_values?: "false";
  limit?: number;
}

const candidates_max = 1000;
const spellings_max = 4;

const isWithin = (name: string, last: string | undefined) => last === undefined || orderOf(name) <= orderOf(last);
const earlier = (one: string | undefined, other: string | undefined) => (one !== undefined && isWithin(one, other) ? one : other);

/** Each call of `list` must begin after the same name. The page can have more values than its limit, or none. */
export async function searchPage<Page extends Found>(search: string, list: (query: SearchQuery) => Promise<Page>): Promise<Page> {
  const ask = (words: string, more = {}) => list({ search: nodeSearch(words) || undefined, ...more });
  if (widened(search) === search) return ask(search);
  const askWidely = (more = {}) => ask(widened(search), { keys_only: "true", limit: candidates_max, ...more });
  // Many values contain the short parts of a word.
  const askNames = () => askWidely({ search_values: "false" });
  // With several words, some may be in the value.
  const [exact, candidates] = await Promise.all([ask(search), search.trim().includes(" ") ? askWidely() : askNames()]);
  let next = earlier(exact.next, candidates.next);
  const values = new Map(exact.values.map((value) => [value.name, value]));
  const spellings = new Set<string>();
  let previous: string | undefined;
  for (const { name } of candidates.values) {
    const spelling = respelled(search, name);
    if (spelling !== search && !values.has(name) && isWithin(name, next)) {
      if (spellings.size < spellings_max || spellings.has(spelling)) spellings.add(spelling);
      else next = previous;
    }
    previous = name;
  }
  for (const page of await Promise.all([...spellings].map((spelling) => ask(spelling)))) {
    next = earlier(next, page.next);
    // Inside a value, only the typed spelling counts.
    for (const value of page.values) if (respelled(search, value.name) !== search) values.set(value.name, value);
  }
  const within = [...values.values()].filter(({ name }) => isWithin(name, next));
  return { ...exact, values: within.sort((one, other) => (isWithin(one.name, other.name) ? -1 : 1)), next };
}
