// The cells of one row of the list of events.
import { useEffect } from "preact/hooks";
import { moment } from "../base/format";
import { serverNow } from "../connection/clock";
import { ChangedCell } from "../parts/changed_cell";
import { NameCell } from "../parts/name_cell";
import type { EventsModel } from "./events_model";
import { commonName, groupText, type Hole, type Line, type Write } from "./timeline";

// Rows that rush by cause no requests.
const in_sight_ms = 600;

function useAuthor(model: EventsModel, write: Write): void {
  useEffect(() => {
    const timer = setInterval(() => model.readAuthor(write) && clearInterval(timer), write.at_ms ? in_sight_ms : 100);
    return () => clearInterval(timer);
  }, [write]);
}

function holeText(hole: Hole, { filling, failure }: EventsModel): string {
  if (hole.type === "gap") return "Events are missing here because they are no longer in the history.";
  if (hole === filling) return failure || "Loading…";
  return hole.after === 0 ? "Show earlier events" : "Show the events in between";
}

interface Props {
  model: EventsModel;
  /** Opens or closes a group. */
  onToggle(): void;
}

function WriteCells({ line, model, onToggle }: Props & { line: Exclude<Line, { type: "hole" }> }) {
  const { write } = line;
  useAuthor(model, write);
  const events = line.type === "group" ? line.events : [line.event];
  const kind = events.every((event) => event.kind === events[0]?.kind) ? events[0]?.kind : "mixed";
  const is_inner = line.type === "event" && line.is_inner;
  return (
    <>
      <span class="cell-time" role="gridcell">
        {!is_inner && moment(write.at_ms ?? NaN, serverNow())}
      </span>
      <span class={`kind ${kind}`} role="gridcell">
        {kind}
      </span>
      {line.type === "group" ? (
        <NameCell name={commonName(events)}>
          <button type="button" class="twist" tabIndex={-1} aria-label="Changes" aria-expanded={line.is_open} onClick={onToggle} />
        </NameCell>
      ) : (
        <NameCell name={line.event.name}>{is_inner && <span class="inner" />}</NameCell>
      )}
      <span class={`cell-value ${line.type}`} role="gridcell">
        {line.type === "group" ? groupText(write, events) : line.event.text}
      </span>
      <ChangedCell {...(is_inner ? { index: 0 } : write)} />
    </>
  );
}

export function EventRow({ line, ...props }: Props & { line: Line }) {
  if (line.type !== "hole") return <WriteCells line={line} {...props} />;
  return (
    <span class={`cell-hole ${line.hole.type}`} role="gridcell" aria-colspan={5}>
      {holeText(line.hole, props.model)}
    </span>
  );
}
