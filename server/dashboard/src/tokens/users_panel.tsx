// The users and roles of the store, for administrators. Only the etcd API changes them.
import { useEffect, useMemo, useState } from "preact/hooks";
import { visibleLine, visibleName } from "../base/bytes";
import { counted } from "../base/format";
import { useStore } from "../base/store";
import { problemText } from "../connection/api";
import { cairn } from "../connection/connection";
import { grantsText, type Grant } from "../connection/rights";
import { session } from "../connection/session";
import { Dialog } from "../parts/dialog";
import { NameCell } from "../parts/name_cell";
import { Sign } from "../parts/sign";
import { VirtualList } from "../parts/virtual_list";

type Entry = { name: string; roles: string[]; has_password: boolean } | { name: string; grants: Grant[] };

export interface Users {
  enabled: boolean;
  users: Entry[];
  roles: Entry[];
  /** Why the last refresh failed. */
  problem?: string;
}

/** Null: the store has no users or roles. Not polled, like the tokens. */
export function useUsers(wanted: boolean): [Users | null, () => void] {
  const [users, setUsers] = useState<Users | null>(null);
  const { status } = useStore(session);
  const load = async () => {
    try {
      const read = (await cairn.request({ method: "GET", path: "/v1/users" })) as Users;
      setUsers(read.users.length + read.roles.length > 0 ? read : null);
    } catch (error) {
      setUsers((before) => before && { ...before, problem: problemText(error) });
    }
  };
  useEffect(() => void (wanted && (status === "active" || status === "open") && load()), [wanted, status]);
  return [users, () => void load()];
}

function detailText(entry: Entry): string {
  if ("grants" in entry) return visibleLine(grantsText(entry.grants));
  return visibleLine(`${entry.roles.join(", ") || "none"}${entry.has_password ? "" : " · no password"}`);
}

function Row({ entry }: { entry: Entry }) {
  return (
    <>
      <NameCell name={entry.name} />
      <span class="cell-value" role="gridcell">
        {detailText(entry)}
      </span>
    </>
  );
}

export function UsersPanel({ kind, users, onRefresh }: { kind: "Users" | "Roles"; users: Users; onRefresh(): void }) {
  const [search, setSearch] = useState("");
  const [selected, setSelected] = useState(0);
  const [opened, setOpened] = useState<Entry>();
  const [all, noun, detail] = kind === "Users" ? [users.users, "user", "Roles"] : [users.roles, "role", "Access"];
  const shown = useMemo(() => all.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase())), [all, search]);
  const state = users.enabled ? "users are enabled" : "users can't sign in until you run etcdctl auth enable";
  return (
    <section aria-label={kind}>
      <div class="bar place-bar">
        <p class={users.problem ? "bad" : "note"} role="status">
          {users.problem ?? `${counted(all.length, noun)} · ${state} · manage them with etcdctl`}
        </p>
        <label class="search">
          <Sign name="search" />
          <input type="search" aria-label="Search" placeholder="Search names" value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
        </label>
        <button type="button" class="quiet" onClick={onRefresh}>
          Refresh
        </button>
      </div>
      {shown.length === 0 ? (
        <p class="empty">{search ? `No ${noun}s match your search.` : `No ${noun}s yet.`}</p>
      ) : (
        <VirtualList
          label={kind}
          kind="tokens users"
          columns={[{ cell: "cell-name", heading: "Name" }, { cell: "cell-value", heading: detail }]}
          count={shown.length}
          selected={Math.min(selected, shown.length - 1)}
          onSelect={setSelected}
          onOpen={(position) => setOpened(shown[position])}
          nameText={(position) => visibleName(shown[position]?.name ?? "")}
          rowKey={(position) => shown[position]?.name ?? ""}
          row={(position) => shown[position] && <Row entry={shown[position]} />}
        />
      )}
      {opened && (
        <Dialog title={`${detail} of ${visibleName(opened.name)}`} onClose={() => setOpened(undefined)}>
          <p>{detailText(opened)}</p>
        </Dialog>
      )}
    </section>
  );
}
