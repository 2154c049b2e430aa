#include "server/store/write/version_keeper.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/command.h"
#include "server/store/node_problem.h"

namespace cairn::server {

namespace {

// A new cluster waits a second for founders that haven't connected, and then for an election.
constexpr std::int64_t version_wait_ns = 3'000'000'000;
constexpr std::size_t version_waiters_max = 1024;

constexpr std::string_view upgrade_is_unfinished =
    "This feature is not available until the upgrade is finished. When every member runs the new "
    "release, wait for --upgrade-delay or run cairn upgrade finish.";

}  // namespace

VersionKeeper::VersionKeeper(const raft::Node& node, const raft::Transport& transport,
                             const StoreState& state, WriteQueue& writes, fsm::Version supported)
    : node_(node), transport_(transport), state_(state), writes_(writes), supported_(supported) {}

void VersionKeeper::hold(std::shared_ptr<Request> request, fsm::Version needed,
                         std::function<void()> start, std::int64_t now_ns) {
    if (has_old_data() || waiting_.size() >= version_waiters_max) {
        return refuse(std::move(request));
    }
    const std::int64_t until_ns = std::min(request->deadline_ns, now_ns + version_wait_ns);
    waiting_.push_back({std::move(request), needed, std::move(start), until_ns});
}

void VersionKeeper::refuse(std::shared_ptr<Request> request) const {
    if (has_old_data()) {
        request->error = fmt::format("{} {}", usual_detail_of(ProblemKind::old_data),
                                     advice_for(ProblemKind::old_data));
    } else if (!is_new()) {
        request->error = upgrade_is_unfinished;
    }
    answer(request, is_new() ? Failure::no_leader : Failure::unsupported);
}

std::int64_t VersionKeeper::next_turn_ns() const {
    const fsm::StateSummary& state = state_.summary();
    const bool is_behind = state.version() < cluster_version_.value_or(0) ||
                           (wanted_limits_ && *wanted_limits_ != state.limits());
    return next_turn::each_tick_if(!waiting_.empty() || (is_behind && node_.core().is_leader()));
}

void VersionKeeper::turn(std::int64_t now_ns, bool lacks_leader) {
    for (Waiting& waiting : std::exchange(waiting_, {})) {
        if (state_.summary().version() >= waiting.needed) {
            waiting.start();
        } else if (now_ns >= waiting.until_ns || (lacks_leader && is_new())) {
            refuse(std::move(waiting.request));
        } else {
            waiting_.push_back(std::move(waiting));
        }
    }
}

fsm::Version VersionKeeper::common_version(fsm::Version unknown) const {
    fsm::Version version = supported_;
    const std::vector<raft::PeerStatus> peers = transport_.peers();
    for (const raft::NodeId member : node_.core().configuration().members()) {
        const auto peer = std::ranges::find(peers, member, &raft::PeerStatus::id);
        const fsm::Version known = peer == peers.end() ? 0 : peer->supported_version;
        if (member != node_.core().id()) {
            version = std::min(version, known != 0 ? known : unknown);
        }
    }
    return version;
}

void VersionKeeper::maybe_raise(bool all_had_time, bool is_due, std::int64_t now_ns) {
    const raft::Core& core = node_.core();
    if (state_.summary().version() >= cluster_version_.value_or(supported_) ||
        (!all_had_time && raised_in_term_ == core.term() &&
         proposed_version_ > state_.summary().version())) {
        return;
    }
    if (cluster_version_) {
        return propose(*cluster_version_, now_ns);
    }
    // A new cluster has no earlier release to go back to, and one of its founders may have stopped.
    const fsm::Version version =
        is_new() ? common_version(all_had_time ? supported_ : 0)
                 : std::max(is_due ? common_version(0) : 0, fsm::oldest_served_version);
    if (version > state_.summary().version()) {
        propose(version, now_ns);
    }
}

void VersionKeeper::maybe_change_limits(std::int64_t now_ns) {
    const fsm::Limits wanted = wanted_limits_.value_or(state_.summary().limits());
    const bool is_proposed = raised_in_term_ == node_.core().term() && proposed_limits_ == wanted;
    if (!is_new() && wanted != state_.summary().limits() && !is_proposed) {
        propose(state_.summary().version(), now_ns);
    }
}

void VersionKeeper::propose(fsm::Version version, std::int64_t now_ns) {
    const fsm::Limits wanted = wanted_limits_.value_or(state_.summary().limits());
    std::string command;
    fsm::encode_version(version, wanted, state_.summary(), command);
    if (writes_.propose_internal(command, now_ns)) {
        raised_in_term_ = node_.core().term();
        proposed_version_ = version;
        proposed_limits_ = wanted;
    }
}

void VersionKeeper::stop() {
    for (Waiting& waiting : std::exchange(waiting_, {})) {
        answer(waiting.request, Failure::draining);
    }
}

}  // namespace cairn::server
