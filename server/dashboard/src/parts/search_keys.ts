// Down and Enter in a search field are meant for the results of its text, so they wait until the list has those.
import { Store } from "../base/store";

interface SearchKeys {
  downs: number;
  has_enter: boolean;
}

/** The search field adds keys, and the list takes them. Null: no key waits. */
export const search_keys = new Store<SearchKeys | null>(null);

export function addSearchKey(key: "ArrowDown" | "Enter"): void {
  const { downs, has_enter } = search_keys.get() ?? { downs: 0, has_enter: false };
  if (!has_enter) search_keys.set({ downs: downs + Number(key === "ArrowDown"), has_enter: key === "Enter" });
}

export function dropSearchKeys(): void {
  search_keys.set(null);
}
