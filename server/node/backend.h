// The interface between a gateway and the node behind it: requests, answers, events.
//
// A Backend belongs to one gateway thread: it is called there and calls back there, whatever thread
// does the work. The gateway doesn't know Raft, and the node doesn't know HTTP.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fsm/history.h"
#include "fsm/list.h"
#include "fsm/state_machine.h"
#include "fsm/tokens.h"
#include "server/http/allowed_origins.h"

namespace cairn::server {

enum class Consistency : std::uint8_t { linearizable, lease, local };

// Why a request has no result. For a write, all but `interrupted` and `unknown` mean that it was
// not applied.
enum class Failure : std::uint8_t {
    none,
    no_leader,    // no leader is known, or it can't be reached: 503 UNAVAILABLE
    overloaded,   // a queue is full: 503 OVERLOADED
    dropped,      // a new leader's entry replaced the write in the log: 503 UNAVAILABLE
    interrupted,  // the leader was lost; the write may have been applied: 503 UNAVAILABLE
    unknown,      // the deadline passed; the write may have been applied: 504 TIMEOUT
    timeout,      // the deadline of a read passed: 504 TIMEOUT
    draining,     // the node is shutting down: 503 UNAVAILABLE
    disk_full,    // the leader has no room for the write: 507 DISK_FULL
};

inline constexpr std::size_t failure_count = 9;

struct MemberStatus {
    std::uint64_t id = 0;
    std::string raft_address;
    std::string http_address;  // empty: not known yet
    bool voter = true;
    std::uint64_t disk_id = 0;  // of its data directory; 0: not recorded yet
    // "leader", "follower", "candidate", "pre_candidate", "unreachable" or "unknown"
    std::string state;
    std::optional<std::uint64_t> match_index;  // the last index on its disk, as far as known
    std::optional<std::uint64_t> lag;          // last index of the leader minus match_index
    // The connection between the answering node and this member.
    std::optional<std::int64_t> last_contact_ms;
    std::optional<std::int64_t> rtt_ns;
    std::optional<bool> hears;    // messages from the member arrive here
    std::optional<bool> reaches;  // messages from here arrive at the member
};

struct ClusterStatus {
    std::uint64_t cluster_id = 0;
    std::uint64_t founding_id = 0;  // 0: not known yet
    std::uint64_t node = 0;         // the answering node
    std::string state;              // its Raft role
    std::uint64_t leader = 0;
    std::uint64_t term = 0;
    std::uint64_t commit_index = 0;
    std::uint64_t applied_index = 0;
    std::uint64_t last_index = 0;
    bool ready = false;  // has a leader, has caught up, can write
    std::string not_ready_reason;
    std::int64_t leader_since_utc_ns = 0;  // when this node learned of the leader; 0: none
    std::int64_t started_utc_ns = 0;
    std::uint64_t snapshot_index = 0;
    std::int64_t disk_ns = 0;  // duration of a recent log write with its sync; 0: not known
    std::vector<MemberStatus> members;
    std::vector<std::uint64_t> removed;  // ids of former members, which can't be used again
};

// Steady times of a write.
struct WriteTiming {
    std::int64_t received_ns = 0;  // when the gateway had the whole request
    std::int64_t started_ns = 0;   // when it was proposed or forwarded; 0: never
    std::int64_t commit_ns = 0;    // duration on the leader, from proposal to commit
    bool forwarded = false;
};

enum class MembershipOutcome : std::uint8_t {
    done,
    unchanged,  // the membership already was as requested
    conflict,   // not possible, or not now: 409; `error` says why
    not_found,  // there is no such member
};

// A backup that can be read piece by piece while somebody holds a pointer to this. Immutable.
struct Download {
    std::uint64_t cluster_id = 0;
    std::uint64_t index = 0;  // last log index that it includes
    std::uint64_t bytes = 0;  // of all pieces
    std::uint32_t crc = 0;    // CRC32C of all pieces
    std::uint64_t piece_count = 0;
};

class ReplyChannel;

// What all requests to the node have in common. It belongs to the node from submit() until its
// answer, which comes exactly once.
struct Request {
    virtual ~Request() = default;

