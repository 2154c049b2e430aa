// Which store the page shows, and the way to another one.
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { useStore } from "../base/store";
import { connection } from "../connection/connection";
import { currentStore, session } from "../connection/session";
import { Dialog } from "../parts/dialog";
import { lazyView } from "../parts/lazy_view";
import { Sign } from "../parts/sign";
import { formatPlace, isBusy, place } from "../base/place";

const StoreChooser = lazyView(async () => (await import("./lazy_views")).StoreChooser);

/** Nothing for people who know only the default store. */
export function StoreName({ may_choose }: { may_choose: boolean }) {
  const [is_open, setOpen] = useState(false);
  const store = currentStore();
  const name = visibleName(store ?? "default");
  if (!may_choose) return store ? <span class="store-name badge cut" title={`Store ${name}`}>{name}</span> : null;
  return (
    <>
      <button type="button" class="store-name" aria-label={`Store ${name}`} title="Choose a store" onClick={() => setOpen(true)}>
        <Sign name="store" /> <span class="cut">{name}</span>
      </button>
      {is_open && (
        <Dialog title="Choose a store" scope="cluster" onClose={() => setOpen(false)}>
          <StoreChooser view={place.get().view} onChosen={() => setOpen(false)} />
        </Dialog>
      )}
    </>
  );
}

/** Shown above a view that is kept because somebody is working in it. */
export function MissingStoreNotice() {
  if (!useStore(connection).lacks_store || !isBusy()) return null;
  return <p class="trouble" role="alert">The store {currentStore() ?? "default"} is no longer available. Copy any unsaved text before you leave.</p>;
}

/** In place of all views. */
export function MissingStore() {
  const { refusal } = useStore(connection);
  const own = useStore(session).session?.store;
  return (
    <div class="empty" role="alert">
      <h2>This store is not available</h2>
      <p>{refusal}</p>
      <a href={formatPlace({ view: "values" }, own ?? "default")}>Open the store {own ?? "default"}</a>
    </div>
  );
}
