// Creates a store, changes its quota, and deletes it.
import { useState } from "preact/hooks";
import { a_store_name } from "cairn-client/arguments";
import { hasReason } from "cairn-client/error";
import type { StoreInfo } from "cairn-client/stores";
import { sizeText } from "../base/bytes";
import { counted } from "../base/format";
import { cairn } from "../connection/connection";
import { Confirm } from "../parts/dialog";
import { parseSize } from "../tokens/grant_drafts";
import { all_stores, loadStores } from "./all_stores";

interface Props {
  store: StoreInfo;
  onClose(): void;
}

interface FieldProps {
  label: string;
  placeholder?: string;
  text: string;
  onChange(text: string): void;
}

function Field({ label, placeholder, text, onChange }: FieldProps) {
  return (
    <label>
      {label}
      <input
        placeholder={placeholder}
        value={text}
        spellcheck={false}
        autocapitalize="off"
        autocomplete="off"
        autofocus
        onInput={(event) => onChange(event.currentTarget.value)}
      />
    </label>
  );
}

const quota_example = "such as 100MB or 1GiB";

export function CreateStoreDialog({ onClose }: Pick<Props, "onClose">) {
  const [name, setName] = useState("");
  const [quota, setQuota] = useState("");
  const create = async () => {
    if (!a_store_name.accepts(name.trim())) throw new Error(`The name must be ${a_store_name.expected}.`);
    await cairn.createStore(name.trim(), { maxBytes: quota.trim() ? parseSize(quota.trim()) : null });
    return "Store created.";
  };
  return (
    <Confirm title="Create store" scope="cluster" action="Create" run={create} onClose={onClose}>
      <p>A store has its own values, history, tokens and backups. Without a quota, it can fill the whole cluster.</p>
      <div class="fields">
        <Field label="Name" text={name} onChange={setName} />
        <Field label="Quota (optional)" placeholder={quota_example} text={quota} onChange={setQuota} />
      </div>
    </Confirm>
  );
}

export function QuotaDialog({ store: { name, bytes, maxBytes }, onClose }: Props) {
  const [quota, setQuota] = useState("");
  const [is_removed, setRemoved] = useState(false);
  const change = async () => {
    await cairn.updateStore(name, { maxBytes: is_removed ? null : parseSize(quota.trim()) });
    return is_removed ? "Quota removed." : "Quota changed.";
  };
  return (
    <Confirm title={`Quota of store ${name}`} scope="cluster" action="Change" run={change} onClose={onClose}>
      <p>
        Its values take {sizeText(bytes)}
        {maxBytes ? ` of ${sizeText(maxBytes)}` : ""}. Writes that would exceed the quota fail. A lower quota deletes nothing.
      </p>
      {!is_removed && (
        <div class="fields">
          <Field label="New quota" placeholder={quota_example} text={quota} onChange={setQuota} />
        </div>
      )}
      <label class="check">
        <input type="checkbox" checked={is_removed} onChange={() => setRemoved(!is_removed)} /> No quota: only the cluster's
        limit applies
      </label>
    </Confirm>
  );
}

export function DeleteStoreDialog({ store, onClose }: Props) {
  const { name } = store;
  const [values, setValues] = useState(store.values);
  const [typed, setTyped] = useState("");
  const remove = async () => {
    try {
      // A store that was shown as empty is kept if it has got values since.
      await cairn.deleteStore(name, { force: values > 0 });
    } catch (error) {
      if (!hasReason(error, "store_not_empty")) throw error;
      await loadStores();
      setValues(all_stores.get().stores.find((each) => each.name === name)?.values ?? 0);
      throw new Error("The store is no longer empty, so it was kept. To delete it with its values, click Delete again.", {
        cause: error,
      });
    }
    return "Store deleted.";
  };
  return (
    <Confirm title={`Delete store ${name}?`} scope="cluster" action="Delete" dangerous disabled={typed.trim() !== name} run={remove} onClose={onClose}>
      <p>This deletes its {counted(values, "value")}, its history and its tokens, and ends its streams. You can't undo it.</p>
      <div class="fields">
        <Field label={`Type ${name} to confirm`} text={typed} onChange={setTyped} />
      </div>
    </Confirm>
  );
}
