// Saves the values of a folder as they were at one moment, in the format of `cairn export`.
import { hasStatus } from "cairn-client/error";
import { visibleName } from "../base/bytes";
import { saveParts } from "../base/download";
import { counted } from "../base/format";
import { useStore } from "../base/store";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { Dialog } from "../parts/dialog";
import { exportLine } from "../parts/marks";
import { commandLine, TaskStatus, useTask, type FolderDialogProps } from "./task";
import { useUsage, usageText } from "./usage";
import { fileStem } from "../parts/target";
import { nameWord } from "../connection/curl";

const part_characters = 1 << 18;
const file_name_max = 50;

export function exportFileName(prefix: string): string {
  const words = prefix.match(/[\p{L}\p{N}_]+/gu) ?? ["values"];
  return `${fileStem()}-${[...words.join("-")].slice(0, file_name_max).join("")}.ndjson`;
}

async function exportFolder(prefix: string, is_local: boolean, signal: AbortSignal, show: (done: number) => void) {
  let values = 0;
  let tied_outside = 0;
  async function* parts() {
    let text = "";
    for await (const value of cairn.list(prefix, { signal, consistency: is_local ? "local" : undefined })) {
      text += exportLine(value);
      values += 1;
      if (value.lease !== undefined && !value.lease.startsWith(prefix)) tied_outside += 1;
      if (text.length < part_characters) continue;
      yield new TextEncoder().encode(text);
      text = "";
      show(values);
    }
    yield new TextEncoder().encode(text);
  }
  await saveParts(exportFileName(prefix), parts()).catch((error: unknown) => {
    throw hasStatus(error, 410) ? new Error("Too much has changed since the export began. Nothing was saved; try again.") : error;
  });
  const leases = ` The file lacks the lease of ${counted(tied_outside, "value")}, which is outside this folder. An import needs that lease.`;
  return `Exported ${counted(values, "value")}.${tied_outside > 0 ? leases : ""}`;
}

export function ExportDialog({ prefix, onClose }: FolderDialogProps) {
  const { cluster } = useStore(connection);
  const usage = useUsage(prefix, true);
  const task = useTask();
  const is_local = cluster?.ready === false;
  const is_done = task.result?.is_bad === false;
  const run = () => task.start((stop, show) => exportFolder(prefix, is_local, stop, (done) => show(done, usage?.values ?? 0)));
  return (
    <Dialog title={prefix ? `Export ${visibleName(prefix)}` : "Export all values"} onClose={onClose}>
      <div class="dialog-body">
        {usage && (
          <p>
            <b>{usageText(usage)}</b>
          </p>
        )}
        <p>
          The file has the values as they are at one moment, with their expiry and lease. Load it with <b>Import…</b> or{" "}
          <code>cairn import</code>, and protect it as you protect the values.
        </p>
        {is_local && <p class="warn">There is no quorum. You get what node {cluster.node} has, which may be out of date.</p>}
        <CopyButton label="Copy as command" text={() => `${commandLine("export", prefix)} > ${nameWord(exportFileName(prefix))}`} />
      </div>
      <TaskStatus task={task} verb="Exported" />
      <footer class="dialog-foot">
        {!is_done && (
          <button type="button" class="primary" disabled={task.is_busy} onClick={() => void run()}>
            {task.is_busy ? "Working…" : "Export"}
          </button>
        )}
        <button type="button" onClick={onClose}>
          {is_done ? "Close" : "Cancel"}
        </button>
      </footer>
    </Dialog>
  );
}
