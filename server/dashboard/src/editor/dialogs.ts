// The editor rarely needs these dialogs, so they aren't part of the first load.
export { Conflict } from "./conflict";
export { DeleteValue } from "./delete_value";
export { ExpiryQuestion } from "./expiry_question";
