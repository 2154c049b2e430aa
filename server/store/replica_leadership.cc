// Replica: who leads. Transfers on request, and leaders whose disk has a problem.
#include <algorithm>
#include <tuple>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/store/replica.h"

namespace cairn::server {

// A leader whose disk has a problem hands over to a voter whose disk has none; the new leader stays
// when the problem ends. A stalled leader can't make anything durable, so any voter will do. Each
// attempt delays writes.
void Replica::watch_disk() {
    snapshots_.set_dispensable(host_.dispensable);
    if (!leads() || host_.is_healthy(node_.core().id())) {
        hand_overs_.reset();
        handed_to_ = 0;
        return;
    }
    const raft::NodeId target = successor(handed_to_);
    const bool helps = target != 0 && (host_.is_disk_stalled || host_.is_healthy(target));
    if (helps && !node_.core().is_transferring() && hand_overs_.take_attempt(steady_ns_)) {
        handed_to_ = hand_over_leadership(handed_to_);
    }
}

raft::NodeId Replica::successor(raft::NodeId avoided) const {
    return hand_over_target(node_.core(), avoided,
                            [this](raft::NodeId id) { return host_.is_healthy(id); });
}

raft::NodeId Replica::hand_over_leadership(raft::NodeId avoided) {
    const raft::NodeId target = successor(avoided);
    if (target == 0 || !node_.transfer_leadership(target)) {
        return 0;
    }
    spdlog::info("{}handing leadership over to node {}", log_prefix(), target);
    request_turn_();
    return target;
}

raft::NodeId hand_over_target(const raft::Core& core, raft::NodeId avoided,
                              const std::function<bool(raft::NodeId)>& is_healthy) {
    const raft::Progress* best = nullptr;
    const auto merit = [&](const raft::Progress& progress) {
        return std::tuple(!is_healthy || is_healthy(progress.id), progress.id != avoided,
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

// This node watches who leads. If another node is elected because the target didn't get its votes
// in time, that node is asked.
void Replica::start(AskedPointer<TransferLeadership> asked) {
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
    transfers_.push_back({std::move(asked)});
    ask_for_transfer(transfers_.back());
}

// Only the leader can hand over; other nodes ask it to.
void Replica::ask_for_transfer(Transfer& transfer) {
    const raft::Core& core = node_.core();
    const TransferLeadership& query = transfer.asked->query;
    if (core.is_leader()) {
        node_.transfer_leadership(query.member);
        transfer.is_begun = true;
    } else if (core.leader_id() != 0 && core.leader_id() != query.member) {
        v1::PeerNote note;
        note.mutable_transfer_request()->set_target(query.member);
        note.mutable_transfer_request()->set_sender(query.sender);
        if (transport_.send_application(core.leader_id(), note.SerializeAsString())) {
            transfer.is_begun = true;
        }
    }
}

void Replica::finish_transfers() {
    std::erase_if(transfers_, [this](Transfer& transfer) {
        AskedPointer<TransferLeadership>& asked = transfer.asked;
        if (node_.core().leader_id() == asked->query.member) {
            answer(asked);
        } else if (leaderless_ns() > options_.reads.hold_ns) {
            answer(asked, transfer.is_begun ? Failure::interrupted : Failure::no_leader);
        } else if (steady_ns_ >= asked->deadline_ns) {
            answer(asked, transfer.is_begun ? Failure::unknown : Failure::timeout);
        }
        return asked == nullptr;
    });
}

void Replica::note_leader() {
    const raft::Core& core = node_.core();
    if (core.leader_id() == known_leader_ && (known_leader_ == 0 || core.term() == known_term_)) {
        return;
    }
    known_leader_ = core.leader_id();
    known_term_ = core.term();
    leader_since_utc_ns_ = known_leader_ == 0 ? 0 : clock_.utc_ns();
    statistics_.leader_changes += known_leader_ == 0 ? 0 : 1;
    for (Transfer& transfer : transfers_) {
        ask_for_transfer(transfer);
    }
}

}  // namespace cairn::server
