// The counts and accounts of a node that must be zero when it is idle. One that is raised more
// often than it is lowered passes every short test, and refuses requests after weeks.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/node/node_host.h"
#include "server/store/replica.h"
#include "server/store/write/write_queue.h"

namespace cairn::server::test {

// By name. It has none that is zero.
using Counts = std::map<std::string, std::uint64_t>;

inline Counts nonzero(Counts counts) {
    std::erase_if(counts, [](const auto& each) { return each.second == 0; });
    return counts;
}

inline std::string describe_counts(const Counts& counts) {
    std::string text;
    for (const auto& [name, count] : counts) {
        text += name + ": " + std::to_string(count) + "; ";
    }
    return text;
}

// The requests that are under way.
inline Counts work_of(const WriteQueue& writes) {
    return nonzero({{"queued writes", writes.queued()},
                    {"proposed writes", writes.committing()},
                    {"forwarded writes", writes.forwarded()},
                    {"bytes of held replies", writes.reply_bytes()}});
}

inline Counts work_of(const Replica& replica) {
    Counts counts = work_of(replica.writes());
    counts.merge(nonzero({{"own waiters", replica.waits().own_waiter_count()},
                          {"queued waiters", replica.waits().queued_waiter_count()},
                          {"names with waiters", replica.waits().queue().name_count()},
                          {"reads", replica.reads().waiting()},
                          {"long polls", replica.reads().long_poll_count()}}));
    return counts;
}

// These accounts grow with the requests of work_of(), and must be zero without them.
inline Counts accounts_of(const WriteQueue& writes) {
    return nonzero({{"bytes of writes", writes.memory_bytes()},
                    {"tickets of writers", writes.admission().has_tickets()},
                    {"accounts of held replies", writes.replies().has_peer_accounts()}});
}

inline Counts accounts_of(const Replica& replica) {
    Counts counts = accounts_of(replica.writes());
    counts.merge(nonzero({{"senders in the lock queue", replica.waits().queue().sender_count()},
                          {"index entries of waiters", replica.waits().writes().index_entries()}}));
    return counts;
}

// What the stores share. A member that is away can keep permits in use, so those of replication
// count only if `has_all_members`.
inline Counts shared_counts_of(const NodeHost& host, bool has_all_members) {
    const NodeState& state = host.state();
    Counts counts{{"bytes of writes", state.used.write_bytes},
                  {"bytes that wait for the history", state.used.backlog_bytes},
                  {"membership requests", host.membership().waiting()},
                  {"permits for snapshots", state.permits.snapshots.used()},
                  {"permits for ranges", state.permits.ranges.used()},
                  {"permits for a large range", state.permits.large_range.used()},
                  {"permits for reads of the history", state.permits.history_reads.used()},
                  {"permits for backups", state.permits.backups.used()},
                  {"permits for installs", state.permits.installs.used()}};
    if (has_all_members) {
        counts["permits for reads of the log"] = state.permits.log_reads.used();
        for (const auto& [member, permits] : *state.permits.transfers) {
            counts["permits for transfers to " + std::to_string(member)] = permits.used();
        }
    }
    std::uint64_t data_bytes = 0;
    host.stores().for_each([&](const Replica& each) { data_bytes += each.sizes().usage.bytes; });
    counts["bytes of data in no store"] = state.used.data_bytes - data_bytes;
    return nonzero(counts);
}

}  // namespace cairn::server::test
