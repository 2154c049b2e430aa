// The interface between the service and the node behind it: requests, answers, events.
//
// A Backend belongs to one gateway thread: it is called there and calls back there, whatever thread
// does the work. The service doesn't know Raft, and the node doesn't know clients.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "fsm/history/history.h"
#include "fsm/state_machine.h"
#include "server/store/catalog_queries.h"
#include "server/store/etcd_queries.h"
#include "server/store/queries.h"
#include "server/store/views.h"

namespace cairn::server {

// Why a request has no answer. For a write, all but `interrupted` and `unknown` mean that it was
// not applied.
enum class Failure : std::uint8_t {
    none,
    no_leader,    // no leader is known, or it can't be reached
    overloaded,   // a queue is full
    dropped,      // a new leader's entry replaced the write in the log, or see Request::error
    interrupted,  // the leader was lost; the write may have been applied
    unknown,      // the deadline passed; the write may have been applied
    timeout,      // the deadline of a read passed
    draining,     // the node is shutting down
    disk_full,    // the leader has no room for the write
    // For these, Request::error says more.
    unsupported,  // not all members run a version of Cairn that has this
    conflict,     // this change of the membership isn't possible, or not now
    not_member,
    disk_error,
    too_old,    // the history doesn't have that moment
    invalid,    // the request can't use that moment
    suspended,  // the store serves no clients (fsm/stores/suspension.h)
    stuck,      // a bad disk keeps this node behind, and another node is ready
};

// Of those that a write can have in the log's queue, and that other nodes can report.
inline constexpr std::size_t failure_count = 9;

// The Request::error of Failure::dropped in a frozen store (fsm/stores/freeze.h).
inline constexpr std::string_view store_is_frozen =
    "The store is being replaced, deleted or changed; retry in a moment.";

// Returns the Request::error of Failure::stuck. `disk_fault` is a sentence, or empty if not known.
inline std::string stuck_text(std::string_view disk_fault) {
    return std::string(disk_fault.empty() ? "The disk is full or failing." : disk_fault) +
           " This node has fallen behind; use another node.";
}

// The state of the node that an answer is from.
struct Served {
    fsm::Index index = 0;            // its applied index, or that of the write; 0: not known
    std::int64_t utc_offset_ns = 0;  // reads: UTC = log time (deadlines of values) + this
    // Reads: what it got, which isn't always what it asked for. Also set after a failure.
    Consistency consistency = Consistency::linearizable;
    fsm::Index revision = 0;  // reads: fsm::StateMachine::revision()
    // Reads with details or of the past, and new tokens: the cluster's clock, in UTC. 0 without a
    // leader.
    std::int64_t now_utc_ns = 0;
    std::optional<fsm::Index> other_index = {};  // lists of the past: FoundMoment::other_index
};

class ReplyChannel;

// What all requests to the node have in common. It belongs to the node from submit() until its
// answer, which comes exactly once.
struct Request {
    virtual ~Request() = default;
    // The size of the names and values in its answer. SIZE_MAX: it must stay in order with events.
    virtual std::size_t answer_bytes() const = 0;
    // The memory of its answer, without the values that it shares with the state.
    virtual std::size_t copied_bytes() const = 0;
    virtual void clear_answer() = 0;

    fsm::StoreId store = fsm::default_store_id;
    UserId user = 0;
    // Set if the store doesn't know the client, which administers the cluster: its token, or 0 in
    // a cluster without tokens.
    std::optional<fsm::TokenId> administrator;
    int timeout_ms = 5000;
    // Called on the gateway's thread, which clears it when nobody waits any more.
    std::function<void()> on_done;
    std::atomic<bool> is_abandoned = false;  // the gateway sets it when the client is gone

    Failure failure = Failure::none;
    std::string error;  // for people
    Served served;
    // The node carried it out, but its user has too many large answers already: it has none.
    bool is_dropped = false;
    std::shared_ptr<void> memory;  // keeps copied_bytes() counted

