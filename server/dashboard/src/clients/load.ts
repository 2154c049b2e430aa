// Adds up what the nodes report about their clients (GET /v1/clients). Pure.

const figures = ["load", "connections", "watches", "memory_bytes", "reads", "writes", "refused", "bytes_in", "bytes_out"] as const;

export interface Client extends Record<(typeof figures)[number], number> {
  id: string;
  /** Its name; null: there is no valid token. */
  token: string | null;
  /** Missing: the default store. */
  store?: string;
  addresses: string[];
}

export interface BusyName {
  name: string;
  store?: string;
  /** `name` is only its start. */
  truncated?: boolean;
  reads: number;
  writes: number;
}

export interface Load {
  clients: Client[];
  names: BusyName[];
}

export function clientKey({ id, store = "" }: Client): string {
  return `${store} ${id}`;
}

export function nameKey({ name, store = "", truncated }: BusyName): string {
  return `${store} ${truncated ? "start" : "whole"} ${name}`;
}

/** Heaviest first. */
export function combined(reports: readonly Load[]): Load {
  const clients = new Map<string, Client>();
  for (const client of reports.flatMap((report) => report.clients)) {
    const before = clients.get(clientKey(client));
    const sum = { ...client, addresses: [...new Set([...(before?.addresses ?? []), ...client.addresses])] };
    for (const figure of figures) sum[figure] += before?.[figure] ?? 0;
    clients.set(clientKey(client), sum);
  }
  const names = new Map<string, BusyName>();
  for (const name of reports.flatMap((report) => report.names)) {
    const { reads = 0, writes = 0 } = names.get(nameKey(name)) ?? {};
    names.set(nameKey(name), { ...name, reads: name.reads + reads, writes: name.writes + writes });
  }
  return {
    clients: [...clients.values()].sort((a, b) => b.load - a.load),
    names: [...names.values()].sort((a, b) => b.reads + b.writes - a.reads - a.writes),
  };
}
