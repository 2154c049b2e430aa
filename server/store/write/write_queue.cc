#include "server/store/write/write_queue.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "fsm/serialize.h"
#include "server/base/duration.h"

namespace cairn::server {

namespace {

v1::ForwardReply::Outcome outcome_of(Failure failure) {
    switch (failure) {
        case Failure::none:
            return v1::ForwardReply::APPLIED;
        case Failure::overloaded:
            return v1::ForwardReply::OVERLOADED;
        case Failure::dropped:
            return v1::ForwardReply::DROPPED;
        case Failure::no_leader:
        case Failure::draining:
            return v1::ForwardReply::NOT_LEADER;
        case Failure::disk_full:
            return v1::ForwardReply::DISK_FULL;
        case Failure::unknown:
        case Failure::interrupted:
        case Failure::timeout:
        case Failure::unsupported:
        case Failure::conflict:
        case Failure::not_member:
        case Failure::disk_error:
        case Failure::invalid:
        case Failure::too_old:
        case Failure::suspended:
        case Failure::stuck:
            break;
    }
    return v1::ForwardReply::UNKNOWN;
}

Failure failure_of(v1::ForwardReply::Outcome outcome) {
    for (const Failure failure : {Failure::overloaded, Failure::dropped, Failure::disk_full}) {
        if (outcome_of(failure) == outcome) {
            return failure;
        }
    }
    return Failure::unknown;
}

// A transaction of etcd stays behind the puts, even if it has none itself. The Lock service sends
// one to be sure that an earlier put has ended; see Contender::resolve_doubt().
bool waits_with_puts(std::string_view command) {
    v1::Command parsed;
    return fsm::needs_room(command) ||
           !parsed.ParseFromArray(command.data(), static_cast<int>(command.size())) ||
           parsed.etcd().has_txn();
}

}  // namespace

WriteQueue::WriteQueue(raft::Node& node, raft::Transport& transport, const StoreState& state,
                       Admission& admission, const WriteQueueLimits& limits,
                       std::uint64_t first_forward_id)
    : node_(node),
      transport_(transport),
      state_(state),
      limits_(limits),
      admission_(admission),
      replies_(transport, limits),
      next_forward_id_(first_forward_id) {}

void WriteQueue::submit(AskedPointer<Write> asked, std::int64_t now_ns) {
    Pending write;
    write.deadline_ns = asked->deadline_ns;
    write.arrived_ns = write.held_since_ns = now_ns;
    write.asked = std::move(asked);
    admit(std::move(write));
}

bool WriteQueue::propose_internal(std::string_view command, std::int64_t now_ns) {
    payloads_.assign(1, raft::Payload::copy_of(command));
    const raft::ProposeResult proposed = node_.propose(payloads_, now_ns);
    payloads_.clear();
    if (proposed.error != raft::ProposeError::none) {
        return false;
    }
    committing_.push_back(
        {.started_ns = now_ns, .index = proposed.first_index, .term = proposed.term});
    return true;
}

void WriteQueue::on_note(raft::NodeId from, v1::PeerNote& note, std::int64_t now_ns) {
    for (v1::ForwardRequest& request : *note.mutable_forward_requests()) {
        on_forward_request(from, request, now_ns);
    }
    for (v1::ForwardReply& reply : *note.mutable_forward_replies()) {
        on_forward_reply(from, reply, now_ns);
    }
}

void WriteQueue::on_forward_request(raft::NodeId from, v1::ForwardRequest& request,
                                    std::int64_t now_ns) {
    Pending write;
    may_hold_peers_writes_ = true;
    write.origin = from;
    write.origin_id = request.id();
    write.of_peer = std::make_unique<Write>();
    write.of_peer->command = std::move(*request.mutable_command());
    write.held_since_ns = now_ns;
    write.deadline_ns = now_ns + request.timeout_ms() * ns_per_ms;
    if (on_peers_write) {
        write.of_peer->request_id = std::move(*request.mutable_request_id());
        write.of_peer->trace_id = std::move(*request.mutable_trace_id());
    }
    admit(std::move(write));
}

void WriteQueue::admit(Pending write) {
    const std::size_t bytes = write.bytes().size();
    write.writer = {owner_of(write.bytes()), limits_.is_large(bytes)};
    if (!admission_.admit_queued(write.writer, bytes, write.ticket) &&
        (waits_with_puts(write.bytes()) ||
         !admission_.admit_extra(write.writer, bytes, write.ticket))) {
        finish(write, Failure::overloaded);
        return;
    }
    queued_.push_back(std::move(write));
}

fsm::TokenId WriteQueue::owner_of(std::string_view command) {
    const fsm::TokenId sender =
        state_.summary().tokens()->requires_credentials() ? fsm::sender_of(command) : 0;
    if (sender != 0 && sender != last_owner_.first) {
        last_owner_ = {sender, state_.summary().tokens()->account_of(sender)};
    }
    return sender == 0 ? 0 : last_owner_.second;
}

void WriteQueue::start_turn(std::int64_t now_ns, bool disk_full) {
    now_ns_ = now_ns;
    send_held_replies();
    const raft::Core& core = node_.core();
    const bool can_propose = core.is_leader() && !core.is_transferring();
    if (gathering_.holds(can_propose ? queued_.size() : 0, last_round(), now_ns) || queued() == 0) {
        return;
    }
    if (!core.is_leader()) {
        refuse_peers_writes();
        forward_queued();
    } else if (core.is_transferring()) {
        refuse_peers_writes();  // ours wait for the new leader
    } else {
        choose_proposals(disk_full);
        propose_chosen();
    }
}

template <class Predicate>
void WriteQueue::refuse_queued(Failure failure, Predicate is_hopeless) {
    const auto is_refused = [&](Pending& write) {
        const bool refused = is_hopeless(write);
        if (refused) {
            finish(write, failure);
        }
        return refused;
    };
    waiting_.erase_if(is_refused);
    std::erase_if(queued_, is_refused);
}

// The peer took this node for the leader; it decides what to do next.
void WriteQueue::refuse_peers_writes() {
    if (std::exchange(may_hold_peers_writes_, false)) {
        refuse_queued(Failure::no_leader, [](const Pending& write) { return !write.asked; });
    }
}

Gathering::Round WriteQueue::last_round() const {
    if (committing_.empty()) {
        return Gathering::Round::over;
    }
    return committing_.front().index <= node_.core().commit_index()
               ? Gathering::Round::about_to_be_answered
               : Gathering::Round::under_way;
}

std::int64_t WriteQueue::next_turn_ns() const {
    const raft::Core& core = node_.core();
    const bool can_propose = core.is_leader() && !core.is_transferring() &&
                             gathering_.until_ns() == INT64_MAX &&
                             (!queued_.empty() || (has_applied_ && !waiting_.empty()));
    return can_propose ? next_turn::at_once
                       : next_turn::each_tick_if(!idle() || reply_bytes() != 0);
}

// Moves writes to starting_ and their commands to payloads_. The others wait in their lines.
void WriteQueue::choose_proposals(bool disk_full) {
    has_applied_ = false;
    const bool is_paced = admission_.is_log_nearly_full();
    if (!std::exchange(has_split_lines_, is_paced) && is_paced) {
        split_lines();
    }
    std::swap(starting_, queued_);
    std::erase_if(starting_, [&](Pending& write) {
        // While nobody waits, there is no turn to wait for.
        if (waiting_.empty() && !disk_full &&
            takes_turn(write, admission_.cost_of(write.writer.owner, write.bytes()))) {
            return false;
        }
        const Line line{write.writer, write.origin, is_paced && !waits_with_puts(write.bytes())};
        waiting_.push(line, std::move(write));
        return true;
    });
    waiting_.serve([&](const Line& line, Pending& write) {
        if (disk_full) {  // also a delete, which frees nothing until a snapshot fits
            admission_.count_blocked_write();
        }
        if (disk_full && fsm::needs_room(write.bytes())) {
            finish(write, Failure::disk_full);
            return true;
        }
        const Admission::Cost cost = admission_.cost_of(write.writer.owner, write.bytes());
        if (cost.writer.is_large && !line.writer.is_large) {
            waiting_.push({cost.writer, line.origin, line.passes_puts}, std::move(write));
            return true;
        }
        if (!takes_turn(write, cost)) {
            return false;
        }
        starting_.push_back(std::move(write));
        return true;
    });
}

// A renewal that already waits must not stay behind a put that is now held, or its lock expires.
void WriteQueue::split_lines() {
    std::vector<Pending> passing;
    waiting_.erase_if([&passing](Pending& write) {
        if (waits_with_puts(write.bytes())) {
            return false;
        }
        passing.push_back(std::move(write));
        return true;
    });
    for (Pending& write : passing) {
        const Line line{write.writer, write.origin, true};
        waiting_.push(line, std::move(write));
    }
}

bool WriteQueue::takes_turn(Pending& write, const Admission::Cost& cost) {
    if (!replies_.has_room(write.origin, write.writer.owner, cost.returned_bytes) ||
        !admission_.admits(cost, write.bytes())) {
        return false;
    }
    const raft::Index index = node_.core().log().last_index() + 1 + payloads_.size();
    write.ticket = admission_.take(cost, write.bytes(), index);
    // From here on the command isn't needed again: it is proposed or refused.
    payloads_.push_back(payload_of(write));
    return true;
}

// Proposes as many writes as the core takes now and refuses the rest, which would only wait.
void WriteQueue::propose_chosen() {
    payloads_.resize(node_.core().proposable(payloads_));
    const raft::ProposeResult proposed = node_.propose(payloads_, now_ns_);
    const std::size_t taken = proposed.error == raft::ProposeError::none ? payloads_.size() : 0;
    for (std::size_t i = 0; i < starting_.size(); ++i) {
        Pending& write = starting_[i];
        if (i >= taken) {
            finish(write, Failure::overloaded);
            continue;
        }
        if (write.of_peer) {
            std::string().swap(write.of_peer->command);
        }
        write.started_ns = now_ns_;
        write.index = proposed.first_index + i;
        write.term = proposed.term;
        committing_.push_back(std::move(write));
    }
    payloads_.clear();
    starting_.clear();
}

// Copying a small command costs less than keeping its memory. A client's command stays in its
// query.
raft::Payload WriteQueue::payload_of(Pending& write) {
    constexpr std::size_t copied_bytes_max = 4096;
    if (write.bytes().size() <= copied_bytes_max) {
        return raft::Payload::copy_of(write.bytes());
    }
    return raft::Payload::taken_from(std::move(write.bytes()));
}

void WriteQueue::forward_queued() {
    has_split_lines_ = false;
    const raft::NodeId leader = node_.core().leader_id();
    // A node that is handing leadership over refuses for a while.
    if (leader == 0 || (leader == refused_by_ && now_ns_ < ask_again_ns_)) {
        return;
    }
    bool large_fits = true;
    bool small_fits = true;
    const auto is_sent = [&](std::span<Pending> batch) {
        bool& fits = batch.front().writer.is_large ? large_fits : small_fits;
        fits = fits && forwarded_.size() < limits_.forwarded_max && send_forwards(batch, leader);
        return fits;
    };
    waiting_.serve([&](const Line&, Pending& write) { return is_sent({&write, 1}); });
    std::swap(starting_, queued_);
    for (std::span<Pending> rest = starting_; !rest.empty();) {
        const std::span<Pending> batch = first_batch_of(rest);
        rest = rest.subspan(batch.size());
        if (is_sent(batch)) {
            continue;
        }
        for (Pending& write : batch) {
            const Line line{write.writer};
            waiting_.push(line, std::move(write));
        }
    }
    starting_.clear();
}

std::span<WriteQueue::Pending> WriteQueue::first_batch_of(std::span<Pending> writes) const {
    const std::size_t count_max =
        std::min(writes.size(), limits_.forwarded_max - forwarded_.size());
    std::size_t count = 0;
    for (std::size_t bytes = 0; count < count_max; ++count) {
        const Write& query = writes[count].asked->query;
        bytes += query.command.size() + query.request_id.size() + query.trace_id.size();
        if (bytes > limits_.batch_bytes_max()) {
            break;
        }
    }
    return writes.first(std::max<std::size_t>(count, 1));
}

// Moves the writes to forwarded_ if the connection takes them.
bool WriteQueue::send_forwards(std::span<Pending> writes, raft::NodeId leader) {
    if (!transport_.has_room(leader, writes.front().bytes().size())) {
        return false;
    }
    note_.Clear();
    std::uint64_t id = next_forward_id_;
    for (const Pending& write : writes) {
        v1::ForwardRequest& request = *note_.add_forward_requests();
        request.set_id(++id);
        request.set_command(write.bytes());
        request.set_request_id(write.asked->query.request_id);
        request.set_trace_id(write.asked->query.trace_id);
        const std::int64_t left_ms = (write.deadline_ns - now_ns_) / ns_per_ms;
        request.set_timeout_ms(static_cast<std::uint32_t>(std::max<std::int64_t>(left_ms, 1)));
    }
    fsm::serialize_into(note_, note_bytes_);
    if (!transport_.send_application(leader, note_bytes_)) {
        return false;
    }
    for (Pending& write : writes) {
        write.started_ns = now_ns_;
        write.ticket.count.reset();
        write.forward_id = ++next_forward_id_;
        write.leader = leader;
        write.outlived_since_ns = 0;
        forwarded_.push_back(std::move(write));
    }
    return true;
}

void WriteQueue::on_forward_reply(raft::NodeId from, v1::ForwardReply& reply, std::int64_t now_ns) {
    const auto found = std::ranges::lower_bound(forwarded_, reply.id(), {}, &Pending::forward_id);
    if (found == forwarded_.end() || found->forward_id != reply.id() || found->leader != from ||
        found->is_answered()) {
        return;
    }
    Pending& write = *found;
    if (reply.outcome() == v1::ForwardReply::APPLIED) {
        const auto output = fsm::decode_output(reply.output());
        write.commit_ns = static_cast<std::int64_t>(reply.commit_ns());
        // Without a valid output the outcome is unknown.
        finish(write, output ? Failure::none : Failure::interrupted, output ? &*output : nullptr,
               reply.entry_index());
    } else if (reply.outcome() == v1::ForwardReply::NOT_LEADER) {
        // Not applied: retry with the next leader, but not forever.
        write.held_since_ns = std::max(write.held_since_ns, now_ns - limits_.hold_ns / 2);
        admission_.requeue(write.writer, write.ticket);
        queued_.push_back(std::move(write));
        refused_by_ = from;
        ask_again_ns_ = now_ns + limits_.pause_ns;
    } else {
        finish(write, failure_of(reply.outcome()));
    }
    drop_answered_forwards();
}

void WriteQueue::drop_answered_forwards() {
    while (!forwarded_.empty() && forwarded_.front().is_answered()) {
        forwarded_.pop_front();
    }
}

// A request or its reply may be lost, so the outcome of these writes is unknown. The peer does the
// same with its writes and expects no more replies.
void WriteQueue::on_peer_disconnected(raft::NodeId peer) {
    replies_.drop(peer);
    for (Pending& write : forwarded_) {
        if (write.leader == peer) {
            finish(write, Failure::interrupted);
        }
    }
    drop_answered_forwards();
}

void WriteQueue::on_committed(const raft::Entry& entry, const fsm::Output& output) {
    has_applied_ = true;
    // Terms never decrease along a log. Once an entry of a later term is committed, uncommitted
    // entries of earlier terms never will be.
    while (!committing_.empty() &&
           (committing_.front().index <= entry.index || committing_.front().term < entry.term)) {
        Pending& write = committing_.front();
        if (write.index == entry.index && write.term == entry.term) {
            RAFT_ASSERT(write.index <= node_.core().commit_index());
            write.commit_ns = now_ns_ - write.started_ns;
            statistics_.commit.observe(write.commit_ns);
            finish(write, Failure::none, &output, entry.index);
            gathering_.on_answered(queued_.size(), now_ns_);
        } else {
            finish(write, Failure::dropped);
        }
        committing_.pop_front();
    }
}

void WriteQueue::on_installed(raft::Index index) {
    // Not only at the front: a write of an earlier term, which was never committed, can have a
    // higher index than later ones that the snapshot includes.
    std::erase_if(committing_, [&](Pending& write) {
        if (write.index > index) {
            return false;
        }
        finish(write, Failure::interrupted);
        return true;
    });
}

void WriteQueue::sweep(std::int64_t now_ns, std::int64_t leaderless_ns) {
    const bool given_up = leaderless_ns > limits_.hold_ns;
    const bool leads = node_.core().is_leader();
    refuse_queued(leads ? Failure::overloaded : Failure::no_leader, [&](const Pending& write) {
        // A leader gets to it sooner or later, but the refusal must arrive before the deadline.
        const std::int64_t patience_ns =
            leads ? (write.deadline_ns - write.held_since_ns) / 4 * 3 : 0;
        return given_up || now_ns >= write.deadline_ns ||
               now_ns - write.held_since_ns > std::max(limits_.hold_ns, patience_ns);
    });
    for (Pending& write : committing_) {
        if (now_ns >= write.deadline_ns) {
            finish(write, Failure::unknown);
        } else if (given_up) {
            finish(write, Failure::interrupted);
        }
    }
    const raft::NodeId leader = node_.core().leader_id();
    for (Pending& write : forwarded_) {
        if (leader != 0 && leader != write.leader && write.outlived_since_ns == 0) {
            write.outlived_since_ns = now_ns;
        }
        if (now_ns >= write.deadline_ns) {
            finish(write, Failure::unknown);
        } else if (write.outlived_since_ns != 0 &&
                   now_ns - write.outlived_since_ns >= limits_.outlived_ns) {
            finish(write, Failure::interrupted);
        }
    }
    // Also behind one that waits at the leader, or it would keep all others from being forwarded.
    std::erase_if(forwarded_, [](const Pending& write) { return write.is_answered(); });
}

void WriteQueue::stop() {
    refuse_queued(Failure::draining, [](const Pending&) { return true; });
    for (std::deque<Pending>* started : {&committing_, &forwarded_}) {
        for (Pending& write : *started) {
            finish(write, Failure::interrupted);
        }
        started->clear();
    }
    send_held_replies();
}

void WriteQueue::finish(Pending& write, Failure failure, const fsm::Output* output,
                        raft::Index index) {
    if (write.is_answered()) {
        return;
    }
    if (write.index == 0) {  // an entry stays in the log after a timeout
        write.ticket = {};
    }
    if (write.origin != 0) {
        ++statistics_.for_peers;
        if (on_peers_write) {
            on_peers_write({write.origin, failure, index,
                            write.started_ns == 0 ? 0 : now_ns_ - write.started_ns,
                            write.of_peer->request_id, write.of_peer->trace_id});
        }
        reply_to_peer(write, failure, output, index);
        write.origin = 0;
    } else if (write.asked) {
        if (output != nullptr && output->status == fsm::Status::frozen) {
            failure = Failure::dropped;
            write.asked->error = store_is_frozen;
        }
        // A suspension is intended, so its refusals count neither as writes nor as failures.
        const bool is_suspended = output != nullptr && output->status == fsm::Status::suspended;
        statistics_.finished[static_cast<std::size_t>(failure)] += is_suspended ? 0 : 1;
        if (failure == Failure::none && !is_suspended) {
            statistics_.served.observe(now_ns_ - write.arrived_ns);
        }
        Write::Answer& result = write.asked->answer;
        result.timing = {.started_ns = write.started_ns,
                         .commit_ns = write.commit_ns,
                         .forwarded = write.leader != 0};
        if (output != nullptr) {
            result.output = *output;
        }
        write.asked->served.index = index;
        answered_index_ = std::max(answered_index_, index);
        answer(write.asked, is_suspended ? Failure::suspended : failure);
    }
}

void WriteQueue::reply_to_peer(const Pending& write, Failure failure, const fsm::Output* output,
                               raft::Index index) {
    if (output != nullptr && limits_.is_large(output->value_bytes()) &&
        replies_.bytes() > limits_.reply_bytes_max) {
        return reply_to_peer(write, Failure::unknown, nullptr, 0);
    }
    note_.Clear();
    v1::ForwardReply& reply = *note_.add_forward_replies();
    reply.set_id(write.origin_id);
    reply.set_outcome(outcome_of(failure));
    if (output != nullptr) {
        reply.set_entry_index(index);
        reply.set_commit_ns(static_cast<std::uint64_t>(std::max<std::int64_t>(write.commit_ns, 0)));
        fsm::encode_output(*output, *reply.mutable_output());
    }
    fsm::serialize_into(note_, note_bytes_);
    replies_.add(write.origin, write.writer.owner, note_bytes_, write.deadline_ns);
}

}  // namespace cairn::server
