// ESLint's rules for the client, the dashboard and their tests. run.py applies them from the top of the repository.
import js from "@eslint/js";
import globals from "globals";
import typescript from "typescript-eslint";

/** Files that are older than this check, by directory. Add none. */
const exempt = {
  "server/client/javascript/src": `
    attempt.ts client.ts error.ts index.ts lock.ts nodes.ts requests.ts stream.ts values.ts`,
  "server/dashboard": `
    build.mjs`,
  "server/dashboard/src": `
    api.ts app.tsx backup_dialog.tsx bytes.ts chart.tsx cluster_actions.tsx cluster_charts.tsx cluster_view.tsx
    commands.ts conflict.tsx connection.ts copy.tsx countdown.tsx create_token.tsx curl.ts delete_value.tsx dialog.tsx
    diff_rows.ts download.ts events_model.ts events_view.tsx feed.ts feed_view.tsx figures.ts format.ts history_log.ts
    incident_view.tsx incidents.ts json_text.ts keys.ts line_diff.ts links.ts links_view.tsx main.tsx marks.tsx
    member_card.tsx members.ts menu.tsx metrics.ts name_cell.tsx palette.tsx palette_items.ts place.ts preview.ts
    reach.ts rights.ts session.ts side_panel.tsx sign.tsx sign_in.tsx store.ts text_field.tsx theme.ts toast.tsx
    tokens_view.tsx value_edit.ts value_feed.ts value_form.tsx value_history.tsx value_panel.tsx value_rows.ts
    value_text.ts values_model.ts values_view.tsx virtual_list.tsx`,
  "tests/browser": `
    harness.mjs scenarios.mjs scenarios_client.mjs scenarios_cluster.mjs scenarios_connection.mjs scenarios_editor.mjs
    scenarios_lists.mjs scenarios_security.mjs scenarios_values.mjs screenshots.mjs units.mjs units_cluster.mjs`,
};

const exempt_paths = Object.entries(exempt).flatMap(([directory, names]) =>
  names.match(/\S+/g).map((name) => `${directory}/${name}`),
);

export default [
  { ignores: ["**/dist/", ...exempt_paths] },
  js.configs.recommended,
  ...typescript.configs.recommended,
  // Scenarios run in Node.js and pass functions to a page.
  { files: ["**/*.mjs"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
