// What the dialogs of a folder share: work that takes several requests, its progress, and the same as a command.
import { useEffect, useRef, useState } from "preact/hooks";
import { useCleanup } from "../base/cleanup";
import { count } from "../base/format";
import { useStore } from "../base/store";
import { problemText } from "../connection/api";
import { connection } from "../connection/connection";
import { nameWord, shellWord, targetOptions } from "../connection/curl";
import { useLacksLeader } from "../connection/leader";
import { recount } from "./usage";
import type { ShowProgress } from "../parts/write_log";

export interface Task {
  is_busy: boolean;
  /** Null: nothing to show. */
  progress: { done: number; total: number } | null;
  /** Null: it hasn't ended. */
  result: { text: string; is_bad: boolean } | null;
  /** `work` may return a result to show. It has to look at `stop`, which also aborts when the dialog closes. */
  start(work: (stop: AbortSignal, show: ShowProgress) => Promise<string | void>): Promise<void>;
  stop(): void;
}

type State = Pick<Task, "is_busy" | "progress" | "result">;

const idle: State = { is_busy: false, progress: null, result: null };

export function useTask(): Task {
  const [state, setState] = useState(idle);
  const running = useRef<AbortController | null>(null);
  const stop = () => running.current?.abort(new Error("Stopped."));
  useCleanup(stop);
  const start: Task["start"] = async (work) => {
    stop();
    const abort = new AbortController();
    running.current = abort;
    const set = (change: Partial<State>) => running.current === abort && setState({ ...idle, ...change });
    set({ is_busy: true });
    try {
      const text = await work(abort.signal, (done, total) => set({ is_busy: true, progress: { done, total } }));
      set({ result: { text: text ?? "", is_bad: false } });
    } catch (error) {
      set({ result: { text: problemText(error), is_bad: true } });
    }
    recount();
  };
  return { ...state, start, stop };
}

/** `verb` is such as "Deleted". */
export function TaskStatus({ task: { progress, result }, verb }: { task: Task; verb: string }) {
  const total = progress ? Math.max(progress.done, progress.total) : 0;
  const status = useRef<HTMLParagraphElement>(null);
  // The button that began the work is disabled or gone, and has lost the focus.
  useEffect(() => {
    const dialog = status.current?.closest("dialog");
    const focused = document.activeElement;
    if (!result || (dialog?.contains(focused) && !focused?.matches(":disabled"))) return;
    dialog?.querySelector<HTMLElement>(".dialog-foot > :last-child")?.focus();
  }, [result]);
  return (
    <>
      {progress && (
        <label class="task-progress">
          <progress value={progress.done} max={total} /> {verb} {count(progress.done)} of {count(total)}
        </label>
      )}
      <p role="status" ref={status} class={result?.is_bad ? "task-result bad" : "task-result good"}>
        {result?.text}
      </p>
    </>
  );
}

/** Why nothing can be written now; empty: it can. */
export function useObstacle(): string {
  const lacks_leader = useLacksLeader();
  if (useStore(connection).status === "lost") return "No node is responding.";
  return lacks_leader ? "The cluster has no leader." : "";
}

/** `cairn` for the node in use. `name` is a file, name or prefix; `options` are quoted already. */
export function commandLine(verb: string, names: string | string[], options = ""): string {
  const all = `${options}${targetOptions(connection.get().base)}`;
  const operands = [names].flat();
  const words = operands.map((name) => nameWord(name)).join(" ");
  return operands.some((name) => name.startsWith("-")) ? `cairn ${verb}${all} -- ${words}` : `cairn ${verb} ${words}${all}`;
}

/** The option that gives a command this comment, for commandLine(). */
export const commentOption = (comment: string | undefined) => (comment ? ` ${shellWord(`--comment=${comment}`)}` : "");

export interface FolderDialogProps {
  prefix: string;
  onClose(): void;
}
