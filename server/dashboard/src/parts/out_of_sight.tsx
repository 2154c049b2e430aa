// An action covers what the screen shows, or what the user chose. Before it writes rows that are out of sight, it names them.
import { useState } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { counted } from "../base/format";
import { Dialog } from "./dialog";

export interface HiddenRow {
  name: string;
  /** What happens to it, such as "overwrite". */
  effect: string;
}

const page_rows = 100;

/** How many rows a preview shows before "Show more". */
export function usePaging() {
  const [shown_max, setShownMax] = useState(page_rows);
  return { shown_max, showMore: () => setShownMax(shown_max + page_rows) };
}

export type Paging = ReturnType<typeof usePaging>;

/** One block of text, so that many thousands of names stay fast. */
export function NameLines({ label, lines }: { label: string; lines: readonly string[] }) {
  return (
    <pre class="name-lines" role="group" aria-label={label} tabIndex={0}>
      {lines.join("\n")}
    </pre>
  );
}

function HiddenRowsQuestion({ rows, action, onAct, onClose }: { rows: readonly HiddenRow[]; action: string; onAct(): void; onClose(): void }) {
  const width = rows.reduce((widest, { effect }) => Math.max(widest, effect.length), 0);
  return (
    <Dialog title={`Also write ${counted(rows.length, "value")} that the list doesn't show?`} onClose={onClose}>
      <div class="dialog-body">
        <NameLines label="Values out of sight" lines={rows.map(({ name, effect }) => `${effect.padEnd(width)}  ${visibleName(name)}`)} />
      </div>
      <footer class="dialog-foot">
        <button type="button" class="danger" onClick={onAct}>
          {action}
        </button>
        <button type="button" autofocus onClick={onClose}>
          Go back
        </button>
      </footer>
    </Dialog>
  );
}

/** `start` calls `act` at once if no row is hidden, and otherwise after the user has agreed to `question`. */
export function useHiddenRowsQuestion(hiddenRows: () => HiddenRow[], action: string, act: () => void) {
  const [rows, setRows] = useState<HiddenRow[]>([]);
  const start = () => {
    const hidden = hiddenRows();
    if (hidden.length === 0) act();
    setRows(hidden);
  };
  const agree = () => {
    setRows([]);
    act();
  };
  return { start, question: rows.length > 0 && <HiddenRowsQuestion rows={rows} action={action} onAct={agree} onClose={() => setRows([])} /> };
}
