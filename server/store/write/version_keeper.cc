#include "server/store/write/version_keeper.h"

#include <algorithm>
#include <string>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/command.h"
#include "server/store/lineage.h"

namespace cairn::server {

namespace {

// A new cluster waits a second for founders that haven't started, and then for an election.
constexpr std::int64_t version_wait_ns = 3'000'000'000;
constexpr std::size_t version_waiters_max = 1024;

constexpr std::string_view no_revocation_yet =
    "This token is in --admin-token-file, and members that run an earlier version of Cairn would "
    "create it again. Upgrade all members first, or restart them with a new token in the file.";

constexpr std::string_view upgrade_is_unfinished =
    "This feature is not available until the upgrade is finished. When every member runs the new "
    "release, wait for --upgrade-delay or run cairn upgrade finish.";

// `features` is the subject and its verb, and `pronoun` refers to it.
std::string not_available_yet(std::string_view features, std::string_view pronoun) {
    return fmt::format(
        "{} not available yet: every member must run a version of Cairn that supports {}, and must "
        "have connected to the leader once.",
        features, pronoun);
}

std::string not_available_before(fsm::Version needed) {
    return needed > fsm::last_undelayed_version ? std::string(upgrade_is_unfinished)
           : needed >= fsm::large_txn_version
               ? not_available_yet("Transactions of more than 128 operations are", "them")
           : needed >= fsm::cluster_backup_version
               ? not_available_yet("Tokens for all stores and the age of backups are", "them")
           : needed >= fsm::stores_version  ? not_available_yet("Stores are", "them")
           : needed >= fsm::history_version ? not_available_yet("Forgetting is", "it")
           : needed >= fsm::etcd_version    ? std::string(no_etcd_yet)
           : needed == fsm::backup_access_version
               ? not_available_yet("Tokens for backups are", "them")
           : needed == fsm::limits_version     ? not_available_yet("max_bytes is", "it")
           : needed == fsm::attributes_version ? not_available_yet("keep_expiry is", "it")
           : needed == fsm::tokens_version
               ? not_available_yet("Access tokens are", "them")
               : not_available_yet("Transactions and leases are", "them");
}

}  // namespace

VersionKeeper::VersionKeeper(const raft::Node& node, const raft::Transport& transport,
                             const StoreState& state, WriteQueue& writes, fsm::Version supported)
    : node_(node),
      transport_(transport),
      state_(state),
      writes_(writes),
      supported_(supported),
      began_empty_(node.core().log().last_index() == 0 && !node.core().needs_copy()) {}

void VersionKeeper::submit(AskedPointer<Write> write, bool revokes_operator_token,
                           std::int64_t now_ns) {
    const fsm::Version needed =
        revokes_operator_token ? fsm::strict_access_version : write->query.needed_version;
    if (state_.summary().version() >= needed) {
        writes_.submit(std::move(write), now_ns);
        return;
    }
    std::string refusal =
        revokes_operator_token ? std::string(no_revocation_yet) : not_available_before(needed);
    const bool has_old_member =
        supported_ < needed ||
        std::ranges::any_of(
            transport_.peers(),
            [&](const auto& peer) {
                return peer.supported_version != 0 && peer.supported_version < needed;
            });
    if (has_old_member || waiting_.size() >= version_waiters_max) {
        write->error = std::move(refusal);
        answer(write, Failure::unsupported);
        return;
    }
    const std::int64_t until_ns = std::min(write->deadline_ns, now_ns + version_wait_ns);
    waiting_.push_back({std::move(write), needed, std::move(refusal), until_ns});
}

std::int64_t VersionKeeper::next_turn_ns() const {
    const fsm::StateSummary& state = state_.summary();
    const bool is_behind = state.version() < cluster_version_.value_or(0) ||
                           (wanted_limits_ && *wanted_limits_ != state.limits());
    return next_turn::each_tick_if(!waiting_.empty() || (is_behind && node_.core().is_leader()));
}

void VersionKeeper::turn(std::int64_t now_ns) {
    for (Waiting& waiting : std::exchange(waiting_, {})) {
        if (state_.summary().version() >= waiting.needed) {
            writes_.submit(std::move(waiting.write), now_ns);
        } else if (now_ns >= waiting.until_ns) {
            waiting.write->error = std::move(waiting.refusal);
            answer(waiting.write, Failure::unsupported);
        } else {
            waiting_.push_back(std::move(waiting));
        }
    }
}

// For a member that has never connected to this process. Only a new cluster doesn't wait for it:
// one of its founders may never start.
fsm::Version VersionKeeper::assumed_version(raft::NodeId member, bool all_had_time) const {
    const raft::Core& core = node_.core();
    if (core.configuration().inherited_index != 0) {
        return founding_version;
    }
    const raft::Member* const detail = core.configuration().detail(member);
    const bool was_never_seen = began_empty_ && (detail == nullptr || detail->disk_id == 0);
    const bool is_empty = state_.sizes().usage.values == 0 && core.log().first_index() == 1;
    const bool is_new = state_.summary().version() == 1 && (was_never_seen || is_empty);
    return all_had_time && is_new ? supported_ : 0;
}

// Members that aren't connected count with the version that they had last.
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
    // A new cluster has no earlier release to go back to.
    const bool is_new =
        state_.summary().version() == 1 && (began_empty_ || state_.sizes().usage.values == 0);
    fsm::Version version =
        is_due || is_new ? supported_ : std::min(supported_, fsm::last_undelayed_version);
    const std::vector<raft::PeerStatus> peers = transport_.peers();
    for (const raft::NodeId member : core.configuration().members()) {
        const auto peer = std::ranges::find(peers, member, &raft::PeerStatus::id);
        const fsm::Version known = peer == peers.end() ? 0 : peer->supported_version;
        if (member != core.id()) {
            version = std::min(version, known != 0 ? known : assumed_version(member, all_had_time));
        }
    }
    if (version > state_.summary().version()) {
        propose(version, now_ns);
    }
}

void VersionKeeper::maybe_change_limits(std::int64_t now_ns) {
    const fsm::Limits wanted = wanted_limits_.value_or(state_.summary().limits());
    const bool is_proposed = raised_in_term_ == node_.core().term() && proposed_limits_ == wanted;
    if (state_.summary().version() >= fsm::limits_version && wanted != state_.summary().limits() &&
        !is_proposed) {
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
        proposed_limits_ = version >= fsm::limits_version ? wanted : fsm::Limits();
    }
}

void VersionKeeper::stop() {
    for (Waiting& waiting : std::exchange(waiting_, {})) {
        answer(waiting.write, Failure::draining);
    }
}

}  // namespace cairn::server