    // For StoreWindows: the steady time at which it passed one, and NeighborRate::record().
    std::int64_t started_ns = 0;
    bool is_write = false;
    float neighbors_per_s = 0;

    // For the node: where the answer goes, and the steady time when it is due.
    ReplyChannel* channel = nullptr;
    std::int64_t deadline_ns = 0;

    void accept(ReplyChannel& from, std::int64_t now_ns) {
        channel = &from;
        deadline_ns = now_ns + std::int64_t{timeout_ms} * 1'000'000;
    }
};

std::size_t value_bytes(const Write::Answer& answer);
std::size_t value_bytes(const Get::Answer& answer);
std::size_t value_bytes(const List::Answer& answer);
std::size_t value_bytes(const ListVersions::Answer& answer);
std::size_t value_bytes(const fsm::TxnReading& reading);
std::size_t value_bytes(const GetLease::Answer& answer);
std::size_t value_bytes(const ListChanges::Answer& answer);
std::size_t value_bytes(const ReadHistory::Answer& answer);
inline std::size_t copied_bytes_of(const Get::Answer& answer) {
    return answer.copied_bytes;
}
std::size_t copied_bytes_of(const ListChanges::Answer& answer);
std::size_t copied_bytes_of(const fsm::TxnReading& reading);
std::size_t copied_bytes_of(const GetLease::Answer& answer);
std::size_t copied_bytes_of(const Write::Answer& answer);
std::size_t copied_bytes_of(const fsm::Page& page);

// One query on its way to the node and back. The node doesn't change the query, but may take the
// command of a Write.
template <class Query>
struct Asked final : Request {
    explicit Asked(const Query& asked) : query(asked) {}
    explicit Asked(Query&& asked) : query(std::move(asked)) {}

    std::size_t answer_bytes() const override {
        if constexpr (requires { value_bytes(answer); }) {
            return value_bytes(answer);
        } else {
            return 0;
        }
    }

    std::size_t copied_bytes() const override {
        if constexpr (requires { copied_bytes_of(answer); }) {
            return copied_bytes_of(answer);
        } else {
            return 0;
        }
    }
    void clear_answer() override { answer = {}; }

    Query query;
    typename Query::Answer answer{};
};

template <class Query>
using AskedPointer = std::shared_ptr<Asked<Query>>;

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
    fsm::StoreId store = fsm::default_store_id;
};

// The next part of what a stream of one name or of a prefix has to catch up with. The last part
// together with all batches that follow it is complete, without overlap.
struct StreamOpen final : Request {
    std::size_t answer_bytes() const override { return SIZE_MAX; }
    std::size_t copied_bytes() const override;
    // Leaves a valid part without events, so that the stream asks again. Keeps disk_bytes.
    void clear_answer() override;

    std::string name;
    bool prefix = false;
    std::shared_ptr<const fsm::NameBounds> bounds;  // see StreamRequest
    std::optional<fsm::Cursor> after;  // replay the events after it; none: a new stream
    // List the current values of later names than this. None: only after a gap, from the first.
    std::optional<std::string> listed;
    std::uint64_t cluster = 0;  // the founding id of the cluster that gave out the place; 0: any
    bool is_first = false;      // the client has got nothing yet
    bool is_local = false;      // the node may be cut off from its cluster
    std::size_t items_max = SIZE_MAX;       // events, and values
    std::size_t bytes_max = SIZE_MAX;       // of events from the disk, about
    std::size_t reserved_bytes = 0;         // what the stream has charged for the answer
    bool is_watch = false;                  // then expiry times are those of the present
    bool needs_ended_values = true;         // see StreamRequest
    std::atomic<bool> is_cancelled{false};  // set by the gateway: nobody will read the answer

