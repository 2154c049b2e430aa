// The outcomes of commands with an idempotency key. A command that is sent again gets the same
// outcome and isn't applied twice. Part of the replicated state.
//
// Owned by the state machine; deterministic. An outcome is known until its deadline, or until newer
// ones push it out because of the limits: before cluster version 8 the oldest goes, since then the
// oldest of the token that has the most (shares.h). All are kept equally long, so the order of
// entries is also that of deadlines. expire() removes a limited number of them with each entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "fsm/limits.h"
#include "fsm/shares.h"
#include "fsm/types.h"
#include "fsm/values/name_table.h"
#include "fsm/values/stored_values.h"

namespace cairn::fsm {

constexpr std::size_t idempotency_key_bytes_max = 255;
constexpr std::int64_t idempotency_retention_ns = std::int64_t{600} * 1'000'000'000;

// The memory of an outcome besides its key and values, about. It counts in the shares.
constexpr std::size_t outcome_overhead_bytes = 350;

struct KeptOutcome {
    std::string key;
    std::uint64_t fingerprint = 0;
    std::int64_t deadline_ns = 0;
    Output output;            // with `replayed` set
    std::uint64_t owner = 0;  // the token that sent the command; 0: none, or before version 7
};

// By the index of the command's entry.
using KeptOutcomes = std::map<Index, KeptOutcome>;

// The key under which the token `owner` keeps `key` if another token uses it. Clients can't send
// such keys.
std::string private_key(std::uint64_t owner, std::string_view key);

// The deadline of an outcome kept at `time_ns`.
std::int64_t idempotency_deadline_ns(std::int64_t time_ns);

// A snapshot still has to read the outcomes after `read` up to `last`. Those that are forgotten
// or changed before are moved here.
struct PinnedOutcomes {
    Index read = 0;
    Index last = 0;
    KeptOutcomes forgotten;
};

class IdempotencyTable {
 public:
    // With the rule from before version 8.
    explicit IdempotencyTable(const Limits& limits = {}) : limits_(limits) {}
    // Switches to the rule of version 8. Forgets nothing: what exceeds the limits makes way for
    // later outcomes, or expires.
    void set_limits(const Limits& limits);
    // Forgets up to `count_max` outcomes while it has more than `sizes`, in the same order.
    void shrink_to(const Limits& sizes, PinnedOutcomes* pinned, std::size_t count_max);

    // Null when the key isn't known. Valid until the next change.
    const KeptOutcome* find(std::string_view key, std::int64_t time_ns) const;
    // Like find(), for a command of the token `owner`, which may be 0. If another token has used
    // `key` for another request, it replaces `key` by the owner's private key.
    const KeptOutcome* find_for(std::uint64_t owner, std::uint64_t fingerprint, std::string& key,
                                std::int64_t time_ns) const;

    // Keeps the outcome of the entry at `index`, which is later than all before, for a key that
    // isn't known. `pinned` is null when no snapshot is taken.
    void keep(Index index, std::int64_t time_ns, std::string key, std::uint64_t fingerprint,
              const Output& output, PinnedOutcomes* pinned, std::uint64_t owner = 0);

    // Forgets outcomes whose deadline has passed, oldest first, at most `count_max`.
    void expire(std::int64_t time_ns, PinnedOutcomes* pinned, std::size_t count_max);

    // Empties the values in the outcomes up to the entry `last`, except those that are still in
    // `current`. Keys, statuses and indexes stay, so a retry still isn't applied twice.
    void erase_values(Index last, const StoredValues& current, PinnedOutcomes* pinned);

    // Adds an outcome from a snapshot, in order. False, and nothing changes, if the key is already
    // there or, before version 8, a limit is exceeded.
    bool restore(Index index, KeptOutcome outcome);

    const KeptOutcomes& outcomes() const { return outcomes_; }
    std::size_t bytes() const { return bytes_; }

 private:
    struct KeyOf {
        std::string_view operator()(const KeptOutcomes::value_type& outcome) const {
            return outcome.second.key;
        }
    };
    void insert(Index index, KeptOutcome outcome);
    void forget(KeptOutcomes::iterator found, PinnedOutcomes* pinned);
    void make_room(std::size_t new_bytes, PinnedOutcomes* pinned);
    bool is_within_limits(std::size_t more_outcomes, std::size_t more_bytes) const;

    Limits limits_;
    bool is_shared_fairly_ = false;
    Shares<Index> shares_;
    KeptOutcomes outcomes_;
    NameTable<const KeptOutcomes::value_type, KeyOf> by_key_;
    std::size_t bytes_ = 0;
};

}  // namespace cairn::fsm
