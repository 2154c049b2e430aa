// An interval of names, as the etcd API has them. Plain values and functions, for any thread that
// may use their arguments.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/values/stored_values.h"

namespace cairn::fsm {

// The values that are numbered leases (etcd/leases.h) are in no range of the etcd API.
inline constexpr std::string_view reserved_prefix = ".etcd-leases/";
inline constexpr std::string_view after_reserved = ".etcd-leases0";
inline bool is_reserved(std::string_view name) {
    return name.starts_with(reserved_prefix);
}

// Views. From `first` up to `end`, which isn't included. An empty `end`: only `first`. One zero
// byte: up to the last name.
struct NameRange {
    std::string_view first;
    std::string_view end = {};
    bool has_reserved = false;

    bool is_one() const { return end.empty(); }
    bool is_open() const { return end.size() == 1 && end.front() == '\0'; }
    bool ends_after(std::string_view name) const {
        return is_one() ? name <= first : is_open() || name < end;
    }
    bool contains(std::string_view name) const {
        return name >= first && ends_after(name) && (has_reserved || !is_reserved(name));
    }
    // The longest that all names in it start with. A part of `first`.
    std::string_view prefix() const;
};

// Owns the strings of a NameRange.
struct NameBounds {
    static NameBounds of_prefix(std::string_view prefix);

    std::string first;
    std::string end;
    friend bool operator==(const NameBounds&, const NameBounds&) = default;
};

// A union of ranges, with lookups in logarithmic time. It keeps their views.
class NameSet {
 public:
    // NameRange::has_reserved counts only for a single name.
    void add(NameRange range);
    bool contains(std::string_view name) const;

 private:
    std::set<std::string_view> names_;
    std::map<std::string_view, NameRange> ranges_;  // by their first names; they don't overlap
};

// The `end` of the range of all names that start with `prefix`.
std::string end_of_prefix(std::string_view prefix);

// The results point into `bounds`, and include the reserved names.
std::vector<NameRange> ranges_of(const std::vector<NameBounds>& bounds);

// Takes a protobuf message with a key and a range_end.
NameRange range_of(const auto& message) {
    return {message.key(), message.range_end()};
}

// Including overdue values, without reserved names. The time hardly depends on their number.
Usage usage_of(const StoredValues& values, const NameRange& range);

// The stored values in a range, in order, including overdue ones. Valid until a value is added or
// removed.
class RangeCursor {
 public:
    // With `after`, a name in the range: only later ones.
    RangeCursor(const StoredValues& values, const NameRange& range,
                std::optional<std::string_view> after = std::nullopt);

    // Null at the end.
    const Stored* get() const { return current_; }
    void next();

 private:
    void settle();

    const StoredValues& values_;
    NameRange range_;
    StoredValues::Iterator place_;
    const Stored* current_ = nullptr;
};

}  // namespace cairn::fsm
