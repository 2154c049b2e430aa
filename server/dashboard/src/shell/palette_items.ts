// What Ctrl+K finds beside names: views, actions and nodes. Pure.
import type { Cluster } from "../connection/api";
import type { SignName } from "../parts/sign";

export interface PaletteItem {
  kind: "value" | "view" | "action" | "node" | "store";
  label: string;
  /** Beside the label. Only a node's is searched: the name of a value must not find the Undo of its change. */
  detail: string;
  sign: SignName;
  run(): void;
}

/** Those that contain every word. Of nothing typed: all. */
export function matchingItems(items: readonly PaletteItem[], typed: string): PaletteItem[] {
  const words = typed.toLowerCase().split(/\s+/);
  return items.filter(({ kind, label, detail }) => {
    const text = `${kind} ${label} ${kind === "node" ? detail : ""}`.toLowerCase();
    return words.every((word) => text.includes(word));
  });
}

export function nodeItems(cluster: Cluster | null, show: (id: number) => void): PaletteItem[] {
  return (cluster?.members ?? []).map(({ id, role, http }) => ({
    kind: "node",
    label: `Node ${id}`,
    detail: [id === cluster?.leader ? "leader" : role, http].filter(Boolean).join(" · "),
    sign: "node",
    run: () => show(id),
  }));
}
