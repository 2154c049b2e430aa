#include "fsm/idempotency.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>
#include <vector>

#include "cairn/server/v1/command.pb.h"
#include "fsm/invariant.h"
#include "fsm/values/name_hash.h"

namespace cairn::fsm {

namespace {

std::size_t bytes_of(const KeptOutcome& outcome) {
    std::size_t bytes = outcome.key.size();
    if (outcome.output.value) {
        bytes += outcome.output.value->bytes.size() + outcome.output.value->lease.or_empty().size();
    }
    if (outcome.output.prev_value) {
        bytes += outcome.output.prev_value->bytes.size() +
                 outcome.output.prev_value->lease.or_empty().size();
    }
    return bytes;
}

Shares<Index>::Key share_of(const KeptOutcome& outcome) {
    return outcome.owner << 1U | (bytes_of(outcome) >= large_item_bytes_min ? 1U : 0U);
}

// Calls `erases` with the index and the bytes of each value in `output` that isn't empty. Returns a
// copy in which the chosen values are empty, or nullopt if it chose none.
template <class Erases>
std::optional<Output> with_erased_values(Output output, const Erases& erases) {
    std::optional<Value>& value = output.value ? output.value : output.prev_value;
    if (!value || value->bytes.size() == 0) {
        return std::nullopt;
    }
    if (output.kind != Output::Kind::transaction) {
        if (!erases(value->index, *value->bytes)) {
            return std::nullopt;
        }
        value->bytes = Bytes(std::string_view(""));
        return output;
    }
    server::v1::TransactionOutput message;
    if (!message.ParseFromArray(value->bytes.data(), static_cast<int>(value->bytes.size()))) {
        return std::nullopt;  // only a forged backup has such a result
    }
    bool has_erased = false;
    for (server::v1::TransactionResult& result : *message.mutable_results()) {
        auto* const found = result.get().has_value() ? result.mutable_get()->mutable_value()
                            : result.put().has_prev_value()
                                ? result.mutable_put()->mutable_prev_value()
                                : nullptr;
        if (found != nullptr && !found->value().empty() && erases(found->index(), found->value())) {
            found->clear_value();
            has_erased = true;
        }
    }
    if (!has_erased) {
        return std::nullopt;
    }
    value->bytes = Bytes(message.SerializeAsString());
    return output;
}

}  // namespace

// Hashed, because the key may have the maximum length already.
std::string private_key(std::uint64_t owner, std::string_view key) {
    return '\0' + std::to_string(owner) + ' ' + std::to_string(siphash({0, 0}, key)) + ' ' +
           std::to_string(siphash({1, 1}, key));
}

std::int64_t idempotency_deadline_ns(std::int64_t time_ns) {
    constexpr std::int64_t end_of_time = std::numeric_limits<std::int64_t>::max();
    return time_ns > end_of_time - idempotency_retention_ns ? end_of_time
                                                            : time_ns + idempotency_retention_ns;
}

const KeptOutcome* IdempotencyTable::find(std::string_view key, std::int64_t time_ns) const {
    const auto* const found = by_key_.find(key);
    if (found == nullptr || found->second.deadline_ns <= time_ns) {
        return nullptr;
    }
    return &found->second;
}

// The same request is a retry with any token, because tokens get replaced. But whoever guesses a
// key must not be able to make the write with that key fail.
const KeptOutcome* IdempotencyTable::find_for(std::uint64_t owner, std::uint64_t fingerprint,
                                              std::string& key, std::int64_t time_ns) const {
    const KeptOutcome* const kept = find(key, time_ns);
    if (owner == 0) {
        return kept;
    }
    std::string own_key = private_key(owner, key);
    const KeptOutcome* const own = find(own_key, time_ns);
    const bool is_taken = kept != nullptr && kept->owner != 0 && kept->owner != owner &&
                          kept->fingerprint != fingerprint;
    if (own == nullptr && !is_taken) {
        return kept;
    }
    key = std::move(own_key);
    return own;
}

void IdempotencyTable::keep(Index index, std::int64_t time_ns, std::string key,
                            std::uint64_t fingerprint, const Output& output, PinnedOutcomes* pinned,
                            std::uint64_t owner) {
    FSM_INVARIANT(outcomes_.empty() || outcomes_.rbegin()->first < index);
    // An old outcome that expire() hasn't removed yet.
    if (const auto* const old = by_key_.find(key)) {
        FSM_INVARIANT(old->second.deadline_ns <= time_ns);
        forget(outcomes_.find(old->first), pinned);
    }
    KeptOutcome outcome{
        .key = std::move(key), .fingerprint = fingerprint, .output = output, .owner = owner};
    outcome.deadline_ns = idempotency_deadline_ns(time_ns);
    outcome.output.replayed = true;
    outcome.output.first_applied_index = index;
    const std::size_t bytes = bytes_of(outcome);
    if (is_shared_fairly_) {
        make_room(bytes, pinned);
    }
    while (!is_shared_fairly_ && !outcomes_.empty() && !is_within_limits(1, bytes)) {
        forget(outcomes_.begin(), pinned);
    }
    insert(index, std::move(outcome));
}

// The bytes of the new outcome don't count yet: until it is in its share, a large one would push
// out those of others. Frees up to twice as much, so that limits that were lowered are reached too.
void IdempotencyTable::make_room(std::size_t new_bytes, PinnedOutcomes* pinned) {
    const std::size_t bytes_before = bytes_;
    for (int count = 0; count < 2 || bytes_before - bytes_ < 2 * new_bytes; ++count) {
        if (outcomes_.empty() || is_within_limits(1, 0)) {
            return;
        }
        forget(outcomes_.find(shares_.first_to_go().second), pinned);
    }
}

void IdempotencyTable::shrink_to(const Limits& sizes, PinnedOutcomes* pinned,
                                 std::size_t count_max) {
    for (; count_max > 0 &&
           (outcomes_.size() > sizes.outcomes_max || bytes_ > sizes.outcome_bytes_max);
         --count_max) {
        forget(outcomes_.find(shares_.first_to_go().second), pinned);
    }
}

void IdempotencyTable::set_limits(const Limits& limits) {
    limits_ = limits;
    is_shared_fairly_ = true;
}

void IdempotencyTable::expire(std::int64_t time_ns, PinnedOutcomes* pinned, std::size_t count_max) {
    for (std::size_t i = 0; i < count_max && !outcomes_.empty(); ++i) {
        if (outcomes_.begin()->second.deadline_ns > time_ns) {
            return;
        }
        forget(outcomes_.begin(), pinned);
    }
}

// A current value has to stay: a client could base a successful compare-and-set on the empty one.
// Outcomes have no names, so values are recognized by their index and bytes.
void IdempotencyTable::erase_values(Index last, const StoredValues& current,
                                    PinnedOutcomes* pinned) {
    const auto end = outcomes_.upper_bound(last);
    std::vector<Index> indexes;
    for (auto next = outcomes_.begin(); next != end; ++next) {
        with_erased_values(next->second.output, [&](Index index, std::string_view /*bytes*/) {
            indexes.push_back(index);
            return false;
        });
    }
    if (indexes.empty()) {
        return;
    }
    std::ranges::sort(indexes);
    std::vector<std::pair<Index, std::string_view>> staying;
    for (const Stored& stored : current) {
        if (std::ranges::binary_search(indexes, stored.index())) {
            staying.emplace_back(stored.index(), *stored.bytes());
        }
    }
    std::ranges::sort(staying);
    const auto has_ended = [&](Index index, std::string_view bytes) {
        return !std::ranges::binary_search(staying, std::pair(index, bytes));
    };
    for (auto next = outcomes_.begin(); next != end;) {
        const auto found = next++;
        if (std::optional<Output> erased = with_erased_values(found->second.output, has_ended)) {
            auto [index, outcome] = *found;
            outcome.output = std::move(*erased);
            forget(found, pinned);
            insert(index, std::move(outcome));
        }
    }
}

bool IdempotencyTable::restore(Index index, KeptOutcome outcome) {
    if (by_key_.find(outcome.key) != nullptr ||
        (!is_shared_fairly_ && !is_within_limits(1, bytes_of(outcome)))) {
        return false;
    }
    FSM_INVARIANT(outcomes_.empty() || outcomes_.rbegin()->first < index);
    insert(index, std::move(outcome));
    return true;
}

void IdempotencyTable::insert(Index index, KeptOutcome outcome) {
    bytes_ += bytes_of(outcome);
    shares_.add(share_of(outcome), index, outcome_overhead_bytes + bytes_of(outcome));
    const auto inserted = outcomes_.emplace_hint(outcomes_.end(), index, std::move(outcome));
    by_key_.insert(*inserted);
}

void IdempotencyTable::forget(KeptOutcomes::iterator found, PinnedOutcomes* pinned) {
    bytes_ -= bytes_of(found->second);
    by_key_.erase(*found);
    const Index index = found->first;
    shares_.remove(share_of(found->second), index,
                   outcome_overhead_bytes + bytes_of(found->second));
    auto forgotten = outcomes_.extract(found);
    if (pinned != nullptr && pinned->read < index && index <= pinned->last) {
        pinned->forgotten.insert(std::move(forgotten));
    }
}

bool IdempotencyTable::is_within_limits(std::size_t more_outcomes, std::size_t more_bytes) const {
    return outcomes_.size() + more_outcomes <= limits_.outcomes_max &&
           bytes_ + more_bytes <= limits_.outcome_bytes_max;
}

}  // namespace cairn::fsm
