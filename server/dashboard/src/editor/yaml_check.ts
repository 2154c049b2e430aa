// What is wrong with a YAML text. The page loads this part when it first needs it. Pure.
//
// Only the syntax tree is built: aliases are never expanded, and tags such as !Ref need not be known.
import { isCollection, isScalar, parseAllDocuments, visit, type Document } from "yaml";
import type { Fault } from "../base/json_text";

const too_deep = "it is nested too deeply to be checked.";

function parse(text: string): Document.Parsed[] {
  // The library compares each key with every other, which takes minutes for a large map.
  return parseAllDocuments(text, { prettyErrors: false, uniqueKeys: false, logLevel: "silent" });
}

/** An alias without an anchor, or else a key that occurs twice. */
function referenceFault(document: Document.Parsed): Fault | null {
  const anchors = new Set<string>();
  let fault: Fault | null = null;
  const found = (offset: number | undefined, reason: string) => {
    fault = { offset: offset ?? 0, reason };
    return visit.BREAK;
  };
  const remember = ({ anchor }: { anchor?: string }) => void (anchor && anchors.add(anchor));
  visit(document, {
    Alias: (_, { source, range }) =>
      anchors.has(source) ? undefined : found(range?.[0], "this alias has no anchor. Put quotes around a text that starts with *."),
    Value: (_, node) => remember(node),
    Map: (_, map) => {
      remember(map);
      const keys = new Set<unknown>();
      for (const { key } of map.items) {
        if (!isScalar(key) || key.source === "<<") continue;
        if (keys.has(key.value)) fault ??= { offset: key.range?.[0] ?? 0, reason: "this key occurs twice.", is_tolerated: true };
        keys.add(key.value);
      }
    },
  });
  return fault;
}

function firstFault(documents: Document.Parsed[]): Fault | null {
  let tolerated: Fault | null = null;
  for (const document of documents) {
    // A tag's own rules are the business of the program that reads the text.
    const error = document.errors.find(({ code }) => code !== "TAG_RESOLVE_FAILED");
    if (error?.code === "RESOURCE_EXHAUSTION") return { offset: error.pos[0], reason: too_deep };
    if (error) return { offset: error.pos[0], reason: error.message.slice(0, 200).replace(/\.?$/, ".") };
    const fault = referenceFault(document);
    if (fault && !fault.is_tolerated) return fault;
    tolerated ??= fault;
  }
  return tolerated;
}

/** Null: nothing is wrong. */
export function yamlFault(text: string): Fault | null {
  try {
    const fault = firstFault(parse(text));
    const line = fault ? text.slice(text.lastIndexOf("\n", fault.offset) + 1).split("\n", 1)[0] : "";
    if (fault && line?.includes("\u00a0")) fault.reason += " This line has a no-break space (U+00A0).";
    return fault;
  } catch (error) {
    // The stack has overflowed.
    if (error instanceof RangeError || (error as Error).name === "InternalError") return { offset: 0, reason: too_deep };
    throw error;
  }
}

let last = { text: "", is_data: false };

/** Whether it is valid and has a map or a list: almost any prose is a valid scalar. Remembers the last answer. */
export function isYamlData(text: string): boolean {
  if (text !== last.text) {
    last = { text, is_data: yamlFault(text) === null && parse(text).some(({ contents }) => isCollection(contents)) };
  }
  return last.is_data;
}
