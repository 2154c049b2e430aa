// What one store has agreed on, as the observer saw it: the one log of committed entries, applied
// to a state machine of its own, with every value that every name ever had, every event and every
// output. What nodes and clients see is held against it.
//
// Models that share no code with the state machine (value_model.h and etcd_model.h in
// tests/support) must agree with each output and event. So the log is an order in which all answers
// are right, also over several names. Clients check that it fits the times of requests and answers:
// that makes it linearizable.
#pragma once

#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/history/history.h"
#include "fsm/state_machine.h"
#include "raft/core/configuration.h"
#include "raft/core/types.h"
#include "tests/checker/idempotency_check.h"
#include "tests/sim/trace.h"
#include "tests/sim/user_model.h"
#include "tests/support/etcd_model.h"
#include "tests/support/model_text.h"
#include "tests/support/value_model.h"

namespace cairn::sim {

// For lack of a right.
inline bool is_refused(const fsm::Output& output) {
    return output.status == fsm::Status::unauthorized || output.status == fsm::Status::forbidden;
}

// The store takes no writes now.
inline bool is_barred(const fsm::Output& output) {
    return output.status == fsm::Status::frozen || output.status == fsm::Status::suspended;
}

// For lack of room.
inline bool is_full(const fsm::Output& output) {
    return output.status == fsm::Status::store_full || output.status == fsm::Status::grant_full;
}

std::uint64_t digest_of(const fsm::Event& event);
// Of what one entry did: its result, bytes and all, and its events.
std::uint64_t digest_of(const fsm::Output& output, std::span<const fsm::Event> events);

class Reference {
 public:
    struct Committed {
        raft::Term term = 0;
        std::uint64_t digest = 0;
        std::uint64_t payload_hash = 0;
        std::int64_t stamp_ns = 0;
        std::int64_t seen_ns = 0;  // virtual time
        fsm::Output output;
        std::uint64_t outcome = 0;  // digest of what it did
        // Of whoever was first to know it committed; it was committed in this term, or before.
        raft::Term seen_term = 0;
        std::uint64_t data_bytes_max = fsm::Limits::none;  // after it
        bool forgot_versions = false;
        std::int64_t time_ns = 0;  // after it; a command of the etcd API can stop before its stamp
        raft::Entry entry = {};
        fsm::SharedCatalog catalog = {};  // after it
        fsm::Version version = 0;         // after it
        // Null unless the entry ends the first state of a store. Such an entry is in no log.
        fsm::SharedTokens first_tokens = {};
        bool is_inherited = false;             // then the next entry leaps
        bool is_suspended = false;             // after it
        std::int64_t proposed_ns = INT64_MAX;  // virtual time at which a log first had it
    };

    explicit Reference(Trace& trace) : trace_(trace) {}

    // The first state of a store besides the default one is empty, or a backup of `source`. Only
    // the index, version, limits, tokens and suspension come from `first`; the rest must match.
    void begin_store(const Reference* source, const fsm::StateMachine& first,
                     const raft::Configuration& configuration);
    // The index of that state; 0: there is none.
    raft::Index origin_index() const { return origin_index_; }
    // The store's own entries begin here, and have no gaps. Without any, it exceeds last_index().
    raft::Index first_index() const { return first_index_; }
    raft::Index last_index() const { return machine_.applied_index(); }
    // The last entry up to `index`.
    const Committed& at(raft::Index index) const;
    bool has_had_token(fsm::TokenId id) const { return rights_.contains(id) || users_.has_had(id); }
    const UserModel& users() const { return users_; }
    // While it isn't 0, every write of a client must be refused; see fsm::Freeze.
    fsm::StoreId successor() const { return successor_; }
    bool is_suspended() const { return !log_.empty() && log_.back().is_suspended; }
    // The entry after last_index() is committed.
    void append(const raft::Entry& entry, std::int64_t proposed_ns, std::int64_t now_ns,
                raft::Term seen_term);

    // Whether the digest of the whole state is taken after this entry, here and on every node:
    // after each of the first ones, where it costs little, then after some.
    static bool is_digest_due(raft::Index index) { return index <= 128 || index % 16 == 0; }
    // The digest of the state after `index`, for which one is due, or which is the last.
    std::uint64_t digest_at(raft::Index index) const;

    // As of `index`; null: there was none, or it was overdue, which happens after a suspension.
    const fsm::Value* value_at(const std::string& name, raft::Index index) const;
    std::vector<std::string> names_at(const std::string& prefix, raft::Index index) const;
    fsm::Usage usage_at(const std::string& prefix, raft::Index index) const;
    // The last entry that the commands up to `index` have forgotten; 0: none.
    raft::Index forgotten_at(raft::Index index) const {
        return std::prev(forgotten_.upper_bound(index))->second;
    }
    // Status::ok, unauthorized or forbidden.
    fsm::Status access_at(const server::v1::Command& command, raft::Index index) const;
    const std::vector<fsm::Event>& events() const { return events_; }
    // Of those in events(): the first one after that place.
    std::size_t first_after(const fsm::Cursor& cursor) const;

