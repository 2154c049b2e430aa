// What a value is in one line of a list.
import { toBytes, type Bytes } from "cairn-client/values";
import { sizeText, visibleText } from "./bytes";
import { kubernetesKind } from "./kubernetes";
import { maskPasswords } from "./secrets";

const preview_characters = 160;

/** The beginning of a text, or the kind and size of bytes. Holds no part of the value: engines cut strings by reference. */
export function previewOf(value: Bytes): string {
  const kind = kubernetesKind(value);
  if (kind || typeof value !== "string") return `${kind ?? "binary"}, ${sizeText(toBytes(value).length)}`;
  const beginning = value.slice(0, preview_characters).split("").join("");
  return visibleText(beginning).replace(/\s+/g, " ");
}

/** The same without the passwords inside the value, even if the preview ends before them. Undefined: it has none. */
export function maskedPreviewOf(value: Bytes): string | undefined {
  const masked = kubernetesKind(value) ? undefined : maskPasswords(value);
  return masked === undefined ? undefined : previewOf(masked);
}
