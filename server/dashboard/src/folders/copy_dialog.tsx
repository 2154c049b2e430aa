// Copies or renames a value or a folder: it compares first, and then writes only what is ticked.
import { useEffect, useId, useLayoutEffect, useMemo, useRef, useState } from "preact/hooks";
import { isSameValue, visibleName } from "../base/bytes";
import { capitalized, count, counted } from "../base/format";
import { problemText } from "../connection/api";
import { readPage } from "../connection/lease_reads";
import { mayRead } from "../connection/rights";
import { useGrants } from "../connection/session";
import { CommentField, useComment } from "../parts/comment";
import { Dialog } from "../parts/dialog";
import { useHiddenRowsQuestion } from "../parts/out_of_sight";
import { useRead } from "../parts/use_read";
import { choicesOf, compare, folderOf, isDestructive, requestFor, targetOf, type Choice, type Comparison, type Pair, type Route } from "./comparison";
import { CopyPreview, useListing } from "./copy_preview";
import { follow } from "./follow";
import { createdText } from "./left_behind";
import { applyPlan, forecast } from "./node_plan";
import { TaskStatus, useObstacle, useTask, type FolderDialogProps } from "./task";
import { NeedsSteps, WriteLog } from "../parts/write_log";

type Subject = Omit<Route, "target">;

/** The folders beside the source, or for a value the same name in the folders beside its own. */
function useSuggestions({ source, is_folder }: Subject): string[] {
  const [names, setNames] = useState<string[]>([]);
  const grants = useGrants();
  useEffect(() => {
    const own = folderOf(source);
    const prefix = folderOf(own.slice(0, -1));
    if (!mayRead(grants, prefix)) return undefined;
    const abort = new AbortController();
    readPage({ prefix, delimiter: "/", keys_only: "true", limit: 200 }, abort.signal).then(
      ({ folders = [] }) => setNames(folders.filter((folder) => folder !== own).map((folder) => visibleName(is_folder ? folder : folder + source.slice(own.length)))),
      // The target can be typed, and the comparison says what is wrong with the connection.
      () => setNames([]),
    );
    return () => abort.abort();
  }, []);
  return names;
}

function TargetField({ subject, typed, disabled, onType }: { subject: Subject; typed: string; disabled: boolean; onType(text: string): void }) {
  const field = useRef<HTMLInputElement>(null);
  const list = useId();
  const suggestions = useSuggestions(subject);
  // The last part is the one that usually changes.
  useLayoutEffect(() => {
    const end = typed.length - (subject.is_folder ? 1 : 0);
    field.current?.setSelectionRange(folderOf(typed.slice(0, end)).length, typed.length);
  }, []);
  return (
    <label>
      {subject.is_rename ? "New name" : subject.is_folder ? "Target folder" : "Target name"}
      <input ref={field} class="mono" list={list} value={typed} readOnly={disabled} spellcheck={false} autocapitalize="off" autocomplete="off" onInput={(event) => onType(event.currentTarget.value)} />
      <datalist id={list}>{!subject.is_rename && suggestions.map((name) => <option key={name} value={name} />)}</datalist>
    </label>
  );
}

interface Selection {
  comparison?: Comparison;
  ticked: ReadonlySet<Pair>;
  /** The comparison was used for writing, and is no longer true. */
  is_used?: boolean;
  /** It was refused as one transaction. */
  needs_steps?: boolean;
}

