// The list of stores and its search field, for the view and the chooser.
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import type { StoreInfo } from "cairn-client/stores";
import { problemText } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { Sign } from "../parts/sign";
import "./stores.css";

interface Loaded {
  stores: StoreInfo[];
  /** 0: nothing is loaded yet. */
  at_ms: number;
  problem: string;
}

/** The second result loads the list again. It isn't polled, because it is large in a cluster with many stores. */
export function useStores(): [Loaded, () => void] {
  const [loaded, setLoaded] = useState<Loaded>({ stores: [], at_ms: 0, problem: "" });
  const load = async () => {
    try {
      const consistency = connection.get().cluster?.ready === false ? "local" : undefined;
      setLoaded({ stores: await cairn.listStores({ consistency }), at_ms: Date.now(), problem: "" });
    } catch (error) {
      setLoaded((before) => ({ ...before, problem: problemText(error) }));
    }
  };
  useEffect(() => void load(), []);
  return [loaded, () => void load()];
}

/** An exact match comes first. */
export function matchingStores(stores: readonly StoreInfo[], search: string): StoreInfo[] {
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
