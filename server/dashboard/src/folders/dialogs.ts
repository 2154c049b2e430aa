// The part of the page that is loaded for the first action on a folder, or to copy or rename a value.
export { CopyFolderDialog, CopyValueDialog, RenameFolderDialog, RenameValueDialog } from "./copy_dialog";
export { DeleteDialog } from "./delete_dialog";
export { ExportDialog } from "./export_dialog";
export { ImportDialog } from "./import_dialog";
