// What a command will cost, found before it enters the log and without copying its values.
//
// Only for scheduling: no outcome depends on it. It reads commands as fsm/command.h encodes them;
// other bytes count as one operation.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "etcdserverpb/keys.pb.h"
#include "fsm/state_machine.h"

namespace cairn::fsm {

// 0: none.
TokenId sender_of(std::string_view command);

struct CommandCost {
    std::size_t operations = 1;
    std::size_t returned_bytes = 0;  // of values in its output; rather too many than too few
    std::size_t overhead_bytes = value_overhead_bytes;  // the data can grow by this and the command
};

// These two predict how many values an operation looks at or deletes in this state: rather too many
// than too few, but without work that has a small limit. They stop counting beyond `limit`.
std::size_t work_of_entry(const StateMachine& machine, std::int64_t stamp_ns,
                          std::string_view command, std::size_t limit);
std::size_t work_of_compares(const StateMachine& machine, const etcdserverpb::TxnRequest& txn,
                             std::size_t limit);

// What the operations of a large transaction add to that in any state. It is 0 for other commands.
std::size_t work_of_operations(std::string_view command);

// Whether the command can't change the tokens, the catalog, the freeze or the version.
bool only_changes_data(std::string_view command);

// Not thread-safe. `machine` is null while the data is away; all values count as large then.
class CostEstimator {
 public:
    // Values of smaller commands count only once they are applied.
    static constexpr std::size_t noted_bytes_min = 512;

    // If it is applied after the current state and all noted commands.
    CommandCost cost_of(const StateMachine* machine, std::string_view command) const;
    // The command will be the entry at `index`.
    void note(std::string_view command, Index index, Index applied_index);

 private:
    // The largest value that is being written to any name with the same hash.
    struct PendingWrite {
        Index index = 0;  // of the last such entry
        std::size_t bytes = 0;
    };
    static constexpr std::size_t slots = 4096;
    static std::size_t slot_of(std::string_view name);

    CommandCost cost_of_transaction(const StateMachine* machine,
                                    std::string_view transaction) const;
    void add_cost_of_txn(const StateMachine* machine, std::string_view txn,
                         CommandCost& cost) const;
    std::size_t bytes_of(const StateMachine* machine, std::string_view name) const;
    static std::size_t replayed_bytes(const StateMachine& machine, std::string_view key,
                                      TokenId sender);
    void note_value(std::string_view name, std::size_t bytes, Index index, Index applied_index);

    std::vector<PendingWrite> written_ = std::vector<PendingWrite>(slots);
};

}  // namespace cairn::fsm
