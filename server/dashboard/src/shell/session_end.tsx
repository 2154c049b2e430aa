// The end of a session ends the page: all views go at once, the tab's storage is emptied, and the page is loaded again.
// So no view or cache has to clear itself, and nobody signs in to a page that has read with other rights.
import { home_base } from "../base/home";
import { formatPlace, place } from "../base/place";
import { Store } from "../base/store";
import { otherBases } from "../connection/connection";
import { makeHandover, receiveHandover, replaceStorage, type Handover } from "../connection/handover";
import { hasData, session } from "../connection/session";
import { NodeLinks } from "./other_nodes";

const probe_timeout_ms = 1500;
const probe_interval_ms = 2000;

interface Closing {
  handover: Handover;
  /** The node that served the page doesn't respond, so the page can't be loaded again. */
  is_waiting: boolean;
}

export const closing = new Store<Closing | null>(null);

function isOwnNodeUp(): Promise<boolean> {
  const signal = AbortSignal.timeout(probe_timeout_ms);
  return fetch(`${home_base}/`, { cache: "no-store", signal }).then(({ ok }) => ok, () => false);
}

async function closePage(reason: Handover["reason"]): Promise<void> {
  const handover = makeHandover(reason);
  closing.set({ handover, is_waiting: false });
  replaceStorage(handover);
  // A response that was on its way may store something later.
  addEventListener("pagehide", () => replaceStorage(handover));
  // The next token may belong to another store.
  history.replaceState(null, "", formatPlace({ view: place.get().view }, "").replace("#/cluster", "#/"));
  while (!(await isOwnNodeUp())) {
    closing.set({ handover, is_waiting: true });
    await new Promise((done) => setTimeout(done, probe_interval_ms));
  }
  location.reload();
}

export function watchSessionEnd(): void {
  session.subscribe(() => {
    const { status, session: last, is_signed_out, shows_first_token } = session.get();
    if (closing.get()) return;
    if (status === "active") receiveHandover();
    else if (status !== "open" && (hasData() || is_signed_out) && !shows_first_token) {
      void closePage(is_signed_out ? "signed-out" : last ? "ended" : "required");
    }
  });
}

const reasons = {
  "signed-out": "You are signed out.",
  ended: "Your session has ended.",
  required: "This cluster now requires you to sign in.",
};

export function handoverText({ reason, origin, draft, is_draft_lost }: Handover): string {
  if (is_draft_lost) return `${reasons[reason]} Your unsaved text was too large to keep.`;
  if (!draft) return reasons[reason];
  return `${reasons[reason]} Your unsaved text returns when you sign in here${origin?.owner ? " under the same name" : ""}.`;
}

/** In place of the whole page, until it is loaded again. */
export function ClosedPage({ handover, is_waiting }: Closing) {
  if (!is_waiting) return null;
  const others = otherBases();
  return (
    <main>
      <section class="sign-in-page panel" role="status">
        <h1>Cairn</h1>
        <p>{handoverText(handover)}</p>
        <p>
          {location.host}, the node that you opened this page from, does not respond. You can sign in here when it is back.
          {others.length > 0 && " Until then, use another node:"}
          <NodeLinks bases={others} />
        </p>
      </section>
    </main>
  );
}
