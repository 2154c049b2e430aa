// Finds changes by name in a short run of them: a block of the history in memory, or a section of a
// file. The owner numbers the changes from 0 and keeps their names. For one thread at a time.
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/values/name_range.h"

namespace cairn::fsm {

// The changes that a reader needs. `ranges` and its strings must outlive the filter.
struct ChangeFilter {
    std::span<const NameRange> ranges;  // they match reserved names, too
    // Leaves out the updates of values that were written after this entry. They say nothing about
    // the state at that entry.
    Index replaced_max = UINT64_MAX;

    // `replaced` is the index of the value that an update replaced, and 0 for other changes.
    bool matches(std::string_view name, Index replaced) const {
        return replaced <= replaced_max &&
               std::ranges::any_of(ranges, [name](const NameRange& range) {
                   return range.is_one() ? name == range.first
                                         : name >= range.first && range.ends_after(name);
               });
    }
    bool matches_all() const {
        return replaced_max == UINT64_MAX &&
               std::ranges::any_of(ranges, [](const NameRange& range) {
                   return range.first.empty() && range.is_open();
               });
    }
};

// `name_of` and `replaced_of` take the number of a change; see ChangeFilter::matches().
class NameIndex {
    struct Entry {
        Index replaced = 0;
        std::uint32_t number = 0;
    };

 public:
    static constexpr std::size_t bytes_per_change = sizeof(Entry);

    std::size_t size() const { return entries_.size(); }

    // Adds the changes from size() up to `count`.
    void extend(std::size_t count, const auto& name_of, const auto& replaced_of) {
        const auto old_size = static_cast<std::uint32_t>(size());
        std::vector<std::string_view> names(count);
        entries_.reserve(count);
        for (std::uint32_t number = 0; number < count; ++number) {
            names[number] = name_of(number);
            if (number >= old_size) {
                entries_.push_back({replaced_of(number), number});
                replaced_min_ = std::min(replaced_min_, entries_.back().replaced);
            }
        }
        const auto by_name = [&](const Entry& a, const Entry& b) {
            return names[a.number] < names[b.number];
        };
        const auto added = entries_.begin() + old_size;
        std::sort(added, entries_.end(), by_name);
        std::vector<Entry> merged(count);
        std::merge(entries_.begin(), added, added, entries_.end(), merged.begin(), by_name);
        entries_ = std::move(merged);
    }

    // Returns the numbers of the matching changes, in ascending order.
    std::vector<std::uint32_t> find(const ChangeFilter& filter, const auto& name_of) const {
        if (filter.replaced_max < replaced_min_) {
            return {};
        }
        // A bitmap orders the numbers in linear time, and unites ranges that overlap.
        constexpr std::uint32_t word_bits = 64;
        std::vector<std::uint64_t> words(size() / word_bits + 1);
        for (const NameRange& range : filter.ranges) {
            for (const Entry& entry : entries_in(range, name_of)) {
                if (entry.replaced <= filter.replaced_max) {
                    words[entry.number / word_bits] |= std::uint64_t{1}
                                                       << (entry.number % word_bits);
                }
            }
        }
        std::vector<std::uint32_t> numbers;
        for (std::uint32_t i = 0; i < words.size(); ++i) {
            for (std::uint64_t word = words[i]; word != 0; word &= word - 1) {
                numbers.push_back(i * word_bits +
                                  static_cast<std::uint32_t>(std::countr_zero(word)));
            }
        }
        return numbers;
    }

 private:
    std::span<const Entry> entries_in(const NameRange& range, const auto& name_of) const {
        const auto is_before = [&](const Entry& entry) {
            return name_of(entry.number) < range.first;
        };
        const auto is_inside = [&](const Entry& entry) {
            return range.ends_after(name_of(entry.number));
        };
        const std::span<const Entry> rest(std::ranges::partition_point(entries_, is_before),
                                          entries_.end());
        std::size_t reach = 1;  // most ranges are short, and each name is a cache miss
        while (reach < rest.size() && is_inside(rest[reach - 1])) {
            reach *= 4;
        }
        const std::span<const Entry> near = rest.first(std::min(reach, rest.size()));
        return {near.begin(), std::ranges::partition_point(near, is_inside)};
    }

    std::vector<Entry> entries_;  // in the order of their names
    Index replaced_min_ = UINT64_MAX;
};

}  // namespace cairn::fsm
