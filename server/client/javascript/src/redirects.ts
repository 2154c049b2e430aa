// Follows a proxy's redirects, except those after which fetch() would send a write as a GET.

const redirects_max = 5;

function keepsMethod(status: number, method: string): boolean {
  return status === 307 || status === 308 || ((status === 301 || status === 302) && method !== "POST");
}

/** Returns the last response, which is a redirect if that can't be followed. */
export async function fetchKeepingMethod(
  send: (url: string, init: RequestInit) => Promise<Response>,
  url: string,
  init: RequestInit & { headers: Record<string, string> },
): Promise<Response> {
  const { method = "GET" } = init;
  if (method === "GET") return send(url, init);
  let { headers } = init;
  for (let count = 0; ; count += 1) {
    const response = await send(url, { ...init, headers, redirect: "manual" });
    // Browsers hide the status and the target, so only they can follow it. The caller checks the result.
    if (response.type === "opaqueredirect") return send(url, { ...init, headers });
    const location = keepsMethod(response.status, method) && response.headers.get("Location");
    if (!location || count === redirects_max) return response;
    const target = new URL(location, url);
    // As in fetch(), another origin gets no credentials.
    if (target.origin !== new URL(url).origin) {
      headers = Object.fromEntries(Object.entries(headers).filter(([name]) => !/^((proxy-)?authorization|cookie)$/i.test(name)));
    }
    url = target.href;
  }
}
