// A problem of the cluster or of a store, with the steps that end it.
import type { Step } from "../connection/commands";

export interface Incident {
  /** outage: requests fail. waiting: something has begun, and isn't finished. */
  severity: "outage" | "warning" | "waiting";
  title: string;
  /** Left out: not known. Null: it hasn't begun. */
  since_ms?: number | null;
  /** What it means for users. */
  effect: string;
  /** What ends it, in the order in which to try. */
  steps: Step[];
  /** What to do if these steps are impossible, and what it costs. */
  last_resort?: { text: string; steps: Step[] };
}
