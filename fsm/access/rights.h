// What a token or a user may do with which names. Every API asks Rights::allows().
//
// Plain values, for any thread. Deterministic.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/values/name_range.h"

namespace cairn::fsm {

enum class Access : std::uint8_t {
    read = 1,
    write = 2,              // includes `read` and `write_only`
    admin = 3,              // includes all others
    backup = 4,             // downloading backups; since cluster version 9
    backup_all_stores = 5,  // for a token of the default store; since cluster version 18
    write_only = 6,         // etcd's puts and deletes without prev_kv; only roles grant it
};

// Whether a token's grant with this access has a prefix. Other grants apply to the whole store.
constexpr bool takes_prefix(Access access) {
    return access == Access::read || access == Access::write;
}

// A token's access to all names that start with `prefix`.
struct Grant {
    std::string prefix;
    Access access = Access::read;
    // The token can't grow Usage::bytes of the prefix beyond this limit, whatever its other grants
    // allow. 0: no limit. Only for Access::write; since cluster version 8.
    std::uint64_t max_bytes = 0;
    friend bool operator==(const Grant&, const Grant&) = default;
};

// A role's access to a non-empty range of names.
struct RangeGrant {
    NameBounds names;
    Access access = Access::read;  // read, write or write_only
    friend bool operator==(const RangeGrant&, const RangeGrant&) = default;
};

// A right that a request needs. Its strings point into the request.
struct NameUse {
    enum class Extent : std::uint8_t {
        name,
        prefix,
        range,  // a range of the etcd API, which excludes the reserved names
    };

    static NameUse of_prefix(Access access, std::string_view prefix) {
        return {access, prefix, Extent::prefix};
    }
    static NameUse of_range(Access access, const NameRange& names) {
        return {access, names.first, Extent::range, names.end};
    }
    // Returns the common prefix of the names, for logs and messages.
    std::string_view common_prefix() const { return NameRange{name, end}.prefix(); }

    Access access = Access::read;
    std::string_view name;  // the name, the prefix or NameRange::first, depending on `extent`
    Extent extent = Extent::name;
    std::string_view end = {};  // NameRange::end of a range
};

// The union of some grants. Immutable.
class Rights {
 public:
    // A request must fit into one of a token's prefixes, even if two of them are neighbors. Earlier
    // releases apply the log by that rule.
    explicit Rights(std::span<const Grant> grants);
    // Ranges cover the reserved names only if they cover all names.
    explicit Rights(std::span<const RangeGrant* const> grants);

    // Takes O(log n) time for n ranges.
    bool allows(const NameUse& use) const;
    // Returns the end of the writable range that contains `name`, or nullopt if it is unbounded.
    // Such a range must exist.
    std::optional<std::string_view> end_of_writable(std::string_view name) const;
    // The readable names that start with `prefix`, in order.
    std::vector<NameBounds> readable_under(std::string_view prefix) const;
    // Returns the maximal ranges for Access::write, read and write_only. A request on names is
    // allowed only if one of them covers it. Access::write_only is listed where the range isn't
    // also readable.
    std::vector<RangeGrant> merged_grants() const;

    bool is_admin() const { return is_admin_; }
    std::size_t memory_bytes() const;
    friend bool operator==(const Rights&, const Rights&) = default;

 private:
    // Sorted, and no two overlap. No `end` is empty.
    using Ranges = std::vector<NameBounds>;

    bool covers(const Ranges& ranges, const NameUse& use) const;

    Ranges readable_;
    Ranges writable_;
    bool hides_reserved_ = false;
    bool is_admin_ = false;
    bool may_back_up_ = false;
    bool may_back_up_all_stores_ = false;
};

using SharedRights = std::shared_ptr<const Rights>;

}  // namespace cairn::fsm
