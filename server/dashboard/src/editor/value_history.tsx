// The versions of a value, newest first: what happened, when and by whom. One that is chosen shows what it changed.
import { useEffect, useRef, useState } from "preact/hooks";
import { pause } from "cairn-client/attempt";
import type { History } from "cairn-client/client";
import { hasStatus, isMissing, maySucceedLater } from "cairn-client/error";
import { problemText } from "../connection/api";
import { serverNow } from "../connection/clock";
import { cairn, connection } from "../connection/connection";
import { visibleName } from "../base/bytes";
import { moment } from "../base/format";
import { Comment } from "../parts/comment";
import { LockBadge, movedText } from "../parts/value_marks";
import { namedVersions, withEarlierNames, type ValueVersions } from "./versions";

export interface Versions extends ValueVersions {
  /** Not read yet. */
  loading: boolean;
  failure: string;
}

// Some values change many times a second.
const read_interval_ms = 500;

/** Returns a function that reads the versions. What an earlier name had before its move can't change, and is read once. */
function versionReader(name: string, signal: AbortSignal): () => Promise<ValueVersions> {
  const earlier = new Map<string, History>();
  const read = (of: string) => cairn.history(of, { signal, consistency: connection.get().cluster?.ready ? undefined : "local" });
  const readEarlier = async (of: string, index: number) => {
    const history = earlier.get(`${index} ${of}`) ?? (await read(of));
    earlier.set(`${index} ${of}`, history);
    return history;
  };
  return async () => {
    const own = await read(name);
    return withEarlierNames({ ...own, versions: namedVersions(name, own) }, readEarlier);
  };
}

/** `index`: of the current value; 0: there is none. The versions are read again when it changes. */
export function useVersions(name: string, index: number): Versions {
  const [versions, setVersions] = useState<Versions>({ versions: [], truncated: false, loading: true, failure: "" });
  const latest = useRef(index);
  latest.current = index;
  useEffect(() => {
    const left = new AbortController();
    const { signal } = left;
    const readVersions = versionReader(name, signal);
    const read = async () => {
      try {
        setVersions({ ...(await readVersions()), loading: false, failure: "" });
      } catch (error) {
        if (signal.aborted) return false;
        const failure = isMissing(error) ? "" : problemText(error);
        setVersions((before) => ({ ...before, loading: false, failure }));
        // A refusal would only be repeated, until somebody has signed in.
        return !maySucceedLater(error) && !hasStatus(error, 401);
      }
      return true;
    };
    const follow = async () => {
      let shown = -1;
      while (!signal.aborted) {
        const wanted = latest.current;
        if (wanted !== shown && (await read())) shown = wanted;
        await pause(read_interval_ms, signal);
      }
    };
    void follow();
    return () => left.abort();
  }, [name]);
  return versions;
}

/** A sentence about who wrote the version with this index, and when. Index 0 means the deletion of a value that is gone. */
export function Author({ name, index }: { name: string; index: number }) {
  const { versions } = useVersions(name, index);
  const version = versions.find((each, age) => (index ? each.index === index : age === 0 && each.value === null));
  if (!version || version.expired) return null;
  const time = moment(version.time, serverNow());
  return (
    <span class="author">
      {index ? "Written" : "Deleted"} {version.by ? <>by <b>{version.by}</b></> : "without a token"} ({time}). <Comment text={version.comment} />
    </span>
  );
}

interface TimelineProps {
  name: string;
  history: Versions;
  /** Index of the one that is shown; null: the current value. */
  shown: number | null;
  /** There is a value now. */
  exists: boolean;
  /** The editor holds unsaved changes. */
  has_draft: boolean;
  onShow(index: number | null): void;
}

function NameNote({ text }: { text: string }) {
  return <span class="cut" title={text}>{text}</span>;
}

/** Up and Down go through the versions. */
function step(event: KeyboardEvent): void {
  if (event.key !== "ArrowDown" && event.key !== "ArrowUp") return;
  const buttons = [...(event.currentTarget as Element).querySelectorAll("button")];
  const at = buttons.indexOf(event.target as HTMLButtonElement);
  const next = buttons[at + (event.key === "ArrowDown" ? 1 : -1)];
  event.preventDefault();
  next?.focus();
  next?.click();
}

export function Timeline({ name, history, shown, exists, has_draft, onShow }: TimelineProps) {
  const { versions, truncated, loading, failure } = history;
  return (
    <section class="timeline" aria-label="History">
      <h3>History</h3>
      {failure && <p class="bad">{failure}</p>}
      <ol onKeyDown={step}>
        {(exists || has_draft) && (
          <li>
            <button type="button" aria-pressed={shown === null} onClick={() => onShow(null)}>
              <b>{has_draft ? "Unsaved draft" : "Current value"}</b>
            </button>
          </li>
        )}
        {versions.map((version) => (
          <li key={version.index} class={version.kind}>
            <button type="button" aria-pressed={shown === version.index} onClick={() => onShow(version.index)}>
              <b>{version.kind}</b> <time title={version.time}>{moment(version.time, serverNow())}</time>
              <small>{version.index}</small>
              {version.name !== name && <NameNote text={`as ${visibleName(version.name)}`} />}
              {version.kind === "moved" && <NameNote text={movedText(version)} />}
              {version.lock && <span><LockBadge /></span>}
              {version.by && <span class="cut">by {version.by}</span>}
              <Comment text={version.comment} is_cut />
            </button>
          </li>
        ))}
      </ol>
      {!loading && !failure && (
        <p class="note">
          {truncated ? "Older versions are no longer kept." : versions.length > 0 ? "This is the whole history." : "The history has no version of this value."}
        </p>
      )}
    </section>
  );
}
