// A value from a file and as a file, byte for byte.
import { toBytes, type Bytes } from "cairn-client/values";
import { sizeText, visibleName } from "../base/bytes";
import { clickLink } from "../base/download";
import type { ValueEdit } from "./value_edit";
import { draftOf, type Draft } from "./value_text";

// The largest --max-value-bytes. Only the node knows its own limit, and says so when the value is saved.
const value_bytes_max = 64 << 20;
// A text field with more is too slow to use.
const edited_bytes_max = 2 << 20;
const link_life_ms = 60_000;

async function draftOfFile(file: File): Promise<Draft> {
  if (file.size > value_bytes_max) {
    throw new Error(`${file.name} is too large: it has ${sizeText(file.size)}. By default, a value can have 1 MiB.`);
  }
  const buffer = await file.arrayBuffer().catch((cause: unknown) => {
    throw new Error(`${file.name} could not be read. Choose a file that you have access to.`, { cause });
  });
  const bytes = new Uint8Array(buffer);
  return bytes.length > edited_bytes_max ? { format: "large", text: "", bytes } : draftOf(bytes);
}

/** Puts the file into the editor. Nothing is saved yet. */
export async function upload(edit: ValueEdit, file: File): Promise<void> {
  try {
    edit.setDraft(await draftOfFile(file));
    const { name } = edit.state.get();
    const is_unnamed = edit.prefix !== null && (name === edit.prefix || /(^|\/)$/.test(name));
    edit.state.update({ name: is_unnamed ? name + file.name : name, note: null });
  } catch (error) {
    edit.state.update({ note: { text: (error as Error).message, bad: true } });
  }
}

export function downloadValue(name: string, value: Bytes): void {
  // The address has this page's origin. With this type, a browser that opens it saves it and shows nothing.
  const blob = new Blob([toBytes(value) as Uint8Array<ArrayBuffer>], { type: "application/octet-stream" });
  const url = URL.createObjectURL(blob);
  clickLink(url, visibleName(name.split("/").filter(Boolean).at(-1) ?? "value"));
  setTimeout(() => URL.revokeObjectURL(url), link_life_ms);
}
