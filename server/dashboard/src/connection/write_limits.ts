// What one transaction can have in this cluster.
import { hasReason, hasStatus } from "cairn-client/error";
import { connection } from "./connection";
import { mayBeApplied } from "./leader";

/** The number of operations in one small step of a large read or deletion. */
export const step_operations = 128;

export const operationsMax = () => connection.get().cluster?.max_operations ?? step_operations;

/** A node takes a body of six times --max-value-bytes and 64 KiB. Like the command line, the page sends at most 6 MiB. */
export const bodyBytesMax = () => Math.min(6 << 20, 6 * (connection.get().cluster?.max_value_bytes ?? 1 << 20) + (64 << 10));

/** Whether a node or a proxy has refused a write for its size, so that its parts may pass. */
export const isTooLarge = (error: unknown) => !mayBeApplied(error) && (hasStatus(error, 413) || hasReason(error, "too_many_changes"));

export const too_large_text = "This is too much for one transaction. Nothing was written. You can do it in steps.";
