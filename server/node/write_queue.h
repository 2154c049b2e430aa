// Writes on their way through the log. The queue proposes all writes of a turn together, forwards
// them if another node leads, and answers each exactly once.
//
// Owned by the replica, on the Raft thread; it is told the time. Answers are reliable: a write is
// reported as not applied only if no log that can still be committed contains it. Writes that wait
// for a leader are limited in number, bytes and time; the core limits those in its log. Beyond a
// limit a write fails as overloaded. When its disk is full, the leader rejects writes that store
// something, whichever node they came through.
#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/state_machine.h"
#include "raft/base/statistics.h"
#include "raft/core/node.h"
#include "raft/core/transport.h"
#include "server/node/backend.h"
#include "server/node/gathering.h"

namespace cairn::server {

struct WriteLimits {
    std::size_t held_max = 16384;  // waiting for a leader
    // Commands that wait for a leader or were forwarded, which are kept in case of a retry. Also,
    // separately, replies that wait to be sent: beyond it, peers may only forward plain sets.
    std::size_t held_bytes_max = std::size_t{64} << 20U;
    // Small commands that were accepted together can return much more. Beyond this, a large reply
    // only says that the outcome is unknown.
    std::size_t reply_bytes_max = std::size_t{512} << 20U;
    std::size_t forwarded_max = 65536;     // at the leader, without an answer
    std::int64_t hold_ns = 1'500'000'000;  // how long a write waits for a leader
    std::int64_t pause_ns = 5'000'000;     // before a node that refused is asked again
    // Proposed and not replicated, of commands from large_bytes_min on. Small commands and replies
    // don't wait for more; they overtake large ones on the way to the leader and back, too.
    std::size_t large_bytes_max = std::size_t{1} << 20U;
    std::size_t large_bytes_min = std::size_t{64} << 10U;
    // Once a large command is committed, the next waits this long for the remaining members.
    // Otherwise one of them would fall behind, and reads on it would wait until it has caught up.
    std::int64_t straggler_ns = 50'000'000;
    // How long to wait for the answer of a leader after another one was elected.
    std::int64_t outlived_ns = 500'000'000;
};

class WriteQueue {
 public:
    // `first_forward_id` must differ between runs of the program, so that a late answer to an
    // earlier run isn't taken for one to this run.
    WriteQueue(raft::Node& node, raft::Transport& transport, WriteLimits limits,
               std::uint64_t first_forward_id)
        : node_(node), transport_(transport), limits_(limits), next_forward_id_(first_forward_id) {}

    void submit(AskedPointer<Write> asked, std::int64_t now_ns);
    // Proposes a command of the replica itself now, ahead of the queued writes. It has no answer.
    // False if the core doesn't take it.
    [[nodiscard]] bool propose_internal(std::string_view command, std::int64_t now_ns);
    void on_forward_request(raft::NodeId from, v1::ForwardRequest& request, std::int64_t now_ns);
    void on_forward_reply(raft::NodeId from, v1::ForwardReply& reply, std::int64_t now_ns);
    void on_peer_disconnected(raft::NodeId peer);

    // Whether the forwarded writes of a turn can share a message, and their replies, too.
    void allow_batches(bool is_allowed) { has_batches_ = is_allowed; }
    // Whether start_turn() would propose something.
    bool wants_turn() const;
    Gathering& gathering() { return gathering_; }

    // Proposes or forwards what is queued. With `disk_full` a leader proposes only commands that
    // need no room (fsm::needs_room).
    void start_turn(std::int64_t now_ns, bool disk_full = false);
    // At the end of each turn.
    void send_held_replies();
    // An entry was applied with this output.
    void on_committed(const raft::Entry& entry, const fsm::Output& output);
    // A snapshot replaced the state. The outcome of writes up to `index` is unknown.
    void on_installed(raft::Index index);
    // Answers writes that are past their deadline or waited too long for a leader. `leaderless_ns`
    // is how long no leader has been known; 0 while one is.
    void sweep(std::int64_t now_ns, std::int64_t leaderless_ns);
    // Answers everything: queued writes as not applied, the others as unknown.
    void fail_all();

