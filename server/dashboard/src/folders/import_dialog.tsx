// Imports a file into a folder: it compares first, and then writes only what the preview showed.
import { useEffect, useMemo, useState } from "preact/hooks";
import { CairnError } from "cairn-client/error";
import { visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { cairn } from "../connection/connection";
import { session } from "../connection/session";
import { CommentField, useComment } from "../parts/comment";
import { Dialog } from "../parts/dialog";
import { useHiddenRowsQuestion, usePaging } from "../parts/out_of_sight";
import { BatchWriter, NeedsSteps } from "./batch_writer";
import { Faults, FileField, OtherFormat, readChosen, type ChosenFile } from "./import_file";
import { becomesPermanent, footprintOfItem, nameFaults, placeEntries, planImport, sourcesOf, storedBytes } from "./import_plan";
import type { CurrentValue, Item, PlacedEntry, Source } from "./import_plan";
import { hiddenItems, ImportPreview, type Filter } from "./import_preview";
import { batchesOf, checkSizes, putItems, readCurrents } from "./import_run";
import type { Fault } from "./import_text";
import { readCapacities, shortageOf, type Capacity } from "./write_checks";
import { TaskStatus, useObstacle, useTask, type Task, type FolderDialogProps } from "./task";
import { tell } from "../parts/toast";

type ReportProgress = (done: number, total: number) => void;

interface Comparison {
  entries: PlacedEntry[];
  currents: ReadonlyMap<string, CurrentValue>;
  capacities: Capacity[];
  at_ms: number;
}

async function write(batches: Item[][], comment: string | undefined, stop: AbortSignal, show: ReportProgress): Promise<void> {
  const total = batches.flat().length;
  const expired = new Set<string>();
  const writer = new BatchWriter<Item>({
    send: (items) => putItems(items, expired, comment),
    stop,
    onProgress: (written) => show(written + expired.size, total),
  });
  if (batches.length > 1) show(0, total);
  try {
    checkSizes(batches.flat());
    await writer.write(batches);
  } catch (error) {
    if (error instanceof NeedsSteps) throw error;
    const sure = error instanceof CairnError && error.outcome === "unknown" ? "At least " : "";
    const done = writer.written > 0 ? `${sure}${count(writer.written)} of ${counted(total, "value")} were written.` : sure ? "" : "Nothing was written.";
    throw new Error(`${problemText(error)} ${done}`, { cause: error });
  }
  const { size } = expired;
  tell(`Imported ${counted(writer.written, "value")}.${size > 0 ? ` Skipped ${count(size)} that expired after the preview.` : ""}`, writer.indexes);
}

interface Progress {
  file?: ChosenFile;
  sources?: Source[];
  source?: Source;
  faults?: Fault[];
  comparison?: Comparison;
  /** The comparison was used for writing, and is no longer true. */
  is_used?: boolean;
  /** It was refused as one transaction. */
  needs_steps?: boolean;
}

/** The steps from a file to its comparison with the cluster. */
function useComparison(prefix: string, task: Task, obstacle: string) {
  const [state, setState] = useState<Progress>({});
  const compareIn = async (file: ChosenFile, wanted: Source | undefined, stop: AbortSignal, show: ReportProgress) => {
    const sources = sourcesOf(file.entries, prefix);
    const source = wanted === undefined ? (sources[0] ?? null) : wanted;
    const entries = placeEntries(file.entries, prefix, source);
    const faults = [...file.faults, ...nameFaults(entries, session.get().session?.grants ?? null)];
    stop.throwIfAborted();
    setState({ file, sources, source, faults });
    if (faults.length > 0 || entries.length === 0) return "";
    if (obstacle) throw new Error(`${obstacle} The file can't be compared now.`);
    const currents = await readCurrents(cairn, entries, stop, show);
    const capacities = await readCapacities(entries.reduce((sum, { name, value, lease }) => sum + storedBytes(name, value, lease), 0), stop);
    stop.throwIfAborted();
    setState({ file, sources, source, comparison: { entries, currents, capacities, at_ms: serverNow() } });
    return "";
  };
  return {
    ...state,
    choose: (file: File) => {
      setState({});
      void task.start(async (stop, show) => compareIn(await readChosen(file), undefined, stop, show));
    },
    compare: (source = state.source) => void task.start((stop, show) => compareIn(state.file as ChosenFile, source, stop, show)),
    write: (work: (stop: AbortSignal, show: ReportProgress) => Promise<void>) => {
      setState({ ...state, is_used: true });
      void task.start((stop, show) => work(stop, show).catch((error: unknown) => {
        if (error instanceof NeedsSteps) setState({ ...state, needs_steps: true });
        throw error;
      }));
    },
  };
}

interface SourceProps {
  prefix: string;
  sources: Source[];
  source: Source;
  disabled: boolean;
  onChoose(source: Source): void;
}

function SourceField({ prefix, sources, source, disabled, onChoose }: SourceProps) {
  const folder = visibleName(prefix);
  const textOf = (one: Source) =>
    one === null ? `Keep the names, and skip those outside ${folder}` : one === "" ? `Put ${folder} before each name` : `Replace ${visibleName(one)} with ${folder}`;
  return (
    <div class="fields">
      <label>
        The file has names outside this folder
        <select disabled={disabled} value={sources.indexOf(source)} onChange={(event) => onChoose(sources[Number(event.currentTarget.value)] ?? null)}>
          {sources.map((one, i) => (
            <option key={i} value={i}>
              {textOf(one)}
            </option>
          ))}
        </select>
      </label>
    </div>
  );
}

function Outlook({ transactions, hindrance }: { transactions: number; hindrance: string }) {
  if (transactions === 0) return <p class="note">There is nothing to write.</p>;
  if (hindrance) return <p class="warn">{hindrance}</p>;
  if (transactions === 1) return <p class="note">This is one transaction. If one of its values has changed meanwhile, nothing is written.</p>;
  return (
    <p class="warn">
      This takes {count(transactions)} transactions, so other clients can see a part of it. It stops at a value that has changed meanwhile, and
      what was written until then stays.
    </p>
  );
}

function usePlan(comparison: Comparison | undefined, replaces: boolean, needs_steps: boolean) {
  return useMemo(() => {
    const items = comparison ? planImport(comparison.entries, comparison.currents, replaces, comparison.at_ms) : [];
    const batches = batchesOf(items, needs_steps);
    const footprints = batches.map((batch) => batch.map((item) => footprintOfItem(item, comparison?.at_ms)));
    const differs = items.some(({ action }) => action === "change" || action === "keep");
    const lasting = items.filter(becomesPermanent).length;
    return { items, batches, differs, lasting, total: batches.flat().length, shortage: shortageOf("This import", footprints, comparison?.capacities ?? []) };
  }, [comparison, replaces, needs_steps]);
}

/** Anywhere on the page: the browser would leave it for a file that misses the dialog. */
function useDrop(onFile: (file: File) => void): void {
  useEffect(() => {
    const abort = new AbortController();
    const take = (event: DragEvent) => {
      event.preventDefault();
      const file = event.type === "drop" ? event.dataTransfer?.files[0] : undefined;
      if (file) onFile(file);
    };
    for (const type of ["dragover", "drop"] as const) addEventListener(type, take, { signal: abort.signal });
    return () => abort.abort();
  });
}

export function ImportDialog({ prefix, onClose }: FolderDialogProps) {
  const task = useTask();
  const obstacle = useObstacle();
  const { file, sources = [], source = null, faults = [], comparison, is_used, needs_steps = false, choose, compare, write: run } = useComparison(prefix, task, obstacle);
  const [replaces, setReplaces] = useState(false);
  const { items, batches, differs, lasting, total, shortage } = usePlan(comparison, replaces, needs_steps);
  const { comment, is_valid, field } = useComment();
  const [chosen, setChosen] = useState<Filter>(null);
  const paging = usePaging();
  // Not drawn again for each step of the progress.
  const preview = useMemo(() => comparison && <ImportPreview {...{ items, chosen, setChosen, paging }} now_ms={comparison.at_ms} />, [items, chosen, paging.shown_max]);
  const hindrance = obstacle || shortage;
  const is_writing = Boolean(is_used && task.is_busy);
  const has_failed = task.result?.is_bad === true && file !== undefined && (is_used || !needs_steps);
  const close = is_writing && batches.length > 1 ? task.stop : onClose;
  // The consent to replace values was for the earlier file.
  const chooseFile = (next: File) => {
    setReplaces(false);
    choose(next);
  };
  useDrop((dropped) => !is_writing && chooseFile(dropped));
  const action = total === 0 ? "Import" : `Import ${counted(total, "value")}`;
  const { start, question } = useHiddenRowsQuestion(() => hiddenItems(items, chosen, paging), action, () => run((stop, show) => write(batches, comment, stop, show).then(onClose)));
  return (
    <Dialog title={prefix ? `Import into ${visibleName(prefix)}` : "Import"} wide={items.length > 0} onClose={close}>
      <div class="dialog-body import">
        <FileField name={file?.name} disabled={is_writing} onFile={chooseFile} />
        {file && <OtherFormat file={file} prefix={prefix} />}
        {sources.length > 1 && <SourceField {...{ prefix, sources, source }} disabled={is_writing} onChoose={compare} />}
        {faults.length > 0 && <Faults faults={faults} />}
        {file?.format === "cairn" && file.entries.length + faults.length === 0 && <p>This file has no values.</p>}
        {preview}
        {differs && (
          <label class="check">
            <input type="checkbox" checked={replaces} disabled={is_used} onChange={() => setReplaces(!replaces)} /> Replace values that differ
          </label>
        )}
        {lasting > 0 && !is_used && <p class="warn">This makes {counted(lasting, "value")} permanent: the file has no expiry or lease for {lasting === 1 ? "it" : "them"}.</p>}
        {comparison && !is_used && <Outlook transactions={batches.length} hindrance={hindrance} />}
        {total > 0 && <CommentField {...field} disabled={is_writing} />}
      </div>
      <TaskStatus task={task} verb={is_used ? "Wrote" : "Compared"} />
      <footer class="dialog-foot">
        {has_failed && (
          <button type="button" class="primary" onClick={() => compare()}>
            Compare again
          </button>
        )}
        {!has_failed && (task.is_busy || comparison) && (
          <button type="button" class="primary" disabled={task.is_busy || total === 0 || hindrance !== "" || !is_valid} onClick={start}>
            {task.is_busy ? "Working…" : action}
          </button>
        )}
        <button type="button" onClick={close}>
          {close !== onClose ? "Stop" : is_used ? "Close" : "Cancel"}
        </button>
      </footer>
      {question}
    </Dialog>
  );
}
