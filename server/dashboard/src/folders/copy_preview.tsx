// The comparison of a copy or a rename: one row for each name, with a checkbox and its difference.
import { useMemo, useState } from "preact/hooks";
import type { Bytes } from "cairn-client/values";
import { visibleName } from "../base/bytes";
import { count, span } from "../base/format";
import { maskedPreviewOf, previewOf } from "../base/preview";
import { hasUnscannedText, isSecret, maskPasswords } from "../base/secrets";
import { Difference } from "../editor/difference";
import { usePaging, type HiddenRow } from "../parts/out_of_sight";
import { Mask } from "../parts/secret_text";
import { isDestructive, type Comparison, type Content as PairContent, type Pair } from "./comparison";

/** In the order of the list. */
const kinds: Record<Pair["kind"], { label: string; badge: string }> = {
  changed: { label: "changed", badge: "warn" },
  new: { label: "new", badge: "good" },
  extra: { label: "only there", badge: "bad" },
  skipped: { label: "left alone", badge: "" },
  equal: { label: "equal", badge: "" },
};
const order = Object.keys(kinds) as Pair["kind"][];

function hidesAll({ source_name, target_name, source, target }: Pair): boolean {
  return [source_name, target_name].some((name) => isSecret(name, source?.value ?? null, target?.value ?? null));
}

/** Why it is left alone, or how it ends. */
function remarkOf({ source, target, kind, reason }: Pair, now_ms: number): string {
  if (reason) return reason;
  const ending = (held: PairContent | null) => (held?.expire ? `expires in ${span(Date.parse(held.expire) - now_ms)}` : "permanent");
  if (source && target && kind === "changed" && ending(source) !== ending(target)) return `${ending(target)} → ${ending(source)}`;
  return (source ?? target)?.expire ? ending(source ?? target) : "";
}

function Content({ pair }: { pair: Pair }) {
  const [is_shown, setShown] = useState(false);
  const [old, now] = [pair.target?.value ?? null, pair.source?.value ?? null];
  const [masked_old, masked_now] = useMemo(() => [maskPasswords(old), maskPasswords(now)], [pair]);
  const is_secret = hidesAll(pair);
  const is_unscanned = [old, now].some(hasUnscannedText);
  if (!is_secret && !is_unscanned && masked_old === undefined && masked_now === undefined) return <Difference old={old} now={now} />;
  const is_hidden = is_secret || is_unscanned || (masked_old ?? old) === (masked_now ?? now);
  const warning = pair.kind !== "changed" || old === now ? "" : is_hidden ? " The difference is in a hidden part." : " They may differ, too.";
  const note = is_secret ? "This value may be a secret." : is_unscanned ? "Long values and UTF-16 aren't checked for passwords." : `Passwords are hidden.${warning}`;
  return (
    <div>
      {is_shown ? <Difference old={old} now={now} /> : !is_hidden && <Difference old={masked_old ?? old} now={masked_now ?? now} />}
      <p class="note copy-secret">
        {!is_shown && note}
        <button type="button" aria-label={`${is_shown ? "Hide" : "Show"} ${visibleName(pair.target_name)}`} onClick={() => setShown(!is_shown)}>
          {is_shown ? "Hide" : "Show"}
        </button>
      </p>
    </div>
  );
}

function Glimpse({ pair }: { pair: Pair }) {
  return useMemo(() => {
    const is_secret = hidesAll(pair);
    const shown = (value: Bytes) => (is_secret ? <Mask /> : value.length === 0 ? <i>empty</i> : (maskedPreviewOf(value) ?? previewOf(value)));
    const { source, target, kind } = pair;
    const has_both = kind === "changed" && target && source?.value !== target.value;
    return (
      <span class="copy-glimpse mono">
        {has_both && <><span class="cut">{shown(target.value)}</span><span role="img" aria-label="becomes">→</span></>}
        <span class="cut">{shown((source ?? target)?.value ?? "")}</span>
      </span>
    );
  }, [pair]);
}

interface Props {
  comparison: Comparison;
  ticked: ReadonlySet<Pair>;
  disabled: boolean;
  onTick(pairs: readonly Pair[], is_ticked: boolean): void;
}

