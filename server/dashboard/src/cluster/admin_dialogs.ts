// The dialogs that dialogs.ts loads on demand.
export { BackupDialog } from "./backup_dialog";
export { AddDialog, LeadDialog, RemoveDialog, SnapshotDialog } from "./cluster_actions";
