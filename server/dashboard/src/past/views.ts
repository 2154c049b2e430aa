// The part of the page that is loaded for the first look at the history.
import "./past.css";

export { EventsView } from "../events/events_view";
export { PastView } from "./past_view";
export { UndoOwnChange } from "./restore_dialog";
