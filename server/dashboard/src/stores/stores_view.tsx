// All stores of the cluster, for its administrators.
import { useMemo, useState } from "preact/hooks";
import type { StoreInfo } from "cairn-client/stores";
import { sizeText } from "../base/bytes";
import { clock, count, counted } from "../base/format";
import { useManagesCluster } from "../connection/session";
import { percentText } from "../folders/limits";
import { Meter } from "../folders/meter";
import { Menu } from "../parts/menu";
import { Sign } from "../parts/sign";
import { formatPlace } from "../shell/place";
import { CreateStoreDialog, DeleteStoreDialog, QuotaDialog } from "./store_dialogs";
import { matchingStores, StoreSearch, useStores } from "./store_list";

type Asked = { what: "create" } | { what: "quota" | "delete"; store: StoreInfo };

function Row({ store, onAsk }: { store: StoreInfo; onAsk(asked: Asked): void }) {
  const { name, leader, values, bytes, maxBytes } = store;
  const actions = [
    { label: "Change quota…", onSelect: () => onAsk({ what: "quota", store }) },
    { label: "Delete…", danger: true, onSelect: () => onAsk({ what: "delete", store }) },
  ];
  return (
    <tr>
      <th scope="row">
        <a href={formatPlace({ view: "values" }, name)}>{name}</a>
      </th>
      <td>{leader ? `node ${leader}` : <span class="badge bad">none</span>}</td>
      <td>{count(values)}</td>
      <td>{sizeText(bytes)}</td>
      <td>{maxBytes ? sizeText(maxBytes) : "–"}</td>
      <td class="share">
        {maxBytes && (
          <>
            {percentText(bytes / maxBytes)} <Meter share={bytes / maxBytes} of_limit />
          </>
        )}
      </td>
      <td>{name !== "default" && <Menu label={`Actions for store ${name}`} items={actions} />}</td>
    </tr>
  );
}

function Table({ stores, onAsk }: { stores: StoreInfo[]; onAsk(asked: Asked): void }) {
  if (stores.length === 0) return <p class="empty">No stores match your search.</p>;
  return (
    <div class="panel scroll">
      <table>
        <thead>
          <tr>
            {["Name", "Leader", "Values", "Size", "Limit", "Used"].map((text) => (
              <th key={text} scope="col">
                {text}
              </th>
            ))}
            <td />
          </tr>
        </thead>
        <tbody>
          {stores.map((store) => (
            <Row key={store.name} store={store} onAsk={onAsk} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

function Stores() {
  const [{ stores, at_ms, problem }, reload] = useStores();
  const [search, setSearch] = useState("");
  const [asked, setAsked] = useState<Asked | null>(null);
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
