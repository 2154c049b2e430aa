// Who hears whom: a table of the links between members.
import type { Cluster, Member } from "../connection/api";
import { linkCell } from "./links";
import { isSilent, neverStarted } from "../connection/members";

interface Props {
  cluster: Cluster;
  views: ReadonlyMap<number, Cluster>;
  silent: Member[];
}

export function LinksView({ cluster, views, silent }: Props) {
  // Who never ran has no connections that could be missing.
  const ids = cluster.members.filter((member) => !(isSilent(member) && neverStarted(member))).map(({ id }) => id);
  return (
    <div class="panel">
      <h2>Connections between nodes</h2>
      <div class="scroll" tabIndex={0} role="region" aria-label="Connections between nodes">
        <table class="links" title="Round-trip time, measured by the node in the first column. “?” means no data.">
          <thead>
            <tr>
              <th scope="col">From</th>
              {ids.map((id) => (
                <th key={id} scope="col">
                  node {id}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {ids.map((row) => (
              <tr key={row}>
                <th scope="row">node {row}</th>
                {ids.map((column) => {
                  const { kind, text } = linkCell(views, row, column, silent.some(({ id }) => id === column));
                  return (
                    <td key={column} class={`link ${kind}`}>
                      {text}
                    </td>
                  );
                })}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
    </div>
  );
}
