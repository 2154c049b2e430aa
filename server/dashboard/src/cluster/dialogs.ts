// Only administrators open these dialogs, so they aren't part of the first load.
import { lazyView } from "../parts/lazy_view";

const load = () => import("./admin_dialogs");

export const AddDialog = lazyView(async () => (await load()).AddDialog);
export const BackupDialog = lazyView(async () => (await load()).BackupDialog);
export const LeadDialog = lazyView(async () => (await load()).LeadDialog);
export const RemoveDialog = lazyView(async () => (await load()).RemoveDialog);
export const SnapshotDialog = lazyView(async () => (await load()).SnapshotDialog);
