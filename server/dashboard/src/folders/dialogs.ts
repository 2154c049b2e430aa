// The part of the page that is loaded for the first action on a folder, or the first question about an expiry.
export { DeleteDialog } from "./delete_dialog";
export { ExportDialog } from "./export_dialog";
export { ImportDialog } from "./import_dialog";
export { ExpiryQuestion } from "../editor/expiry_question";
