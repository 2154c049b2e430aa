// What a list shows of folders: their size, their limit, and the actions for the open one.
import type { ComponentChildren, ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { sizeText, visibleName } from "../base/bytes";
import { useStore } from "../base/store";
import { tokensRequest, type Token } from "../connection/api";
import { cairn, connection } from "../connection/connection";
import { mayAdminister, mayRead, mayWriteAll, mayWriteBelow } from "../connection/rights";
import { session } from "../connection/session";
import type { MenuItem } from "../parts/menu";
import { tell } from "../parts/toast";
import { closestLimit, limitsOf, nearly_full_share, percentText, storeUsage, type Limit } from "./limits";
import { Meter } from "./meter";
import type { FolderDialogProps } from "./task";
import { usageText, useUsage } from "./usage";

/** The size in a folder's row. It is empty until the size is known. */
export function FolderSize({ prefix }: { prefix: string }) {
  const usage = useUsage(prefix);
  return <span class="folder-size">{usage && usageText(usage)}</span>;
}

/** Returns the size limits of the session's token. Administrators get the limits of all tokens, read when the view opens. */
function useLimits(): Limit[] {
  const own = useStore(session).session;
  const sees_all = own !== null && !own.provisional && mayAdminister(own.grants);
  const [all, setAll] = useState<Limit[] | null>(null);
  useEffect(() => {
    if (!sees_all) return undefined;
    const abort = new AbortController();
    cairn.request(tokensRequest(), { signal: abort.signal }).then(
      (answer) => setAll(limitsOf((answer as { tokens: Token[] }).tokens)),
      // The person's own limits are still shown.
      () => setAll(null),
    );
    return () => abort.abort();
  }, [sees_all]);
  return (sees_all && all) || limitsOf(own ? [own] : []);
}

function Share({ share, children }: { share: number; children: ComponentChildren }) {
  return (
    <span class={share >= nearly_full_share ? "folder-limit nearly-full" : "folder-limit"}>
      <Meter share={share} of_limit /> {children}
    </span>
  );
}

/** The values and bytes of the open folder, and its use of the limit that it would reach first. */
export function FolderFacts({ prefix }: { prefix: string }) {
  const store = storeUsage(useStore(connection).cluster);
  const limit = closestLimit(useLimits(), prefix);
  const usage = useUsage(prefix, true);
  const limited = useUsage(limit?.prefix ?? null, true);
  if (!usage) return null;
  const store_free = store?.maxBytes ? store.maxBytes - store.bytes : Infinity;
  let use = null;
  if (limit && limited && limit.max_bytes - limited.bytes <= store_free) {
    const share = limited.bytes / limit.max_bytes;
    const where = limit.prefix === prefix ? "" : ` in ${visibleName(limit.prefix) || "all names"}`;
    use = <Share share={share}>{`${percentText(share)} of ${sizeText(limit.max_bytes)} for ${limit.token}${where}`}</Share>;
  } else if (store?.maxBytes) {
    const share = usage.bytes / store.maxBytes;
    use = <Share share={share}>{`${percentText(share)} of the store's ${sizeText(store.maxBytes)}`}</Share>;
  }
  return (
    <span class="folder-facts">
      <span title="In this folder and all below it. Each value counts with its name and 200 bytes.">{usageText(usage)}</span>
      {use}
    </span>
  );
}

type Dialogs = typeof import("./dialogs");

/** Makes menu items that open a dialog for this folder or name, and returns the dialog that one of them has opened. */
function useDialogItems(prefix: string) {
  // The dialog keeps its folder, even if Back leads to another one.
  const [opened, setOpened] = useState<{ Shown: ComponentType<FolderDialogProps>; prefix: string } | null>(null);
  const item = (label: string, name: keyof Dialogs, danger = false): MenuItem => ({
    label,
    danger,
    onSelect: () =>
      void import("./dialogs").then(
        (dialogs) => setOpened({ Shown: dialogs[name], prefix }),
        () => tell("This part of the page could not be loaded. Reload the page, or open that of another node."),
      ),
  });
  return { item, dialog: opened && <opened.Shown prefix={opened.prefix} onClose={() => setOpened(null)} /> };
}

/** Items for the menu of a value, and their dialog. */
export function useValueActions(name: string, exists: boolean, may_change: boolean): { items: MenuItem[]; dialog: ComponentChildren } {
  const { item, dialog } = useDialogItems(name);
  const items = [
    { ...item("Copy to…", "CopyValueDialog"), disabled: !exists },
    { ...item("Rename…", "RenameValueDialog"), disabled: !exists || !may_change },
  ];
  return { items, dialog };
}

/** Items for the menu of a list, and their dialog. */
export function useFolderActions(prefix: string): { items: MenuItem[]; dialog: ComponentChildren } {
  const grants = useStore(session).session?.grants ?? null;
  const { item, dialog } = useDialogItems(prefix);
  // Without the slash, "app" would include "app2/".
  const is_folder = prefix.endsWith("/");
  const items = [
    ...(is_folder && mayRead(grants, prefix) ? [item("Copy to…", "CopyFolderDialog")] : []),
    ...(is_folder && mayRead(grants, prefix) && mayWriteBelow(grants, prefix) ? [item("Rename…", "RenameFolderDialog")] : []),
    ...(mayRead(grants, prefix) ? [item(prefix ? "Export folder…" : "Export all values…", "ExportDialog")] : []),
    ...(mayWriteBelow(grants, prefix) ? [item("Import…", "ImportDialog")] : []),
    ...(is_folder && mayWriteAll(grants, prefix) ? [item("Delete folder…", "DeleteDialog", true)] : []),
  ];
  return { items, dialog };
}