    int timeout_ms = 5000;
    // Called on the gateway's thread. A gateway clears it when the client is gone.
    std::function<void()> on_done;

    Failure failure = Failure::none;
    std::string error;  // for people; only of requests about the cluster and of backups

    // For the node: where the answer goes, and the steady time when it is due.
    ReplyChannel* channel = nullptr;
    std::int64_t deadline_ns = 0;

    void accept(ReplyChannel& from, std::int64_t now_ns) {
        channel = &from;
        deadline_ns = now_ns + std::int64_t{timeout_ms} * 1'000'000;
        failure = Failure::none;
        error.clear();
    }
};

// A question or a command. Sessions reuse one for all their requests to keep its memory.
struct Operation final : Request {
    enum class Kind : std::uint8_t {
        write,
        change_tokens,  // a write, too, like a transaction
        transaction,
        get,
        list,
        history,
        read_tokens,  // answered once NodeView::tokens is up to date
        cluster_status,
        take_snapshot,
        transfer_leadership,
        add_member,
        remove_member,
        backup,      // creates one: `download`
        next_piece,  // reads `piece` of `download`
        end_wait,    // makes the node answer the long poll `ended` now; has no answer itself
        metrics,     // in `piece`
    };

    Kind kind = Kind::get;

    // write
    std::string command;              // a serialized cairn.server.v1.Command
    fsm::TokenId sender = 0;          // whose token it has; 0: none
    fsm::Version needed_version = 0;  // transaction: the cluster must have reached it
    std::string request_id;           // for the log of a node that it is forwarded to; may be empty
    std::string trace_id;

    // get, list
    std::string name;  // list: the prefix
    std::string after;
    char delimiter = 0;  // list: see fsm::ListQuery, like the next three
    std::string search;
    std::size_t limit = 0;
    std::uint64_t at_index = 0;
    bool details = false;  // also answer with the notes of values
    // `lease` becomes `linearizable` when the leader had no lease.
    Consistency consistency = Consistency::linearizable;
    std::uint64_t min_index = 0;  // wait until the node has applied this index

    // A long poll is a get that waits until the index of the value isn't known_index (0: no value).
    std::uint64_t known_index = 0;
    int wait_ms = 0;                   // 0: don't wait
    std::shared_ptr<Operation> ended;  // end_wait: answered with the `failure` of this operation

    std::uint64_t member = 0;                  // transfer_leadership, add_member, remove_member
    std::string member_address;                // add_member: host:port of its Raft
    bool stays_learner = false;                // add_member: don't make it a voter
    std::shared_ptr<const Download> download;  // backup: the answer; next_piece: of which
    std::uint64_t piece_number = 0;            // next_piece: from 0

    // The answer.
    fsm::Output output;      // write, get
    bool unchanged = false;  // get: the wait is over and the index is still known_index
    fsm::ValueNotes notes;   // get with `details`
    fsm::Page page;          // list
    std::vector<fsm::PastValue> versions;  // history: newest first
    std::uint64_t served_index = 0;        // applied index of the answering node
    std::int64_t utc_offset_ns = 0;        // UTC = log time (deadlines of values) + this
    ClusterStatus cluster;                 // cluster_status, add_member, remove_member
    std::uint64_t snapshot_index = 0;      // take_snapshot: last index that it includes
    MembershipOutcome membership = MembershipOutcome::done;
    std::string piece;  // next_piece, metrics
    WriteTiming timing;

    fsm::ListQuery list_query() const {
        return {name, after, limit, delimiter, search, at_index, details};
    }
};

// The changes of one turn, shared by all streams.
struct EventBatch {
    std::vector<fsm::Event> events;   // in history order
    std::uint64_t applied_index = 0;  // everything up to it has been published
    std::int64_t utc_offset_ns = 0;
    std::int64_t applied_ns = 0;  // steady time
    // From the history, because the gateway thread had fallen behind or a snapshot was installed.
    bool is_late = false;
    // The history no longer has all events before this batch. Open streams have to resume from
    // their cursors, which reports the gap.
    bool history_lost = false;
};

// The next part of what a stream of one name or of a prefix has to catch up with. The last part
// together with all batches that follow it is complete, without overlap.
struct StreamOpen : Request {
    std::string name;
    bool prefix = false;
    // Replay after the first `after_position` events of this entry; none: a new stream.
    std::optional<std::uint64_t> after_index;
    std::uint32_t after_position = UINT32_MAX;
    // List the current values of later names than this. None: only after a gap, from the first.
    std::optional<std::string> listed;
    std::uint64_t cluster = 0;  // the founding id of the cluster that gave out the place; 0: any
    bool is_first = false;      // the client has got nothing yet
    bool is_local = false;      // the node may be cut off from its cluster
    std::size_t items_max = SIZE_MAX;       // events, and values
    std::atomic<bool> is_cancelled{false};  // set by the gateway: nobody will read the answer

