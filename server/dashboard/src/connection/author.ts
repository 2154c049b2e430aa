// The name that the history gives to this page's writes.
import { cairn } from "./connection";
import { session } from "./session";

/** A cluster administrator is `cluster:NAME` in other stores. Undefined: the writes have no author. */
export async function readOwnAuthor(signal: AbortSignal): Promise<string | undefined> {
  if (!session.get().session) return undefined;
  const { by, token } = (await cairn.request({ method: "GET", path: "/v1/whoami" }, { signal })) as {
    by?: string;
    token?: { name: string };
  };
  // A node of an older version has no `by`.
  return (by ?? token?.name) || undefined;
}
