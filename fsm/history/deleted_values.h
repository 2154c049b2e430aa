// Names that have been deleted, with their earlier versions, so that people can see and restore
// them. They are forgotten when memory is short. Part of the replicated state.
//
// Owned by the state machine; deterministic.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "fsm/types.h"
#include "fsm/values/name_table.h"

namespace cairn::fsm {

struct DeletedValue {
    std::string name;
    PastValue deletion;  // without bytes
    Past past = {};
};

// By a number that grows with each deletion.
using DeletedInOrder = std::map<std::uint64_t, DeletedValue>;

// A snapshot still has to read those after `read` up to `last`. The ones that are taken out before
// are moved here.
struct PinnedDeletions {
    std::uint64_t read = 0;
    std::uint64_t last = 0;
    DeletedInOrder taken;
};

class DeletedValues {
 public:
    bool empty() const { return in_order_.empty(); }
    const DeletedInOrder& in_order() const { return in_order_; }
    // Null if there is none. Its address and name stay the same until it is taken.
    const DeletedValue* find(std::string_view name) const;
    DeletedValue* find(std::string_view name);
    // There is one.
    DeletedValue& oldest() { return in_order_.begin()->second; }
    // Starts to load what add() or take() needs for this name into the CPU's cache.
    void prefetch(std::string_view name) const { by_name_.key_of(name); }

    // The name isn't there yet.
    DeletedValue& add(DeletedValue deleted);
    // The name is there. `pinned` is null when no snapshot is taken.
    DeletedValue take(std::string_view name, PinnedDeletions* pinned);

 private:
    struct NameOf {
        std::string_view operator()(const DeletedInOrder::value_type& deleted) const {
            return deleted.second.name;
        }
    };

    DeletedInOrder in_order_;
    std::uint64_t last_number_ = 0;  // never used again, or a snapshot would take it for its own
    NameTable<DeletedInOrder::value_type, NameOf> by_name_;
};

}  // namespace cairn::fsm
