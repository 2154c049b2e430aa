#include "raft/core/log.h"

#include <algorithm>

#include "raft/core/invariant.h"

namespace cairn::raft {

Log::Log(const LogPosition& base, std::deque<Entry> recovered, std::span<const EntryRange> stored)
    : base_(base) {
    RAFT_ASSERT(stored.empty() || stored.back().last == base.index);
    for (const EntryRange& range : stored) {
        stored_terms_[range.first] = range.term;
    }
    // The entries are moved one by one, so that the log reuses their memory.
    for (; !recovered.empty(); recovered.pop_front()) {
        append(std::move(recovered.front()));
    }
    stable_index_ = last_index();
    handed_out_index_ = last_index();
}

std::optional<Term> Log::term_at(Index index) const {
    if (index == base_.index) {
        return base_.term;
    }
    if (index < base_.index || index > last_index()) {
        return std::nullopt;
    }
    return at(index).term;
}

bool Log::matches(Index index, Term term) const {
    const std::optional<Term> mine = term_at(index);
    return mine.has_value() && *mine == term;
}

LogPosition Log::position_at(Index index) const {
    if (index == base_.index) {
        return base_;
    }
    const Entry& entry = at(index);
    return {entry.index, entry.term, entry.stamp_ns};
}

const Entry& Log::at(Index index) const {
    RAFT_ASSERT(index > base_.index);
    RAFT_ASSERT(index <= last_index());
    return entries_[index - base_.index - 1];
}

std::uint64_t Log::total_at(Index index) const {
    RAFT_ASSERT(index >= base_.index);
    RAFT_ASSERT(index <= last_index());
    return totals_[index - base_.index];
}

Index Log::back_from(Index index, std::size_t bytes_max) const {
    const std::uint64_t total = total_at(index);
    const auto found =
        std::ranges::lower_bound(totals_, total - std::min<std::uint64_t>(total, bytes_max));
    return base_.index + static_cast<Index>(found - totals_.begin());
}

bool Log::is_up_to_date(Index other_last_index, Term other_last_term) const {
    return other_last_term > last_term() ||
           (other_last_term == last_term() && other_last_index >= last_index());
}

Index Log::last_index_with_term_at_most(Index index, Term term) const {
    // Terms never decrease along the log, so a binary search finds the entry.
    const auto begin = entries_.begin();
    const Index upper = std::min(index, last_index());
    if (upper <= base_.index) {
        return std::max(upper, base_.index);
    }
    const auto end = begin + static_cast<std::ptrdiff_t>(upper - base_.index);
    const auto past = std::upper_bound(
        begin, end, term, [](Term wanted, const Entry& entry) { return wanted < entry.term; });
    return base_.index + static_cast<Index>(past - begin);
}

void Log::append(Entry entry) {
    RAFT_ASSERT(entry.index == last_index() + 1);
    RAFT_ASSERT(entry.term >= last_term());
    RAFT_ASSERT(entry.stamp_ns >= last_stamp_ns());
    totals_.push_back(totals_.back() + entry.payload.size());
    entries_.push_back(std::move(entry));
}

void Log::truncate_from(Index index) {
    RAFT_ASSERT(index > base_.index);
    while (last_index() >= index) {
        totals_.pop_back();
        entries_.pop_back();
    }
    stable_index_ = std::min(stable_index_, index - 1);
    handed_out_index_ = std::min(handed_out_index_, index - 1);
}

void Log::compact(Index index, Index first_stored) {
    RAFT_ASSERT(index <= stable_index_);
    while (base_.index < index) {
        base_ = position_at(base_.index + 1);
        totals_.pop_front();
        entries_.pop_front();
        if (stored_terms_.empty() || stored_terms_.rbegin()->second != base_.term) {
            stored_terms_[base_.index] = base_.term;
        }
    }
    if (first_stored > base_.index) {
        stored_terms_.clear();
    } else if (first_stored > first_stored_index()) {
        const auto kept = stored_terms_.emplace(first_stored, stored_term_of(first_stored).term);
        stored_terms_.erase(stored_terms_.begin(), kept.first);
    }
}

EntryRange Log::stored_term_of(Index index) const {
    RAFT_ASSERT(index >= first_stored_index() && index <= base_.index);
    const auto next = stored_terms_.upper_bound(index);
    const auto [first, term] = *std::prev(next);
    return {first, next == stored_terms_.end() ? base_.index : next->first - 1, term};
}

void Log::reset(const LogPosition& base) {
    stored_terms_.clear();
    base_ = base;
    entries_.clear();
    totals_ = {0};
    stable_index_ = base.index;
    handed_out_index_ = base.index;
}

void Log::hand_out(std::size_t bytes_max, std::vector<Entry>& out) {
    std::size_t bytes = 0;
    out.reserve(out.size() + last_index() - handed_out_index_);
    while (handed_out_index_ < last_index() && bytes < bytes_max) {
        const Entry& entry = at(handed_out_index_ + 1);
        bytes += entry.payload.size();
        out.push_back(entry);
        ++handed_out_index_;
    }
}

void Log::mark_stable(Index index) {
    RAFT_ASSERT(index <= handed_out_index_);
    stable_index_ = std::max(stable_index_, index);
}

}  // namespace cairn::raft
