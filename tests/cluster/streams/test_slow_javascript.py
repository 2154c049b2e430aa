"""A slow loop over the JavaScript client's watch()."""
import pathlib
import subprocess

import cluster as harness

PROGRAM = """
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "./cairn.mjs";

const cairn = connect([process.argv[2]]), prefix = process.argv[3], seen = {};
(async () => {
  for (let count = 0; ; count += 1) {
    await cairn.set(prefix + (count % 20 ? "hot" : "rare"), String(count));
    await sleep(20);
  }
})();
let unfinished = 0;
for await (const update of cairn.watch(prefix, { prefix: true })) {
  seen[update.name] = Number(update.value);
  unfinished = update.more ? unfinished + 1 : 0;
  if (unfinished > 1) throw new Error("two names need at most two updates");
  if (seen[prefix + "rare"] >= 160 && !update.more) process.exit(0);
  await sleep(300);
}
process.exit(1);
"""


def test_a_busy_name_starves_no_other_name(cluster, name, directory):
    node, program = cluster.nodes[0], pathlib.Path(directory, "program.mjs")
    program.with_name("cairn.mjs").write_bytes(node.client().request("GET", "/cairn.js").body)
    program.write_text(PROGRAM)
    ended = subprocess.run(["node", program, f"http://127.0.0.1:{node.http_port}", f"{name}/"],
                           timeout=20 * harness.slowness, check=False)
    assert ended.returncode == 0
