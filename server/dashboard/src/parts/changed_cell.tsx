// When a row was written, and with which token. Its index is shown if the nodes no longer know.
import { ago } from "../base/format";
import { useNow } from "../base/store";
import { serverNow } from "../connection/clock";

export interface LastWrite {
  index: number;
  /** By the cluster's clock. */
  at_ms?: number;
  /** Name of the token. */
  by?: string;
}

const exact = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

export function ChangedCell({ index, at_ms, by }: LastWrite) {
  useNow(10_000);
  const who = by ? ` by ${by}` : "";
  const when = at_ms ? ago(at_ms, serverNow()) : `index ${index}`;
  return (
    <span
      class="cell-changed"
      role="gridcell"
      title={at_ms ? `${exact.format(at_ms)}${who}, index ${index}` : undefined}
    >
      {index > 0 && when + who}
    </span>
  );
}
