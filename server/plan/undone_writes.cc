#include "server/plan/undone_writes.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cairn::plan {
namespace {

using server::Reason;

constexpr Index gap_max = 16;  // reading a few other entries is cheaper than another query
constexpr std::size_t name_bytes_max = std::size_t{1} << 20;

// Keeps the first of the names that it gets.
class FirstNames {
 public:
    FirstNames(const std::string& after, std::size_t count)
        : count_(count), bounds_{after + '\0', std::string(1, '\0')} {}

    void add(std::string name) {
        if (found_.has_more && name >= bounds_.end) {
            return;
        }
        const std::size_t size = name.size();
        bytes_ += found_.names.insert(std::move(name)).second ? size : 0;
        while (found_.names.size() > count_ || bytes_ > name_bytes_max) {
            bounds_.end = std::move(found_.names.extract(std::prev(found_.names.end())).value());
            bytes_ -= bounds_.end.size();
            found_.has_more = true;
        }
    }
    // Returns the range of the names that it can still take.
    const fsm::NameBounds& bounds() const { return bounds_; }
    std::size_t bytes() const { return bytes_; }
    UndoneWrites::NextNames take() { return std::move(found_); }

 private:
    const std::size_t count_;
    fsm::NameBounds bounds_;
    UndoneWrites::NextNames found_;
    std::size_t bytes_ = 0;
};

}  // namespace

UndoneWrites::UndoneWrites(const Undo& undo, Reads& reads) : undo_(undo), reads_(reads) {
    for (const IndexRange& range : undo.ranges) {
        if (spans_.empty() || range.first - spans_.back().last > gap_max) {
            spans_.push_back(range);
        }
        spans_.back().last = range.last;
    }
}

bool UndoneWrites::contains(Index index) const {
    const auto range = std::ranges::lower_bound(undo_.ranges, index, {}, &IndexRange::last);
    return range != undo_.ranges.end() && range->first <= index;
}

Procedure<std::optional<Problem>> UndoneWrites::check(Index planned_at) {
    std::optional<Problem> problem;
    for (auto range = undo_.ranges.rbegin(); range != undo_.ranges.rend() && !problem; ++range) {
        problem = co_await check_range(*range, planned_at);
    }
    co_return problem;
}

// A node reports hidden changes only for a single entry.
Procedure<std::optional<Problem>> UndoneWrites::check_range(IndexRange range, Index planned_at) {
    bool has_changes = false;
    for (Index until = range.last; until >= range.first && range.last <= planned_at;) {
        Index index = 0;
        ChangesQuery newest{"", range.first - 1, until, true};
        newest.bounds = fsm::NameBounds::of_prefix("");
        newest.limit = 1;
        Result<std::size_t> hidden = co_await read_changes(reads_, newest, [&](Change& change) {
            index = change.index;
            return false;
        });
        has_changes = has_changes || index != 0;
        if (hidden && (index == 0 || reads_.may_read_under(""))) {
            break;
        }
        if (hidden) {
            hidden = co_await read_changes(reads_, {"", index - 1, index, true},
                                           [](Change& /*change*/) { return true; });
        }
        if (!hidden) {
            co_return hidden.error();
        }
        if (*hidden != 0) {
            co_return Problem{Reason::not_permitted,
                              "This token can't read " + std::to_string(*hidden) +
                                  " of the changes at index " + std::to_string(index) +
                                  ", so it can't undo them all; use another token, or cairn revert "
                                  "for your own folder."};
        }
        until = index - 1;
    }
    if (has_changes) {
        co_return std::nullopt;
    }
    const Index first = range.last <= planned_at ? range.first : range.last;
    co_return Problem{Reason::no_such_value,
                      "No value was changed at index " + std::to_string(first) +
                          (range.last > first ? " to " + std::to_string(range.last) : "") +
                          "; cairn changes lists the indexes, and so does GET /v1/changes."};
}

// The history finds changes by name, so this is fast once the bounds are narrow. Large writes, such
// as imports, mostly have their first names in their oldest entries. So it begins with those, in
// parts of about one page.
Procedure<Result<UndoneWrites::NextNames>> UndoneWrites::next_names(std::string after,
                                                                    std::size_t count,
                                                                    std::size_t& held_bytes) {
    FirstNames first(after, count);
    for (const IndexRange& span : spans_) {
        ChangesQuery query{"", span.first - 1, 0, true};
        for (Index length = query.limit; query.since < span.last;) {
            length = std::min(length, span.last - query.since);
            query.until = query.since + length;
            query.bounds = first.bounds();
            Result<ChangesPage> page = co_await reads_.changes(query);
            if (!page) {
                co_return page.error();
            }
            for (Change& change : page->changes) {
                if (contains(change.index)) {
                    first.add(std::move(change.name));
                }
            }
            held_bytes = first.bytes();
            query.after = length == 1 ? page->next : "";
            if (page->next.empty()) {
                query.since = query.until;
                length *= 2 * page->changes.size() < query.limit ? 2U : 1U;
            } else {
                length = std::max<Index>(length / 8, 1);
            }
        }
    }
    co_return first.take();
}

Procedure<std::optional<Problem>> UndoneWrites::read(const Names& names, bool keys_only,
                                                     ChangeSink sink) {
    const std::vector<std::string_view> sorted(names.begin(), names.end());
    bool goes_on = true;
    const auto take = [&](Change& change) {
        goes_on = !contains(change.index) || sink(change);
        return goes_on;
    };
    std::optional<Problem> problem;
    for (auto span = spans_.rbegin(); span != spans_.rend() && goes_on && !problem; ++span) {
        problem = co_await find_changes(reads_, sorted,
                                        {"", span->first - 1, span->last, keys_only}, take);
    }
    co_return problem;
}

Procedure<std::optional<Problem>> UndoneWrites::read_all(ChangeSink sink) {
    bool goes_on = true;
    const auto take = [&](Change& change) {
        goes_on = !contains(change.index) || sink(change);
        return goes_on;
    };
    for (auto span = spans_.rbegin(); span != spans_.rend() && goes_on; ++span) {
        ChangesQuery query{"", span->first - 1, span->last};
        query.bounds = fsm::NameBounds::of_prefix("");
        const Result<std::size_t> read = co_await read_changes(reads_, query, take);
        if (!read) {
            co_return read.error();
        }
    }
    co_return std::nullopt;
}

}  // namespace cairn::plan
