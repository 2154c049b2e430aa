// A dry run with all its entries, for the dialogs that list them.
import { joinedPlan, type Plan, type PlanRequest } from "cairn-client/plans";
import { isTooLarge } from "../connection/write_limits";
import { forecast, type Forecast } from "./node_plan";

const held_entries_max = 50_000;
const held_bytes_max = 96 << 20;

export type Preview = Plan & Forecast;

class TooMuchToHold extends Error {}

/** Returns null if the plan is too large for the page or for the node. */
export async function readPreview(request: PlanRequest, signal: AbortSignal): Promise<Preview | null> {
  const pages: Plan[] = [];
  let [entries, bytes] = [0, 0];
  const hold = (page: Plan) => {
    pages.push(page);
    for (const { name, value, previous } of [...page.changes, ...page.skipped, ...page.conflicts]) {
      entries += 1;
      bytes += name.length + (value?.length ?? 0) + (previous?.value.length ?? 0);
    }
    if (entries > held_entries_max || bytes > held_bytes_max) throw new TooMuchToHold();
  };
  try {
    const outcome = await forecast(request, signal, hold);
    return { ...joinedPlan(pages), ...outcome };
  } catch (error) {
    if (error instanceof TooMuchToHold || isTooLarge(error)) return null;
    throw error;
  }
}
