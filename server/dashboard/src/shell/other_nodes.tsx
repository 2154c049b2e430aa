// The way to this page on the other members.
import { useStore } from "../base/store";
import { connection } from "../connection/connection";

/** Each opens a new tab, because this tab may hold unsaved text. */
export function NodeLinks({ bases }: { bases: readonly string[] }) {
  return (
    <>
      {bases.map((base, i) => (
        <span key={base}>
          {i > 0 ? ", " : " "}
          <a href={`${base}/${location.hash}`} target="_blank" rel="noopener">
            {new URL(base).host}
          </a>
        </span>
      ))}
    </>
  );
}

export function RefusedPageNotice() {
  const { status, refusing } = useStore(connection);
  if (status !== "lost" || refusing.length === 0) return null;
  return (
    <p class="warn" role="status">
      To continue, open the dashboard on another node:
      <NodeLinks bases={refusing} />
    </p>
  );
}
