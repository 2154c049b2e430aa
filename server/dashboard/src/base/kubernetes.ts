// Recognizes the objects that Kubernetes stores. Pure.
import type { Bytes } from "cairn-client/values";

const head_bytes = 256;

// "k8s\0" is followed by a runtime.Unknown of k8s.io/apimachinery. Its field 1 is a TypeMeta, in which field 1 is the
// apiVersion and field 2 the kind. Each has a tag and a length, which is one byte for these short texts.
const envelope = /^k8s\0\n[^]\n([^])([\w./-]*)\p{Cc}([^])/u;
const kind_tag = "\x12";
// An object that k8s.io/apiserver has encrypted starts with a text such as "k8s:enc:aescbc:v1:key1:".
const encrypted = /^k8s:enc:(\w+):v\d+:/;

/** A kind such as "Deployment (apps/v1)"; null: the value is something else. A small object can happen to be valid UTF-8. */
export function kubernetesKind(value: Bytes): string | null {
  if (value[0] !== "k" && value[0] !== "k".charCodeAt(0)) return null;
  const head = typeof value === "string" ? value.slice(0, head_bytes) : String.fromCharCode(...value.subarray(0, head_bytes));
  const provider = encrypted.exec(head)?.[1];
  if (provider) return `encrypted object (${provider})`;
  const [before = "", version_length = "", version = "", kind_length = ""] = envelope.exec(head) ?? [];
  const kind = head.slice(before.length, before.length + kind_length.charCodeAt(0));
  const is_whole = version.length === version_length.charCodeAt(0) && kind.length === kind_length.charCodeAt(0);
  return is_whole && before.at(-2) === kind_tag && /^\w+$/.test(kind) ? `${kind} (${version})` : null;
}
