// What the page tells of a cluster that isn't well, and which commands it names.
import { equal, good, scenario } from "./harness.mjs";
import { load, same } from "./units.mjs";

const now_ms = Date.parse("2026-01-31T12:00:00Z");

/** Of the cluster of three on three servers. */
function member(id, more = {}) {
  const address = { raft: `10.0.0.${id}:7080`, http: `10.0.0.${id}:8080` };
  return { id, role: "voter", state: "follower", disk_id: `d${id}`, hears: true, last_contact_ms: 10, lag: 0, match_index: 9, ...address, ...more };
}

const dead = { state: "unreachable", hears: false, last_contact_ms: 12_000 };

function situation(members, more = {}, others = {}) {
  const cluster = { node: 1, leader: 1, ready: true, term: 2, members, ...more };
  const views = new Map([[1, cluster], ...(others.views ?? [])]);
  return { status: "connected", refusal: "", cluster, answered_at_ms: now_ms, nodes: new Map(), with_token: false, now_ms, ...others, views };
}

const figures = { failed_writes_per_s: {}, failed_reads_per_s: 0 };

const problem = (kind, detail = `It is ${kind}.`) => ({ kind, detail, advice: `Mend ${kind}.` });

/** Node 1 answers, and passes on the lists of the others. */
function withProblems([own, ...lists], more = {}, others = {}) {
  return situation([member(1), ...lists.map((problems, i) => member(i + 2, { problems }))], { problems: own, ...more }, others);
}

scenario("unit: a cluster that is well has no incidents", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  same(findIncidents(situation([member(1), member(2), member(3)])), [], "three nodes");
  same(findIncidents(situation([member(1)])), [], "one node");
  same(findIncidents({ ...situation([]), cluster: null, status: "connecting" }), [], "nothing known yet");
});

scenario("unit: a dead node: since when, what it means, how to start it", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const [one, ...others] = findIncidents(situation([member(1), member(2, dead), member(3)]));
  same(others, [], "one incident");
  equal(one.title, "Node 2 is unreachable", "title");
  equal(one.since_ms, now_ms - 12_000, "since");
  equal(one.effect, "2 of 3 voters are up. If one more fails, writes stop.", "effect");
  equal(one.steps[0].command, "ssh root@10.0.0.2 systemctl start cairn", "command");
  equal(one.last_resort, undefined, "no recovery while there is a majority");
  const of_five = findIncidents(situation([member(1), member(2, dead), member(3), member(4), member(5)]));
  good(of_five[0].effect.endsWith("The cluster tolerates 1 more failure."), of_five[0].effect);
  // What this page can ask is up, whoever else doesn't hear it; the link is the incident then.
  const views = [[2, { node: 2, members: [member(1), member(2), member(3)] }]];
  const [cut] = findIncidents(situation([member(1), member(2, dead), member(3)], {}, { views }));
  equal(cut.title, "Messages from node 2 don't reach node 1", "a link that works in one direction");
  equal(cut.steps[0].command, "nc -vz 10.0.0.1 7080", "how to check it");
});

scenario("unit: without a majority writes fail, and recovery says what is lost", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const gone = { ...dead, last_contact_ms: 60_000 };
  const nodes = new Map([[1, { ...figures, failed_writes_per_s: { no_leader: 40, timeout: 9 }, failed_reads_per_s: 3 }]]);
  const told = situation([member(1), member(2, gone), member(3, dead)], { leader: 0, ready: false }, { nodes });
  const [one, ...others] = findIncidents(told);
  same(others, [], "one incident");
  const unheard = { ...gone, last_contact_ms: undefined };
  const restarted = findIncidents(situation([member(1), member(2, unheard), member(3, dead)], { leader: 0 }));
  equal(restarted[0].since_ms, now_ms - 12_000, "since, where one was never heard of");
  equal(one.severity, "outage", "severity");
  equal(one.title, "Writes fail: nodes 2 and 3 are unreachable", "title");
  equal(one.since_ms, now_ms - 12_000, "since the second one failed");
  good(one.effect.startsWith("49 writes per second (no leader, timeout) and 3 reads per second fail."), one.effect);
  good(one.effect.includes("1 of 3 voters is up, 2 are needed. Start one of them"), one.effect);
  same(one.steps.map(({ command }) => command), ["ssh root@10.0.0.2 systemctl start cairn", "ssh root@10.0.0.3 systemctl start cairn"], "commands");
  good(/^Only if nodes 2 and 3 can't return/.test(one.last_resort.text), one.last_resort.text);
  good(one.last_resort.text.includes("Writes that only nodes 2 and 3 had are lost"), one.last_resort.text);
  good(!JSON.stringify(one.steps).includes("cairn recover"), "recovery comes last");
});

