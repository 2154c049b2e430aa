// Imports a file into a folder: it compares first, and then writes only what the preview showed.
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { capitalized, count, counted } from "../base/format";
import { CommentField, useComment } from "../parts/comment";
import { Dialog } from "../parts/dialog";
import { useHiddenRowsQuestion, usePaging } from "../parts/out_of_sight";
import { Faults, FileField, OtherFormat, readChosen, type ChosenFile } from "./import_file";
import { becomesPermanent, compareImport, syncOf, type Comparison } from "./import_comparison";
import { needsCommand, placeEntries, sourcesOf, type Source } from "./import_plan";
import { hiddenItems, ImportPreview, type Filter } from "./import_preview";
import type { Fault } from "./import_text";
import { applyPlan } from "./node_plan";
import { TaskStatus, useObstacle, useTask, type Task, type FolderDialogProps } from "./task";
import { NeedsSteps, WriteLog, type ShowProgress, type WriteOptions } from "../parts/write_log";

interface ImportOptions extends WriteOptions {
  prefix: string;
  replaces: boolean;
  show: ShowProgress;
  onDone(): void;
}

/** Sends only the entries that it writes, so that changes of the other values don't stop it. */
function write(log: WriteLog, { written: entries, plan }: Comparison, { prefix, replaces, show, onDone, ...options }: ImportOptions): Promise<void> {
  const total = entries.length;
  const summary = () => `Imported ${counted(log.written, "value")}.`;
  const finish = () => {
    const expired = total - log.done;
    log.tell(`${summary()}${expired > 0 ? ` Skipped ${count(expired)} that expired after the preview.` : ""}`);
    onDone();
  };
  const subject = `The import of ${counted(total, "value")}${prefix && ` into ${visibleName(prefix)}`}`;
  const progress = (done: string) => `${capitalized(done)} of ${counted(total, "value")} were written.`;
  const request = { ...syncOf(entries, replaces), plannedAt: plan?.request.plannedAt };
  const attempt = { subject, total, show: options.in_steps ? show : undefined, summary, progress, finish };
  return log.attempt(attempt, () => applyPlan(log, request, entries, options));
}

interface Progress {
  file?: ChosenFile;
  sources?: Source[];
  source?: Source;
  replaces?: boolean;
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
  const log = useRef(new WriteLog());
  const compareIn = async (file: ChosenFile, wanted: Source | undefined, replaces: boolean, stop: AbortSignal, show: ShowProgress) => {
    const sources = sourcesOf(file.entries, prefix);
    const source = wanted === undefined ? (sources[0] ?? null) : wanted;
    const choices = { file, sources, source, replaces };
    stop.throwIfAborted();
    setState({ ...choices, faults: file.faults });
    if (file.entries.length === 0) return;
    if (obstacle) throw new Error(`${obstacle} The file can't be compared now.`);
    if (await log.current.recover(stop)) return;
    const comparison = await compareImport(placeEntries(file.entries, prefix, source), replaces, stop, show);
    stop.throwIfAborted();
    setState(comparison.faults.length > 0 ? { ...choices, faults: comparison.faults } : { ...choices, comparison });
  };
  const { file, comparison, replaces = false } = state;
  const in_steps = Boolean(state.needs_steps || comparison?.plan?.needs_steps);
  return {
    ...state,
    replaces,
    in_steps,
    // The consent to replace values was for the earlier file.
    choose: (chosen: File) => {
      setState({});
      log.current = new WriteLog();
      void task.start(async (stop, show) => compareIn(await readChosen(chosen), undefined, false, stop, show));
    },
    compare: (source = state.source, is_replacing = replaces) => file && void task.start((stop, show) => compareIn(file, source, is_replacing, stop, show)),
    write: (comment: string | undefined, onDone: () => void) => {
      if (!comparison) return;
      setState({ ...state, is_used: true });
      void task.start((stop, show) => write(log.current, comparison, { prefix, replaces, in_steps, comment, stop, show, onDone }).catch((error: unknown) => {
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

function Outlook({ total, in_steps, hindrance }: { total: number; in_steps: boolean; hindrance: string }) {
  if (total === 0) return <p class="note">There is nothing to write.</p>;
  if (hindrance) return <p class="warn">{hindrance}</p>;
  if (!in_steps) return <p class="note">This is one transaction. If one of its values has changed meanwhile, nothing is written.</p>;
  return (
    <p class="warn">
      This takes several transactions, so other clients can see a part of it. It stops at a value that has changed meanwhile, and
      what was written until then stays.
    </p>
  );
}

function useFacts(comparison: Comparison | undefined) {
  return useMemo(() => {
    const items = comparison?.items ?? [];
    const differs = items.some(({ action }) => action === "change" || action === "keep");
    const has_locks = items.some(({ entry }) => !entry.is_outside && needsCommand(entry));
    return { items, differs, has_locks, lasting: items.filter(becomesPermanent).length, total: comparison?.written.length ?? 0 };
  }, [comparison]);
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
  const { file, sources = [], source = null, faults = [], comparison, is_used, needs_steps, replaces, in_steps, choose, compare, write: run } = useComparison(prefix, task, obstacle);
  const { items, differs, has_locks, lasting, total } = useFacts(comparison);
  // The checkbox must keep the focus while the comparison that it has started runs.
  const had_differences = useRef(false);
  if (comparison || !file) had_differences.current = differs;
  const { comment, is_valid, field } = useComment();
  const [chosen, setChosen] = useState<Filter>(null);
  const paging = usePaging();
  // Not drawn again for each step of the progress.
  const preview = useMemo(() => comparison && <ImportPreview {...{ items, chosen, setChosen, paging }} now_ms={comparison.at_ms} />, [items, chosen, paging.shown_max]);
  const hindrance = obstacle || (comparison?.refusal ?? "");
  const is_writing = Boolean(is_used && task.is_busy);
  const has_failed = task.result?.is_bad === true && file !== undefined && (is_used || !needs_steps);
  const close = is_writing && in_steps ? task.stop : onClose;
  useDrop((dropped) => !is_writing && choose(dropped));
  const action = total === 0 ? "Import" : `Import ${counted(total, "value")}`;
  const { start, question } = useHiddenRowsQuestion(() => hiddenItems(items, chosen, paging), action, () => run(comment, onClose));
  return (
    <Dialog title={prefix ? `Import into ${visibleName(prefix)}` : "Import"} wide={items.length > 0 || had_differences.current} onClose={close}>
      <div class="dialog-body import">
        <FileField name={file?.name} disabled={is_writing} onFile={choose} />
        {file && <OtherFormat file={file} prefix={prefix} />}
        {sources.length > 1 && <SourceField {...{ prefix, sources, source }} disabled={is_writing} onChoose={compare} />}
        {faults.length > 0 && <Faults faults={faults} />}
        {file?.format === "cairn" && file.entries.length + faults.length === 0 && <p>This file has no values.</p>}
        {preview}
        {had_differences.current && (
          <label class="check">
            <input type="checkbox" checked={replaces} disabled={is_used} onChange={() => compare(source, !replaces)} /> Replace values that differ
          </label>
        )}
        {has_locks && <p class="note">Locks and etcd leases are left out. To import them too, use <code>cairn import</code>.</p>}
        {lasting > 0 && !is_used && <p class="warn">This makes {counted(lasting, "value")} permanent: the file has no expiry or lease for {lasting === 1 ? "it" : "them"}.</p>}
        {comparison && !is_used && <Outlook {...{ total, in_steps, hindrance }} />}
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
