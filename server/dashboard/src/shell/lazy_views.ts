// The views that aren't part of the first load. They share one module, because each target of import() splits the first
// load into more files, which compress worse.
import "../past/past.css";

export { ClientsView } from "../clients/clients_view";
export { EventsView } from "../events/events_view";
export { LocksView } from "../leases/locks_view";
export { PastView } from "../past/past_view";
export { UndoOwnChange } from "../past/restore_dialog";
export { StoreChooser } from "../stores/store_chooser";
export { StoresView } from "../stores/stores_view";
export { TokensView } from "../tokens/tokens_view";
