// Writes on their way through the log. The queue proposes all writes of a turn together, forwards
// them if another node leads, and answers each exactly once.
//
// Owned by the replica, on the Raft thread; it is told the time. Answers are reliable: a write is
// reported as not applied only if no log that can still be committed contains it. Writes that wait
// for a leader or for their turn are limited in number, bytes and time. Beyond a limit, the writes
// of the user that holds the most fail as overloaded. When its disk is full, the leader rejects
// writes that store something, whichever node they came through.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "raft/base/statistics.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/budget/fair_queue.h"
#include "server/store/backend.h"
#include "server/store/gathering.h"
#include "server/store/next_turn.h"
#include "server/store/store_state.h"
#include "server/store/write/admission.h"
#include "server/store/write/held_replies.h"
#include "server/store/write/write_limits.h"

namespace cairn::server {

class WriteQueue {
 public:
    // `first_forward_id` must differ between runs of the program, so that a late answer to an
    // earlier run isn't taken for one to this run.
    WriteQueue(raft::Node& node, raft::Transport& transport, const StoreState& state,
               Admission& admission, const WriteQueueLimits& limits,
               std::uint64_t first_forward_id);

    void submit(AskedPointer<Write> asked, std::int64_t now_ns);
    // Proposes a command of the replica itself now, ahead of the queued writes. It has no answer.
    // False if the core doesn't take it.
    [[nodiscard]] bool propose_internal(std::string_view command, std::int64_t now_ns);
    // Passes the note's forwarded writes and replies to the next two functions.
    void on_note(raft::NodeId from, v1::PeerNote& note, std::int64_t now_ns);
    void on_forward_request(raft::NodeId from, v1::ForwardRequest& request, std::int64_t now_ns);
    void on_forward_reply(raft::NodeId from, v1::ForwardReply& reply, std::int64_t now_ns);
    void on_peer_disconnected(raft::NodeId peer);

    std::int64_t next_turn_ns() const;
    Gathering& gathering() { return gathering_; }

    // Proposes or forwards what is queued. With `disk_full` a leader proposes only commands that
    // need no room (fsm::needs_room).
    void start_turn(std::int64_t now_ns, bool disk_full = false);
    // At the end of each turn.
    void send_held_replies() { replies_.send(now_ns_); }
    // False if on_committed() would ignore any output, as on a follower.
    bool awaits_outputs() const { return !committing_.empty(); }
    // An entry was applied with this output.
    void on_committed(const raft::Entry& entry, const fsm::Output& output);
    // A snapshot replaced the state. The outcome of writes up to `index` is unknown.
    void on_installed(raft::Index index);
    // Answers writes that are past their deadline or waited too long for a leader. `leaderless_ns`
    // is how long no leader has been known; 0 while one is.
    void sweep(std::int64_t now_ns, std::int64_t leaderless_ns);
    // Answers everything: queued writes as not applied, the others as unknown.
    void stop();

    bool idle() const { return queued() == 0 && committing_.empty() && forwarded_.empty(); }
    std::size_t queued() const { return queued_.size() + waiting_.size(); }
    std::size_t committing() const { return committing_.size(); }
    std::size_t forwarded() const { return forwarded_.size(); }
    std::size_t held_bytes() const { return admission_.queued_bytes(); }
    // The memory of the writes and replies that wait, estimated.
    std::size_t memory_bytes() const {
        return held_bytes() + reply_bytes() + admission_.extra_bytes() +
               WriteQueueLimits::held_overhead_bytes * admission_.queued_count();
    }
    std::size_t reply_bytes() const { return replies_.bytes(); }
    const WriteQueueLimits& limits() const { return limits_; }
    // For tests.
    const Admission& admission() const { return admission_; }
    const HeldReplies& replies() const { return replies_; }

    struct Statistics {
        std::array<std::uint64_t, failure_count> finished{};  // of this node's clients, by Failure
        std::uint64_t for_peers = 0;     // finished, and forwarded to this node
        raft::DurationHistogram commit;  // from proposal to commit
        raft::DurationHistogram served;  // from arrival to success, for this node's clients
    };
    // Of the latest write whose client has got its result here. A follower may not have it yet.
    raft::Index answered_index() const { return answered_index_; }
    const Statistics& statistics() const { return statistics_; }

