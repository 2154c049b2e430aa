// What a value is in one line of a list.
import type { Bytes } from "cairn-client/values";
import { sizeText, visibleText } from "./bytes";

const preview_characters = 160;

/** The beginning of a text, or the size of bytes. Holds no part of the value itself: engines cut strings by reference. */
export function previewOf(value: Bytes): string {
  if (typeof value !== "string") return `binary, ${sizeText(value.length)}`;
  const beginning = value.slice(0, preview_characters).split("").join("");
  return visibleText(beginning).replace(/\s+/g, " ");
}
