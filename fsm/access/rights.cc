#include "fsm/access/rights.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace cairn::fsm {

namespace {

constexpr std::string_view open_end("\0", 1);

// Compares two ends of ranges, or an end with a name.
bool ends_before(std::string_view end, std::string_view other_end) {
    return end != open_end && (other_end == open_end || end < other_end);
}

bool is_before_end(std::string_view name, std::string_view end) {
    return end == open_end || name < end;
}

bool has_all_names(const NameBounds& range) {
    return range.first.empty() && range.end == open_end;
}

void merge_ranges(std::vector<NameBounds>& ranges, bool joins_neighbors) {
    std::ranges::sort(ranges, {}, &NameBounds::first);
    std::vector<NameBounds> merged;
    for (NameBounds& range : ranges) {
        NameBounds* const last = merged.empty() ? nullptr : &merged.back();
        if (last == nullptr || !(is_before_end(range.first, last->end) ||
                                 (joins_neighbors && range.first == last->end))) {
            merged.push_back(std::move(range));
        } else if (ends_before(last->end, range.end)) {
            last->end = std::move(range.end);
        }
    }
    merged.shrink_to_fit();
    ranges = std::move(merged);
}

// Returns the range that contains `name`, or null. `ranges` are sorted and don't overlap.
const NameBounds* range_with(const std::vector<NameBounds>& ranges, std::string_view name) {
    const auto next = std::ranges::upper_bound(
        ranges, name, {}, [](const NameBounds& range) -> std::string_view { return range.first; });
    return next != ranges.begin() && is_before_end(name, std::prev(next)->end) ? &*std::prev(next)
                                                                               : nullptr;
}

// Appends the names that both ranges have, if there are any.
void add_overlap(const NameBounds& a, const NameBounds& b, std::vector<NameBounds>& out) {
    const std::string& first = std::max(a.first, b.first);
    const std::string& end = ends_before(a.end, b.end) ? a.end : b.end;
    if (is_before_end(first, end)) {
        out.push_back({first, end});
    }
}

bool has_reserved_names(const NameUse& use) {
    return use.extent != NameUse::Extent::range &&
           (is_reserved(use.name) ||
            (use.extent == NameUse::Extent::prefix && reserved_prefix.starts_with(use.name)));
}

}  // namespace

Rights::Rights(std::span<const Grant> grants) {
    for (const Grant& grant : grants) {
        is_admin_ = is_admin_ || grant.access == Access::admin;
        may_back_up_ = may_back_up_ || grant.access == Access::backup;
        may_back_up_all_stores_ =
            may_back_up_all_stores_ || grant.access == Access::backup_all_stores;
        if (takes_prefix(grant.access) || grant.access == Access::admin) {
            readable_.push_back(NameBounds::of_prefix(grant.prefix));
        }
        if (grant.access == Access::write || grant.access == Access::admin) {
            writable_.push_back(readable_.back());
        }
    }
    merge_ranges(readable_, false);
    merge_ranges(writable_, false);
}

Rights::Rights(std::span<const RangeGrant* const> grants) : hides_reserved_(true) {
    for (const RangeGrant* const grant : grants) {
        const auto& [first, end] = grant->names;
        // No name comes before one zero byte, which is how etcd says "from the start".
        const NameBounds range{first == open_end ? "" : first, end.empty() ? first + '\0' : end};
        if (grant->access != Access::write_only) {
            readable_.push_back(range);
        }
        if (grant->access != Access::read) {
            writable_.push_back(range);
        }
    }
    merge_ranges(readable_, true);
    merge_ranges(writable_, true);
}

bool Rights::allows(const NameUse& use) const {
    if (is_admin_) {
        return true;
    }
    switch (use.access) {
        case Access::read:
            return covers(readable_, use);
        case Access::write_only:
            return covers(writable_, use);
        case Access::write:
            return covers(writable_, use) && covers(readable_, use);
        case Access::backup:
            return may_back_up_ || may_back_up_all_stores_;
        case Access::backup_all_stores:
            return may_back_up_all_stores_;
        case Access::admin:
            break;
    }
    return false;
}

// An empty range counts as its first name.
bool Rights::covers(const Ranges& ranges, const NameUse& use) const {
    const NameBounds* const range = range_with(ranges, use.name);
    if (range == nullptr ||
        (hides_reserved_ && has_reserved_names(use) && !has_all_names(*range))) {
        return false;
    }
    if (use.extent == NameUse::Extent::prefix) {
        return range->end == open_end || !range->end.starts_with(use.name);
    }
    return use.end.empty() || !ends_before(range->end, use.end);
}

std::optional<std::string_view> Rights::end_of_writable(std::string_view name) const {
    const std::string_view end = range_with(writable_, name)->end;
    return end == open_end ? std::nullopt : std::optional(end);
}

std::vector<NameBounds> Rights::readable_under(std::string_view prefix) const {
    const NameBounds wanted = NameBounds::of_prefix(prefix);
    Ranges parts;
    if (hides_reserved_ && !allows(NameUse::of_prefix(Access::read, {}))) {
        add_overlap(wanted, {"", std::string(reserved_prefix)}, parts);
        add_overlap(wanted, {std::string(after_reserved), std::string(open_end)}, parts);
    } else {
        parts = {wanted};
    }
    Ranges found;
    for (const NameBounds& part : parts) {
        for (const NameBounds& range : readable_) {
            add_overlap(part, range, found);
        }
    }
    return found;
}

std::vector<RangeGrant> Rights::merged_grants() const {
    Ranges both;
    for (auto read = readable_.begin(), write = writable_.begin();
         read != readable_.end() && write != writable_.end();) {
        add_overlap(*read, *write, both);
        ++(ends_before(read->end, write->end) ? read : write);
    }
    std::vector<RangeGrant> grants;
    for (const NameBounds& range : both) {
        grants.push_back({range, Access::write});
    }
    for (const auto& [ranges, access] :
         {std::pair(&readable_, Access::read), std::pair(&writable_, Access::write_only)}) {
        for (const NameBounds& range : *ranges) {
            if (const NameBounds* const same = range_with(both, range.first);
                same == nullptr || *same != range) {
                grants.push_back({range, access});
            }
        }
    }
    return grants;
}

std::size_t Rights::memory_bytes() const {
    std::size_t bytes = sizeof *this;
    for (const Ranges* const ranges : {&readable_, &writable_}) {
        for (const NameBounds& range : *ranges) {
            bytes += sizeof range + range.first.size() + range.end.size();
        }
    }
    return bytes;
}

}  // namespace cairn::fsm
