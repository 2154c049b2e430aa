// The cells of one row of the list of events.
import { moment } from "../base/format";
import { serverNow } from "../connection/clock";
import { ChangedCell } from "../parts/changed_cell";
import { Comment } from "../parts/comment";
import { NameCell } from "../parts/name_cell";
import { commonName, groupText, type Gap, type Hole, type Line } from "../past/timeline";
import { SecretText } from "../parts/secret_text";
import { movedText } from "../parts/value_marks";

function holeText(hole: Hole | Gap): string {
  if (hole.type === "gap") return "Events are missing here because they are no longer in the history.";
  if (hole.is_reading) return "Searching…";
  return hole.failure || (hole.after === 0 ? "Show earlier events" : "Show the events in between");
}

/** The name that the row shows; a hole has none. */
export function nameOfLine(line: Line): string {
  return line.type === "group" ? commonName(line.events) : line.type === "event" ? line.event.name : "";
}

/** `onToggle` opens or closes a group. */
export function EventRow({ line, onToggle }: { line: Line; onToggle(): void }) {
  if (line.type === "hole") {
    return (
      <span class={`cell-hole ${line.hole.type}`} role="gridcell" aria-colspan={5}>
        {holeText(line.hole)}
      </span>
    );
  }
  const { write } = line;
  const events = line.type === "group" ? line.events : [line.event];
  const kind = events.every((event) => event.kind === events[0]?.kind) ? events[0]?.kind : "mixed";
  const is_inner = line.type === "event" && line.is_inner;
  const content = line.type === "group" ? groupText(write, events) : movedText(line.event) || <SecretText {...line.event} />;
  const comment = is_inner ? undefined : write.comment;
  return (
    <>
      <span class="cell-time" role="gridcell">
        {!is_inner && moment(write.at_ms, serverNow())}
      </span>
      <span class={`kind ${kind}`} role="gridcell">
        {kind}
      </span>
      <NameCell name={nameOfLine(line)}>
        {line.type === "group" && (
          <button type="button" class="twist" tabIndex={-1} aria-label="Changes" aria-expanded={line.is_open} onClick={onToggle} />
        )}
        {is_inner && <span class="inner" />}
      </NameCell>
      <span class={`cell-value ${line.type}${comment ? " commented" : ""}`} role="gridcell">
        {comment ? <><span class="cut">{content}</span> <Comment text={comment} is_cut /></> : content}
      </span>
      <ChangedCell {...(is_inner ? { index: 0 } : write)} />
    </>
  );
}
