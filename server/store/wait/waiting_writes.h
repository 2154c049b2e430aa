// The writes of this node's clients that wait for their names. It enqueues each at the leader, and
// sends it as an ordinary write when the leader grants that. A write that loses a race, or its
// leader, is enqueued again with the time that it has waited.
//
// Owned by the wait service, on the Raft thread. All times are steady. Each write is answered
// exactly once, and as not applied only if no attempt can still be applied. The charges of their
// clients bound the number of writes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "cairn/server/v1/peer.pb.h"
#include "fsm/create_command.h"
#include "server/store/backend.h"

namespace cairn::server {

class WaitingWrites {
 public:
    // `start` passes an attempt to the replica. For `first_id`, see WriteQueue's first_forward_id.
    WaitingWrites(std::function<void(AskedPointer<Write>)> start, std::uint64_t first_id)
        : start_(std::move(start)), first_id_(first_id) {}

    // The command is a create (fsm/create_command.h) with an idempotency key.
    void submit(AskedPointer<Write> asked, std::int64_t now_ns);
    // Ends a wait with this failure, which is Failure::dropped if the client has left. An attempt
    // that is under way still gets its result. Returns false if the request isn't here.
    bool end(const Request& request, Failure failure);
    void end_all(Failure failure);
    // Answers every write now.
    void stop();

    // The leader has lost the waiters, or is another node.
    void enqueue_all();
    void on_reply(const v1::WaitNote::Reply& reply, std::int64_t now_ns);
    // Begins and concludes attempts, and fails the waits that the leader hasn't ended in time.
    void turn(std::int64_t now_ns);

    bool has_output() const { return cancels_all_ || !cancels_.empty() || !unsent_.empty(); }
    // Moves about `bytes_max` bytes of output to the note. If that is lost, call enqueue_all().
    void take_output(v1::WaitNote& note, std::size_t bytes_max, std::int64_t now_ns);
    // The last entry that an attempt has had.
    fsm::Index attempted_index() const { return attempted_index_; }
    std::int64_t next_turn_ns() const;
    std::size_t size() const { return writes_.size(); }
    // For tests: it is 0 without writes.
    std::size_t index_entries() const {
        return ids_.size() + deadlines_.size() + granted_.size() + unsent_.size();
    }

 private:
    struct Waiting {
        AskedPointer<Write> asked;
        fsm::CreateCommand create;  // views of that command
        std::int64_t arrived_ns = 0;
        std::int64_t until_ns = 0;
        AskedPointer<Write> attempt = {};  // null while it is in the queue
        std::uint64_t key_number = 0;      // of the latest attempt
        std::uint64_t enqueue_count = 0;   // how often a leader was told of it
        bool may_be_applied = false;       // by an earlier attempt
        bool is_last_attempt = false;
        bool is_resumed = false;             // an earlier request with its key has waited
        std::int64_t waited_ns = 0;          // of this request, until its last attempt or its end
        std::optional<Failure> ending = {};  // end() came during the attempt
    };
    using Writes = std::map<std::uint64_t, Waiting>;

    void enqueue(Writes::iterator write);
    void attempt(Writes::iterator write, std::uint64_t key_number, std::int64_t now_ns);
    void conclude_attempt(Writes::iterator write);
    void end(Writes::iterator write, Failure failure);
    void fail(Writes::iterator write, Failure failure);
    void finish(Writes::iterator write, Failure failure);

    const std::function<void(AskedPointer<Write>)> start_;
    OwnRequests channel_;                          // of the attempts
    Writes writes_;                                // by id, which is the order of their submission
    std::map<const Request*, std::uint64_t> ids_;  // only for lookups
    std::set<std::pair<std::int64_t, std::uint64_t>> deadlines_;  // of those without an attempt
    // Their attempts begin in the next turn. A node that was frozen learns by then that it has lost
    // them, and its clients may have left long ago.
    std::map<std::uint64_t, std::uint64_t> granted_;  // the key numbers, by id
    std::vector<std::uint64_t> attempted_;            // their attempts have an answer
    const std::uint64_t first_id_;
    std::uint64_t last_id_ = first_id_;
    fsm::Index attempted_index_ = 0;
    // The output.
    bool cancels_all_ = false;
    std::vector<std::uint64_t> cancels_;
    std::set<std::uint64_t> unsent_;
};

}  // namespace cairn::server
