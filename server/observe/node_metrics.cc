#include <algorithm>
#include <array>
#include <limits>
#include <map>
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

// The sum and the maximum of a gauge over all stores.
struct StoreGauge {
    void add(std::uint64_t value) {
        sum += value;
        max = std::max(max, value);
    }

    std::uint64_t sum = 0;
    std::uint64_t max = 0;
};

struct StoreGauges {
    void add(const Replica& replica) {
        const fsm::StateSizes sizes = replica.sizes();
        const raft::Core& core = replica.core();
        log_bytes.add(core.log().bytes());
        queued.add(replica.writes().queued());
        committing.add(replica.writes().committing());
        forwarded.add(replica.writes().forwarded());
        held_bytes.add(replica.writes().held_bytes());
        reply_bytes.add(replica.writes().reply_bytes());
        waiting_reads.add(replica.reads().waiting());
        waiters.add(replica.waits().queued_waiter_count());
        history_events.add(sizes.events);
        history_bytes.add(sizes.event_bytes);
        history_disk_bytes.add(replica.disk_history().status().bytes);
        values.add(sizes.usage.values);
        values_bytes.add(sizes.content_bytes);
        data_bytes.add(sizes.usage.bytes);
        outcomes.add(sizes.outcomes);
        outcome_bytes.add(sizes.outcome_bytes);
        snapshot_bytes.add(replica.snapshots().statistics().last_bytes);
        snapshot_ns = std::max(snapshot_ns, replica.snapshots().statistics().last_duration_ns);
        for (const raft::Progress& peer : core.progress()) {
            lag[peer.id].add(core.commit_index() - std::min(core.commit_index(), peer.match_index));
        }
    }

    StoreGauge log_bytes;
    StoreGauge queued, committing, forwarded, held_bytes, reply_bytes, waiting_reads, waiters;
    StoreGauge history_events, history_bytes, history_disk_bytes;
    StoreGauge values, values_bytes, data_bytes, outcomes, outcome_bytes;
    StoreGauge snapshot_bytes;
    std::int64_t snapshot_ns = 0;            // the longest
    std::map<raft::NodeId, StoreGauge> lag;  // in the stores that this node leads
};

void add_upgrade_metrics(const ClusterStatus& status, MetricsBuilder& out) {
    if (status.cluster_version != 0) {
        out.gauge("cairn_upgrade_pending",
                  "1 if the cluster version is below that of this node's release, otherwise 0.",
                  status.upgrade.has_value());
    }
    out.gauge("cairn_upgrade_delay_seconds", "The --upgrade-delay of this node; +Inf for never.",
              status.upgrade_delay_ns ? seconds(*status.upgrade_delay_ns)
                                      : std::numeric_limits<double>::infinity());
}

void add_raft_metrics(const Replica& replica, const ClusterStatus& status,
                      const StoreGauges& gauges, const StoreCounts& counts, MetricsBuilder& out) {
    const raft::Core& core = replica.node().core();

    const auto voters = std::ranges::count_if(status.members, &MemberStatus::voter);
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
              std::ssize(status.members) - voters);
    out.gauge("cairn_raft_commit_index", "Last log index known to be committed.",
              status.commit_index);
    out.gauge("cairn_raft_applied_index", "Last log index applied on this node.",
              status.applied_index);
    out.gauge("cairn_raft_last_index", "Last index in the log of this node.", status.last_index);
    out.gauge("cairn_raft_first_index", "First index that is still in the log of this node.",
              core.log().first_index());
    out.gauge("cairn_raft_log_memory_bytes", "Payload size of the log entries in memory.",
              gauges.log_bytes.sum);
    out.gauge("cairn_started_timestamp_seconds",
              "Unix time at which this node had loaded its data.", seconds(status.started_utc_ns));
    out.counter("cairn_raft_elections_total", "Elections started by this node.",
                core.statistics().elections_started);
    out.counter("cairn_raft_leaderships_total", "Elections won by this node.",
                core.statistics().leaderships);
    out.counter("cairn_raft_leader_changes_total", "Leader changes seen by this node.",
                replica.leadership().changes());
    out.counter("cairn_raft_quorum_losses_total",
                "Times this node stepped down as leader because it lost contact with a majority.",
                core.statistics().quorum_losses);
    out.counter("cairn_raft_rejected_messages_total",
                "Messages from members that were ignored because they break the protocol.",
                counts.rejected_messages);
    out.counter("cairn_raft_truncations_total",
                "Times that uncommitted log entries were replaced by those of a new leader.",
                counts.truncations);
    out.counter("cairn_raft_applied_entries_total", "Log entries applied by this node.",
                counts.applied_entries);
}

