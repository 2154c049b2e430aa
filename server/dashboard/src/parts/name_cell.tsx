// A name in a list. If it is too long, it loses what it shares with the names around it.
import { createContext, type ComponentChildren } from "preact";
import { useContext, useMemo } from "preact/hooks";
import { visibleName } from "../base/bytes";
import { nameParts } from "../base/name_parts";
import { Sign, type SignName } from "./sign";

/** The texts of all names that a list draws. */
export const DrawnNames = createContext<readonly string[]>([]);

// The room for a name on a phone follows from these. A list beside an open value has about as much as a large phone.
const other_cells_px = 170;
const character_px = 7.3;
const room_characters_max = 30;

function NameText({ text }: { text: string }) {
  const others = useContext(DrawnNames);
  const room_characters = Math.min(room_characters_max, Math.floor((window.innerWidth - other_cells_px) / character_px));
  const parts = useMemo(() => nameParts(text, others, room_characters), [text, others, room_characters]);
  return <>{parts.map(({ kind, text: part }, position) => <span key={position} class={kind}>{part}</span>)}</>;
}

interface Props {
  name: string;
  /** Characters of the folder that the whole list is in: they are only read aloud. */
  folder_length?: number;
  /** What it is; none: the list says it. */
  sign?: SignName;
  /** Before the name. */
  children?: ComponentChildren;
}

export function NameCell({ name, folder_length = 0, sign, children }: Props) {
  return (
    <span class="cell-name" role="gridcell" title={visibleName(name)}>
      {children}
      {sign && <Sign name={sign} />}
      {folder_length > 0 && <span class="sr">{visibleName(name.slice(0, folder_length))}</span>}
      <NameText text={visibleName(name.slice(folder_length))} />
    </span>
  );
}
