import { Sign } from "../parts/sign";

/** Leads to the manual's site. It shows nothing if the build didn't know that address; see build.mjs. */
export function ManualLink() {
  const url = document.querySelector<HTMLLinkElement>('link[rel="help"]')?.href;
  if (!url) return null;
  return (
    <a class="manual" href={url} target="_blank" rel="noreferrer" aria-label="Manual" title="Manual">
      <Sign name="help" />
    </a>
  );
}