function Row({ pair, comparison: { route, at_ms }, ticked, disabled, onTick }: Props & { pair: Pair }) {
  const [is_open, setOpen] = useState(!route.is_folder && pair.kind === "changed");
  const name = visibleName((route.is_folder && pair.target_name.slice(route.target.length)) || pair.target_name);
  const is_deletion = pair.kind === "extra";
  const remark = [is_deletion && ticked.has(pair) ? "will be deleted" : "", remarkOf(pair, at_ms)].filter(Boolean).join(", ");
  const verb = is_deletion ? "Delete" : route.is_rename ? "Move" : "Copy";
  return (
    <div class="copy-row">
      <span class="copy-tick">
        {pair.choice && (
          <input type="checkbox" aria-label={`${verb} ${name}`} checked={ticked.has(pair)} disabled={disabled} onChange={() => onTick([pair], !ticked.has(pair))} />
        )}
      </span>
      <details open={is_open} onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>
          <span class={`badge ${kinds[pair.kind].badge}`}>{kinds[pair.kind].label}</span> <span class="mono preview-name">{name}</span>{" "}
          {remark && <span class="copy-remark">{remark}</span>} {pair.kind !== "skipped" && <Glimpse pair={pair} />}
        </summary>
        {is_open && <Content pair={pair} />}
      </details>
    </div>
  );
}

/** Which rows the list shows. Each comparison begins without a filter. */
export function useListing(comparison: Comparison | undefined) {
  const [filter, setFilter] = useState({ comparison, chosen: null as Pair["kind"] | null });
  const chosen = filter.comparison === comparison ? filter.chosen : null;
  const { shown_max, showMore } = usePaging();
  const groups = useMemo(
    () => order.map((kind) => ({ kind, members: comparison?.pairs.filter((pair) => pair.kind === kind) ?? [] })).filter(({ members }) => members.length > 0),
    [comparison],
  );
  const isListed = (kind: Pair["kind"]) => (chosen ? kind === chosen : kind !== "equal" || comparison?.route.is_rename);
  const listed = groups.flatMap(({ kind, members }) => (isListed(kind) ? members : []));
  /** The ticked rows that the filter hides, and those behind "Show more" that overwrite or delete. */
  const hiddenRows = (ticked: ReadonlySet<Pair>): HiddenRow[] =>
    [...groups.flatMap(({ kind, members }) => (isListed(kind) ? [] : members)), ...listed.slice(shown_max).filter(isDestructive)]
      .filter((pair) => ticked.has(pair))
      .map(({ kind, target_name }) => ({ name: target_name, effect: kind === "changed" ? "overwrite" : kind === "extra" ? "delete" : kind === "new" ? "create" : "move" }));
  const setChosen = (kind: Pair["kind"] | null) => setFilter({ comparison, chosen: kind });
  return { groups, listed, chosen, shown_max, hiddenRows, setChosen, showMore };
}

export function CopyPreview({ listing, ...props }: Props & { listing: ReturnType<typeof useListing> }) {
  const { comparison: { route }, ticked, disabled, onTick } = props;
  const { groups, listed, chosen, shown_max, setChosen, showMore } = listing;
  // Deletions are ticked together only in their own list.
  const together = listed.filter((pair) => pair.choice && (pair.kind !== "extra" || chosen === "extra"));
  const ticked_count = together.filter((pair) => ticked.has(pair)).length;
  const has_all = ticked_count === together.length;
  return (
    <>
      {route.is_folder && (
        <div class="bar preview-counts" role="group" aria-label="Show only">
          {groups.map(({ kind, members }) => (
            <button key={kind} type="button" aria-pressed={kind === chosen} onClick={() => setChosen(kind === chosen ? null : kind)}>
              {count(members.length)} {kinds[kind].label}
            </button>
          ))}
        </div>
      )}
      {route.is_folder && together.length > 0 && (
        <label class="check copy-all">
          <input type="checkbox" checked={has_all} indeterminate={ticked_count > 0 && !has_all} disabled={disabled} onChange={() => onTick(together, !has_all)} />
          {chosen === "extra" ? "Delete all that are only there" : chosen ? `All ${kinds[chosen].label} values` : route.is_rename ? "All values of the source" : "All new and changed values"}
        </label>
      )}
      {listed.length > 0 && (
        <div class="preview-rows copy-rows" role="group" aria-label="Comparison">
          {listed.slice(0, shown_max).map((pair) => (
            <Row key={pair.target_name} pair={pair} {...props} />
          ))}
          {listed.length > shown_max && (
            <button type="button" class="quiet" onClick={showMore}>
              Show more ({count(listed.length - shown_max)} left)
            </button>
          )}
        </div>
      )}
    </>
  );
}
