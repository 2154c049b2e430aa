import { nameOf, parseJson } from "./names.js";

const brand = Symbol.for("cairn-client.CairnError");

/** What a node answered, or why no node did. */
export class CairnError extends Error {
  override readonly name = "CairnError";
  /** HTTP status. 0: no node responded. */
  readonly status: number;
  /** Such as NOT_FOUND or CONFLICT; see "Errors" in the HTTP API. */
  readonly code: string;
  /** Finer than `code`, such as `value_too_large`. Missing if no node responded. */
  readonly reason: string | undefined;
  /** A write's effect. `not_applied`: nothing changed. `unknown`: it may have been applied, even with the code OVERLOADED. */
  readonly outcome: "not_applied" | "unknown" | undefined;
  /** Of the value, if a condition failed. */
  readonly currentIndex: number | undefined;
  /** The conditions of a transaction that failed. */
  readonly failed: readonly FailedCondition[] | undefined;
  /** What keeps an undo, a copy or a rename from being applied; at most 1,000. */
  readonly conflicts: readonly Conflict[] | undefined;
  /** Seconds after which the call may succeed. Check `outcome` before you repeat a write. */
  readonly retryAfter: number | undefined;

  constructor(message: string, about: ErrorDetails) {
    super(message, { cause: about.cause });
    this.status = about.status ?? 0;
    this.code = about.code;
    this.reason = about.reason;
    this.outcome = about.outcome;
    this.currentIndex = about.currentIndex;
    this.failed = about.failed;
    this.conflicts = about.conflicts;
    this.retryAfter = about.retryAfter;
    Object.defineProperty(this, brand, { value: true });
  }

  /** A program that uses both `import` and `require` has two copies of this class. */
  static override [Symbol.hasInstance](given: unknown): boolean {
    return Function.prototype[Symbol.hasInstance].call(this, given) || (this === CairnError && brand in Object(given));
  }
}

export interface FailedCondition {
  /** Position of the operation in the transaction. */
  operation: number;
  name: string;
  currentIndex?: number;
}

export interface Conflict {
  name: string;
  /** Such as `changed`, `exists` or `only_copy`. */
  reason: string;
  /** A phrase for people that follows the name. */
  detail: string;
  /** The name that would be copied or renamed to this one. */
  source?: string;
  /** With the reason `changed`, this and the next three describe the newest write that is in the way. */
  index?: number;
  time?: string;
  by?: string;
  comment?: string;
}

export interface ErrorDetails {
  status?: number;
  code: string;
  reason?: string;
  outcome?: "not_applied" | "unknown";
  currentIndex?: number;
  failed?: readonly FailedCondition[];
  conflicts?: readonly Conflict[];
  retryAfter?: number;
  cause?: unknown;
}

/** The body of an error response (RFC 9457). */
export interface Problem {
  status?: number;
  detail?: string;
  title?: string;
  code?: string;
  reason?: string;
  outcome?: "not_applied" | "unknown";
  current_index?: number;
  failed?: { operation: number; name: string; current_index?: number }[];
  conflicts?: (Conflict & { source_base64?: string })[];
}

/** Advice for a response that a wrong address has caused. */
function addressHint({ status, url, redirected }: Response, { reason }: Problem): string {
  if (reason === "no_such_path" && /\/v1\/v1\//.test(url)) return " (remove /v1 from the address in connect())";
  const is_redirect = [301, 302, 303, 307, 308].includes(status) || (redirected && status === 405);
  return is_redirect ? " (the address redirects; pass the final address to connect())" : "";
}

/** The error that a response describes. */
export async function errorOf(response: Response): Promise<CairnError> {
  let problem: Problem = {};
  try {
    problem = (parseJson(await response.text()) as Problem | null) ?? {};
  } catch {
    // A proxy sent something else. The status has to do.
  }
  const retry_after = Number(response.headers.get("Retry-After")) || undefined;
  return errorOfProblem({ ...problem, status: response.status }, addressHint(response, problem), retry_after);
}

export function errorOfProblem(problem: Problem, hint = "", retry_after?: number): CairnError {
  const { status } = problem;
  return new CairnError((problem.detail || problem.title || `HTTP status ${status}`) + hint, {
    status,
    code: problem.code ?? "INTERNAL",
    reason: problem.reason,
    outcome: problem.outcome,
    currentIndex: problem.current_index,
    retryAfter: retry_after,
    failed: problem.failed?.map(({ operation, name, current_index }) => ({
      operation,
      name,
      currentIndex: current_index,
    })),
    conflicts: problem.conflicts?.map(({ source_base64, ...rest }) => (source_base64 ? { ...rest, source: nameOf(atob(source_base64)) } : rest)),
  });
}

export function hasStatus(error: unknown, ...statuses: number[]): error is CairnError {
  return error instanceof CairnError && statuses.includes(error.status);
}

export function hasReason(error: unknown, ...reasons: string[]): error is CairnError {
  return error instanceof CairnError && reasons.includes(error.reason ?? "");
}

/** What was asked for doesn't exist. An unknown store has the same status, but says nothing about that. */
export function isMissing(error: unknown): boolean {
  return hasStatus(error, 404) && error.reason !== "no_such_store";
}

/** A proxy's error page and an unknown path or store have the same status, but say nothing about the value. */
export function isMissingValue({ status, reason }: Partial<ErrorDetails>): boolean {
  return status === 404 && reason === "no_such_value";
}

/** 0: no node responded. */
const later_statuses: readonly number[] = [0, 408, 429, 500, 502, 503, 504, 507];

/** Another node, or this one later, may answer differently. Every node has the same quotas, and only a delete makes room. */
export function isTemporary(status: number, code?: string): boolean {
  return later_statuses.includes(status) && code !== "QUOTA_EXCEEDED";
}

export function maySucceedLater(error: unknown): boolean {
  return error instanceof CairnError && isTemporary(error.status, error.code);
}
