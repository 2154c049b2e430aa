// Everything that clients read: values, lists, long polls and streams.
//
// Owned by the replica, on the Raft thread; it is told the time. A long poll is read once like any
// other read. If the client knows that value already, it waits for an event of this name and costs
// nothing until then; it returns the latest value, not each one in between.
//
// An index from a client that is ahead of this node is in doubt: the node may lag, or the index may
// be of another cluster. The next linearizable read decides.
//
// While the state is dropped for a snapshot, all reads wait, and nothing changes for long polls.
#pragma once

#include <array>
#include <concepts>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/multi_index/hashed_index.hpp>
#include <boost/multi_index/identity.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index_container.hpp>

#include "server/base/clock.h"
#include "server/store/backend.h"
#include "server/store/history/history_reads.h"
#include "server/store/node_state.h"
#include "server/store/read/etcd_reads.h"
#include "server/store/read/event_publisher.h"
#include "server/store/read/freshness.h"
#include "server/store/read/read_progress.h"
#include "server/store/read/read_queue.h"
#include "server/store/read/transaction_reads.h"
#include "server/store/store_state.h"

namespace cairn::server {

class ReadService {
 public:
    // For the reads that the replica answers itself, once they are confirmed or have failed.
    // Request::served is set.
    struct Confirmed {
        std::function<void(AskedPointer<GetStatus>, Failure)> status;
        std::function<void(AskedPointer<CreateBackup>)> backup;  // only once it is confirmed
        std::function<void()> on_tokens;                         // the state has the current tokens
    };

    ReadService(raft::Node& node, const StoreState& state, StateLender& lender,
                HistoryReads& history, StoreView& view, Clock& clock, const ReadLimits& limits,
                Confirmed confirmed, std::function<void()> request_turn,
                const NodePermits& permits = {});

    void submit(AskedPointer<Get> get);
    void submit(AskedPointer<List> list);
    void submit(AskedPointer<ReadHistory> read);
    // `answered_index` is that of the latest write that this node has answered.
    void submit(const AskedPointer<ReadRanges>& ranges, fsm::Index answered_index);
    void submit(const AskedPointer<GetStatus>& status);
    void submit(std::shared_ptr<StreamOpen> open);
    // The other kinds of ReadRequest. Those without ReadOptions are linearizable, such as a Write
    // with only_reads.
    template <class Query>
        requires std::constructible_from<ReadRequest, AskedPointer<Query>>
    void submit(const AskedPointer<Query>& asked) {
        if constexpr (requires { asked->query.read; }) {
            queue(read_of(asked, raised_if_catching_up(asked->query.read)));
        } else {
            queue(read_of(asked, {}));
        }
    }
    // The gateway wants the answer of a long poll now. It may already be on its way.
    void end_wait(const EndWait& end);
    void end_streams(ReplyChannel& channel) { publisher_.remove(channel); }

    // Waiting writes must learn that the node is cut off, as long polls do.
    void set_has_waiters(bool has_waiters) { has_waiters_ = has_waiters; }
    void start_turn(std::int64_t steady_ns);
    Gathering& gathering() { return queue_.gathering(); }
    void on_read(const raft::ReadState& read);
    void on_leader_commit(raft::Index index) { leader_commit_ = std::max(leader_commit_, index); }
    // The state has all that was committed at `at_ns`, which saves a probe. The times are steady.
    void on_confirmed(std::int64_t at_ns, std::int64_t now_ns);
    // Publishes the events of the entries that were applied, and moves them to the result, which
    // is null if there are none.
    std::shared_ptr<const std::vector<fsm::Event>> publish(std::vector<fsm::Event>& events,
                                                           std::int64_t now_ns);
    // A snapshot replaced the state as it was at entry `last`.
    void on_installed(const fsm::StateMachine& data, fsm::Index last);
    void serve(std::int64_t now_ns);
    // While the state is lent; see ReadQueue::take_without_values().
    void serve_without_values(raft::Index same_tokens_index);
    void sweep(std::int64_t now_ns, std::int64_t leaderless_ns, const NodeState& host);
    void stop();

    struct Statistics {
        std::array<std::uint64_t, 3> served{};  // by Consistency
        std::uint64_t failed = 0;
    };
    const Statistics& statistics() const { return statistics_; }
    std::size_t waiting() const { return queue_.waiting(); }
    std::size_t long_poll_count() const { return polls_.size(); }
    // Whether reads that need the leader's entries fail with Failure::stuck.
    bool is_refusing() const { return progress_.is_stuck(); }
    // Returns how many entries are known to be committed, and aren't applied yet.
    std::uint64_t lag_entries() const;
    std::int64_t next_turn_ns() const;
    // A quiescent store needs no probes, because the heartbeats confirm it.
    std::int64_t next_probe_ns() const { return is_probed() ? probe_at_ns_ : INT64_MAX; }
    const ReadLimits& limits() const { return limits_; }
    std::int64_t now_utc_ns() const;