    // How often a command with these bytes is in the log outside a freeze, and was done.
    std::size_t times_committed(std::uint64_t payload_hash) const;
    std::size_t times_done(std::uint64_t payload_hash) const;
    // How often the result for an idempotency key had to make room. Each time, a retry runs again.
    std::size_t times_forgotten(const std::string& key) const {
        return model_.results.times_forgotten(key);
    }
    const fsm::StateMachine& machine() const { return machine_; }
    const fsm::test::EtcdModel& etcd() const { return etcd_; }
    // The commands with an idempotency key, in order, and what became of them.
    const std::vector<checker::KeyedCommand>& keyed() const { return keyed_; }

    // The newest that is committed.
    const raft::Configuration& configuration() const { return configuration_; }
    void found(const raft::Configuration& founders) { configuration_ = founders; }

    // When a value with these bytes was first asked for. For a counter, pass the whole command.
    void note_asked(const std::string& bytes, std::int64_t now_ns) {
        asked_ns_.emplace(hash_of(bytes), now_ns);
    }
    // Of log time, what clocks may be ahead of virtual time.
    void set_drift(int per_mille) { drift_per_mille_ = per_mille; }

 private:
    struct Version {
        raft::Index index = 0;
        std::optional<fsm::Value> value;
        std::size_t comment_bytes = 0;  // not of a touch
    };
    // What a token allows; the tests create no others.
    struct Right {
        std::string name;
        std::string prefix;
        std::uint64_t max_bytes = 0;
        std::int64_t deadline_ns = 0;  // log time; 0: permanent
        raft::Index created_at = 0;
        raft::Index revoked_at = UINT64_MAX;
    };
    // In reference_origin.cc.
    void append_origin(const raft::Entry& entry, const fsm::SharedTokens& tokens, bool is_inherited,
                       bool starts_suspended);
    void advance_to(raft::Index index);
    // In reference_users.cc.
    void take_users(const server::v1::Command& command, const fsm::Output& output);
    void count_write_of_user(const server::v1::Command& command, fsm::Status access) const;
    static bool is_stopped_by_suspension(const server::v1::UserCommand& command);

    void apply(const raft::Entry& entry, std::int64_t now_ns, raft::Term seen_term);
    void check_against_model(const raft::Entry& entry, const fsm::Output& output,
                             const std::vector<fsm::Event>& events);
    // `expected` is none unless the entry is a command of the etcd API.
    void check_against_etcd_model(const std::optional<fsm::test::EtcdOutcome>& expected,
                                  const fsm::Output& output, const std::vector<fsm::Event>& events);
    fsm::test::Circumstances circumstances_of(std::string_view command,
                                              const fsm::Output& output) const;
    // The model has no command to forget, so its earlier versions are right only up to the first.
    bool has_model_of_versions() const { return machine_.forgotten_index() == 0; }
    // The arguments are from before the entry.
    void check_limits(const fsm::Limits& limits, std::uint64_t data_bytes);
    void take_command(const raft::Entry& entry, const fsm::Output& output);
    void check_freeze(const server::v1::Command& command, const fsm::Output& output);
    void check_suspension(const server::v1::Command& command, const fsm::Output& output);
    void restart_leases(std::int64_t stamp_ns);
    // Like value_at(), but includes overdue values.
    const fsm::Value* stored_at(const std::string& name, raft::Index index) const;
    void take_tokens(const server::v1::TokenCommand& command, const raft::Entry& entry);
    void check_access(const server::v1::Command& command, const raft::Entry& entry,
                      const fsm::Output& output) const;
    template <typename Command>
    void take_keyed(const Command& command, const raft::Entry& entry, const fsm::Output& output);
    void take_touch(const server::v1::TransactionCommand& command, raft::Index index);
    void take(const fsm::Event& event, std::int64_t stamp_ns, std::int64_t now_ns);

    Trace& trace_;
    std::vector<Committed> log_;  // begins with that of the backup's store
    raft::Index origin_index_ = 0;
    raft::Index first_index_ = 1;
    fsm::StateMachine machine_;
    fsm::test::ValueModel model_;
    fsm::test::EtcdModel etcd_;
    raft::Configuration configuration_;
    std::vector<fsm::Event> events_;
    std::map<std::string, std::vector<Version>> versions_;
    std::vector<checker::KeyedCommand> keyed_;
    std::map<fsm::TokenId, Right> rights_;
    UserModel users_;
    fsm::StoreId successor_ = 0;
    raft::Index fenced_index_ = 0;
    raft::Index first_token_at_ = UINT64_MAX;
    std::map<raft::Index, std::uint64_t> digests_;
    std::map<raft::Index, raft::Index> forgotten_ = {{0, 0}};  // by the entry of the command
    std::map<std::uint64_t, std::size_t> times_committed_;
    std::map<std::uint64_t, std::size_t> times_done_;
    std::map<std::uint64_t, std::int64_t> asked_ns_;
    int drift_per_mille_ = 0;
};

}  // namespace cairn::sim
