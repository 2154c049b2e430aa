// Downloads a backup: through a link, or with the token that the node wants.
import { useRef, useState } from "preact/hooks";
import { withToken } from "cairn-client/attempt";
import { inStore } from "cairn-client/requests";
import { useCleanup } from "../base/cleanup";
import { confirmBackupRequest, type Cluster } from "../connection/api";
import { ageMs } from "../connection/clock";
import { isNodeReady, obstacleOf } from "../connection/problems";
import { sizeText } from "../base/bytes";
import { useFrozen, type Common } from "./cluster_actions";
import { cairn, connection } from "../connection/connection";
import { CopyButton } from "../parts/copy";
import { curlFileLine, endpointOption } from "../connection/curl";
import { Confirm } from "../parts/dialog";
import { clickLink, download } from "../base/download";
import { fetchNode, session, sessionToken, useManagesCluster } from "../connection/session";
import { useStore } from "../base/store";
import { fileStem } from "../parts/target";

const path = "/v1/cluster/backup";

interface Downloaded {
  founding_id: string;
  began_ms: number;
}

/** The page can't see whether the browser has kept the file, so the person confirms it. */
function ConfirmBackup({ founding_id, began_ms, onClose }: Downloaded & Pick<Common, "onClose">) {
  const confirm = async () => {
    await cairn.request(confirmBackupRequest(founding_id, ageMs(began_ms)));
    return "Backup confirmed.";
  };
  return (
    <Confirm title="Confirm the backup" action="I have stored the file" run={confirm} onClose={onClose}>
      <p>Confirm the backup once the whole file is in a safe place. Only then do the list of stores and the backup alerts count it.</p>
    </Confirm>
  );
}

export function BackupDialog(props: Common) {
  const [downloaded, setDownloaded] = useState<Downloaded | null>(null);
  // The first dialog closes after its success, when this is set.
  const finished = useRef<Downloaded | null>(null);
  if (downloaded) return <ConfirmBackup {...downloaded} onClose={props.onClose} />;
  const next = () => (finished.current ? setDownloaded(finished.current) : props.onClose());
  return <DownloadBackup {...props} onClose={next} onDownloaded={(done) => (finished.current = done)} />;
}

function DownloadBackup({ base, cluster, onClose, onDownloaded }: Common & { onDownloaded(done: Downloaded): void }) {
  const asked = useFrozen({ base, node: cluster.node });
  const { store } = cluster;
  const manages_cluster = useManagesCluster();
  const has_others = useStore(connection).has_stores && manages_cluster;
  const [saved, setSaved] = useState("");
  const running = useRef<AbortController | null>(null);
  useCleanup(() => running.current?.abort());

  const openLink = async () => {
    // A refusal would otherwise be a file, or stand where this page was.
    const answer = (await cairn.request({ method: "GET", path: "/v1/cluster" })) as Cluster;
    if (!isNodeReady(answer)) throw new Error(`Node ${answer.node} is not ready. Try again when it is.`);
    const obstacle = obstacleOf({ ...answer, ready: true });
    if (obstacle) throw new Error(`Node ${answer.node} refuses backups. ${obstacle.detail}`);
    clickLink(connection.get().base + inStore(path, store));
    return "The download has started.";
  };
  const save = async () => {
    const abort = new AbortController();
    running.current = abort;
    const url = connection.get().base + inStore(path, store);
    const ask = (signal: AbortSignal) => withToken(sessionToken, () => fetchNode(url, { signal, cache: "no-store" }));
    const name = `${fileStem()}-${new Date().toISOString().slice(0, 10)}.backup`;
    try {
      const size = await download(name, ask, (bytes) => setSaved(sizeText(bytes)), abort);
      return `Saved ${sizeText(size)}.`;
    } finally {
      setSaved("");
    }
  };
  const run = async () => {
    const began_ms = Date.now();
    const text = await (session.get().status === "open" ? openLink() : save());
    if (cluster.founding_id) onDownloaded({ founding_id: cluster.founding_id, began_ms });
    return text;
  };
  return (
    <Confirm title="Download backup" action="Download" leaderless onClose={onClose} run={run}>
      <p>
        Node {asked.node} sends all current values in one file. Protect the file as you protect the values.{" "}
        {store ? "To restore it" : "To start a new cluster from it"}, run{" "}
        <code>{store ? `cairn store restore ${store} FILE --replace${endpointOption(base)}` : "cairn restore FILE --data-dir DIR --keep-tokens"}</code>.
      </p>
      {has_others && (
        <p>
          The file has only the store {store ?? "default"}. To back up all stores, run <code>cairn backup DIR --all-stores{endpointOption(base)}</code>.
        </p>
      )}
      <CopyButton text={() => curlFileLine(asked.base, path)} />
      {saved && <p>Saving… {saved}</p>}
    </Confirm>
  );
}