    // A write that another node forwarded and that was answered. The texts are unchecked input.
    struct Answered {
        raft::NodeId origin = 0;
        Failure failure = Failure::none;
        raft::Index index = 0;
        std::int64_t duration_ns = 0;  // since the proposal; 0: it wasn't proposed
        std::string_view request_id;
        std::string_view trace_id;
    };
    std::function<void(const Answered&)> on_peers_write;  // optional, for the access log

 private:
    struct Pending {
        AskedPointer<Write> asked;  // of this node's client; null once answered
        raft::NodeId origin = 0;    // or the peer that forwarded it; 0 once answered
        std::uint64_t origin_id = 0;
        std::unique_ptr<Write> of_peer;  // instead of the query in `asked`
        std::int64_t deadline_ns = 0;
        std::int64_t arrived_ns = 0;  // only for this node's clients
        std::int64_t held_since_ns = 0;
        std::int64_t started_ns = 0;  // when it was proposed or forwarded; 0: not yet
        std::int64_t commit_ns = 0;
        Writer writer;  // by the size of its command
        Admission::Ticket ticket;
        // Proposed.
        raft::Index index = 0;
        raft::Term term = 0;
        // Forwarded.
        std::uint64_t forward_id = 0;
        raft::NodeId leader = 0;
        std::int64_t outlived_since_ns = 0;  // when another leader was seen; 0: not yet

        bool is_answered() const { return !asked && origin == 0; }
        std::string& bytes() const { return (asked ? asked->query : *of_peer).command; }
    };

    // Writes that wait for the same thing. Those of a peer may wait for room for their replies.
    struct Line {
        Writer writer;
        raft::NodeId origin = 0;
        // For renewals and deletes while the log is nearly full. At other times they share the
        // line of the puts, so that a client's small writes don't change places for no gain.
        bool passes_puts = false;
        friend auto operator<=>(const Line&, const Line&) = default;
    };

    void admit(Pending write);
    fsm::TokenId owner_of(std::string_view command);
    Gathering::Round last_round() const;
    void choose_proposals(bool disk_full);
    void split_lines();
    bool takes_turn(Pending& write, const Admission::Cost& cost);
    void propose_chosen();
    raft::Payload payload_of(Pending& write);
    void forward_queued();
    std::span<Pending> first_batch_of(std::span<Pending> writes) const;
    bool send_forwards(std::span<Pending> writes, raft::NodeId leader);
    // Answers the queued writes that `is_hopeless` selects as not applied.
    template <class Predicate>
    void refuse_queued(Failure failure, Predicate is_hopeless);
    void refuse_peers_writes();
    void drop_answered_forwards();
    void finish(Pending& write, Failure failure, const fsm::Output* output = nullptr,
                raft::Index index = 0);
    void reply_to_peer(const Pending& write, Failure failure, const fsm::Output* output,
                       raft::Index index);

    raft::Node& node_;
    raft::Transport& transport_;
    const StoreState& state_;
    const WriteQueueLimits limits_;
    Admission& admission_;
    HeldReplies replies_;
    std::pair<fsm::TokenId, fsm::TokenId> last_owner_;  // saves a lookup for the same sender
    std::int64_t now_ns_ = 0;                           // of this turn
    std::vector<Pending> queued_;                       // since the last proposal
    FairQueue<Line, Pending> waiting_;  // for their turn, or for room on the way to the leader
    bool has_split_lines_ = false;      // all writes in waiting_ that may pass the puts can do so
    bool may_hold_peers_writes_ = false;
    bool has_applied_ = false;        // since waiting_ was last served
    std::vector<Pending> starting_;   // while queued_ is proposed or forwarded; keeps its memory
    Gathering gathering_;             // of queued_, on the leader
    std::deque<Pending> committing_;  // by term, then index
    std::deque<Pending> forwarded_;   // by forward_id
    std::uint64_t next_forward_id_;
    raft::NodeId refused_by_ = 0;  // the last node that refused; not asked again before:
    std::int64_t ask_again_ns_ = 0;
    std::vector<raft::Payload> payloads_;
    v1::PeerNote note_;
    std::string note_bytes_;
    raft::Index answered_index_ = 0;
    Statistics statistics_;
};

}  // namespace cairn::server
