// The file of an import: choosing it, and why the page can't take it.
import { sizeText, visibleLine, visibleName } from "../base/bytes";
import { count } from "../base/format";
import { Command } from "../parts/command";
import { faults_max, readImport, type ImportFile } from "./import_reader";
import type { Fault } from "./import_text";
import { commandLine } from "./task";
import { nameWord } from "../connection/curl";

// The page holds the whole file, and the command line doesn't.
const file_bytes_max = 64 << 20;
const entries_max = 200_000;

export interface ChosenFile extends Omit<ImportFile, "format"> {
  name: string;
  format: ImportFile["format"] | "large";
}

export async function readChosen(file: File): Promise<ChosenFile> {
  const read = file.size > file_bytes_max ? null : readImport(file.name, new Uint8Array(await file.arrayBuffer()));
  if (read && read.entries.length <= entries_max) return { ...read, name: file.name };
  return { name: file.name, format: "large", entries: [], faults: [] };
}

const kinds = {
  consul: "This is an export of Consul.",
  etcd: "This is an export of etcd.",
  env: "This is a .env file.",
  properties: "This is a file of Java properties.",
  lines: "This looks like a .env file or Java properties.",
  large: `The dashboard imports up to ${sizeText(file_bytes_max)} and ${count(entries_max)} values.`,
};

/** The part of a file's name by which `cairn sync` knows its format. */
const settings_extension = /^\.env\..*|\.(json|ya?ml|toml|properties|env)$/i;

/** Outside a folder, the file's name suggests one. */
function SyncCommand({ name, path, prefix }: { name: string; path: string; prefix: string }) {
  const folder = prefix.endsWith("/") ? prefix : `${prefix}${name.replace(settings_extension, "") || "app"}/`;
  return (
    <>
      <p>
        To store each setting of this file as a value in <span class="mono">{visibleName(folder)}</span>, use the command line. This shows
        what would change; run it again without <code>--dry-run</code>:
      </p>
      <Command text={commandLine("sync", [path, folder], " --dry-run")} />
    </>
  );
}

/** For a file that the page doesn't read. */
export function OtherFormat({ file: { name, format, faults, is_list }, prefix }: { file: ChosenFile; prefix: string }) {
  const path = name.startsWith("-") ? `./${name}` : name;
  const sync = !is_list && settings_extension.test(name) && <SyncCommand name={name} path={path} prefix={prefix} />;
  // Settings with the keys "name" and "value" look like an export with mistakes.
  if (format === "cairn") return faults.some(({ text }) => text.startsWith("unknown member")) ? sync || null : null;
  if (sync && (format === "env" || format === "properties" || format === "lines")) return sync;
  if (format === "document") {
    return (
      <>
        <p>This is not an export of Cairn, Consul or etcd.{is_list && " It is a list, so its items have no names."}</p>
        {sync}
        <p>To store the whole file as one value:</p>
        <Command text={commandLine("set", prefix + name, ` --file ${nameWord(path)}`)} />
      </>
    );
  }
  // The names of an export have their folders already.
  const is_moved = prefix !== "" && (format === "env" || format === "properties" || format === "lines");
  const options = `${format === "large" || format === "lines" ? "" : ` --format ${format}`}${is_moved ? ` --prefix ${nameWord(prefix)}` : ""}`;
  return (
    <>
      <p>
        {kinds[format]} Import it with the command line. This shows what would change; run it again without{" "}
        <code>--dry-run</code>:
      </p>
      <Command text={commandLine("import", path, `${options} --dry-run`)} />
    </>
  );
}

export function Faults({ faults }: { faults: readonly Fault[] }) {
  return (
    <div role="alert">
      <p class="bad">This file can't be imported.{faults.length >= faults_max && " These are its first errors:"}</p>
      <ul class="import-faults" tabIndex={0} aria-label="Errors">
        {faults.map(({ line, text }, i) => (
          <li key={i}>
            {line > 0 && <b>Line {line}: </b>}
            {visibleLine(text)}
          </li>
        ))}
      </ul>
    </div>
  );
}

export function FileField({ name, disabled, onFile }: { name?: string; disabled: boolean; onFile(file: File): void }) {
  return (
    <label class="import-file">
      <input
        type="file"
        class="sr"
        aria-label="File to import"
        disabled={disabled}
        onChange={({ currentTarget }) => {
          const file = currentTarget.files?.[0];
          if (file) onFile(file);
          // The same file can be chosen again after it was corrected.
          currentTarget.value = "";
        }}
      />
      {name === undefined ? (
        <span>
          <b>Choose a file</b> or drop it here. It can come from Export or from <code>cairn export</code>. You see the
          differences before anything is written.
        </span>
      ) : (
        <span>
          <span class="mono">{visibleName(name)}</span> · <b>Choose another file</b>
        </span>
      )}
    </label>
  );
}
