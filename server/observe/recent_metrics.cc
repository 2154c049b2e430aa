#include "server/observe/recent_metrics.h"

#include <algorithm>
#include <cmath>
#include <fstream>
#include <map>
#include <numeric>
#include <tuple>

#include <nlohmann/json.hpp>
#include <unistd.h>

namespace cairn::server {
namespace {

using MemberLag = MetricsHistory::MemberLag;

// Returns 0 if /proc can't be read.
std::uint64_t process_resident_bytes() {
    std::uint64_t virtual_pages = 0;
    std::uint64_t resident_pages = 0;
    std::ifstream("/proc/self/statm") >> virtual_pages >> resident_pages;
    return resident_pages * static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
}

MetricsHistory::StoreCounters history_counters_of(const Replica& replica) {
    const auto sum_of = [](const auto& counts) {
        return static_cast<std::uint32_t>(std::reduce(counts.begin(), counts.end()));
    };
    const auto& finished = replica.writes().statistics().finished;
    const auto writes = static_cast<std::uint32_t>(finished[std::size_t(Failure::none)]);
    return {.writes = writes,
            .failed_writes = sum_of(finished) - writes,
            .reads = sum_of(replica.reads().statistics().served),
            .failed_reads = static_cast<std::uint32_t>(replica.reads().statistics().failed)};
}

// A new leader knows nothing about a member's log until that member has responded.
void add_member_lags(const Replica& replica, std::vector<MemberLag>& lags) {
    const raft::Core& core = replica.core();
    for (const raft::Progress& peer : core.progress()) {
        if (peer.id != core.id() && peer.match_index < core.commit_index()) {
            const raft::Index entries = std::min<raft::Index>(
                core.commit_index() - peer.match_index, MemberLag::unknown - 1);
            lags.push_back(
                {replica.id(), peer.id,
                 peer.match_index == 0 ? MemberLag::unknown : static_cast<std::uint32_t>(entries)});
        }
    }
}

// The leader knows better, but its figures are lost when it fails.
void add_own_lag(const Replica& replica, std::vector<MemberLag>& lags) {
    const std::uint64_t entries =
        replica.core().leader_id() == 0
            ? MemberLag::unknown
            : std::min<std::uint64_t>(replica.reads().lag_entries(), MemberLag::unknown - 1);
    if (entries != 0) {
        lags.push_back({replica.id(), replica.core().id(), static_cast<std::uint32_t>(entries)});
    }
}

// Six decimals keep the text short. NaN becomes null.
double to_millionths(double value) {
    return std::round(value * 1e6) / 1e6;
}

nlohmann::ordered_json node_sample_json(const MetricsHistory::NodeSample& node) {
    const double duration_s = seconds(node.end_ns - node.begin_ns);
    nlohmann::ordered_json json{{"writes_per_second", to_millionths(node.writes / duration_s)},
                                {"reads_per_second", to_millionths(node.reads / duration_s)},
                                {"failures_per_second", to_millionths(node.failures / duration_s)},
                                {"commit_p50_seconds", to_millionths(node.commit_p50_s)},
                                {"commit_p99_seconds", to_millionths(node.commit_p99_s)},
                                {"write_p50_seconds", to_millionths(node.write_p50_s)},
                                {"write_p99_seconds", to_millionths(node.write_p99_s)},
                                {"disk_p99_seconds", to_millionths(node.disk_p99_s)},
                                {"streams", node.streams},
                                {"memory_bytes", nullptr}};
    if (node.memory_bytes > 0) {
        json["memory_bytes"] = node.memory_bytes;
    }
    return json;
}

nlohmann::ordered_json store_sample_json(const MetricsHistory::StoreSample& store, bool has_rates) {
    nlohmann::ordered_json json{{"state", store.is_quiescent ? "idle"
                                          : store.is_leader  ? "leader"
                                                             : "follower"}};
    if (has_rates) {
        json["writes_per_second"] = to_millionths(store.writes_per_s);
        json["reads_per_second"] = to_millionths(store.reads_per_s);
    }
    for (const MemberLag& lag : store.lags) {
        nlohmann::ordered_json& entries = json["lag_entries"][std::to_string(lag.member)];
        if (lag.entries != MemberLag::unknown) {
            entries = lag.entries;
        }
    }
    return json;
}

nlohmann::ordered_json recent_events_json(const RecentEvents& events, bool has_restarts,
                                          std::int64_t steady_ns) {
    std::multimap<std::int64_t, nlohmann::ordered_json> by_time;
    for (const auto& [at_ns, term, leader] : events.elections) {
        by_time.emplace(
            at_ns, nlohmann::ordered_json{{"type", "election"}, {"node", leader}, {"term", term}});
    }
    for (const auto& [at_ns, member] : events.restarts) {
        if (has_restarts) {
            by_time.emplace(at_ns, nlohmann::ordered_json{{"type", "restart"}, {"node", member}});
        }
    }
    nlohmann::ordered_json list = nlohmann::ordered_json::array();
    for (auto& [at_ns, event] : by_time) {
        if (steady_ns - at_ns <= MetricsHistory::kept_ns) {
            event["age_seconds"] = to_millionths(seconds(steady_ns - at_ns));
            list.push_back(std::move(event));
        }
    }
    return list;
}

}  // namespace

RecentEvents recent_events_of(const NodeHost& node, fsm::StoreId store) {
    const Replica* const replica = node.stores().replica_of(store);
    return {replica != nullptr ? replica->leadership().elections()
                               : std::vector<Leadership::Election>(),
            node.links().restarts()};
}

MetricsHistory::Reading read_for_history(const NodeHost& node, const raft::DiskStatistics& disk,
                                         const GatewayStatisticsList& gateways,
                                         std::int64_t steady_ns) {
    MetricsHistory::Reading reading{.steady_ns = steady_ns,
                                    .disk = disk.append_durations,
                                    .memory_bytes = process_resident_bytes()};
    const StoreSet& stores = node.stores();
    reading.stores.reserve(stores.running().size());
    stores.for_each([&](const Replica& replica) {
        const bool is_awake = stores.awake().contains(replica.id());
        reading.stores.push_back(
            {replica.id(), history_counters_of(replica), replica.leads(), !is_awake});
        reading.commit.add(replica.writes().statistics().commit.figures());
        reading.write.add(replica.writes().statistics().served.figures());
        if (is_awake && replica.leads()) {
            add_member_lags(replica, reading.lags);
        } else if (is_awake) {
            add_own_lag(replica, reading.lags);
        }
    });
    std::ranges::sort(reading.lags, {},
                      [](const MemberLag& lag) { return std::tuple(lag.store, lag.member); });
    for (const auto& gateway : gateways) {
        for (const auto& by_transport : gateway->streams.open) {
            for (const raft::Counter& open : by_transport) {
                reading.streams += open.value();
            }
        }
    }
    return reading;
}

std::string recent_metrics_json(const std::vector<MetricsHistory::Sample>& samples,
                                const RecentEvents& events, GetMetrics::Scope scope,
                                std::int64_t steady_ns) {
    nlohmann::ordered_json list = nlohmann::ordered_json::array();
    for (const auto& [node, store] : samples) {
        nlohmann::ordered_json json{
            {"age_seconds", to_millionths(seconds(steady_ns - node.end_ns))},
            {"duration_seconds", to_millionths(seconds(node.end_ns - node.begin_ns))}};
        if (scope != GetMetrics::Scope::store) {
            json["node"] = node_sample_json(node);
        }
        if (store) {
            json["store"] = store_sample_json(*store, scope != GetMetrics::Scope::node);
        }
        list.push_back(std::move(json));
    }
    return nlohmann::ordered_json{
        {"samples", std::move(list)},
        {"events", recent_events_json(events, scope != GetMetrics::Scope::store, steady_ns)}}
        .dump();
}

}  // namespace cairn::server
