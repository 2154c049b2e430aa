// A view that isn't part of the first load.
import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { Place } from "../shell/place";

type View = ComponentType<{ place: Place }>;

/** A component that calls `load` when it is first shown. */
export function lazyView(load: () => Promise<View>): View {
  let Loaded: View | undefined;
  return function LazyView({ place }) {
    const [outcome, setOutcome] = useState<"loaded" | "failed" | null>(null);
    useEffect(() => {
      load().then(
        (view) => {
          Loaded = view;
          setOutcome("loaded");
        },
        () => setOutcome("failed"),
      );
    }, []);
    if (Loaded) return <Loaded place={place} />;
    if (outcome !== "failed") return <p class="empty">Loading…</p>;
    return (
      <div class="empty" role="status">
        <p>
          This view couldn't be loaded from {location.host}. If that node was upgraded, reload the page. If it is down, open the
          dashboard of another member.
        </p>
        <button type="button" onClick={() => location.reload()}>
          Reload
        </button>
      </div>
    );
  };
}
