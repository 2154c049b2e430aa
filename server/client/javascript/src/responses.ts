// Reads successful responses. Each reader throws if a proxy or a cache has sent something other than the node's response.
import { parseJson } from "./names.js";

export type Reader = (response: Response) => Promise<unknown>;

export async function readJson(response: Response): Promise<unknown> {
  const text = await response.text();
  return text ? parseJson(text) : undefined;
}

/** For a JSON object that must have `member`. If it has a name, that must be `name`. */
export function objectWith(member: string, name?: string): Reader {
  return async (response) => {
    const json = (await readJson(response)) as Record<string, unknown> | null | undefined;
    if (json?.[member] === undefined) throw new Error(`The response has no "${member}"; check the address and the proxy.`);
    if (name !== undefined && (json.name ?? name) !== name) throw new Error("The response is for another name.");
    return json;
  };
}

/** For routes such as /metrics and /v1/raw. HTML is most likely a proxy's sign-in page. */
export async function readJsonOrBytes(response: Response): Promise<unknown> {
  if (/json|html/.test(response.headers?.get("Content-Type") ?? "json")) return readJson(response);
  const bytes = new Uint8Array(await response.arrayBuffer());
  return readJson(new Response(bytes)).catch(() => bytes);
}
