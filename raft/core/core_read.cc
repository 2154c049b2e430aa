// Core: linearizable reads by ReadIndex (thesis §6.4). Reads that arrive in one turn share a round.
// Replies to any append sent after a round began confirm it, and renew the lease (§6.4.1).

#include <algorithm>

#include "raft/core/core.h"

namespace cairn::raft {

std::size_t Core::pending_reads() const {
    const Leader* leading = leader();
    return leading == nullptr ? forwarded_reads_.size() : leading->reads.size();
}

ReadId Core::read_index() {
    if (Leader* leading = leader()) {
        if (leading->reads.size() >= options_.pending_reads_max) {
            return 0;
        }
        leading->reads.push_back({0, ++next_read_id_, 0, 0});
        return next_read_id_;
    }
    if (leader_id_ == 0 || forwarded_reads_.size() >= options_.pending_reads_max) {
        return 0;
    }
    forwarded_reads_.push_back({++next_read_id_, 0, may_leap_ ? 0 : commit_index_});
    send(ReadIndexRequest{header_for(leader_id_), next_read_id_});
    return next_read_id_;
}

// Every append carries the newest round.
void Core::begin_round(Leader& leading) {
    ++leading.round;
    member(options_.id)->acked_read_id = leading.round;
}

// Puts waiting reads into a new round, once an entry of this term is committed. Before that the
// commit index may be lower than what an earlier leader has served.
void Core::start_read_round(Leader& leading) {
    if (leading.reads.empty() || leading.reads.back().round != 0 || !leads_with_commit()) {
        return;
    }
    begin_round(leading);
    for (auto read = leading.reads.rbegin(); read != leading.reads.rend() && read->round == 0;
         ++read) {
        read->round = leading.round;
        read->read_index = commit_index_;
    }
}

bool Core::holds_lease(std::int64_t steady_ns) const {
    const Leader* leading = leader();
    if (leading == nullptr || options_.vote_promise_ns == 0 || leading->timeout_now_sent ||
        leading->transfer_target != 0 || !leads_with_commit()) {
        return false;
    }
    // Once this leader is removed, the remaining voters don't wait for anyone.
    return configuration().is_voter(options_.id) && steady_ns >= 0 &&
           static_cast<std::uint64_t>(steady_ns) < quorum_of(&Progress::promised_until_ns);
}

void Core::confirm_reads(Leader& leading) {
    if (leading.reads.empty()) {
        return;
    }
    const ReadId confirmed = quorum_of(&Progress::acked_read_id);
    while (!leading.reads.empty() && leading.reads.front().round != 0 &&
           leading.reads.front().round <= confirmed) {
        const PendingRead read = leading.reads.front();
        leading.reads.pop_front();
        finish_read(read, true);
    }
}

void Core::finish_read(const PendingRead& read, bool ok) {
    if (read.requester == 0) {
        next_.reads.push_back({read.read_id, ok, read.read_index});
        return;
    }
    send(ReadIndexReply{header_for(read.requester), read.read_id, !ok, read.read_index});
}

void Core::fail_forwarded_reads() {
    for (const ForwardedRead& read : forwarded_reads_) {
        next_.reads.push_back({read.read_id, false, 0});
    }
    forwarded_reads_.clear();
}

// The request or its reply may be lost. The caller may retry.
void Core::tick_forwarded_reads() {
    for (ForwardedRead& read : forwarded_reads_) {
        ++read.age_ticks;
    }
    while (!forwarded_reads_.empty() &&
           forwarded_reads_.front().age_ticks > options_.election_timeout_ticks) {
        next_.reads.push_back({forwarded_reads_.front().read_id, false, 0});
        forwarded_reads_.pop_front();
    }
}

void Core::on(const ReadIndexRequest& message) {
    Leader* leading = leader();
    if (leading == nullptr || leading->reads.size() >= options_.pending_reads_max) {
        send(ReadIndexReply{header_for(message.header.from), message.read_id, true, 0});
        return;
    }
    leading->reads.push_back({message.header.from, message.read_id, 0, 0});
}

void Core::on(const ReadIndexReply& message) {
    const auto found =
        std::ranges::find(forwarded_reads_, message.read_id, &ForwardedRead::read_id);
    if (found == forwarded_reads_.end() || message.header.from != leader_id_) {
        return;
    }
    if (!message.refused && message.read_index < found->commit_index) {
        refuse_leader(message.header.from);  // it lacks entries that were committed before the read
        return;
    }
    next_.reads.push_back({message.read_id, !message.refused, message.read_index});
    forwarded_reads_.erase(found);
}

}  // namespace cairn::raft