scenario("unit: a member that never started is waited for", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const added = member(4, { ...dead, role: "learner", disk_id: undefined, http: undefined, match_index: 0, last_contact_ms: undefined });
  const [one, ...others] = findIncidents(situation([member(1), member(2), member(3), added]));
  same(others, [], "no error beside it");
  equal(one.severity, "waiting", "severity");
  equal(one.title, "Waiting for node 4 to start", "title");
  equal(
    one.steps[0].command,
    "cairn serve --id 4 --data-dir cairn-4 --http 10.0.0.4:8080 --raft 10.0.0.4:7080 --join 10.0.0.1:8080 --insecure",
    "command",
  );
  const founder = member(3, { ...dead, disk_id: undefined, match_index: 0 });
  const [missing] = findIncidents(situation([member(1), member(2), founder]));
  good(missing.steps[0].command.includes("--initial-cluster 1=10.0.0.1:7080,2=10.0.0.2:7080,3=10.0.0.3:7080"), "a founder");
});

scenario("unit: problems: each kind is one incident, with the nodes' own words", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const found = (...args) => findIncidents(withProblems(...args));
  const titles = (...args) => found(...args).map(({ severity, title }) => `${severity}: ${title}`);
  const [full, audit, soon] = ["disk_full", "audit_log_failed", "certificate_expiring"].map((kind) => problem(kind));
  same(
    found([[], [problem("fan_broken")], []]),
    [{ severity: "warning", title: "Node 2: fan broken", effect: "It is fan_broken.", steps: [{ text: "Mend fan_broken." }] }],
    "a kind of a later release",
  );
  same(
    found([[soon], [soon], [soon]]),
    [{ severity: "warning", title: "All nodes: certificate expiring", effect: soon.detail, steps: [{ text: soon.advice }] }],
    "the same problem everywhere",
  );
  same(titles([[full], [], []]), ["warning: Node 1: disk full"], "the leader's disk");
  same(titles([[soon], [full], [full]]), ["outage: Nodes 2 and 3: disk full", "warning: Node 1: certificate expiring"], "the disks of a majority");
  same(titles([[], [audit], [audit]]), ["warning: Nodes 2 and 3: audit log failed"], "one node still takes writes");
  same(titles([[audit], [audit], [audit]]), ["outage: All nodes: audit log failed"], "none does");
  same(titles([[], [], [problem("certificate_expired")]]), ["outage: Node 3: certificate expired"], "an expired certificate");
  same(titles([[problem("no_leader")], [], []], { leader: 0, ready: false }), ["outage: Node 1: no leader"], "an election");
  const catching_up = { kind: "catching_up", detail: "It loads." };
  same(titles([[], [catching_up], []]), ["waiting: Node 2: catching up"], "no operator is needed");
  same(titles([[catching_up], [], []], { ready: false, not_ready_reason: "It loads." }), ["warning: Node 1: catching up"], "the node in use");
  const views = [[2, { node: 2, members: [], problems: [problem("audit_log_failed", "No space."), full] }]];
  const effects = found([[], [audit], [audit]], {}, { views }).map(({ effect }) => effect);
  same(effects, [`Node 2: No space. Node 3: ${audit.detail}`], "a member's own response has the cause, but may be out of date");
  const nodes = new Map([[1, { ...figures, failed_writes_per_s: { overloaded: 2 } }]]);
  equal(found([[], [], []], {}, { nodes })[0].effect, "2 writes per second (overloaded) fail.", "requests fail without a problem");
});

