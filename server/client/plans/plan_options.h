// The flags that undo, revert, copy, rename and sync share.
#pragma once

#include <cstdint>
#include <string>

namespace cairn::client {

struct PlanOptions {
    bool dry_run = false;
    bool atomic = false;           // refuses a plan that needs several transactions
    std::string comment;           // of every transaction
    std::uint64_t planned_at = 0;  // the moment of a reviewed plan; 0: the present
};

}  // namespace cairn::client