function usePlan({ comparison, ticked, needs_steps = false }: Selection) {
  const selected = useMemo(() => {
    const pairs = comparison?.pairs.filter((pair) => ticked.has(pair)) ?? [];
    const choices = pairs.flatMap(({ choice }) => choice ?? []);
    const deleted = pairs.filter(({ kind }) => kind === "extra").length;
    const overwritten = pairs.filter(({ kind }) => kind === "changed").length;
    return { choices, deleted, overwritten, copied: pairs.length - deleted };
  }, [comparison, ticked]);
  const whole = comparison?.preview;
  const request = comparison && selected.choices.length > 0 ? requestFor(comparison, selected.choices) : whole?.request;
  // A part can pass where the whole doesn't. The reverse is rare, and the check before the write finds it.
  const asks = Boolean(whole && request !== whole.request && !whole.is_read_only && (whole.refusal || whole.needs_steps));
  const part = useRead(selected, async (signal) => (asks && request ? forecast(request, signal) : undefined));
  const current = asks ? part.result : whole;
  const problem = part.error ?? current?.refusal;
  const refusal = problem ? `${problemText(problem)}${current?.is_read_only ? " You can still compare." : ""}` : "";
  return { ...selected, refusal, is_checked: current !== undefined, in_steps: needs_steps || Boolean(current?.needs_steps) };
}

type Plan = ReturnType<typeof usePlan>;

function actionText({ is_rename }: Subject, { copied, deleted }: Plan): string {
  if (copied === 0) return deleted > 0 ? `Delete ${counted(deleted, "value")}` : is_rename ? "Rename" : "Copy";
  return `${is_rename ? "Rename" : "Copy"} ${counted(copied, "value")}${deleted > 0 ? `, delete ${count(deleted)}` : ""}`;
}

function doneText({ source, target, is_rename, is_folder }: Route, written: readonly Choice[]): string {
  const deleted = written.filter(({ changes }) => changes.some((change) => change.type === "deleted" && change.target === undefined)).length;
  const copied = written.length - deleted;
  const parts = [
    copied > 0 && `${is_rename ? "Renamed" : "Copied"} ${is_folder ? `${counted(copied, "value")} from ` : ""}${visibleName(source)} to ${visibleName(target)}.`,
    deleted > 0 && `Deleted ${counted(deleted, "value")} in ${visibleName(target)}.`,
  ];
  return parts.filter(Boolean).join(" ");
}

const stayingCount = ({ pairs }: Comparison, { copied }: Plan) => pairs.filter(({ source }) => source).length - copied;

function Outlook({ comparison, plan, obstacle }: { comparison: Comparison; plan: Plan; obstacle: string }) {
  const { pairs, route } = comparison;
  const writes = plan.choices.length > 0;
  const staying = route.is_rename && writes ? stayingCount(comparison, plan) : 0;
  const kept = pairs.filter(({ kind }) => kind === "changed").length - plan.overwritten;
  // A reader learns this before ticking anything.
  const hindrance = (writes || (comparison.preview.is_read_only && pairs.some(({ choice }) => choice))) && (obstacle || plan.refusal);
  const is_ready = writes && !hindrance && plan.is_checked;
  return (
    <>
      {pairs.some(({ kind }) => kind === "skipped") && (
        <p class="note">Some values are left alone, such as locks and leases. Their rows say why.</p>
      )}
      {kept > 0 && <p class="note">{counted(kept, "changed value")} will stay as {kept === 1 ? "it is" : "they are"}. Tick what to overwrite.</p>}
      {staying > 0 && <p class="note">{counted(staying, "value")} will stay in {visibleName(route.source)}.</p>}
      {hindrance && <p class="warn">{hindrance}</p>}
      {!writes && <p class="note">{!route.is_rename && pairs.every(({ kind }) => kind === "equal") ? "There is no difference." : "Nothing is ticked."}</p>}
      {is_ready && !plan.in_steps && (
        <p class="note">This is one transaction{route.is_rename && ", which also deletes the old names"}. You can undo it. If one of these values changes first, nothing is written.</p>
      )}
      {is_ready && plan.in_steps && (
        <p class="warn">
          This takes several transactions, so other clients can see a part of it. If it stops halfway, no value is lost: compare again to
          finish, or undo it.
        </p>
      )}
    </>
  );
}

