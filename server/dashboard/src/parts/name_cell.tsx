// A value's name in a list. Where it is too long its middle is cut: names under one prefix differ at their end.
import type { ComponentChildren } from "preact";
import { visibleName } from "../base/bytes";
import { Sign, type SignName } from "./sign";

const tail = /[^]{0,12}$/u;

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
  const text = visibleName(name.slice(folder_length));
  // Not between the two halves of a character.
  const cut = text.search(tail);
  return (
    <span class="cell-name" role="gridcell" title={visibleName(name)}>
      {children}
      {sign && <Sign name={sign} />}
      {folder_length > 0 && <span class="sr">{visibleName(name.slice(0, folder_length))}</span>}
      <span class="head">{text.slice(0, cut)}</span>
      <span class="tail">{text.slice(cut)}</span>
    </span>
  );
}
