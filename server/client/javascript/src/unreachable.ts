// Says why a node didn't respond. Node.js gives the cause; browsers keep it to themselves.
import { CairnError } from "./error.js";
import { TokenFailure } from "./token_function.js";

const unknown_ca = /^(UNABLE_TO_(GET_ISSUER_CERT|VERIFY_LEAF_SIGNATURE)|.*SELF_SIGNED_CERT|CERT_SIGNATURE_FAILURE)/;
const other_tls_fault = /^(CERT_|ERR_TLS_CERT_|ERR_SSL_(WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG))/;
// The last one is Bun's.
const not_connected = /^(ECONNREFUSED|ENOTFOUND|EAI_AGAIN|UND_ERR_CONNECT_TIMEOUT|ERR_INVALID_URL|ConnectionRefused)$/;
const causes_max = 5;

interface SystemError {
  code: string;
  message: string;
  syscall?: string;
}

/** fetch() wraps it in other errors. Under Jest they come from another VM context, where `instanceof` fails. */
function systemErrorIn(failure: unknown): SystemError | undefined {
  let error = failure;
  for (let depth = 0; depth < causes_max && typeof error === "object" && error !== null; depth += 1) {
    const { code, message, syscall, cause, errors } = error as Partial<SystemError> & { cause?: unknown; errors?: unknown[] };
    if (typeof code === "string" && message && !(error instanceof CairnError)) return { code, message, syscall };
    error = errors?.at(-1) ?? cause;
  }
  return undefined;
}

/** Nothing was sent, and it stays that way until somebody changes a setting. */
export function isTlsFault(failure: unknown): boolean {
  const code = systemErrorIn(failure)?.code ?? "";
  return unknown_ca.test(code) || other_tls_fault.test(code);
}

/** There was no connection, so the request can't have been applied. */
export function wasNotSent(failure: unknown): boolean {
  const { code = "", syscall } = systemErrorIn(failure) ?? {};
  return syscall === "connect" || not_connected.test(code) || isTlsFault(failure);
}

/** A TypeError, like the failure of fetch() that it replaces. */
class CrossOriginFailure extends TypeError {}

/** For a fetch() of `url` that threw. To a page, a node that refuses its origin looks like a node that is down. */
export function withOriginHint(url: string, failure: unknown): unknown {
  const { origin: page } = globalThis as { origin?: string };
  if (page === undefined || !(failure instanceof TypeError)) return failure;
  const node = new URL(url).origin;
  if (node === page) return failure;
  const advice = page === "null" ? "serve the page over HTTP, and pass its origin to --allowed-origin" : `start the nodes with --allowed-origin ${page}`;
  return new CrossOriginFailure(`${node} is unreachable, or doesn't allow this page's origin. To allow it, ${advice}`, { cause: failure });
}

/** For a request to `base` that threw `cause`. */
export function unreachable(base: string, cause: unknown): CairnError {
  if (cause instanceof TokenFailure) return new CairnError(cause.message, { code: "UNAVAILABLE", cause: cause.cause ?? cause });
  const { code = "", message = "" } = systemErrorIn(cause) ?? {};
  let text = message ? `No node responded. ${base}: ${message}.` : "No node responded.";
  if (cause instanceof CrossOriginFailure) {
    text = `No node responded. ${cause.message}`;
  } else if (unknown_ca.test(code)) {
    text = `The certificate of ${base} is from an unknown CA. Start Node.js with NODE_EXTRA_CA_CERTS=ca.crt.`;
  } else if (code.startsWith("ERR_SSL_") && isTlsFault(cause)) {
    text = `${base} doesn't use TLS. Write http:// if that is intended.`;
  } else if (isTlsFault(cause)) {
    text = `The certificate of ${base} was rejected: ${message}.`;
  }
  return new CairnError(text, { code: "UNAVAILABLE", cause });
}

/** Of two failures, the one that says more: "no leader" before a wrong certificate, and that before a node that is down. */
export function moreTelling(earlier: CairnError | undefined, later: CairnError): CairnError {
  const hasCause = (error: CairnError) => error.cause instanceof CrossOriginFailure || systemErrorIn(error) !== undefined;
  const weight = (error: CairnError) => (error.status !== 0 ? 3 : isTlsFault(error) ? 2 : hasCause(error) ? 1 : 0);
  return earlier && weight(earlier) > weight(later) ? earlier : later;
}
