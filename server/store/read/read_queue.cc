#include "server/store/read/read_queue.h"

#include <algorithm>
#include <utility>

namespace cairn::server {

namespace {

// Moves the reads that `wanted` selects from `from` to `to`; returns their number.
template <class Wanted>
std::size_t move_if(std::vector<Read>& from, std::vector<Read>& to, const Wanted& wanted) {
    return std::erase_if(from, [&](Read& read) {
        if (!wanted(read)) {
            return false;
        }
        to.push_back(std::move(read));
        return true;
    });
}

}  // namespace

std::vector<std::vector<Read>*> ReadQueue::lists() {
    std::vector<std::vector<Read>*> lists{&leasing_, &queued_, &applying_};
    for (Round& round : rounds_) {
        lists.push_back(&round.reads);
    }
    return lists;
}

bool ReadQueue::submit(Read read) {
    if (count_ >= limits_.waiting_max) {
        return false;
    }
    ++count_;
    read.number = ++last_number_;
    std::vector<Read>& list = read.lease ? leasing_ : read.linearizable ? queued_ : applying_;
    list.push_back(std::move(read));
    return true;
}

void ReadQueue::grant_leases(std::int64_t steady_ns) {
    if (leasing_.empty()) {
        return;
    }
    const bool held = node_.holds_lease(steady_ns);
    const raft::Index commit_index = node_.core().commit_index();
    for (Read& read : leasing_) {
        read.lease = held;
        if (held) {
            // Other nodes may already have returned what is committed and not yet applied here.
            read.needed_index = std::max(read.needed_index, commit_index);
        }
        (held ? applying_ : queued_).push_back(std::move(read));
    }
    leasing_.clear();
}

bool ReadQueue::has_room_for_round() const {
    return rounds_.size() < limits_.rounds_max &&
           (rounds_.size() < 2 || now_ns_ - rounds_.back().began_ns >= limits_.round_gap_ns);
}

void ReadQueue::start_turn(std::int64_t steady_ns) {
    now_ns_ = steady_ns;
    grant_leases(steady_ns);
    const raft::NodeId leader = node_.core().leader_id();
    const bool pausing = leader == refused_by_ && steady_ns < ask_again_ns_;
    is_held_back_ = !queued_.empty() && !has_room_for_round();
    // has_room_for_round() is all that earlier rounds have to say.
    const bool may_begin = !queued_.empty() && !is_held_back_ && !pausing;
    if (gathering_.holds(may_begin ? queued_.size() : 0, Gathering::Round::over, steady_ns) ||
        !may_begin) {
        return;
    }
    if (const raft::ReadId read_id = node_.read_index(); read_id != 0) {
        rounds_.push_back({read_id, leader, steady_ns, std::move(queued_)});
        queued_.clear();
    }
}

void ReadQueue::on_read(const raft::ReadState& state) {
    const auto found = std::ranges::find(rounds_, state.read_id, &Round::read_id);
    if (found == rounds_.end()) {
        return;
    }
    if (!state.ok) {
        refused_by_ = found->leader;
        ask_again_ns_ = now_ns_ + limits_.pause_ns;
    }
    for (Read& read : found->reads) {
        if (state.ok) {
            read.needed_index = std::max(read.needed_index, state.read_index);
        }
        (state.ok ? applying_ : queued_).push_back(std::move(read));
    }
    rounds_.erase(found);
}

void ReadQueue::take_ready(raft::Index applied_index, std::size_t count_max,
                           std::vector<Read>& ready) {
    count_ -= move_if(applying_, ready, [&](const Read& read) {
        const bool is_settled =
            read.doubt_from_ns && *read.doubt_from_ns <= now_ns_ && read.number < confirmed_number_;
        if (ready.size() >= count_max || (read.needed_index > applied_index && !is_settled)) {
            return false;
        }
        if (read.linearizable) {
            confirmed_number_ = std::max(confirmed_number_, read.number);
        }
        if (read.linearizable && !read.lease && !std::holds_alternative<Probe>(read.request)) {
            gathering_.on_answered(queued_.size(), now_ns_);
        }
        return true;
    });
}

void ReadQueue::take_without_values(raft::Index same_tokens_index, std::vector<Read>& ready) {
    count_ -= move_if(applying_, ready, [&](const Read& read) {
        if (const auto* const status = std::get_if<AskedPointer<GetStatus>>(&read.request)) {
            return read.needed_index <= node_.core().commit_index() &&
                   (*status)->query.read.min_index <= node_.core().handed_out_commit();
        }
        const auto* const confirm = std::get_if<AskedPointer<ConfirmTokens>>(&read.request);
        return confirm != nullptr && (*confirm)->query.ignores_values &&
               read.needed_index <= same_tokens_index;
    });
}

void ReadQueue::take_expired(std::int64_t now_ns, std::int64_t leaderless_ns,
                             std::vector<Read>& expired) {
    for (std::vector<Read>* list : lists()) {
        count_ -=
            move_if(*list, expired, [&](const Read& read) { return now_ns >= read.deadline_ns; });
    }
    if (leaderless_ns > limits_.hold_ns) {
        count_ -= move_if(queued_, expired, [](const Read&) { return true; });
    }
}

void ReadQueue::take_stuck(raft::Index commit_index, std::vector<Read>& stuck) {
    for (std::vector<Read>* list : lists()) {
        count_ -= move_if(*list, stuck, [&](const Read& read) {
            return read.linearizable ? !std::holds_alternative<Probe>(read.request)
                                     : read.needed_index > commit_index && !read.doubt_from_ns;
        });
    }
}

bool ReadQueue::has_linearizable() const {
    return !queued_.empty() || !rounds_.empty() ||
           std::ranges::any_of(applying_, &Read::linearizable);
}

Read* ReadQueue::find(const AskedPointer<Get>& get) {
    for (std::vector<Read>* list : lists()) {
        const auto found = std::ranges::find_if(*list, [&](const Read& read) {
            const auto* const other = std::get_if<AskedPointer<Get>>(&read.request);
            return other != nullptr && *other == get;
        });
        if (found != list->end()) {
            return &*found;
        }
    }
    return nullptr;
}

}  // namespace cairn::server