// If each store has the whole limit of a queue, the fullest one counts.
void add_queue_metrics(const Replica& replica, const StoreGauges& gauges, MetricsBuilder& out) {
    const WriteQueueLimits& limits = replica.writes().limits();
    struct Queue {
        std::string name;
        std::size_t depth;
        std::optional<std::size_t> limit;
    };
    // `sum` covers all stores, and `max` is the store with the longest queue. Queued writes wait
    // for the leader, and held replies are for followers.
    const std::array<Queue, 7> queues{{
        {"writes_queued", gauges.queued.sum, limits.held_max},
        {"writes_committing", gauges.committing.sum, {}},
        {"writes_forwarded", gauges.forwarded.max, limits.forwarded_max},
        {"writes_held_bytes", gauges.held_bytes.sum, limits.held_bytes_max},
        {"replies_held_bytes", gauges.reply_bytes.max, limits.reply_bytes_max},
        {"reads_waiting", gauges.waiting_reads.max, replica.reads().limits().waiting_max},
        {"waiters", gauges.waiters.max, WaitQueue::waiters_max},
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

void add_request_metrics(const StoreCounts& counts, MetricsBuilder& out) {
    out.histogram("cairn_commit_duration_seconds",
                  "Time to commit a write, measured on the leader.", counts.commit);
    out.histogram("cairn_write_duration_seconds",
                  "Time that this node's clients waited for a write that succeeded.", counts.write);
    out.histogram("cairn_apply_duration_seconds",
                  "Time to apply one batch of committed log entries.", counts.apply);
    out.counter("cairn_writes_total", "Finished writes of this node's clients, by result.");
    for (std::size_t i = 0; i < failure_count; ++i) {
        out.add(counts.writes[i], {{"result", std::string(failure_names[i])}});
    }
    out.counter("cairn_forwarded_writes_total",
                "Finished writes that other nodes forwarded to this one.", counts.forwarded_writes);
    out.counter("cairn_reads_total", "Completed reads of values and lists, by consistency.");
    for (std::size_t i = 0; i < consistency_names.size(); ++i) {
        out.add(counts.reads.served[i], {{"consistency", std::string(consistency_names[i])}});
    }
    out.counter("cairn_failed_reads_total", "Failed reads of values and lists.",
                counts.reads.failed);
}

void add_history_metrics(const Replica& replica, const StoreGauges& gauges, MetricsBuilder& out) {
    out.gauge("cairn_history_events", "Past changes in memory.", gauges.history_events.sum);
    out.gauge("cairn_history_bytes", "Size of the past changes in memory.",
              gauges.history_bytes.sum);
    out.gauge("cairn_history_disk_bytes", "Size of the history on disk.",
              gauges.history_disk_bytes.sum);
    const std::int64_t oldest_ns = replica.history_reads().oldest().time_ns;
    out.gauge("cairn_history_oldest_timestamp_seconds",
              "Time of the oldest moment that this node can read; missing if it isn't known.");
    out.add(oldest_ns > 0 ? std::optional(oldest_ns / 1'000'000'000) : std::nullopt);
}

void add_state_metrics(const Replica& replica, const StoreGauges& gauges, const StoreCounts& counts,
                       MetricsBuilder& out) {
    out.gauge("cairn_values", "Number of values.", gauges.values.sum);
    out.gauge("cairn_values_bytes", "Size of all names and values.", gauges.values_bytes.sum);
    out.gauge("cairn_data_bytes",
              "Size of all values with their bookkeeping, as the limit counts it.",
              gauges.data_bytes.sum);
    out.gauge("cairn_data_limit_bytes",
              "Smallest --max-data-bytes of the voters; missing until all members support it.");
    out.add(usage_of(replica.state()).max_bytes, {});
    out.gauge("cairn_idempotency_keys", "Idempotency keys whose outcome is kept.",
              gauges.outcomes.sum);
    out.gauge("cairn_idempotency_bytes", "Memory used by the outcomes of idempotency keys.",
              gauges.outcome_bytes.sum);
    add_history_metrics(replica, gauges, out);
    out.counter("cairn_snapshots_taken_total", "Snapshots taken by this node.",
                counts.snapshots_taken);
    out.counter("cairn_snapshots_failed_total",
                "Snapshots that this node failed to take or install.", counts.snapshots_failed);
    out.counter("cairn_snapshots_sent_total",
                "Snapshots that this node started to send to other members.",
                counts.snapshots_sent);
    out.counter("cairn_snapshots_installed_total",
                "Snapshots received from a leader and installed on this node.",
                counts.snapshots_installed);
    out.gauge("cairn_snapshot_index", "Log index of the newest snapshot; 0 if there is none.",
              replica.snapshots().last_index());
    out.gauge("cairn_snapshot_bytes",
              "Size of the last snapshots that this node took of all stores.",
              gauges.snapshot_bytes.sum);
    out.gauge("cairn_snapshot_duration_seconds",
              "Duration of the last snapshot taken by this node, in the slowest store.",
              seconds(gauges.snapshot_ns));
}

void add_problem_metrics(const NodeProblems& problems, MetricsBuilder& out) {
    out.gauge("cairn_problem", "1 while this node has this kind of problem, otherwise 0.");
    for (std::size_t i = 0; i < problem_kind_count; ++i) {
        const auto kind = static_cast<ProblemKind>(i);
        out.add(problems.has(kind), {{"kind", std::string(name_of(kind))}});
    }
}

void add_disk_metrics(const raft::DiskStatistics& disk, const DiskMonitor& monitor,
                      const NodeProblems& problems, MetricsBuilder& out) {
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
              problems.has(ProblemKind::disk_full));
    out.gauge("cairn_disk_stalled", "1 while a log write is blocked for too long, otherwise 0.",
              problems.has(ProblemKind::disk_stalled));
    out.gauge("cairn_disk_failing",
              "1 while snapshots can't be written or damaged files aren't repaired, otherwise 0.",
              problems.has(ProblemKind::disk_failing));
    out.counter("cairn_disk_damage_total",
                "Times that files of the data directory were found missing or corrupt.",
                monitor.damage_count());
}

void add_peer_metrics(const ClusterStatus& status, const StoreGauges& gauges,
                      const std::vector<raft::PeerStatus>& peers, MetricsBuilder& out) {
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
    member("cairn_peer_lag_entries",
           "Most committed log entries that a member lacks in a store that this node leads.",
           [&](const MemberStatus& each) {
               return gauges.lag.contains(each.id) ? gauges.lag.at(each.id).max : 0;
           });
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

void add_node_metrics(const NodeHost& node, StoreTotals& totals, const raft::DiskStatistics& disk,
                      const std::vector<raft::PeerStatus>& peers, MetricsBuilder& out) {
    // Terms and indexes can't be added up, so those without a store's name are the metadata's.
    const Replica& replica = *node.stores().replica_of(ClusterMetadata::group());
    const ClusterStatus status = node.cluster_status(replica);
    const StoreCounts counts = totals.update(node.stores(), std::chrono::steady_clock::now());
    StoreGauges gauges;
    node.stores().for_each([&gauges](const Replica& store) { gauges.add(store); });
    add_upgrade_metrics(status, out);
    add_raft_metrics(replica, status, gauges, counts, out);
    out.gauge("cairn_recent_leader_changes",
              "Most leader changes in one store, between the scrapes of the last 15 minutes.",
              totals.recent_leader_changes());
    out.gauge("cairn_raft_lag_entries",
              "Most committed log entries that this node has yet to apply in one store.",
              node.node_health().lag_entries());
    add_problem_metrics(status.problems, out);
    add_store_summary(node, out);
    add_request_metrics(counts, out);
    add_queue_metrics(replica, gauges, out);
    add_state_metrics(replica, gauges, counts, out);
    add_disk_metrics(disk, node.disk(), status.problems, out);
    add_peer_metrics(status, gauges, peers, out);
}

}  // namespace cairn::server