    bool idle() const { return queued_.empty() && committing_.empty() && forwarded_.empty(); }
    std::size_t queued() const { return queued_.size(); }
    std::size_t committing() const { return committing_.size(); }
    std::size_t forwarded() const { return forwarded_.size(); }
    std::size_t held_bytes() const { return held_bytes_; }
    std::size_t reply_bytes() const { return reply_bytes_; }
    const WriteLimits& limits() const { return limits_; }

    struct Statistics {
        std::array<std::uint64_t, failure_count> finished{};  // of this node's clients, by Failure
        std::uint64_t for_peers = 0;     // finished, and forwarded to this node
        raft::DurationHistogram commit;  // from proposal to commit
    };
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
        std::string command;  // of a peer, like the next two
        std::string request_id;
        std::string trace_id;
        std::int64_t deadline_ns = 0;
        std::int64_t held_since_ns = 0;
        std::int64_t started_ns = 0;  // when it was proposed or forwarded; 0: not yet
        std::int64_t commit_ns = 0;
        std::size_t held_bytes = 0;  // its part of held_bytes_
        // Proposed.
        raft::Index index = 0;
        raft::Term term = 0;
        // Forwarded.
        std::uint64_t forward_id = 0;
        raft::NodeId leader = 0;
        std::int64_t outlived_since_ns = 0;  // when another leader was seen; 0: not yet

        bool is_answered() const { return !asked && origin == 0; }
        const std::string& bytes() const { return asked ? asked->query.command : command; }
        std::string& bytes() { return asked ? asked->query.command : command; }
    };

    struct LargeEntry {
        raft::Index index = 0;
        raft::Term term = 0;
        std::size_t bytes = 0;
        std::int64_t committed_ns = 0;  // 0: not yet
    };

    void admit(Pending write);
    void release_large_entries();
    bool is_replicating(LargeEntry& entry);
    bool is_large(std::size_t bytes) const { return bytes >= limits_.large_bytes_min; }
    bool has_room_for(const Pending& write, std::size_t large_bytes) const;
    Gathering::Round last_round() const;
    void propose_queued();
    raft::Payload payload_of(Pending& write);
    void forward_queued();
    bool fits_in_batch(std::size_t bytes) const {
        return has_batches_ && bytes <= limits_.large_bytes_min / 4;
    }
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
    WriteLimits limits_;
    std::int64_t now_ns_ = 0;  // of this turn
    std::vector<Pending> queued_;
    std::vector<Pending> starting_;  // while queued_ is proposed or forwarded; keeps its memory
    bool has_batches_ = false;
    Gathering gathering_;             // of queued_, on the leader
    std::deque<Pending> committing_;  // by term, then index
    std::deque<Pending> forwarded_;   // by forward_id
    struct HeldReply {
        std::string bytes;
        std::int64_t deadline_ns = 0;
    };
    // Replies that wait for the end of the turn or for room on the connection, in order; large ones
    // apart.
    std::map<std::pair<raft::NodeId, bool>, std::deque<HeldReply>> held_replies_;
    std::size_t reply_bytes_ = 0;  // of these
    std::size_t held_bytes_ = 0;
    std::deque<LargeEntry> large_entries_;  // being replicated; see WriteLimits::large_bytes_max
    std::size_t large_bytes_ = 0;           // of these
    raft::Index last_large_index_ = 0;      // of the one before these
    std::uint64_t next_forward_id_;
    raft::NodeId refused_by_ = 0;  // the last node that refused; not asked again before:
    std::int64_t ask_again_ns_ = 0;
    std::vector<raft::Payload> payloads_;
    raft::PayloadBlocks payload_blocks_;
    v1::PeerNote note_;
    std::string note_bytes_;
    Statistics statistics_;
};

}  // namespace cairn::server
