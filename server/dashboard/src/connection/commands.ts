// Shell commands for an operator of this cluster, as the documentation has them for each way to run Cairn. Pure.
import { home_base } from "../base/home";
import { memberBase, type Cluster, type Member } from "./api";
import { shellWord, targetOptions } from "./curl";
import { neverStarted } from "./members";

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

/** An HTTP address for a new member: the host of `raft`, and the first port from that of `join` on that no member uses. */
export function freeHttpAddress(raft: string, join: string, members: readonly Member[]): string {
  const plain = (address: string) => address.replace(/^https?:\/\//, "").replace(/^localhost:/, "127.0.0.1:");
  const taken = [raft, join, ...members.flatMap((member) => [member.raft, member.http ?? ""])].map(plain);
  const host = hostOf(raft) || "HOST";
  let port = Number(/:(\d+)$/.exec(join)?.[1] ?? "8080");
  while (taken.includes(plain(`${host}:${port}`))) port += 1;
  return `${host}:${port}`;
}

/** The command that starts a new member. `with_token`: the cluster requires one. */
export function startLine(id: string, raft: string, http: string, join: string, with_token = false): string {
  const words = ["cairn", "serve", "--id", id, "--data-dir", `cairn-${id}`, "--http", http];
  words.push("--raft", raft || "HOST:7080", "--join", join);
  words.push(...protection(raft, join.startsWith("https://"), with_token));
  return words.map(shellWord).join(" ");
}

/** A member that the cluster was founded with, and that has never run. */
function founderLine({ id, raft }: Member, cluster: Cluster, with_token: boolean): string {
  const founders = cluster.members.filter(({ role }) => role === "voter").map((member) => `${member.id}=${member.raft}`);
  const with_tls = cluster.members.some(({ http }) => http?.startsWith("https://"));
  const words = ["cairn", "serve", "--id", String(id), "--data-dir", `cairn-${id}`, "--http", freeHttpAddress(raft, "", cluster.members)];
  words.push("--raft", raft, "--initial-cluster", founders.join(), ...protection(raft, with_tls, with_token));
  return words.map(shellWord).join(" ");
}

function firstStart(member: Member, cluster: Cluster, with_token: boolean): Step {
  const text = `Start node ${member.id} on its server:`;
  if (member.role === "voter") return { text, command: founderLine(member, cluster, with_token) };
  const join = cluster.members.find(({ id }) => id === cluster.node)?.http ?? "HOST:8080";
  return { text, command: startLine(String(member.id), member.raft, freeHttpAddress(member.raft, join, cluster.members), join, with_token) };
}

/** As the Debian package has it; on the machine of the person it can be anywhere. */
export function dataDirectory({ raft }: Member): string {
  return isLoopback(hostOf(raft)) ? "DIR" : "/var/lib/cairn";
}

/** The address of the node that answers. */
export function endpointOf(cluster: Cluster): string {
  return cluster.members.find(({ id }) => id === cluster.node)?.http ?? home_base;
}

/** `cairn` with this command, for the node that answers. */
export function clientLine(cluster: Cluster, command: string): string {
  return `cairn ${command}${targetOptions(endpointOf(cluster))}`;
}

function systemdStep({ id, raft }: Member, { node, started_by, systemd_unit }: Cluster): Step {
  const unit = started_by ? (systemd_unit ?? "") : "cairn";
  // A unit such as cairn@1 has another name for each node.
  if (!/^[^@\d]+$/.test(unit)) return { text: `Start the systemd unit of node ${id}.${unit && ` That of node ${node} is ${unit}.`}` };
  const host = hostOf(raft);
  const ssh = isLoopback(host) ? "sudo" : `ssh root@${host.replace(/[[\]]/g, "")}`;
  return { text: `Start node ${id}, if systemd runs it:`, command: `${ssh} systemctl start ${shellWord(unit.replace(/\.service$/, ""))}` };
}

/**
 * A member that ran before, or that is expected for the first time. It is taken to be started like the node that
 * answers; if that doesn't say how, the addresses decide. The options of a member that ran aren't known, so it never
 * gets a `cairn serve` line.
 */
export function startStep(member: Member, cluster: Cluster, with_token: boolean): Step {
  const { id, raft, http, role } = member;
  const { started_by } = cluster;
  const is_managed = started_by !== undefined && started_by !== "other";
  if (neverStarted(member) && !(is_managed && role === "voter")) return firstStart(member, cluster, with_token);
  const host = hostOf(raft);
  const pod = /^([^.]+)\.[^.]+\.([^.]+)\.svc(\.|$)/.exec(host);
  if (pod || started_by === "kubernetes") {
    const command = pod ? `kubectl describe pod ${pod[1]} --namespace ${pod[2]}` : "kubectl get pods";
    return { text: `Kubernetes restarts node ${id}. See what keeps it from starting:`, command };
  }
  const is_compose = http && isLoopback(hostOf(new URL(memberBase(http)).host)) && !isLoopback(host);
  switch (started_by ?? (is_compose ? "container" : isLoopback(host) ? "other" : "systemd")) {
    case "systemd":
      return systemdStep(member, cluster);
    case "container":
      return is_compose
        ? { text: `Start node ${id} again:`, command: `docker compose -f deploy/compose.yml up -d ${host}` }
        : { text: `Start the container of node ${id} again, with docker start or podman start. Find it on its server:`, command: "docker ps --all" };
    case "deploy/up":
      return { text: `To start node ${id}, run deploy/up again with the same options. It restarts all nodes, and they keep their data.` };
    default:
      return { text: `Start node ${id} the same way as before, with the same options and data directory.` };
  }
}
