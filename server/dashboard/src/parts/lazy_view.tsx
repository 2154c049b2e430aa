// A view that isn't part of the first load.
import type { ComponentType } from "preact";
import { useEffect, useState } from "preact/hooks";
import { reloadPage } from "../base/reload";

/** A component that calls `load` when it is first shown. */
export function lazyView<Props extends object>(load: () => Promise<ComponentType<Props>>): ComponentType<Props> {
  let Loaded: ComponentType<Props> | undefined;
  return function LazyView(props) {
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
    if (Loaded) return <Loaded {...props} />;
    if (outcome !== "failed") return <p class="empty">Loading…</p>;
    return (
      <div class="empty" role="status">
        <p>
          This view couldn't be loaded from {location.host}. That node may be down, or was upgraded.
        </p>
        <button type="button" onClick={() => void reloadPage()}>
          Reload
        </button>
      </div>
    );
  };
}
