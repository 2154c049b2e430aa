// The log in memory: consecutive entries after a base. It knows which of them are durable, and
// which have been handed to the disk. Of compacted entries that the disk still has, it knows
// the terms. Owned by the core.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <span>
#include <vector>

#include "raft/core/types.h"

namespace cairn::raft {

class Log {
 public:
    // `recovered` are durable entries, consecutive from base.index + 1. See also CoreStart::stored.
    Log(const LogPosition& base, std::deque<Entry> recovered,
        std::span<const EntryRange> stored = {});

    // The position before the first entry.
    const LogPosition& base() const { return base_; }
    Index first_index() const { return base_.index + 1; }
    Index last_index() const { return base_.index + entries_.size(); }
    Term last_term() const { return entries_.empty() ? base_.term : entries_.back().term; }
    std::size_t bytes() const { return bytes_after(base_.index); }  // of payloads
    Index stable_index() const { return stable_index_; }
    Index handed_out_index() const { return handed_out_index_; }
    std::int64_t last_stamp_ns() const {
        return entries_.empty() ? base_.stamp_ns : entries_.back().stamp_ns;
    }

    // The term at `index`; empty before the base and after the end.
    std::optional<Term> term_at(Index index) const;
    bool matches(Index index, Term term) const;
    // `index` must be in the log or at the base.
    LogPosition position_at(Index index) const;
    // The size of the payloads after `index`, which must be in the log or at the base. O(1).
    std::size_t bytes_after(Index index) const { return totals_.back() - total_at(index); }
    // The lowest index after which the entries up to `index` have at most `bytes_max`. O(log n).
    Index back_from(Index index, std::size_t bytes_max) const;
    // `index` must be in the log.
    const Entry& at(Index index) const;

    // Whether a log that ends like this is at least as up to date as this one (paper §5.4.1).
    bool is_up_to_date(Index other_last_index, Term other_last_term) const;

    // The largest index <= `index` whose term is <= `term`. Two logs that differ at `index` can
    // agree only up to there.
    Index last_index_with_term_at_most(Index index, Term term) const;

    void append(Entry entry);
    // Removes the entries at `index` and above.
    void truncate_from(Index index);

    // Drops the entries up to `index`, which must be durable. The disk keeps those from
    // `first_stored` on, as far as it has them.
    void compact(Index index, Index first_stored = index_max);
    // The entries from here up to the base are only on disk. first_index() if there are none.
    Index first_stored_index() const {
        return stored_terms_.empty() ? first_index() : stored_terms_.begin()->first;
    }
    // The entries on disk with the same term as the one at `index`, which must be among them.
    EntryRange stored_term_of(Index index) const;
    // Drops everything and continues after `base`.
    void reset(const LogPosition& base);

    // Appends to `out` the next entries for the disk, with about `bytes_max` of payload.
    void hand_out(std::size_t bytes_max, std::vector<Entry>& out);
    bool has_unsaved() const { return handed_out_index_ < last_index(); }
    // Everything up to `index` is durable. After a truncation, the caller must lower `index` of
    // pending writes.
    void mark_stable(Index index);

 private:
    std::uint64_t total_at(Index index) const;

    LogPosition base_;
    std::map<Index, Term> stored_terms_;  // by the first index of each, up to the base
    std::deque<Entry> entries_;
    // The running total of payload bytes at the base and at each entry.
    std::deque<std::uint64_t> totals_{0};
    Index stable_index_;
    Index handed_out_index_;
};

}  // namespace cairn::raft