    // The answer.
    bool gap = false;                // events since that place may be missing
    std::vector<fsm::Event> replay;  // if it has items_max events, there may be more
    fsm::Page present;               // current values, if the replay is complete
    // The place is ahead of this node, which can't tell yet whether it only lags. Ask again.
    bool is_undecided = false;
    std::uint64_t founding_id = 0;  // NodeView::founding_id
    std::uint64_t applied_index = 0;
    std::int64_t utc_offset_ns = 0;
};

// The way back from the replica to one gateway. Called on the Raft thread.
class ReplyChannel {
 public:
    virtual ~ReplyChannel() = default;
    virtual void finished(std::shared_ptr<Request> request) = 0;
    virtual void published(const std::shared_ptr<const EventBatch>& batch) = 0;
    // A snapshot replaced the state as it was at entry `last`. The next events are in the history,
    // as far as it reaches.
    virtual void installed(fsm::Index last) = 0;
    // The end of a turn: delivers everything since the last one, in order, with one wake-up.
    virtual void flush() = 0;
};

// Sends the answer and empties the pointer.
template <class AnyRequest>
void answer(std::shared_ptr<AnyRequest>& request, Failure failure = Failure::none) {
    request->failure = failure;
    ReplyChannel& channel = *request->channel;
    channel.finished(std::move(request));
    request = nullptr;
}

// The cluster's access tokens, as far as this node has applied the log. Set by the Raft thread,
// read by the gateway threads.
class TokenView {
 public:
    // Null: not known yet, so nobody can be served who might need one.
    void set(fsm::SharedTokens tokens) {
        const std::lock_guard lock(mutex_);
        tokens_ = std::move(tokens);
        version_.fetch_add(1, std::memory_order_release);
    }
    fsm::SharedTokens get() const {
        const std::lock_guard lock(mutex_);
        return tokens_;
    }
    // Another one after each set().
    std::uint64_t version() const { return version_.load(std::memory_order_acquire); }

 private:
    mutable std::mutex mutex_;
    fsm::SharedTokens tokens_ = std::make_shared<const fsm::TokenTable>();
    std::atomic<std::uint64_t> version_{1};
};

// Facts about the node that any thread may read at any time.
struct NodeView {
    std::uint64_t node = 0;
    std::atomic<std::uint64_t> leader{0};
    std::atomic<std::uint64_t> applied_index{0};
    std::atomic<bool> draining{false};
    // Tells this cluster from all others, whose indexes mean something else. 0: not known yet. It
    // changes only from 0.
    std::atomic<std::uint64_t> founding_id{0};
    // For streams, see freshness.h. The time is steady.
    std::atomic<bool> is_cut_off{false};
    std::atomic<std::int64_t> current_until_ns{INT64_MAX};
    MemberAddresses http_addresses;  // of the members, as far as known
    TokenView tokens;
};

class EventListener {
 public:
    virtual ~EventListener() = default;
    virtual void on_events(const std::shared_ptr<const EventBatch>& batch) = 0;
};

class Backend {
 public:
    virtual ~Backend() = default;
    virtual void submit(std::shared_ptr<Operation> operation) = 0;
    virtual void open_stream(std::shared_ptr<StreamOpen> open) = 0;
    // From the answer to the first open_stream on, the listener gets every batch. Some are empty
    // and only advance applied_index.
    virtual void set_listener(EventListener* listener) = 0;
    virtual const NodeView& view() const = 0;
};

}  // namespace cairn::server
