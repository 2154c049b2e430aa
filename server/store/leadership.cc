#include "server/store/leadership.h"

#include <algorithm>
#include <tuple>

#include <spdlog/spdlog.h>

#include "cairn/server/v1/peer.pb.h"

namespace cairn::server {

Leadership::Leadership(raft::Node& node, raft::Transport& transport, const NodeState& host,
                       Clock& clock, const std::string& log_prefix, std::int64_t hand_over_pause_ns,
                       std::int64_t leaderless_ns_max, const std::function<void()>& request_turn,
                       Procedures& procedures)
    : node_(node),
      transport_(transport),
      host_(host),
      clock_(clock),
      log_prefix_(log_prefix),
      request_turn_(request_turn),
      leaderless_ns_max_(leaderless_ns_max),
      hand_overs_(hand_over_pause_ns),
      leaderless_since_ns_(clock.steady_ns()),
      procedures_(procedures) {}

void Leadership::on_change(std::int64_t now_ns) {
    const raft::Core& core = node_.core();
    // Each node would write several lines for each of the hundreds of stores that share a
    // heartbeat.
    spdlog::log(core.is_leader() || !core.options().shares_heartbeat ? spdlog::level::info
                                                                     : spdlog::level::debug,
                "{}{} in term {}; leader: {}", log_prefix_, role_text(core.role()), core.term(),
                core.leader_id() == 0 ? std::string("unknown") : std::to_string(core.leader_id()));
    // A failed election doesn't restart the wait for a leader.
    if (core.leader_id() == leader_ && (leader_ == 0 || core.term() == term_)) {
        return;
    }
    leader_ = core.leader_id();
    term_ = core.term();
    leaderless_since_ns_ = now_ns;
    since_utc_ns_ = leader_ == 0 ? 0 : clock_.utc_ns();
    if (leader_ == 0) {
        return;
    }
    // The first leader that a node hears after its start may have been elected long before.
    if (std::exchange(led_term_, term_) != term_ && (changes_ > 0 || core.is_leader())) {
        constexpr std::size_t elections_max = 16;
        if (elections_.size() == elections_max) {
            elections_.erase(elections_.begin());
        }
        elections_.push_back({now_ns, term_, leader_});
    }
    ++changes_;
}

// A leader whose disk has a problem hands over to a voter whose disk has none; the new leader stays
// when the problem ends. A stalled leader can't make anything durable, so any voter will do. Each
// attempt delays writes.
void Leadership::watch_disk(std::int64_t now_ns) {
    if (!node_.core().is_leader() || host_.is_healthy(node_.core().id())) {
        hand_overs_.reset();
        handed_to_ = 0;
        return;
    }
    const raft::NodeId target = successor(handed_to_);
    const bool helps = target != 0 && (host_.is_disk_stalled || host_.is_healthy(target));
    if (helps && !node_.core().is_transferring() && hand_overs_.take_attempt(now_ns)) {
        handed_to_ = hand_over(handed_to_);
    }
}

raft::NodeId Leadership::successor(raft::NodeId avoided) const {
    return hand_over_target(node_.core(), avoided, [this](raft::NodeId id) {
        return !host_.is_healthy(id) ? 0 : std::ranges::count(host_.on_probation, id) > 0 ? 1 : 2;
    });
}

raft::NodeId Leadership::hand_over(raft::NodeId avoided) {
    const raft::NodeId target = successor(avoided);
    if (target == 0 || !node_.transfer_leadership(target)) {
        return 0;
    }
    spdlog::info("{}handing leadership over to node {}", log_prefix_, target);
    request_turn_();
    return target;
}

void Leadership::submit(AskedPointer<TransferLeadership> asked) {
    if (!node_.core().configuration().is_voter(asked->query.member)) {
        asked->error = "Node " + std::to_string(asked->query.member) +
                       " can't lead because it is not a voter of this cluster.";
        answer(asked, Failure::not_member);
        return;
    }
    const raft::NodeId leader = node_.core().leader_id();
    if (!host_.is_healthy(asked->query.member) && leader != 0 && host_.is_healthy(leader)) {
        asked->error = "Node " + std::to_string(asked->query.member) +
                       " can't lead because its disk is full or failing; its log says why.";
        answer(asked, Failure::conflict);
        return;
    }
    procedures_.spawn(transfer(asked), [asked]() mutable { answer(asked, Failure::draining); });
}

// If another node is elected because the target didn't get its votes in time, that node is asked.
Procedure<> Leadership::transfer(AskedPointer<TransferLeadership> asked) {
    const auto is_leaderless = [this] {
        return leaderless_ns(procedures_.now_ns()) > leaderless_ns_max_;
    };
    if (node_.core().leader_id() == asked->query.member) {
        request_transfer(asked->query);  // records the choice, so the balancer keeps this leader
    }
    bool has_begun = false;  // a transfer that has begun may complete after a timeout
    while (node_.core().leader_id() != asked->query.member) {
        has_begun = request_transfer(asked->query) || has_begun;
        const auto has_changed = [&, seen = changes_] {
            return changes_ != seen || is_leaderless();
        };
        if (!co_await procedures_.until(has_changed, asked->deadline_ns)) {
            co_return answer(asked, has_begun ? Failure::unknown : Failure::timeout);
        }
        if (is_leaderless()) {
            co_return answer(asked, has_begun ? Failure::interrupted : Failure::no_leader);
        }
    }
    answer(asked);
}

void Leadership::choose(raft::NodeId target) {
    const raft::Core& core = node_.core();
    const bool stays = core.is_leader() && target == core.id();
    if ((!stays && !node_.transfer_leadership(target)) || !core.options().shares_heartbeat) {
        return;  // nothing else moves the leader of `default`
    }
    choice_.set_balanced_leader(balanced_leader());
    choice_.set_leader(target);
    choice_.set_term(core.term() + (stays ? 0 : 1));
    v1::PeerNote note;
    *note.mutable_leader_choice() = choice_;
    for (const raft::NodeId member : core.configuration().members()) {
        if (member != core.id()) {
            transport_.send_application(member, note.SerializeAsString());
        }
    }
}

bool Leadership::is_chosen() const {
    const raft::Core& core = node_.core();
    return choice_.term() == core.term() &&
           (core.leader_id() == choice_.leader() || core.leader_id() == 0);
}

// Only the leader can hand over; other nodes ask it to. Returns whether it may have got the
// request.
bool Leadership::request_transfer(const TransferLeadership& query) {
    const raft::Core& core = node_.core();
    if (core.is_leader()) {
        choose(query.member);
        return true;
    }
    v1::PeerNote note;
    note.mutable_transfer_request()->set_target(query.member);
    note.mutable_transfer_request()->set_sender(query.sender);
    return core.leader_id() != 0 &&
           transport_.send_application(core.leader_id(), note.SerializeAsString());
}

raft::NodeId hand_over_target(const raft::Core& core, raft::NodeId avoided,
                              const std::function<int(raft::NodeId)>& health) {
    const raft::Progress* best = nullptr;
    const auto merit = [&](const raft::Progress& progress) {
        return std::tuple(health ? health(progress.id) : 0, progress.id != avoided,
                          progress.match_index);
    };
    for (const raft::Progress& progress : core.progress()) {
        // During a membership change a voter that is being removed still has a vote.
        const std::vector<raft::NodeId>& voters = core.configuration().voters;
        const bool stays = std::ranges::find(voters, progress.id) != voters.end();
        const bool heard = progress.silent_ticks < core.options().election_timeout_ticks;
        const bool usable = progress.id != core.id() && stays && heard &&
                            progress.state == raft::Progress::State::replicate;
        if (usable && (best == nullptr || merit(progress) > merit(*best))) {
            best = &progress;
        }
    }
    return best == nullptr ? 0 : best->id;
}

std::string_view role_text(raft::RoleName role) {
    switch (role) {
        case raft::RoleName::follower:
            return "follower";
        case raft::RoleName::pre_candidate:
            return "pre_candidate";
        case raft::RoleName::candidate:
            return "candidate";
        case raft::RoleName::leader:
            break;
    }
    return "leader";
}

}  // namespace cairn::server
