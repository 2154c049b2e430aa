// This view shows administrators the busiest users and names of all nodes together.
import { useEffect, useState } from "preact/hooks";
import { withToken } from "cairn-client/attempt";
import { errorOf } from "cairn-client/error";
import { parseJson } from "cairn-client/names";
import { sizeText, visibleName } from "../base/bytes";
import { count } from "../base/format";
import { memberBase, type Member } from "../connection/api";
import { connection, fetchWithin, isBarred } from "../connection/connection";
import { nodesText } from "../connection/members";
import { mayAdminister } from "../connection/rights";
import { currentStore, session, sessionToken, useGrants } from "../connection/session";
import { formatPlace } from "../base/place";
import { clientKey, combined, nameKey, type BusyName, type Client, type Load } from "./load";

const interval_ms = 2000;
const clients_max = 100;

/** A member's load report, or why there is none. */
interface MemberLoad {
  id: number;
  load?: Load;
  problem?: string;
}

async function askMember({ id, http }: Member): Promise<MemberLoad> {
  const { base: present, cluster } = connection.get();
  const base = id === cluster?.node ? present : http && memberBase(http);
  if (!base || isBarred(base)) return { id, problem: "This page can't connect to it." };
  try {
    const response = await withToken(sessionToken, () => fetchWithin(`${base}/v1/clients`, interval_ms));
    if (!response.ok) return { id, problem: (await errorOf(response)).message };
    const load = parseJson(await response.text()) as Load & { node: number };
    // A proxy may have chosen another node, which must not count twice.
    return load.node === id ? { id, load } : { id, problem: "Another node responded at its address." };
  } catch {
    return { id, problem: "It doesn't respond." };
  }
}

/** Null until the members were asked. */
function useAnswers(is_wanted: boolean): MemberLoad[] | null {
  const [answers, setAnswers] = useState<MemberLoad[] | null>(null);
  useEffect(() => {
    let is_stopped = !is_wanted;
    const loop = async () => {
      while (!is_stopped) {
        const { cluster, status } = connection.get();
        if (document.visibilityState === "visible" && status !== "signed-out") {
          setAnswers(await Promise.all((cluster?.members ?? []).map(askMember)));
        }
        await new Promise((done) => setTimeout(done, interval_ms));
      }
    };
    void loop();
    return () => {
      is_stopped = true;
    };
  }, [is_wanted]);
  return answers;
}

/** `stores`: the rows are of several stores, so a column names them. */
interface TableProps {
  stores: boolean;
}

function Headings({ texts: [first = "", ...others], stores }: TableProps & { texts: string[] }) {
  const texts = [first, ...(stores ? ["Store"] : []), ...others];
  return (
    <thead>
      <tr>
        {texts.map((text) => (
          <th key={text} scope="col" class={text === "Store" || text === "Addresses" ? "words" : undefined}>
            {text}
          </th>
        ))}
      </tr>
    </thead>
  );
}

/** Says what a row without the name of a token stands for. */
function Unnamed({ id }: { id: string }) {
  if (session.get().status === "open") return <span class="note">No token required</span>;
  if (/^0+$/.test(id)) return <span class="note">Probes, page loads, sign-ins and refused requests</span>;
  return <span class="note" title={`Id ${id}`}>Revoked or expired token, or from before tokens</span>;
}

function ClientRow({ client, has_namesake, stores }: TableProps & { client: Client; has_namesake: boolean }) {
  return (
    <tr>
      <th scope="row">
        {client.token === null ? <Unnamed id={client.id} /> : visibleName(client.token)}
        {has_namesake && <span class="note mono"> {client.id}</span>}
      </th>
      {stores && <td data-label="Store" class="words">{client.store ?? "default"}</td>}
      <td data-label="Addresses" class="mono words">{client.addresses.join(", ") || "–"}</td>
      <td data-label="Reads">{count(client.reads)}</td>
      <td data-label="Writes">{count(client.writes)}</td>
      <td data-label="Refused" class={client.refused > 0 ? "refused" : ""}>{count(client.refused)}</td>
      <td data-label="In">{sizeText(client.bytes_in)}</td>
      <td data-label="Out">{sizeText(client.bytes_out)}</td>
      <td data-label="Connections">{count(client.connections)}</td>
      <td data-label="Watches">{count(client.watches)}</td>
      <td data-label="Memory">{sizeText(client.memory_bytes)}</td>
    </tr>
  );
}

