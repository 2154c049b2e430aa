// Finds the values that are tied to a lease, and counts the etcd leases of each token.
//
// Owned by the state machine, and derived from its values, including overdue ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/access/tokens.h"
#include "fsm/values/stored.h"

namespace cairn::fsm {

class LeaseIndex {
 public:
    struct NameOrder {
        using is_transparent = void;
        bool operator()(const Stored* a, const Stored* b) const { return a->name() < b->name(); }
        bool operator()(const Stored* a, std::string_view b) const { return a->name() < b; }
    };
    using Tied = std::set<const Stored*, NameOrder>;
    // By the name of a lease, the values that end with it. No set is empty.
    using Ties = std::map<std::string, Tied, std::less<>>;

    const Ties& ties() const { return tied_; }
    // Empty if the name isn't a lease.
    const Tied& tied_to(std::string_view lease) const;
    std::size_t tied_count(std::string_view lease) const { return tied_to(lease).size(); }
    // The time depends on the token's grants, not on the number of values.
    bool may_write_tied(const Token& token, std::string_view lease) const;
    // The number of etcd leases that tokens with this name have granted.
    std::uint64_t granted_by(std::string_view author) const;

    // A value must keep its address, lease and author from add() until remove().
    void add(const Stored& stored) {
        count_lease(stored, 1);
        tie(stored);
    }
    void remove(const Stored& stored) {
        count_lease(stored, -1);
        untie(stored);
    }
    // Unties all values of a lease at once, and returns them by name.
    std::vector<const Stored*> take_tied(std::string_view lease);

 private:
    void tie(const Stored& stored);
    void untie(const Stored& stored);
    void count_lease(const Stored& stored, int change);

    Ties tied_;
    // The number of reserved names by ValueNotes::by; no count is 0.
    std::map<std::string, std::uint64_t, std::less<>> leases_by_author_;
};

}  // namespace cairn::fsm
