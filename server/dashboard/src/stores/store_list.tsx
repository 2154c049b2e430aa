// The list of stores and its search field, for the view and the chooser.
import { useEffect, useLayoutEffect, useRef } from "preact/hooks";
import { useStore } from "../base/store";
import { Sign } from "../parts/sign";
import { all_stores, loadStores, type StoreList, type ListedStore } from "./all_stores";
import "./stores.css";

/** Loads the list at once, without waiting for its next poll. */
export function useStores(): StoreList {
  useEffect(() => void loadStores(), []);
  return useStore(all_stores);
}

/** An exact match comes first. */
export function matchingStores(stores: readonly ListedStore[], search: string): ListedStore[] {
  const wanted = search.trim().toLowerCase();
  return stores.filter(({ name }) => name.includes(wanted)).sort((a, b) => Number(b.name === wanted) - Number(a.name === wanted));
}

export function StoreSearch({ text, focused, onChange }: { text: string; focused?: boolean; onChange(text: string): void }) {
  const field = useRef<HTMLInputElement>(null);
  // The chooser is loaded after its dialog has opened, which is too late for `autofocus`.
  useLayoutEffect(() => {
    if (focused) field.current?.focus();
  }, []);
  return (
    <label class="search">
      <Sign name="search" />
      <input
        ref={field}
        type="search"
        aria-label="Search stores"
        placeholder="Search stores"
        value={text}
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}