scenario("unit: problems: none is shown twice", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const titles = (told) => findIncidents(told).map(({ title }) => title);
  const problems = [problem("member_unreachable")];
  same(titles(situation([member(1), member(2, dead), member(3, { problems })], { problems })), ["Node 2 is unreachable"], "a dead node");
  same(titles(withProblems([[], problems, problems])), ["Nodes 2 and 3: member unreachable"], "a cut link, seen through a proxy");
  const damaged = [[], [problem("store_damaged")], []];
  const stores = [{ name: "red", leader: 1, bytes: 0, damagedOn: [2] }];
  same(titles(withProblems(damaged, {}, { stores })), ["Store red: damaged"], "an administrator sees which store");
  same(titles(withProblems(damaged)), ["Node 2: store damaged"], "others see which node");
  same(titles(withProblems([[{ kind: "store_suspended", detail: "" }], [], []], { suspended: true })), [], "a suspended store");
});

scenario("unit: problems: a failed audit log stops writes, and hides no other fault", async () => {
  const { isNodeReady, isFullyUsable } = await load("connection/problems.ts");
  const serves = (ready, ...problems) => {
    const { cluster } = withProblems([problems], { ready, not_ready_reason: ready ? undefined : problems[0].detail });
    return [isNodeReady(cluster), isFullyUsable({ ...cluster, ready: isNodeReady(cluster) })];
  };
  const audit = problem("audit_log_failed");
  same(serves(true, problem("certificate_expiring")), [true, true], "a warning");
  same(serves(false, audit, problem("store_damaged")), [true, false], "another node is ready");
  same(serves(true, audit), [true, false], "no other node is");
  same(serves(false, problem("disk_full"), audit), [false, false], "its disk is full, too");
});

scenario("unit: lag comes from one moment of the leader", async () => {
  const { lagOf } = await load("cluster/lag.ts");
  // At 1,500 writes a second, follower 1 compares its log with what node 3 reported a second ago.
  const { cluster } = situation([member(1, { lag: 2 }), member(2), member(3, { lag: 1500 })], { leader: 2 });
  const lags = (views, own = cluster) => [1, 2, 3].map((id) => lagOf(id, own, new Map(views)) ?? "unknown");
  const leader = (third) => [[2, { node: 2, leader: 2, members: [member(1, { lag: 4 }), member(2), member(3, third)] }]];
  same(lags(leader({ lag: 7 })), [4, 0, 7], "a busy cluster");
  same(lags(leader({ lag: 20_000 })), [4, 0, 20_000], "a slow node");
  same(lags(leader({ lag: 20_000, match_index: 0 })), [4, 0, "unknown"], "a new leader");
  same(lags([]), [2, 0, "unknown"], "the page can't reach the leader");
  same(lags([], { ...cluster, leader: 0 }), ["unknown", "unknown", "unknown"], "no leader");
});

scenario("unit: while no node answers only that is told", async () => {
  const { findIncidents } = await load("cluster/incidents.ts");
  const told = situation([member(1), member(2, dead), member(3)], {}, { status: "lost" });
  const [one, ...others] = findIncidents(told);
  same(others, [], "one incident");
  equal(one.title, "No node is responding", "title");
  equal(one.steps.length, 3, "all nodes can be started");
});

