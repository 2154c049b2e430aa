// A sign-out that no node has confirmed yet. Only a node can delete the cookie that signs this browser in, so the page
// sets a second cookie beside it. Unlike other storage, cookies are shared by all ports of a host.
import { home_path } from "../base/home";

const name_prefix = "cairn-sign-out-";
/** As long as a login lasts. */
const age_s_max = 12 * 3600;

function setCookie(name: string, value: string, age_s: number): void {
  document.cookie = `${name}=${value}; Path=${home_path}/; Max-Age=${age_s}; SameSite=Strict`;
}

/** Other clusters on this host have their own marks, which name other ports. */
function ownMarks(): string[] {
  const cookies = document.cookie.split("; ").map((cookie) => cookie.split("="));
  const own = cookies.filter(([, hosts = ""]) => hosts.split("|").includes(location.host));
  return own.map(([name = ""]) => name).filter((name) => name.startsWith(name_prefix));
}

/** `bases` are the addresses of the cluster's members. */
export function markSignOut(bases: string[]): void {
  setCookie(name_prefix + location.port, [location.host, ...bases.map((base) => new URL(base).host)].join("|"), age_s_max);
}

export function isSignOutPending(): boolean {
  return ownMarks().length > 0;
}

export function clearSignOutMark(): void {
  for (const name of ownMarks()) setCookie(name, "", 0);
}