/** What outlives a comparison, as long as the target stays. */
interface Attempts {
  target: string;
  log: WriteLog;
  written: Choice[];
  /** The rows that the user has ticked or unticked, by their target. */
  chosen: Map<string, { pair: Pair; is_ticked: boolean }>;
}

function firstAttempts(target: string): Attempts {
  const written: Choice[] = [];
  const log = new WriteLog((changes) => {
    const choices = choicesOf(changes);
    written.push(...choices.values());
    return choices.size;
  });
  return { target, log, written, chosen: new Map() };
}

async function conclude(comparison: Comparison, plan: Plan, { log, written }: Attempts, onClose: () => void): Promise<void> {
  const { route, pairs } = comparison;
  const shown = new Set(pairs.flatMap(({ source, source_name }) => (source ? source_name : [])));
  const left_behind = route.is_rename && route.is_folder ? await createdText(route.source, shown) : "";
  const has_moved = route.is_rename && stayingCount(comparison, plan) === 0 && written.length > 0;
  const created = new Set(written.flatMap(({ changes }) => changes).filter(({ type }) => type === "created").map(({ name }) => name));
  // A target that had values before is still there after an undo.
  const goes_back = has_moved && !pairs.some(({ target, target_name }) => target && !created.has(target_name));
  const way_back = goes_back ? { ...route, source: route.target, target: route.source } : undefined;
  onClose();
  log.tell((doneText(route, written) || "There was nothing to write.") + left_behind, way_back);
  if (has_moved) follow(route);
}

/** An overwrite or a deletion needs the user's tick. An earlier tick counts only while the row shows the same values. */
function startsTicked(pair: Pair, chosen: Attempts["chosen"]): boolean {
  const earlier = chosen.get(pair.target_name);
  if (!isDestructive(pair)) return earlier?.is_ticked ?? true;
  const isSame = (side: "source" | "target") => {
    const [was, now] = [earlier?.pair[side]?.value ?? null, pair[side]?.value ?? null];
    return now === null ? was === null : isSameValue(was, now);
  };
  return earlier?.is_ticked === true && isSame("source") && isSame("target");
}

/** The steps from a typed target to its comparison, and to the writes. */
function useTransfer(subject: Subject, onClose: () => void) {
  const task = useTask();
  const [state, setState] = useState<Selection>({ ticked: new Set() });
  const plan = usePlan(state);
  const kept = useRef(firstAttempts(""));
  const read = (target: string) => task.start(async (stop) => {
    setState({ ticked: new Set() });
    if (kept.current.target !== target) kept.current = firstAttempts(target);
    const { log, chosen } = kept.current;
    if (await log.recover(stop)) return;
    const comparison = await compare({ ...subject, target }, stop);
    stop.throwIfAborted();
    setState({ comparison, ticked: new Set(comparison.pairs.filter((pair) => pair.choice && startsTicked(pair, chosen))) });
  });
  const tick = (pairs: readonly Pair[], is_ticked: boolean) => {
    const ticked = new Set(state.ticked);
    for (const pair of pairs) {
      ticked[is_ticked ? "add" : "delete"](pair);
      kept.current.chosen.set(pair.target_name, { pair, is_ticked });
    }
    setState({ ...state, ticked });
  };
  const write = (comparison: Comparison, comment: string | undefined) => task.start(async (stop, show) => {
    setState({ ...state, is_used: true });
    const [attempts, { route }, { choices, in_steps }] = [kept.current, comparison, plan];
    const total = plan.copied + plan.deleted;
    const attempt = {
      subject: `The ${route.is_rename ? "rename" : "copy"} of ${visibleName(route.source)} to ${visibleName(route.target)}`,
      total,
      show: in_steps ? show : undefined,
      summary: () => doneText(route, attempts.written),
      progress: (done: string) => `${capitalized(done)} of ${counted(total, "value")} are done.`,
      advice: "No value is lost. Compare again to finish, or close this and undo it.",
      finish: () => conclude(comparison, plan, attempts, onClose),
    };
    const apply = () => applyPlan(attempts.log, requestFor(comparison, choices), choices.flatMap(({ changes }) => changes), { in_steps, comment, stop });
    await attempts.log.attempt(attempt, apply).catch((error: unknown) => {
      if (error instanceof NeedsSteps) setState({ ...state, needs_steps: true });
      throw error;
    });
  });
  return { ...state, task, plan, read, tick, write };
}

