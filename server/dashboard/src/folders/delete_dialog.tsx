// Asks before a folder is deleted, and shows how far that has come.
import { useEffect, useRef, useState } from "preact/hooks";
import type { Usage } from "cairn-client/client";
import { sizeText, visibleName } from "../base/bytes";
import { count, counted } from "../base/format";
import { place } from "../base/place";
import { problemText } from "../connection/api";
import { cairn } from "../connection/connection";
import { EndsWith } from "../parts/ends_with";
import { CommentField, useComment } from "../parts/comment";
import { CopyButton } from "../parts/copy";
import { Dialog } from "../parts/dialog";
import { deleted_together_max, Deletion } from "./deletion";
import { commandLine, commentOption, TaskStatus, useObstacle, useTask, type FolderDialogProps } from "./task";
import { tell } from "../parts/toast";

/** For more values, the person has to type the folder's name. */
const clicked_away_max = 20;

/** A name that is hard to type is replaced by a word. */
function confirmationOf(prefix: string): string {
  return /^[!-~]{1,60}$/.test(prefix) ? prefix : "delete";
}

function Consequences({ prefix, usage: { values, bytes } }: { prefix: string; usage: Usage }) {
  if (values === 0) return <p>This folder has no values.</p>;
  return (
    <>
      <p>
        This deletes <b>{counted(values, "value")}</b> ({sizeText(bytes)}): every name that starts with{" "}
        <code>{visibleName(prefix)}</code>.
      </p>
      {place.get().search && <p class="warn">Your search doesn't limit this. To delete only its matches, select them in the list.</p>}
      <p>
        {values > deleted_together_max
          ? `More than ${count(deleted_together_max)} values take several steps. Other clients can see a part of the folder meanwhile, and what they write there is deleted, too.`
          : "They are deleted at once."}{" "}
        You can revert the folder while the history has these values, except those with a TTL or a lease. To keep them longer, export it first.
      </p>
    </>
  );
}

export function DeleteDialog({ prefix, onClose }: FolderDialogProps) {
  const [usage, setUsage] = useState<Usage | null>(null);
  const [typed, setTyped] = useState("");
  const [has_looked, setLooked] = useState(false);
  const task = useTask();
  const obstacle = useObstacle();
  const { comment, is_valid, field } = useComment();
  const countNow = async () => {
    const now = await cairn.usage(prefix);
    setUsage(now);
    return now.values;
  };
  useEffect(() => {
    if (!usage && !obstacle) void task.start(() => countNow().then(() => ""));
  }, [obstacle]);

  const is_typed = typed.trim() === confirmationOf(prefix);
  const run = async (stop: AbortSignal, show: (done: number, total: number) => void) => {
    const values = await countNow();
    if (values > clicked_away_max && !is_typed) throw new Error("The folder has grown meanwhile. Nothing was deleted.");
    const deletion = new Deletion(cairn, prefix, stop, (deleted) => show(deleted, values), comment);
    if (values > deleted_together_max) show(0, values);
    await deletion.run(values).catch((error: unknown) => {
      if (deletion.deleted === 0) throw error;
      // Without a new count the old one stays, and the next attempt counts first.
      countNow().catch(() => {});
      throw new Error(`${problemText(error)} Deleted ${count(deletion.deleted)} of ${counted(values, "value")}.`);
    });
    const others = values - deletion.deleted;
    tell(`Deleted ${counted(deletion.deleted, "value")}.${others > 0 ? ` ${count(others)} more ended with their lease or otherwise.` : ""}`, deletion.indexes);
    onClose();
  };
  const must_type = usage !== null && usage.values > clicked_away_max;
  const is_ready = Boolean(usage?.values) && has_looked && (is_typed || !must_type) && !task.is_busy && !obstacle && is_valid;
  const close = task.progress ? task.stop : onClose;
  return (
    <Dialog title={`Delete folder ${visibleName(prefix)}?`} onClose={close}>
      <form
        onSubmit={(event) => {
          event.preventDefault();
          if (is_ready) void task.start(run);
        }}
      >
        <div class="dialog-body">
          {usage ? <Consequences prefix={prefix} usage={usage} /> : task.is_busy && <p class="note">Counting…</p>}
          {Boolean(usage?.values) && !task.progress && <EndsWith prefix={prefix} onShown={() => setLooked(true)} />}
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
          <button type="button" autofocus onClick={close}>
            {task.progress ? "Stop" : "Cancel"}
          </button>
        </footer>
      </form>
    </Dialog>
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