 private:
    using Poll = AskedPointer<Get>;
    struct Name {
        using result_type = std::pair<bool, std::string_view>;  // prefixes come last
        result_type operator()(const Poll& poll) const {
            return {poll->query.is_prefix, poll->query.name};
        }
    };
    struct Deadline {
        using result_type = std::int64_t;
        std::int64_t operator()(const Poll& poll) const { return poll->deadline_ns; }
    };
    using LongPolls = boost::multi_index_container<
        Poll, boost::multi_index::indexed_by<
                  boost::multi_index::ordered_non_unique<Name>,
                  boost::multi_index::ordered_non_unique<Deadline>,
                  boost::multi_index::hashed_unique<boost::multi_index::identity<Poll>>>>;
    enum Index : std::uint8_t { by_name, by_deadline, by_poll };

    template <class Query>
    static Read read_of(AskedPointer<Query> asked, const ReadOptions& options) {
        asked->served.consistency = options.consistency;
        return {.request = std::move(asked),
                .needed_index = options.min_index,
                .linearizable = options.consistency != Consistency::local,
                .lease = options.consistency == Consistency::lease};
    }
    // What a read of the current state needs on this node, now.
    ReadOptions raised_if_catching_up(ReadOptions options) const;
    bool is_in_doubt(const Read& read, fsm::Index given, fsm::Index min_index) const;
    void queue(Read read);
    // For a Get or a List with `at`.
    template <class Query>
    void queue_past(AskedPointer<Query> asked);
    // Until the read's own deadline at the latest; then it is passed to give_up_doubt().
    void queue_in_doubt(Read read, std::int64_t from_ns, std::int64_t until_ns);
    void give_up_doubt(Read& read);
    void queue_for_next_turn(Read read);
    bool is_probed() const;
    bool is_current() const { return now_ns_ < freshness_.current_until_ns(); }
    void show_freshness();
    void sweep_stuck(std::int64_t now_ns, const NodeState& host);
    void sweep_polls();
    void serve(const fsm::StateMachine& data, Read& read);
    void serve(const fsm::StateMachine& data, Probe probe);
    void serve_get(const fsm::StateMachine& data, AskedPointer<Get>& get, Read& read);
    void serve(const fsm::StateMachine& data, AskedPointer<List>& list);
    void serve(const fsm::StateMachine& data, AskedPointer<ListVersions>& list);
    void serve(const fsm::StateMachine& data, AskedPointer<GetUsage>& usage);
    void serve(const fsm::StateMachine& data, AskedPointer<GetOutcome>& get);
    void serve(const fsm::StateMachine& data, AskedPointer<ListChanges>& list);
    void serve(const fsm::StateMachine& data, AskedPointer<ReadHistory>& asked);
    void serve(const fsm::StateMachine& data, AskedPointer<Write>& transaction);
    void serve(const fsm::StateMachine& data, AskedPointer<ReadRanges>& ranges);
    void serve(const fsm::StateMachine& data, AskedPointer<GetLease>& get);
    void serve(const fsm::StateMachine& data, AskedPointer<ListLeases>& list);
    void serve(const fsm::StateMachine& data, std::shared_ptr<StreamOpen>& open);
    void serve(const fsm::StateMachine& data, AskedPointer<CreateBackup>& backup);
    // The other reads only wait for their confirmation.
    template <class Query>
    void serve(const fsm::StateMachine& data, AskedPointer<Query>& asked);
    void note_served(Request& request, bool has_lease) const;
    void fail(Read& read, Failure failure);
    template <class SomeRequest>
    void finish(std::shared_ptr<SomeRequest>& request, Failure failure);
    void finish(AskedPointer<ConfirmTokens>& confirm, Failure failure);
    void finish(AskedPointer<GetStatus>& status, Failure failure);
    bool look_up(const fsm::StateMachine& data, Asked<Get>& get) const;
    bool may_have_changed(const fsm::StateMachine& data, const Get& folder);
    void answer_folders_of(const fsm::StateMachine& data, const fsm::Event& event);
    void answer_changed(const fsm::StateMachine& data, const std::vector<fsm::Event>& events);
    void answer_changed(const fsm::StateMachine& data, LongPolls::iterator first,
                        LongPolls::iterator last);
    void end_poll(Poll poll, Failure failure);

    raft::Node& node_;
    const StoreState& state_;
    HistoryReads& history_;
    StoreView& view_;
    Clock& clock_;
    const ReadLimits limits_;
    Confirmed confirmed_;
    std::function<void()> request_turn_;
    ReadQueue queue_;
    EtcdReads etcd_;
    TransactionReads transactions_;
    Freshness freshness_;
    ReadProgress progress_;
    raft::Index leader_commit_ = 0;  // the highest that a leader has reported
    std::int64_t probe_at_ns_ = 0;
    std::int64_t doubts_until_ns_ = 0;  // no read is in doubt after it
    bool has_cut_polls_ = false;        // since the node was cut off
    bool has_waiters_ = false;
    LongPolls polls_;
    EventPublisher publisher_{view_.id};
    std::vector<Read> ready_;
    std::int64_t now_ns_ = 0;
    std::size_t looked_at_ = 0;  // values and events, in this turn
    // The node joined with an empty disk and hasn't caught up yet: nobody must see its state.
    bool is_catching_up_;
    // What the log was known to have committed at the start. Local reads wait for it.
    const fsm::Index recovered_index_;
    Statistics statistics_;
};

GetUsage::Answer usage_of(const StoreState& state);

}  // namespace cairn::server
