// Asks before a folder is deleted, and shows how far that has come.
import { useEffect, useRef, useState } from "preact/hooks";
import type { Usage } from "cairn-client/client";
import { sizeText, visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { place } from "../base/place";
import { operationsMax } from "../connection/write_limits";
import { EndsWith, useTiedCheck } from "../parts/ends_with";
import { CommentField, useComment } from "../parts/comment";
import { CopyButton } from "../parts/copy";
import { Dialog } from "../parts/dialog";
import { NameLines } from "../parts/out_of_sight";
import { useRead } from "../parts/use_read";
import { ReadFailure } from "../parts/read_failure";
import { Changed, countFolder, deleteFolder, type FolderCount } from "../parts/deletion";
import { createdText } from "./left_behind";
import { commandLine, commentOption, TaskStatus, useObstacle, useTask, type FolderDialogProps } from "./task";
import { NeedsSteps, WriteLog } from "../parts/write_log";

/** For more values, the person has to type the folder's name. */
const clicked_away_max = 20;

/** A name that is hard to type is replaced by a word. */
function confirmationOf(prefix: string): string {
  return /^[!-~]{1,60}$/.test(prefix) ? prefix : "delete";
}

function Consequences({ prefix, usage: { values, bytes }, in_steps }: { prefix: string; usage: Usage; in_steps: boolean }) {
  if (values === 0) return <p>This folder has no values.</p>;
  return (
    <>
      <p>
        This deletes <b>{counted(values, "value")}</b> ({sizeText(bytes)}): every name that starts with{" "}
        <code>{visibleName(prefix)}</code>.
      </p>
      {place.get().search && <p class="warn">Your search doesn't limit this. To delete only its matches, select them in the list.</p>}
      <p>
        {in_steps
          ? "These values take several steps, so other clients can see a part of the folder. It stops at a value that has changed meanwhile."
          : `${values === 1 ? "It is deleted" : "They are deleted"} at once. If the folder changes first, nothing is deleted.`}{" "}
        You can revert the folder while the history has these values, except locks, leases with their tied values, and values that have expired by then.
        To keep the values longer, export the folder first.
      </p>
    </>
  );
}

/** Counts the folder, and deletes what it has counted. After a failure it counts again. */
function useDeletion({ prefix, onClose }: FolderDialogProps, obstacle: string) {
  const task = useTask();
  const [log] = useState(() => new WriteLog());
  const read = useRead(prefix, async (signal) => ((await log.recover(signal)) ? undefined : countFolder(prefix, signal)));
  const was_hindered = useRef(false);
  useEffect(() => {
    if (was_hindered.current && !obstacle && !read.result) read.again();
    was_hindered.current = obstacle !== "";
  }, [obstacle]);
  const [needs_steps, setNeedsSteps] = useState(false);
  const in_steps = needs_steps || (read.result?.values ?? 0) > operationsMax();
  const tied = useTiedCheck({ prefix });
  const [changed, setChanged] = useState<string[]>([]);
  const start = (usage: FolderCount, comment: string | undefined, is_forced = false) => task.start(async (stop, show) => {
    await tied.check(stop);
    const total = usage.values;
    const summary = () => `Deleted ${counted(log.written, "value")}.`;
    const finish = async () => {
      const others = total - log.done;
      const ended = others > 0 ? ` ${count(others)} more ended with their lease or otherwise.` : "";
      log.tell(summary() + ended + (await createdText(prefix)));
      onClose();
    };
    const progress = (done: string) => `Deleted ${done} of ${counted(total, "value")}.`;
    const subject = `The deletion of ${visibleName(prefix)}`;
    const attempt = { subject, total, show: in_steps ? show : undefined, summary, progress, untouched: "Nothing was deleted.", finish };
    await log.attempt(attempt, () => deleteFolder(log, prefix, usage, { in_steps, comment, stop, is_forced })).catch((error: unknown) => {
      if (error instanceof Error && error.cause instanceof Changed) setChanged(error.cause.names);
      if (error instanceof NeedsSteps) setNeedsSteps(true);
      else read.again();
      throw error;
    });
  });
  return { task, read, in_steps, start, tied, changed };
}

export function DeleteDialog({ prefix, onClose }: FolderDialogProps) {
  const [typed, setTyped] = useState("");
  const [has_looked, setLooked] = useState(false);
  const obstacle = useObstacle();
  const { task, read, in_steps, start, tied, changed } = useDeletion({ prefix, onClose }, obstacle);
  const usage = read.result;
  const { comment, is_valid, field } = useComment();
  const is_typed = typed.trim() === confirmationOf(prefix);
  const must_type = usage !== undefined && usage.values > clicked_away_max;
  const is_ready = Boolean(usage?.values) && has_looked && (is_typed || !must_type) && !task.is_busy && !obstacle && is_valid;
  const can_force = changed.length > 0 && usage?.values !== 0;
  const close = task.progress ? task.stop : onClose;
  return (
    <Dialog title={`Delete folder ${visibleName(prefix)}?`} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (is_ready && usage) void start(usage, comment);
        }}
      >
        <div class="dialog-body">
          {usage && <Consequences {...{ prefix, usage, in_steps }} />}
          {!usage && !obstacle && (read.error === undefined ? <p class="note">Counting…</p> : <ReadFailure {...read} />)}
          {Boolean(usage?.values) && !task.progress && <EndsWith key={tied.key} seen={tied.seen} prefix={prefix} onShown={() => setLooked(true)} />}
          {can_force && <ChangedNames names={changed} />}
          {obstacle && <p class="warn">{obstacle} Nothing can be deleted now.</p>}
          {must_type && <Confirmation word={confirmationOf(prefix)} typed={typed} onType={setTyped} />}
          {Boolean(usage?.values) && <CommentField {...field} disabled={task.is_busy} />}
          <CopyButton label="Copy as command" text={() => commandLine("delete", prefix, ` --prefix --batches${commentOption(comment)}`)} />
        </div>
        <TaskStatus task={task} verb="Deleted" />
        <footer class="dialog-foot">
          <button type="submit" class="danger" disabled={!is_ready}>
            {usage?.values ? `Delete ${counted(usage.values, "value")}` : "Delete"}
          </button>
          {can_force && (
            <button type="button" class="danger" disabled={!is_ready} onClick={() => usage && void start(usage, comment, true)}>
              Delete anyway
            </button>
          )}
          <button type="button" autofocus onClick={close}>
            {task.progress ? "Stop" : "Cancel"}
          </button>
        </footer>
      </form>
    </Dialog>
  );
}

function ChangedNames({ names }: { names: string[] }) {
  return (
    <>
      <p class="warn">
        Changes of these names stopped the deletion. <b>Delete anyway</b> deletes whatever the folder has now, including new and changed values.
      </p>
      <NameLines label="Changed names" lines={names.map(visibleName)} />
    </>
  );
}

function Confirmation({ word, typed, onType }: { word: string; typed: string; onType(text: string): void }) {
  const field = useRef<HTMLInputElement>(null);
  useEffect(() => field.current?.focus(), []);
  return (
    <div class="fields">
      <label>
        <span>
          Type <code>{word}</code> to confirm
        </span>
        <input
          ref={field}
          value={typed}
          spellcheck={false}
          autocapitalize="off"
          autocomplete="off"
          onInput={(event) => onType(event.currentTarget.value)}
        />
      </label>
    </div>
  );
}
