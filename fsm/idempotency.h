// The outcomes of commands with an idempotency key. A command that is sent again gets the same
// outcome and isn't applied twice. Part of the replicated state.
//
// Owned by the state machine; deterministic. An outcome is known until its deadline, or until newer
// ones push it out because of the limits below. All are kept equally long, so the order of entries
// is also that of deadlines. expire() removes a limited number of them with each entry.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "fsm/name_table.h"
#include "fsm/types.h"

namespace cairn::fsm {

constexpr std::size_t idempotency_key_bytes_max = 255;
constexpr std::int64_t idempotency_retention_ns = std::int64_t{600} * 1'000'000'000;

struct IdempotencyLimits {
    std::size_t outcomes_max = 1'000'000;
    // Keys and the values in outcomes, even if a value is stored elsewhere too.
    std::size_t bytes_max = std::size_t{256} << 20;
};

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
// before are moved here.
struct PinnedOutcomes {
    Index read = 0;
    Index last = 0;
    KeptOutcomes forgotten;
};

class IdempotencyTable {
 public:
    explicit IdempotencyTable(const IdempotencyLimits& limits = {}) : limits_(limits) {}

    // Null when the key isn't known. Valid until the next change.
    const KeptOutcome* find(std::string_view key, std::int64_t time_ns) const;

    // Keeps the outcome of the entry at `index`, which is later than all before, for a key that
    // isn't known. `pinned` is null when no snapshot is taken.
    void keep(Index index, std::int64_t time_ns, std::string key, std::uint64_t fingerprint,
              const Output& output, PinnedOutcomes* pinned, std::uint64_t owner = 0);

    // Forgets outcomes whose deadline has passed, oldest first, at most `count_max`.
    void expire(std::int64_t time_ns, PinnedOutcomes* pinned, std::size_t count_max);

    // Adds an outcome from a snapshot, in order. False, and nothing changes, if the key is already
    // there or a limit is exceeded.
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
    bool is_within_limits(std::size_t more_outcomes, std::size_t more_bytes) const;

    IdempotencyLimits limits_;
    KeptOutcomes outcomes_;
    NameTable<const KeptOutcomes::value_type, KeyOf> by_key_;
    std::size_t bytes_ = 0;
};

}  // namespace cairn::fsm
