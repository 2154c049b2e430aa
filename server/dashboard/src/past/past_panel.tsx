// A value as it was at an earlier moment, beside the list of that moment.
import { useState } from "preact/hooks";
import { toBytes, type Bytes } from "cairn-client/values";
import { sizeText, visibleName } from "../base/bytes";
import { kubernetesKind } from "../base/kubernetes";
import { cairn } from "../connection/connection";
import { Difference, shownPair } from "../editor/difference";
import { ImageView, pictureOf } from "../editor/image_view";
import { downloadValue } from "../editor/value_file";
import { copyAndTell } from "../parts/copy";
import { Menu } from "../parts/menu";
import { SidePanel } from "../parts/side_panel";
import { LockBadge } from "../parts/value_marks";
import { closeValue, formatPlace, type Place } from "../base/place";
import { timeText } from "../base/moments";
import { ReadFailure } from "../parts/read_failure";
import { useRead } from "../parts/use_read";
import { usualConsistency } from "./reading";

function Content({ value }: { value: Bytes }) {
  const picture = pictureOf(value);
  if (picture) return <ImageView picture={picture} label="Content" />;
  return <pre>{shownPair(value, value)[0]}</pre>;
}

export function PastPanel({ place, name, index }: { place: Place; name: string; index: number }) {
  const [with_now, setWithNow] = useState(false);
  const read = useRead(`${index} ${name}`, (signal) => {
    const options = { signal, consistency: usualConsistency() };
    return Promise.all([cairn.get(name, { ...options, at: index }), cairn.get(name, options)]);
  });
  const [past, now] = read.result ?? [];
  const kind = past && kubernetesKind(past.value);
  const actions = [
    { label: "Copy name", onSelect: () => void copyAndTell(name) },
    { label: "Download this version", disabled: !past, onSelect: () => past && downloadValue(name, past.value) },
  ];
  return (
    <SidePanel title={visibleName(name)} heading={visibleName(name)} actions={<Menu label="Actions for this value" items={actions} />} onClose={closeValue}>
      <p class="facts">
        <span class="badge warn">as of index {index}, read-only</span>
        {past && <span>written at index {past.index}</span>}
        {past && <span>{sizeText(toBytes(past.value).length)}</span>}
        {kind && <span>{kind}</span>}
        {past?.lock && <LockBadge />}
        {past?.expire && <span>expiry {timeText(past.expire)}</span>}
        {past?.lease && <span class="lease">tied to {visibleName(past.lease)}</span>}
      </p>
      <div class="panel-body" role="group" aria-label="Earlier value" tabIndex={0}>
        {read.error !== undefined && <ReadFailure {...read} />}
        {read.error === undefined && !past && <p class="note">{past === null ? "This value didn't exist then." : "Loading…"}</p>}
        {past && (
          <>
            <div class="bar">
              <span class="choice" role="group" aria-label="Show">
                <button type="button" aria-pressed={!with_now} onClick={() => setWithNow(false)}>
                  Content
                </button>
                <button type="button" aria-pressed={with_now} onClick={() => setWithNow(true)}>
                  Changed since
                </button>
              </span>
              <span class="spacer" />
              {now ? <a href={formatPlace({ view: "values", prefix: place.prefix, name })}>Open current value</a> : <span class="badge bad">deleted since</span>}
            </div>
            {with_now ? <Difference old={past.value} now={now?.value ?? null} /> : <Content value={past.value} />}
          </>
        )}
      </div>
    </SidePanel>
  );
}