function TransferDialog({ onClose, ...subject }: Subject & { onClose(): void }) {
  const { source, is_folder, is_rename } = subject;
  const [typed, setTyped] = useState(visibleName(source));
  const target = targetOf(typed, source, is_folder);
  const obstacle = useObstacle();
  const { task, plan, ticked, is_used, read, tick, write, comparison: last } = useTransfer(subject, onClose);
  const { comment, is_valid, field } = useComment();
  const comparison = last?.route.target === target ? last : undefined;
  const is_writing = Boolean(is_used && task.is_busy);
  const has_failed = Boolean(comparison && is_used && !task.is_busy);
  const close = is_writing ? task.stop : onClose;
  const listing = useListing(comparison);
  const { start, question } = useHiddenRowsQuestion(() => listing.hiddenRows(ticked), actionText(subject, plan), () => comparison && void write(comparison, comment));
  const submit = (event: Event) => {
    event.preventDefault();
    if (target && !is_writing) void read(target);
  };
  const summary = comparison && `Compared with ${visibleName(target)}: ${counted(comparison.pairs.filter(({ kind }) => kind !== "equal").length, "difference")}.`;
  return (
    <Dialog title={`${is_rename ? "Rename" : "Copy"} ${visibleName(source)}`} wide onClose={close}>
      <div class="dialog-body copy">
        <form class="fields" onSubmit={submit}>
          <TargetField subject={subject} typed={typed} disabled={is_writing} onType={setTyped} />
          <button type="submit" class={comparison ? "" : "primary"} disabled={!target || is_writing}>
            Compare
          </button>
        </form>
        <p class={comparison ? "sr" : "note"} role="status">
          {summary ?? (task.is_busy ? "Comparing…" : "You see the differences first. Nothing is written until you apply them.")}
        </p>
        {comparison && <CopyPreview comparison={comparison} listing={listing} ticked={ticked} disabled={Boolean(is_used)} onTick={tick} />}
        <div aria-live="polite">{comparison && !is_used && <Outlook comparison={comparison} plan={plan} obstacle={obstacle} />}</div>
        {comparison && plan.choices.length > 0 && <CommentField {...field} disabled={is_writing} />}
      </div>
      <TaskStatus task={task} verb={is_rename ? "Renamed" : "Copied"} />
      <footer class="dialog-foot">
        {has_failed && (
          <button key="again" type="button" class="primary" onClick={submit}>
            Compare again
          </button>
        )}
        {comparison && !has_failed && (
          <button key="write" type="button" class={plan.deleted + plan.overwritten > 0 ? "danger" : "primary"} disabled={task.is_busy || plan.choices.length === 0 || !plan.is_checked || Boolean(obstacle || plan.refusal) || !is_valid} onClick={start}>
            {is_writing ? "Working…" : actionText(subject, plan)}
          </button>
        )}
        <button key="close" type="button" onClick={close}>
          {is_writing ? "Stop" : is_used ? "Close" : "Cancel"}
        </button>
      </footer>
      {question}
    </Dialog>
  );
}

const dialogFor = (is_folder: boolean, is_rename: boolean) => ({ prefix, onClose }: FolderDialogProps) => <TransferDialog source={prefix} {...{ is_folder, is_rename, onClose }} />;

export const CopyFolderDialog = dialogFor(true, false);
export const RenameFolderDialog = dialogFor(true, true);
/** For these two, `prefix` is the whole name. */
export const CopyValueDialog = dialogFor(false, false);
export const RenameValueDialog = dialogFor(false, true);