scenario("unit: members are started as they were before", async () => {
  const { startStep } = await load("connection/commands.ts");
  const commandOf = (raft, http) => startStep(member(2, { raft, http }), { node: 1, members: [] }, false).command;
  equal(commandOf("127.0.0.1:7081", "https://127.0.0.1:8081"), undefined, "no line that lacks its options");
  equal(commandOf("node-2:7080", "127.0.0.1:8081"), "docker compose -f deploy/compose.yml up -d node-2", "in Docker");
  equal(commandOf("cairn-2.cairn-nodes.default.svc.cluster.local:7080"), "kubectl describe pod cairn-2 --namespace default", "in Kubernetes");
  equal(commandOf("db2.example.com:7080", "https://db2.example.com:8080"), "ssh root@db2.example.com systemctl start cairn", "on a server");
  const stepOf = (started_by, systemd_unit, more) => startStep(member(2, more), { node: 1, members: [], started_by, systemd_unit }, false);
  const local = { raft: "127.0.0.1:7081", http: "127.0.0.1:8081" };
  equal(stepOf("systemd", "store.service").command, "ssh root@10.0.0.2 systemctl start store", "the unit's name");
  equal(stepOf("systemd", "cairn.service", local).command, "sudo systemctl start cairn", "a unit on this machine");
  same(stepOf("systemd", "cairn@1.service"), { text: "Start the systemd unit of node 2. That of node 1 is cairn@1.service." }, "a template");
  same(stepOf("systemd"), { text: "Start the systemd unit of node 2." }, "a user's unit");
  equal(stepOf("kubernetes").command, "kubectl get pods", "pods with other names");
  equal(stepOf("container").command, "docker ps --all", "a container on a server");
  const up = stepOf("deploy/up", undefined, local);
  good(up.text.includes("run deploy/up again with the same options") && !up.command, up.text);
  same(stepOf("other"), { text: "Start node 2 the same way as before, with the same options and data directory." }, "by hand");
  const expected = { disk_id: undefined, match_index: 0 };
  equal(stepOf("systemd", "cairn.service", expected).command, "ssh root@10.0.0.2 systemctl start cairn", "a founder that never ran");
});

scenario("unit: a member's card leads with how it is", async () => {
  const { memberState } = await load("cluster/member_card.tsx");
  const state = (one, more = {}) => {
    const { cluster, views } = situation([member(1), one]);
    return memberState({ member: one, cluster, own: views.get(one.id), silent: false, lag: one.lag, now_ms, ...more });
  };
  same(state(member(2)), { dot: "live", text: "In sync" }, "in sync");
  same(state(member(2, { lag: 2000 })), { dot: "connecting", text: "2,000 entries behind" }, "behind");
  same(state(member(2, { lag: 2000, role: "learner" })).text, "Copies data: 2,000 entries behind", "a learner");
  same(state(member(2, dead), { silent: true }), { dot: "broken", text: "Unreachable for 12 s" }, "dead");
  same(state(member(2, { disk_id: undefined, match_index: 0 }), { silent: true }).text, "Waiting for its first start", "expected");
  equal(state(member(2, { lag: 2000, problems: [problem("disk_full")] })).text, "Disk full", "the cause of a lag");
  equal(state(member(2, { problems: [problem("certificate_expiring")] })).text, "In sync", "a warning");
  equal(state(member(2, { problems: [{ kind: "catching_up" }] })).text, "Catching up", "after a start");
  equal(state(member(2, { lag: 2000, problems: [{ kind: "catching_up" }] })).text, "2,000 entries behind", "its progress");
});

scenario("unit: no figure is older than its source, and a full store is an incident", async () => {
  const { findIncidents, presentOf } = await load("cluster/present.ts", "cluster/incidents.ts");
  const newest = { at_s: now_ms / 1000, leader: 2, nodes: new Map([[1, figures], [2, figures]]) };
  const known = (state, later_ms = 0) => {
    const { is_old, leader, nodes, views } = presentOf(state, newest, () => now_ms, now_ms + later_ms);
    return [is_old, leader, [...nodes.keys()], views.size];
  };
  const well = situation([member(1), member(2)], { leader: 2 });
  same(known(well), [false, 2, [1, 2], 1], "all is well");
  same(known(situation([member(1), member(2, dead)], { leader: 2 })), [false, 0, [1], 1], "the leader is dead");
  same(known({ ...well, status: "lost" }), [true, 0, [], 0], "no node responds");
  same(known(well, 60_000), [true, 0, [], 0], "the page was hidden");
  same(known({ ...well, answered_at_ms: now_ms + 60_000 }, 60_000), [false, 2, [], 0], "only one node has been asked since");
  const filled = (bytes) => findIncidents(situation([member(1)], { usage: { values: 1, bytes, max_bytes: 1e6 } })).map(({ title }) => title);
  same([799_999, 800_000, 999_900].map(filled), [[], ["The store is 80% full"], ["The store is full"]], "the store");
});
