// Reloads the page, from another member if the node that served it is down.
import { home_base } from "./home";

const probe_timeout_ms = 1500;

let fallback_base = home_base;

/** `base` is the address of a member that responds. */
export function setFallback(base: string): void {
  fallback_base = base;
}

function isOwnNodeUp(): Promise<boolean> {
  return fetch(`${home_base}/`, { cache: "no-store", signal: AbortSignal.timeout(probe_timeout_ms) }).then(({ ok }) => ok, () => false);
}

export async function reloadPage(): Promise<void> {
  if (fallback_base === home_base || (await isOwnNodeUp())) location.reload();
  else location.replace(`${fallback_base}/${location.hash}`);
}
