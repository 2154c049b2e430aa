// A bar for a share of something. The text beside it gives the figure.
import { nearly_full_share } from "./limits";
import "./folders.css";

/** `of_limit`: it warns when it is nearly full. */
export function Meter({ share, of_limit }: { share: number; of_limit?: boolean }) {
  const percent = share > 0 ? Math.min(100, Math.max(1, share * 100)) : 0;
  return (
    <svg class={of_limit && share >= nearly_full_share ? "meter nearly-full" : "meter"} aria-hidden="true">
      <rect width={`${percent}%`} height="100%" />
    </svg>
  );
}
