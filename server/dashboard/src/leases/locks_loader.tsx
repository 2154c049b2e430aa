// The Locks view isn't part of the first load.
import { useEffect, useState } from "preact/hooks";
import type { Place } from "../shell/place";

let loaded: typeof import("./locks_view") | undefined;

export function LocksLoader({ place }: { place: Place }) {
  const [has_failed, setFailed] = useState(false);
  const [, setLoaded] = useState(loaded);
  useEffect(() => {
    import("./locks_view").then(
      (part) => setLoaded((loaded = part)),
      () => setFailed(true),
    );
  }, []);
  if (loaded) return <loaded.LocksView place={place} />;
  if (!has_failed) return <p class="empty">Loading…</p>;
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
}