function ClientTable({ clients, stores }: TableProps & { clients: Client[] }) {
  const shown = clients.slice(0, clients_max);
  const hasNamesake = ({ id, token, store }: Client) =>
    token !== null && shown.some((other) => other.token === token && other.store === store && other.id !== id);
  return (
    <div class="panel">
      <h2>{shown.length < clients.length ? `The ${clients_max} heaviest clients` : "Clients, heaviest first"}</h2>
      <div class="scroll" tabIndex={0} role="region" aria-label="Heaviest clients">
        <table>
          <Headings stores={stores} texts={["Token", "Addresses", "Reads", "Writes", "Refused", "In", "Out", "Connections", "Watches", "Memory"]} />
          <tbody>
            {shown.map((client) => (
              <ClientRow key={clientKey(client)} stores={stores} client={client} has_namesake={hasNamesake(client)} />
            ))}
          </tbody>
        </table>
      </div>
    </div>
  );
}

function NameRow({ entry: { name, store = "default", truncated, reads, writes }, stores }: TableProps & { entry: BusyName }) {
  const is_prefix = truncated || name === "" || name.endsWith("/");
  const place = is_prefix ? { prefix: name } : { prefix: name.slice(0, name.lastIndexOf("/") + 1), name };
  return (
    <tr>
      <th scope="row">
        <a class="mono" href={formatPlace({ view: "values", ...place }, stores ? store : undefined)}>
          {visibleName(name) || "All names"}
          {truncated && "…"}
        </a>
      </th>
      {stores && <td class="words">{store}</td>}
      <td>{count(reads)}</td>
      <td>{count(writes)}</td>
    </tr>
  );
}

function NameTable({ names, stores }: TableProps & { names: BusyName[] }) {
  return (
    <div class="panel busy-names" role="group" aria-label="Busiest names">
      <h2>Busiest names</h2>
      {names.length === 0 ? (
        <p class="note">No values were read or written in the last minute.</p>
      ) : (
        <table>
          <Headings stores={stores} texts={["Name", "Reads", "Writes"]} />
          <tbody>
            {names.map((entry) => (
              <NameRow key={nameKey(entry)} entry={entry} stores={stores} />
            ))}
          </tbody>
        </table>
      )}
    </div>
  );
}

export function ClientsView() {
  const managed = mayAdminister(useGrants());
  const answers = useAnswers(managed);
  if (!managed) return <p class="empty">Only administrators can see the clients.</p>;
  if (!answers) return <p class="empty">Loading…</p>;
  const counted = answers.filter(({ load }) => load);
  const all = combined(answers.flatMap(({ load }) => load ?? []));
  // The default store's page shows who loads the whole cluster.
  const only = currentStore();
  const isShown = ({ store }: { store?: string }) => !only || store === only;
  const [clients, names] = [all.clients.filter(isShown), all.names.filter(isShown)];
  const stores = !only && connection.get().has_stores;
  return (
    <section aria-label="Clients" class="clients">
      <div role="status">
        {counted.length > 0 && <p class="note">Requests and traffic of the last minute on {nodesText(counted)}.</p>}
        {answers.map(({ id, problem }) => problem && <p key={id} class="warn">{`Node ${id} is left out. ${problem}`}</p>)}
      </div>
      {counted.length > 0 && <ClientTable clients={clients} stores={stores} />}
      {counted.length > 0 && <NameTable names={names} stores={stores} />}
    </section>
  );
}
