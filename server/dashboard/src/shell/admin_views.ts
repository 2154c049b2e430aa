// What only administrators need. It isn't part of the first load.
export { ClientsView } from "../clients/clients_view";
export { StoreChooser } from "../stores/store_chooser";
export { StoresView } from "../stores/stores_view";
export { TokensView } from "../tokens/tokens_view";
export { BackupDialog } from "../cluster/backup_dialog";
export { AddDialog, LeadDialog, RemoveDialog, SnapshotDialog } from "../cluster/cluster_actions";
