#include "fsm/history/version_shares.h"

#include <utility>

#include "fsm/values/name_hash.h"

namespace cairn::fsm {

namespace {

std::uint32_t share_of(const Past& past, bool is_deleted) {
    const PastValue* const last = past.size() == 0 ? nullptr : &past.at(0);
    const bool is_large = last != nullptr && last->bytes.or_empty().size() >= large_item_bytes_min;
    const std::string_view name = last == nullptr ? "" : last->notes.attribution.author();
    const std::uint64_t author = name.empty() ? 0 : siphash({0, 0}, name);
    return static_cast<std::uint32_t>(author << 2U) | (is_large ? 2U : 0U) | (is_deleted ? 1U : 0U);
}

// The entry that ended its oldest version.
Index oldest_ended_at(const Stored& stored) {
    const Past& past = stored.past();
    return past.size() > 1 ? past.at(past.size() - 2).index : stored.index();
}

}  // namespace

std::uint64_t budget_bytes(const PastValue& version) {
    constexpr std::uint64_t overhead_bytes = 150;
    return overhead_bytes + version.bytes.or_empty().size() + version.lease.or_empty().size() +
           version.notes.attribution.counted_bytes();
}

std::uint64_t budget_bytes(const Past& past) {
    std::uint64_t bytes = 0;
    for (std::size_t age = 0; age < past.size(); ++age) {
        bytes += budget_bytes(past.at(age));
    }
    return bytes;
}

std::uint64_t budget_bytes(const DeletedValue& deleted) {
    constexpr std::uint64_t overhead_bytes = 300;
    return overhead_bytes + deleted.name.size() +
           deleted.deletion.notes.attribution.counted_bytes();
}

void VersionShares::update(Stored& stored, std::int64_t grown_bytes) {
    Past* const past = stored.past_to_change();
    if (past == nullptr) {
        return;
    }
    const std::uint32_t share = share_of(*past, false);
    if (past->since_ != 0 && past->size() > 0 && past->share_ == share) {
        shares_.resize(share, grown_bytes);
        return;
    }
    const std::uint64_t bytes = budget_bytes(*past);
    unlist(stored.name(), *past, bytes - static_cast<std::uint64_t>(grown_bytes));
    if (past->size() > 0) {
        past->share_ = share;
        past->since_ = oldest_ended_at(stored);
        shares_.add(share, {past->since_, stored.name()}, bytes);
    }
}

void VersionShares::add(DeletedValue& deleted) {
    Past& past = deleted.past;
    past.share_ = share_of(past, true);
    past.since_ = deleted.deletion.index;
    shares_.add(past.share_, {past.since_, deleted.name},
                budget_bytes(deleted) + budget_bytes(past));
}

void VersionShares::remove(Stored& stored) {
    if (Past* const past = stored.past_to_change()) {
        unlist(stored.name(), *past, budget_bytes(*past));
    }
}

void VersionShares::remove(DeletedValue& deleted) {
    unlist(deleted.name, deleted.past, budget_bytes(deleted) + budget_bytes(deleted.past));
}

void VersionShares::unlist(std::string_view name, Past& past, std::uint64_t bytes) {
    if (past.since_ != 0) {
        shares_.remove(past.share_, {std::exchange(past.since_, 0), name}, bytes);
    }
}

bool VersionShares::postpone(Stored& stored) {
    Past& past = *stored.past_to_change();
    const Index since = oldest_ended_at(stored);
    if (since == past.since_) {
        return false;
    }
    shares_.replace(past.share_, {past.since_, stored.name()}, {since, stored.name()});
    past.since_ = since;
    return true;
}

}  // namespace cairn::fsm
