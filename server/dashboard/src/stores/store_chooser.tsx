// Leads to the same view in another store. Enter chooses the first match.
import { useState } from "preact/hooks";
import { counted } from "../base/format";
import { chosen_store, formatPlace, type View } from "../base/place";
import { matchingStores, StoreSearch, useStores } from "./store_list";

export function StoreChooser({ view, onChosen }: { view: View; onChosen(): void }) {
  const { stores, at_ms, problem } = useStores();
  const [search, setSearch] = useState("");
  const shown = matchingStores(stores, search);
  return (
    <form
      class="store-chooser"
      onSubmit={(event) => {
        event.preventDefault();
        event.currentTarget.querySelector("a")?.click();
      }}
    >
      <StoreSearch text={search} focused onChange={setSearch} />
      <ul aria-label="Stores">
        {shown.map(({ name, values, suspended }) => (
          <li key={name}>
            <a
              href={formatPlace({ view }, name)}
              aria-current={name === (chosen_store ?? "default")}
              onClick={onChosen}
            >
              <span class="cut">{name}</span> <small>{suspended ? "suspended" : counted(values, "value")}</small>
            </a>
          </li>
        ))}
      </ul>
      <p class={problem ? "bad" : "note"} role="status">
        {problem || (at_ms === 0 ? "Loading…" : shown.length === 0 && "No stores match your search.")}
      </p>
    </form>
  );
}
