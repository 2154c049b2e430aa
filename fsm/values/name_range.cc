#include "fsm/values/name_range.h"

#include <algorithm>
#include <cstddef>
#include <iterator>

namespace cairn::fsm {

static_assert(after_reserved.back() == reserved_prefix.back() + 1 &&
              after_reserved.starts_with(reserved_prefix.substr(0, reserved_prefix.size() - 1)));

std::string_view NameRange::prefix() const {
    if (is_one() || (!is_open() && end <= first)) {
        return first;
    }
    std::size_t length = 0;
    if (!is_open()) {
        length = static_cast<std::size_t>(std::ranges::mismatch(first, end).in1 - first.begin());
        // As in the range from "a/" to "a0".
        const bool ends_at_next_byte =
            length < first.size() && end.size() == length + 1 &&
            static_cast<unsigned char>(end.back()) == static_cast<unsigned char>(first[length]) + 1;
        if (!ends_at_next_byte) {
            return first.substr(0, length);
        }
        ++length;
    }
    return first.substr(0, first.find_first_not_of('\xff', length));  // no byte is after that one
}

void NameSet::add(NameRange range) {
    if (range.is_one() && range.contains(range.first)) {
        names_.insert(range.first);
    }
    if (range.is_one() || !range.ends_after(range.first)) {
        return;
    }
    auto next = ranges_.upper_bound(range.first);
    if (next != ranges_.begin() && std::prev(next)->second.ends_after(range.first)) {
        range.first = (--next)->first;
    }
    for (; next != ranges_.end() && range.ends_after(next->first); next = ranges_.erase(next)) {
        if (!range.is_open() && next->second.ends_after(range.end)) {
            range.end = next->second.end;
        }
    }
    ranges_.emplace(range.first, NameRange{range.first, range.end});
}

bool NameSet::contains(std::string_view name) const {
    const auto next = ranges_.upper_bound(name);
    return names_.contains(name) ||
           (next != ranges_.begin() && std::prev(next)->second.contains(name));
}

std::string end_of_prefix(std::string_view prefix) {
    std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
    if (end.empty()) {
        return {'\0'};
    }
    end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
    return end;
}

NameBounds NameBounds::of_prefix(std::string_view prefix) {
    return {std::string(prefix), end_of_prefix(prefix)};
}

std::vector<NameRange> ranges_of(const std::vector<NameBounds>& bounds) {
    std::vector<NameRange> ranges;
    ranges.reserve(bounds.size());
    for (const auto& [first, end] : bounds) {
        ranges.push_back({first, end, true});
    }
    return ranges;
}

Usage usage_of(const StoredValues& values, const NameRange& range) {
    if (range.is_one()) {
        const Stored* const stored = RangeCursor(values, range).get();
        return stored == nullptr ? Usage() : Usage{1, stored->data_bytes()};
    }
    const Usage all =
        values.usage(range.first, range.is_open() ? std::nullopt : std::optional(range.end));
    const Usage reserved =
        values.usage(std::max(range.first, reserved_prefix),
                     range.is_open() ? after_reserved : std::min(range.end, after_reserved));
    return {all.values - reserved.values, all.bytes - reserved.bytes};
}

RangeCursor::RangeCursor(const StoredValues& values, const NameRange& range,
                         std::optional<std::string_view> after)
    : values_(values), range_(range), place_(values.end()) {
    if (range.is_one()) {
        current_ = after || !range.contains(range.first) ? nullptr : values.find(range.first);
    } else {
        place_ = after ? values.upper_bound(*after) : values.lower_bound(range.first);
        settle();
    }
}

void RangeCursor::next() {
    if (place_ != values_.end()) {
        ++place_;
    }
    settle();
}

void RangeCursor::settle() {
    if (place_ != values_.end() && !range_.has_reserved && is_reserved(place_->name())) {
        place_ = values_.lower_bound(after_reserved);
    }
    current_ = place_ != values_.end() && range_.ends_after(place_->name()) ? &*place_ : nullptr;
}

}  // namespace cairn::fsm