    // The answer.
    bool gap = false;                // events since that place may be missing
    std::vector<fsm::Event> replay;  // if it has items_max events, there may be more
    // The replay has looked no further, because that takes too long. There may be more.
    std::optional<fsm::Cursor> replayed_to;
    // The memory of the events that were read from the disk. One event can be far above bytes_max.
    std::size_t disk_bytes = 0;
    fsm::Page present;  // current values, if the replay is complete
    // The place is ahead of this node, which can't tell yet whether it only lags. Ask again.
    bool is_undecided = false;
    std::uint64_t founding_id = 0;  // NodeView::founding_id
    std::uint64_t applied_index = 0;
    std::int64_t utc_offset_ns = 0;
};

// Makes the node answer a long poll or a waiting write now, with this failure. Has no answer
// itself.
struct EndWait {
    std::shared_ptr<Request> request;
    Failure failure = Failure::none;
};

// The gateway has no more streams of this store, and needs no more batches. Has no answer.
struct EndStreams {
    fsm::StoreId store = fsm::default_store_id;
};

using AnyRequest = std::variant<
    AskedPointer<Write>, AskedPointer<Get>, AskedPointer<List>, AskedPointer<ListVersions>,
    AskedPointer<GetUsage>, AskedPointer<ConfirmTokens>, AskedPointer<GetStatus>,
    AskedPointer<GetMetrics>, AskedPointer<TransferLeadership>, AskedPointer<ChangeMember>,
    AskedPointer<FinishUpgrade>, AskedPointer<TakeSnapshot>, AskedPointer<CreateBackup>,
    AskedPointer<ReadPiece>, AskedPointer<ReadRanges>, AskedPointer<GetLease>,
    AskedPointer<ListLeases>, AskedPointer<ListChanges>, AskedPointer<ReadHistory>,
    AskedPointer<ListStores>, AskedPointer<GetStore>, AskedPointer<CreateStore>,
    AskedPointer<ChangeStore>, AskedPointer<UploadPiece>, AskedPointer<ListWaiters>,
    AskedPointer<GetOutcome>, std::shared_ptr<StreamOpen>, EndWait, EndStreams>;

// Returns the request if it reads or writes a store's values, and neither waits for a change nor
// opens a stream. Otherwise returns null.
Request* data_access_of(const AnyRequest& request);

// The way back from the replica to one gateway. Called on the Raft thread.
class ReplyChannel {
 public:
    virtual ~ReplyChannel() = default;
    virtual void finished(std::shared_ptr<Request> request) = 0;
    virtual void published(const std::shared_ptr<const EventBatch>& batch) = 0;
    // A snapshot replaced the state as it was at entry `last`. The next events are in the history,
    // as far as it reaches.
    virtual void installed(fsm::StoreId store, fsm::Index last) = 0;
    // The end of a turn: delivers everything since the last one, in order, with one wake-up.
    virtual void flush() = 0;
};

// For requests that the node makes itself. Their `on_done`, if any, is called in the middle of a
// store's turn.
class OwnRequests final : public ReplyChannel {
 public:
    static bool is_answered(const Request& request) { return request.channel == nullptr; }

    void finished(std::shared_ptr<Request> request) override {
        request->channel = nullptr;
        if (request->on_done) {
            request->on_done();
        }
    }
    void published(const std::shared_ptr<const EventBatch>& /*batch*/) override {}
    void installed(fsm::StoreId /*store*/, fsm::Index /*last*/) override {}
    void flush() override {}
};

// Sends the answer and empties the pointer.
template <class SomeRequest>
void answer(std::shared_ptr<SomeRequest>& request, Failure failure = Failure::none) {
    request->failure = failure;
    ReplyChannel& channel = *request->channel;
    channel.finished(std::move(request));
    request = nullptr;
}

class EventListener {
 public:
    virtual ~EventListener() = default;
    virtual void on_events(const std::shared_ptr<const EventBatch>& batch) = 0;
};

class Backend {
 public:
    virtual ~Backend() = default;
    virtual void submit(AnyRequest request) = 0;
    // From the answer to the first StreamOpen on, the listener gets every batch of the store. Some
    // are empty and only advance applied_index. Null ends that.
    virtual void set_listener(fsm::StoreId store, EventListener* listener) = 0;
    virtual const NodeView& view() const = 0;
};

}  // namespace cairn::server
