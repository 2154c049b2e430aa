// All stores of the cluster, for its administrators.
import { useMemo, useState } from "preact/hooks";
import { sizeText } from "../base/bytes";
import { clock, count, counted, span } from "../base/format";
import { useManagesCluster } from "../connection/session";
import { percentText } from "../folders/limits";
import { Meter } from "../folders/meter";
import { Menu } from "../parts/menu";
import { Sign } from "../parts/sign";
import { formatPlace, useCreateRequest } from "../base/place";
import { CreateStoreDialog, DeleteStoreDialog, QuotaDialog } from "./store_dialogs";
import { matchingStores, StoreSearch, useStores } from "./store_list";
import { loadStores, suspensionText, type ListedStore } from "./all_stores";
import { troublesOf, usedShare } from "./troubles";

type OpenDialog = { what: "create" } | { what: "quota" | "delete"; store: ListedStore };

/** The sort key of each column. A first click puts the lowest key first, which is the largest figure or the oldest backup. */
const sort_keys = {
  Name: ({ name }) => name,
  Leader: ({ leader }) => leader,
  Values: ({ values }) => -values,
  Size: ({ bytes }) => -bytes,
  Limit: ({ maxBytes }) => -(maxBytes ?? Infinity),
  Used: (store) => -usedShare(store),
  Backup: ({ backup_age_seconds }) => -(backup_age_seconds ?? Infinity),
} satisfies Record<string, (store: ListedStore) => string | number>;

type Heading = keyof typeof sort_keys;

function backupText({ backup_age_seconds: age_s }: ListedStore): string {
  return age_s === undefined ? "–" : age_s === null ? "never" : `${span(age_s * 1000)} ago`;
}

function Row({ store, onAsk }: { store: ListedStore; onAsk(asked: OpenDialog): void }) {
  const { name, leader, values, bytes, maxBytes } = store;
  const actions = [
    { label: "Change quota…", onSelect: () => onAsk({ what: "quota", store }) },
    { label: "Delete…", danger: true, onSelect: () => onAsk({ what: "delete", store }) },
  ];
  return (
    <tr>
      <th scope="row">
        <a href={formatPlace({ view: "values" }, name)}>{name}</a>
        {store.suspended && <span class="badge suspension">{suspensionText(store)}</span>}
        {troublesOf(store).map(({ label, severity }) => (
          <span key={label} class={severity === "outage" ? "badge bad" : "badge warn"}>{label}</span>
        ))}
      </th>
      <td data-label="Leader">{leader ? `node ${leader}` : "–"}</td>
      <td data-label="Values">{count(values)}</td>
      <td data-label="Size">{sizeText(bytes)}</td>
      <td data-label="Limit">{maxBytes ? sizeText(maxBytes) : "–"}</td>
      <td data-label="Used">
        {maxBytes && (
          <>
            {percentText(bytes / maxBytes)} <Meter share={bytes / maxBytes} of_limit={!store.suspended} />
          </>
        )}
      </td>
      <td data-label="Backup">{backupText(store)}</td>
      <td>{name !== "default" && <Menu label={`Actions for store ${name}`} items={actions} />}</td>
    </tr>
  );
}

function Table({ stores, onAsk }: { stores: ListedStore[]; onAsk(asked: OpenDialog): void }) {
  const [{ by, sign }, setOrder] = useState<{ by: Heading; sign: number }>({ by: "Name", sign: 1 });
  const key = sort_keys[by];
  const sorted = [...stores].sort((a, b) => (key(a) === key(b) ? 0 : key(a) < key(b) ? -sign : sign));
  const direction = (by === "Name" || by === "Leader") === sign > 0 ? "ascending" : "descending";
  if (stores.length === 0) return <p class="empty">No stores match your search.</p>;
  return (
    <div class="panel scroll">
      <table>
        <thead>
          <tr>
            {(Object.keys(sort_keys) as Heading[]).map((heading) => (
              <th key={heading} scope="col" aria-sort={heading === by ? direction : undefined}>
                <button type="button" class="quiet" onClick={() => setOrder({ by: heading, sign: heading === by ? -sign : 1 })}>
                  {heading}
                  {heading === by && <span aria-hidden="true">{direction === "ascending" ? "↑" : "↓"}</span>}
                </button>
              </th>
            ))}
            <td />
          </tr>
        </thead>
        <tbody>
          {sorted.map((store) => (
            <Row key={store.name} store={store} onAsk={onAsk} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Stores() {
  const { stores, at_ms, problem } = useStores();
  const reload = () => void loadStores();
  const [search, setSearch] = useState("");
  const [asked, setAsked] = useState<OpenDialog | null>(null);
  useCreateRequest(() => setAsked({ what: "create" }));
  // The page is drawn again every second, and there can be a thousand rows.
  const table = useMemo(() => <Table stores={matchingStores(stores, search)} onAsk={setAsked} />, [stores, search]);
  const close = () => {
    setAsked(null);
    reload();
  };
  return (
    <section aria-label="Stores" class="stores">
      <div class="bar place-bar">
        <p class={problem ? "bad" : "note"} role="status">
          {problem || (at_ms ? `${counted(stores.length, "store")} · loaded at ${clock(at_ms)}` : "Loading…")}
        </p>
        <StoreSearch text={search} onChange={setSearch} />
        <button type="button" class="quiet" onClick={reload}>
          Refresh
        </button>
        <button type="button" class="primary" aria-label="Create store" onClick={() => setAsked({ what: "create" })}>
          <Sign name="plus" /> <span>Create store</span>
        </button>
      </div>
      {at_ms > 0 && table}
      {asked?.what === "create" && <CreateStoreDialog onClose={close} />}
      {asked?.what === "quota" && <QuotaDialog store={asked.store} onClose={close} />}
      {asked?.what === "delete" && <DeleteStoreDialog store={asked.store} onClose={close} />}
    </section>
  );
}

export function StoresView() {
  return useManagesCluster() ? <Stores /> : <p class="empty">Only administrators of the cluster can manage stores.</p>;
}
