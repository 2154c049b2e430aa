#include <array>
#include <optional>
#include <string>
#include <string_view>

#include "server/observe/metrics.h"

namespace cairn::server {
namespace {

constexpr auto failure_names =
    std::to_array<std::string_view>({"ok", "no_leader", "overloaded", "dropped", "interrupted",
                                     "unknown", "timeout", "draining", "disk_full"});
static_assert(failure_names.size() == failure_count);
constexpr auto consistency_names =
    std::to_array<std::string_view>({"linearizable", "lease", "local"});

void add_raft_metrics(const Replica& replica, const ClusterStatus& status, MetricsBuilder& out) {
    const raft::Core& core = replica.node().core();

    const std::uint64_t voters = core.configuration().voters.size();
    out.gauge("cairn_node_id", "Id of this node.", status.node);
    out.gauge("cairn_raft_role", "1 for the current Raft role of this node, 0 for the others.");
    for (const raft::RoleName role : {raft::RoleName::follower, raft::RoleName::pre_candidate,
                                      raft::RoleName::candidate, raft::RoleName::leader}) {
        out.add(role == core.role(), {{"role", std::string(role_text(role))}});
    }
    out.gauge("cairn_raft_is_leader", "1 if this node is the leader, otherwise 0.",
              core.is_leader());
    out.gauge("cairn_raft_has_leader", "1 if this node knows a leader, otherwise 0.",
              status.leader != 0);
    out.gauge("cairn_raft_leader_id", "Id of the leader; 0 if this node knows none.",
              status.leader);
    out.gauge("cairn_raft_leader_since_timestamp_seconds",
              "Unix time at which this node learned of the current leader; 0 without a leader.",
              seconds(status.leader_since_utc_ns));
    out.gauge("cairn_raft_term", "Current Raft term.", status.term);
    out.gauge("cairn_raft_voters", "Number of voters.", voters);
    out.gauge("cairn_raft_learners", "Number of learners, which have no vote.",
              core.configuration().members().size() - voters);
    out.gauge("cairn_raft_commit_index", "Last log index known to be committed.",
              status.commit_index);
    out.gauge("cairn_raft_applied_index", "Last log index applied on this node.",
              status.applied_index);
    out.gauge("cairn_raft_last_index", "Last index in the log of this node.", status.last_index);
    out.gauge("cairn_raft_first_index", "First index that is still in the log of this node.",
              core.log().first_index());
    out.gauge("cairn_raft_log_memory_bytes", "Payload size of the log entries in memory.",
              core.log().bytes());
    out.gauge("cairn_started_timestamp_seconds",
              "Unix time at which this node had loaded its data.", seconds(status.started_utc_ns));
    out.counter("cairn_raft_elections_total", "Elections started by this node.",
                core.statistics().elections_started);
    out.counter("cairn_raft_leaderships_total", "Elections won by this node.",
                core.statistics().leaderships);
    out.counter("cairn_raft_leader_changes_total", "Leader changes seen by this node.",
                replica.statistics().leader_changes);
    out.counter("cairn_raft_quorum_losses_total",
                "Times this node stepped down as leader because it lost contact with a majority.",
                core.statistics().quorum_losses);
    out.counter("cairn_raft_rejected_messages_total",
                "Messages from members that were ignored because they break the protocol.",
                core.statistics().rejected_messages);
    out.counter("cairn_raft_truncations_total",
                "Times that uncommitted log entries were replaced by those of a new leader.",
                core.statistics().truncations);
    out.counter("cairn_raft_applied_entries_total", "Log entries applied by this node.",
                replica.statistics().applied_entries);
}

void add_queue_metrics(const Replica& replica, MetricsBuilder& out) {
    const WriteQueue& writes = replica.writes();
    const WriteLimits& limits = writes.limits();
    struct Queue {
        std::string name;
        std::size_t depth;
        std::optional<std::size_t> limit;
    };
    const std::array<Queue, 6> queues{{
        {"writes_queued", writes.queued(), limits.held_max},
        {"writes_committing", writes.committing(), {}},
        {"writes_forwarded", writes.forwarded(), limits.forwarded_max},
        {"writes_held_bytes", writes.held_bytes(), limits.held_bytes_max},
        {"replies_held_bytes", writes.reply_bytes(), limits.reply_bytes_max},
        {"reads_waiting", replica.reads().waiting(), replica.reads().limits().waiting_max},
    }};
    out.gauge("cairn_queue_depth", "Requests or bytes waiting in an internal queue.");
    for (const Queue& queue : queues) {
        out.add(queue.depth, {{"queue", queue.name}});
    }
    out.gauge("cairn_queue_limit", "Limit of an internal queue, in requests or bytes.");
    for (const Queue& queue : queues) {
        out.add(queue.limit, {{"queue", queue.name}});
    }
}

void add_request_metrics(const Replica& replica, MetricsBuilder& out) {
    const WriteQueue::Statistics& writes = replica.writes().statistics();
    const ReadService::Statistics& reads = replica.reads().statistics();
    out.histogram("cairn_commit_duration_seconds",
                  "Time to commit a write, measured on the leader.", writes.commit.figures());
    out.histogram("cairn_apply_duration_seconds",
                  "Time to apply one batch of committed log entries.",
                  replica.statistics().apply.figures());
    out.counter("cairn_writes_total", "Finished writes of this node's clients, by result.");
    for (std::size_t i = 0; i < failure_count; ++i) {
        out.add(writes.finished[i], {{"result", std::string(failure_names[i])}});
    }
    out.counter("cairn_forwarded_writes_total",
                "Finished writes that other nodes forwarded to this one.", writes.for_peers);
    out.counter("cairn_reads_total", "Completed reads of values and lists, by consistency.");
    for (std::size_t i = 0; i < consistency_names.size(); ++i) {
        out.add(reads.served[i], {{"consistency", std::string(consistency_names[i])}});
    }
    out.counter("cairn_failed_reads_total", "Failed reads of values and lists.", reads.failed);
}

void add_history_metrics(const Replica& replica, MetricsBuilder& out) {
    const auto seconds = [](std::optional<std::int64_t> ns) {
        return ns ? std::optional(static_cast<std::uint64_t>(*ns / 1'000'000'000)) : std::nullopt;
    };
    out.gauge("cairn_history_events", "Past changes in memory.", replica.history().size());
    out.gauge("cairn_history_bytes", "Size of the past changes in memory.",
              replica.history().bytes());
    out.gauge("cairn_history_disk_bytes", "Size of the history on disk.",
              replica.disk_history().status().bytes);
    const std::int64_t oldest_ns = replica.history_reads().oldest().time_ns;
    out.gauge("cairn_history_oldest_timestamp_seconds",
              "Time of the oldest moment that this node can read; missing if it isn't known.");
    out.add(seconds(oldest_ns > 0 ? std::optional(oldest_ns) : std::nullopt), {});
    out.gauge("cairn_backup_age_seconds",
              "Time since this node last sent a whole backup, or brought a continuous one up to "
              "date; missing if it hasn't since its start.");
    out.add(seconds(replica.backups().age_ns()), {});
}

void add_state_metrics(const Replica& replica, MetricsBuilder& out) {
    const fsm::StateMachine& state = replica.state_machine();
    const SnapshotService::Statistics& snapshots = replica.snapshots().statistics();
    out.gauge("cairn_values", "Number of values.", state.size());
    out.gauge("cairn_values_bytes", "Size of all names and values.", state.bytes());
    const GetUsage::Answer data = usage_of(state, {});
    out.gauge("cairn_data_bytes",
              "Size of all values with their bookkeeping, as the limit counts it.",
              data.usage.bytes);
    out.gauge("cairn_data_limit_bytes",
              "Smallest --max-data-bytes of the voters; missing until all members support it.");
    out.add(data.max_bytes, {});
    out.gauge("cairn_idempotency_keys", "Idempotency keys whose outcome is kept.",
              state.kept().outcomes().size());
    out.gauge("cairn_idempotency_bytes", "Memory used by the outcomes of idempotency keys.",
              state.kept().bytes());
    add_history_metrics(replica, out);
    out.counter("cairn_snapshots_taken_total", "Snapshots taken by this node.", snapshots.taken);
    out.counter("cairn_snapshots_failed_total",
                "Snapshots that this node failed to take or install.", snapshots.failed);
    out.counter("cairn_snapshots_sent_total",
                "Snapshots that this node started to send to other members.", snapshots.sent);
    out.counter("cairn_snapshots_installed_total",
                "Snapshots received from a leader and installed on this node.",
                snapshots.installed);
    out.gauge("cairn_snapshot_index", "Log index of the newest snapshot; 0 if there is none.",
              replica.snapshots().last_index());
    out.gauge("cairn_snapshot_bytes", "Size of the last snapshot taken by this node.",
              snapshots.last_bytes);
    out.gauge("cairn_snapshot_duration_seconds",
              "Duration of the last snapshot taken by this node.",
              seconds(snapshots.last_duration_ns));
}

void add_disk_metrics(const raft::DiskStatistics& disk, const DiskMonitor& monitor,
                      MetricsBuilder& out) {
    out.histogram("cairn_disk_append_duration_seconds",
                  "Time for one log write, including fdatasync.", disk.append_durations);
    out.counter("cairn_disk_batches_total",
                "Batches written to the log; one log write can contain several.", disk.batches);
    out.counter("cairn_disk_written_bytes_total", "Bytes written to the log.",
                disk.log.written_bytes);
    out.gauge("cairn_disk_log_segments", "Log segments in use.", disk.log.segments);
    out.gauge("cairn_disk_log_bytes", "Size of all log files, including spare segments.",
              disk.log.file_bytes);
    out.gauge("cairn_disk_full", "1 if the disk has no room for the next log segment, otherwise 0.",
              disk.disk_full);
    out.gauge("cairn_disk_stalled", "1 while a log write is blocked for too long, otherwise 0.",
              monitor.is_stalled());
    out.gauge("cairn_disk_failing",
              "1 while snapshots can't be written or damaged files aren't repaired, otherwise 0.",
              monitor.is_failing());
    out.counter("cairn_disk_damage_total",
                "Times that files of the data directory were found missing or corrupt.",
                monitor.damage_count());
}

void add_peer_metrics(const ClusterStatus& status, const std::vector<raft::PeerStatus>& peers,
                      MetricsBuilder& out) {
    const auto labels = [](raft::NodeId id) {
        return MetricsBuilder::Labels{{"peer", std::to_string(id)}};
    };

    const auto member = [&](const char* name, const char* help, auto read) {
        out.gauge(name, help);
        for (const MemberStatus& each : status.members) {
            if (each.id != status.node) {
                out.add(read(each), labels(each.id));
            }
        }
    };
    member("cairn_peer_round_trip_seconds", "Last round-trip time to a member.",
           [](const MemberStatus& each) {
               return each.rtt_ns ? std::optional(seconds(*each.rtt_ns)) : std::nullopt;
           });
    member("cairn_peer_last_contact_seconds", "Time since the last message from a member.",
           [](const MemberStatus& each) {
               return each.last_contact_ms ? std::optional(*each.last_contact_ms / 1e3)
                                           : std::nullopt;
           });
    member("cairn_peer_heard", "1 if messages from a member arrive at this node, otherwise 0.",
           [](const MemberStatus& each) { return each.hears; });
    member("cairn_peer_reached",
           "1 if messages from this node arrive at a member, otherwise 0; missing while unknown.",
           [](const MemberStatus& each) { return each.reaches; });
    const auto add = [&](auto field) {
        for (const raft::PeerStatus& peer : peers) {
            out.add(peer.*field, labels(peer.id));
        }
    };
    out.gauge("cairn_peer_connected", "1 if this node is connected to a member, otherwise 0.");
    add(&raft::PeerStatus::connected);
    out.counter("cairn_peer_sent_bytes_total", "Bytes sent to a member.");
    add(&raft::PeerStatus::sent_bytes);
    out.counter("cairn_peer_received_bytes_total", "Bytes received from a member.");
    add(&raft::PeerStatus::received_bytes);
    out.counter("cairn_peer_dropped_frames_total",
                "Messages to a member that were dropped: no connection or a full queue.");
    add(&raft::PeerStatus::dropped_frames);
    out.gauge("cairn_peer_queued_bytes", "Bytes waiting to be sent to a member.");
    add(&raft::PeerStatus::queued_bytes);
    out.gauge("cairn_peer_queued_frames", "Messages waiting to be sent to a member.");
    add(&raft::PeerStatus::queued_frames);
}

}  // namespace

void add_node_metrics(const NodeHost& node, const raft::DiskStatistics& disk,
                      const std::vector<raft::PeerStatus>& peers, MetricsBuilder& out) {
    const Replica& replica = node.default_store();
    const ClusterStatus status = node.cluster_status(replica);
    add_raft_metrics(replica, status, out);
    add_request_metrics(replica, out);
    add_queue_metrics(replica, out);
    add_state_metrics(replica, out);
    add_disk_metrics(disk, node.disk(), out);
    add_peer_metrics(status, peers, out);
}

}  // namespace cairn::server
