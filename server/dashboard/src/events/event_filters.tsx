// The fields that narrow the search for events. Their values are in the page's address.
import { nameFromBytes, nameToBytes } from "cairn-client/values";
import { useStore } from "../base/store";
import { session } from "../connection/session";
import { FilterField, MomentField } from "../past/filter_field";
import { filterBy, type Place } from "../base/place";
import { kinds, type Kind } from "../past/timeline";

/** The search as the start of a name. People type control characters and other bytes as visibleName() shows them. */
export function searchedPrefix({ prefix, search }: Pick<Place, "prefix" | "search">): string {
  const typed = search.replace(/␣/g, " ").replace(/[\u2400-\u241f]/g, (symbol) => String.fromCharCode(symbol.charCodeAt(0) - 0x2400));
  const parts = typed.split(/\\x([89a-f][0-9a-f])/).map((part, i) => (i % 2 === 0 ? [...new TextEncoder().encode(part)] : [parseInt(part, 16)]));
  return nameFromBytes(Uint8Array.from([...nameToBytes(prefix), ...parts.flat()]));
}

export function isFiltered({ search, since, until, by, hidden }: Place): boolean {
  return [search, since, until, by, hidden].some(Boolean);
}

function KindFilter({ hidden }: { hidden: readonly string[] }) {
  const toggle = (kind: Kind) => {
    const next = kinds.filter((other) => hidden.includes(other) !== (other === kind));
    filterBy({ hidden: next.join() });
  };
  return (
    <span class="checks" role="group" aria-label="Event types">
      {kinds.map((kind) => (
        <label key={kind} class="check">
          <input type="checkbox" checked={!hidden.includes(kind)} onChange={() => toggle(kind)} /> {kind}
        </label>
      ))}
    </span>
  );
}

/** `authors` are suggestions. */
export function EventFilters({ place, authors }: { place: Place; authors: ReadonlySet<string> }) {
  const has_tokens = useStore(session).status !== "open";
  const takeAuthor = (by: string) => {
    filterBy({ by });
    return "";
  };
  return (
    <div class="bar event-filters" role="group" aria-label="Filters">
      <MomentField label="Since" placeholder="10m, 14:05 or an index" value={place.since} onChange={(since) => filterBy({ since })} />
      <MomentField label="Until" placeholder="now" value={place.until} onChange={(until) => filterBy({ until })} />
      {(has_tokens || place.by !== "" || authors.size > 0) && (
        <FilterField label="By" placeholder="any token" value={place.by} suggestions={[...authors].sort()} take={takeAuthor} />
      )}
      <KindFilter hidden={place.hidden.split(",")} />
      {isFiltered(place) && (
        <button type="button" class="quiet" onClick={() => filterBy({ search: "", since: "", until: "", by: "", hidden: "" })}>
          Clear filters
        </button>
      )}
    </div>
  );
}
