// Keeps Node.js on HTTP/1.1. If a proxy offers HTTP/2, all requests would share one connection. A timeout doesn't close
// that connection, so after it has died silently, every retry would time out too.

type Dispatch = (options: object, handler: unknown) => boolean;

interface Dispatcher {
  compose(interceptor: (dispatch: Dispatch) => Dispatch): Dispatcher;
}

/** The global fetch(), with the program's global dispatcher, which may have a proxy or certificates. */
export function fetchOverHttp1(url: string, init: RequestInit): Promise<Response> {
  const { process } = globalThis as { process?: { versions?: { undici?: string } } };
  // Another major version of Node.js's HTTP library may expect another kind of dispatcher.
  if (!url.startsWith("https:") || !process?.versions?.undici?.startsWith("8.")) return fetch(url, init);
  // Node.js creates the dispatcher when it loads the library, as this constructor makes it do.
  new Headers();
  const usual = Reflect.get(globalThis, Symbol.for("undici.globalDispatcher.2")) as Partial<Dispatcher> | undefined;
  const dispatcher = usual?.compose?.((dispatch) => (options, handler) => dispatch({ ...options, allowH2: false }, handler));
  return fetch(url, { ...init, dispatcher } as RequestInit);
}
