// Shell commands for an operator of this cluster, as the documentation has them for each way to run Cairn. Pure.
import { memberBase, type Cluster, type Member } from "../connection/api";
import { shellWord } from "../connection/curl";
import { neverStarted } from "../connection/members";

export interface Step {
  text: string;
  command?: string;
}

const tls_words = ["--tls-cert", "--tls-key", "--peer-cert", "--peer-key", "--peer-ca"].flatMap((option) => [option, "FILE"]);

function hostOf(address: string): string {
  return address.replace(/:\d*$/, "");
}

function isLoopback(host: string): boolean {
  return /^(127\.|localhost$|\[::1\]$)/.test(host);
}

/** How the members are protected: those that other machines reach have TLS, or they all run with --insecure. */
function protection(raft: string, with_tls: boolean, with_token: boolean): string[] {
  const open = isLoopback(hostOf(raft)) ? [] : ["--insecure"];
  return [...(with_tls ? tls_words : open), ...(with_token ? ["--admin-token-file", "FILE"] : [])];
}

/**
 * The command that starts a new member; `http` empty: the Raft address's host with the port of `join`. `with_token`: the
 * cluster requires one.
 */
export function startLine(id: string, raft: string, http: string, join: string, with_token = false): string {
  const port = /:(\d+)$/.exec(join)?.[1] ?? "8080";
  const own_http = http || `${hostOf(raft) || "HOST"}:${port}`;
  const words = ["cairn", "serve", "--id", id, "--data-dir", `cairn-${id}`, "--http", own_http];
  words.push("--raft", raft || "HOST:7080", "--join", join);
  words.push(...protection(raft, join.startsWith("https://"), with_token));
  return words.map(shellWord).join(" ");
}

/** A member that the cluster was founded with, and that has never run. */
function founderLine({ id, raft }: Member, cluster: Cluster, with_token: boolean): string {
  const founders = cluster.members.filter(({ role }) => role === "voter").map((member) => `${member.id}=${member.raft}`);
  const with_tls = cluster.members.some(({ http }) => http?.startsWith("https://"));
  const words = ["cairn", "serve", "--id", String(id), "--data-dir", `cairn-${id}`, "--http", `${hostOf(raft)}:8080`];
  words.push("--raft", raft, "--initial-cluster", founders.join(), ...protection(raft, with_tls, with_token));
  return words.map(shellWord).join(" ");
}

function firstStart(member: Member, cluster: Cluster, with_token: boolean): Step {
  const text = `Start node ${member.id} on its server:`;
  if (member.role === "voter") return { text, command: founderLine(member, cluster, with_token) };
  const join = cluster.members.find(({ id }) => id === cluster.node)?.http ?? "HOST:8080";
  return { text, command: startLine(String(member.id), member.raft, "", join, with_token) };
}

/** As the Debian package has it; on the machine of the person it can be anywhere. */
export function dataDirectory({ raft }: Member): string {
  return isLoopback(hostOf(raft)) ? "DIR" : "/var/lib/cairn";
}

/** `cairn` with this command, for the node that answers. */
export function clientLine(cluster: Cluster, command: string): string {
  const endpoint = cluster.members.find(({ id }) => id === cluster.node)?.http;
  return `cairn ${command}${endpoint ? ` --endpoint ${endpoint}` : ""}`;
}

/** A member that ran before, or that is expected for the first time. */
export function startStep(member: Member, cluster: Cluster, with_token: boolean): Step {
  const { id, raft, http } = member;
  if (neverStarted(member)) return firstStart(member, cluster, with_token);
  const host = hostOf(raft);
  const pod = /^([^.]+)\.[^.]+\.([^.]+)\.svc(\.|$)/.exec(host);
  if (pod) {
    const command = `kubectl describe pod ${pod[1]} --namespace ${pod[2]}`;
    return { text: `Kubernetes restarts node ${id}. See what keeps it from starting:`, command };
  }
  if (isLoopback(host)) {
    const words = ["cairn", "serve", "--id", String(id), "--data-dir", dataDirectory(member)];
    if (http) words.push("--http", http.replace("https://", ""));
    words.push("--raft", raft, ...protection(raft, http?.startsWith("https://") ?? false, false));
    return { text: `Start node ${id} with its data directory. If you used deploy/up, run that again.`, command: words.join(" ") };
  }
  if (http && isLoopback(hostOf(new URL(memberBase(http)).host))) {
    return { text: `Start node ${id} again:`, command: `docker compose -f deploy/compose.yml up -d ${host}` };
  }
  return {
    text: `Start node ${id}. Without the Debian package, use the command that you started it with before.`,
    command: `ssh root@${host} systemctl start cairn`,
  };
}
