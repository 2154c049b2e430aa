// Reads that wait until they can be served. Linearizable reads share ReadIndex rounds, or use the
// leader's lease if they may and it holds. Then each waits until the state machine has applied the
// index that it needs.
//
// Owned by the replica, on the Raft thread; it is told the time. A read that a leader refused is
// retried until its deadline. The number of waiting reads is limited.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <variant>
#include <vector>

#include "raft/core/node.h"
#include "server/store/backend.h"
#include "server/store/gathering.h"

namespace cairn::server {

struct ReadLimits {
    std::size_t waiting_max = 65536;
    // At the same time; later reads share the next one. Beyond the first two, they begin at least
    // round_gap_ns apart, so only a slow network has more.
    std::size_t rounds_max = 32;
    std::int64_t round_gap_ns = 200'000;
    std::int64_t hold_ns = 1'500'000'000;    // how long a read waits for a leader
    std::int64_t pause_ns = 5'000'000;       // before a leader that refused is asked again
    std::size_t long_polls_max = 10'000;     // waiting for a change
    std::size_t range_bytes_max = SIZE_MAX;  // see etcd_reads.h
};

// A read that nobody waits for, see freshness.h.
struct Probe {};

using ReadRequest =
    std::variant<Probe, AskedPointer<Get>, AskedPointer<List>, AskedPointer<ListVersions>,
                 AskedPointer<GetUsage>, AskedPointer<Write>, AskedPointer<ConfirmTokens>,
                 AskedPointer<GetStatus>, AskedPointer<CreateBackup>, AskedPointer<ReadRanges>,
                 AskedPointer<GetLease>, AskedPointer<ListLeases>, AskedPointer<ListChanges>,
                 AskedPointer<ReadHistory>, AskedPointer<GetOutcome>, std::shared_ptr<StreamOpen>>;

struct Read {
    ReadRequest request;
    std::int64_t deadline_ns = 0;
    raft::Index needed_index = 0;
    bool linearizable = true;
    bool lease = false;              // use the lease; false afterwards if there was none
    std::int64_t wait_until_ns = 0;  // of a long poll; 0: don't wait for a change
    std::int64_t asked_ns = 0;       // not after its arrival
    std::uint64_t number = 0;        // in the order of arrival
    // needed_index may be one that this cluster never gave out. From this time on, the read is also
    // ready once a later linearizable read has been.
    std::optional<std::int64_t> doubt_from_ns;
};

class ReadQueue {
 public:
    ReadQueue(raft::Node& node, ReadLimits limits) : node_(node), limits_(limits) {}

    // False if too many reads wait.
    bool submit(Read read);
    // Starts a round for the queued reads, if one may begin. `steady_ns` must be read after the
    // last submit(): a lease is valid only for earlier reads.
    void start_turn(std::int64_t steady_ns);
    // Whether start_turn() held reads back whose round may begin in the next turn.
    bool wants_turn() const { return is_held_back_ && has_room_for_round(); }
    Gathering& gathering() { return gathering_; }
    void on_read(const raft::ReadState& state);
    // Moves the reads that need at most `applied_index`, or whose doubt is settled, to `ready`, up
    // to `count_max` of them.
    void take_ready(raft::Index applied_index, std::size_t count_max, std::vector<Read>& ready);
    // Moves the requests for the status, and those only for the tokens, to `ready` without waiting
    // for entries that don't concern them. The tokens stay the same up to `same_tokens_index`.
    void take_without_values(raft::Index same_tokens_index, std::vector<Read>& ready);
    // Moves the reads past their deadline to `expired`, and those that waited too long for a
    // leader. None has been known for `leaderless_ns`.
    void take_expired(std::int64_t now_ns, std::int64_t leaderless_ns, std::vector<Read>& expired);
    // Moves the linearizable reads to `stuck`, and the others that wait for entries after
    // `commit_index` and aren't in doubt. Probes stay, because they show when reads work again.
    void take_stuck(raft::Index commit_index, std::vector<Read>& stuck);
    // The read of this request, or null. Takes linear time.
    Read* find(const AskedPointer<Get>& get);

    // Takes linear time.
    bool has_linearizable() const;
    bool idle() const { return count_ == 0; }
    std::size_t waiting() const { return count_; }

 private:
    struct Round {
        raft::ReadId read_id = 0;
        raft::NodeId leader = 0;
        std::int64_t began_ns = 0;
        std::vector<Read> reads;
    };
    bool has_room_for_round() const;
    void grant_leases(std::int64_t steady_ns);
    std::vector<std::vector<Read>*> lists();

    raft::Node& node_;
    ReadLimits limits_;
    std::size_t count_ = 0;
    std::uint64_t last_number_ = 0;
    std::uint64_t confirmed_number_ = 0;  // of the newest linearizable read that was ready
    std::vector<Read> leasing_;           // since the last turn
    std::vector<Read> queued_;            // for the next round
    Gathering gathering_;                 // of queued_
    std::deque<Round> rounds_;
    std::vector<Read> applying_;
    std::int64_t now_ns_ = 0;      // of this turn
    raft::NodeId refused_by_ = 0;  // the leader that refused last; not asked again before:
    std::int64_t ask_again_ns_ = 0;
    bool is_held_back_ = false;  // queued_, by rounds_
};

}  // namespace cairn::server
