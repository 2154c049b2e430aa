import { render } from "preact";
import { Page } from "./shell/app";
import "./shell/theme.css";
import "./shell/style.css";
import "./shell/shell.css";
import "./cluster/cluster.css";
import "./clients/clients.css";
import "./parts/lists.css";
import "./parts/row_controls.css";
import "./parts/tree.css";
import "./editor/panel.css";
import "./editor/conflict.css";
import { watchSessionEnd } from "./shell/session_end";
import { startTheme } from "./shell/theme";

startTheme();
watchSessionEnd();
const root = document.getElementById("app");
// In a frame of the page it only lends its policy (reach.ts).
if (root && window.parent === window) {
  root.textContent = "";
  render(<Page />, root);
}
