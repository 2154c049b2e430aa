// What a node must know about a command before it enters the log. The node reads this once, when
// the command arrives, so that its queues and limits needn't look at the bytes.
//
// Only scheduling depends on it, and no outcome does. Plain values and a pure function, for any
// thread.
#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

#include "fsm/limits.h"
#include "fsm/types.h"
#include "fsm/values/name_range.h"

namespace cairn::fsm {

// Its texts are views of the command. The defaults are the facts of unknown bytes.
struct CommandFacts {
    // Names whose cost depends on the state.
    struct Read {
        NameRange names;
        bool is_returned = true;    // their values are in the output
        std::size_t put_bytes = 0;  // it may return what the command itself has put, up to this
    };
    struct Put {
        std::string_view name;
        std::size_t bytes = 0;
    };
    // A smaller command lists no puts. Its values count only once they are applied.
    static constexpr std::size_t listed_bytes_min = 512;

    std::size_t bytes = 0;  // of the command
    TokenId sender = 0;     // 0: none
    // False for reads, deletes, renewals, clock commands, revoked tokens and sign-ins of normal
    // size, which are accepted even if the disk is nearly full.
    bool needs_room = true;
    bool changes_tokens = false;  // or users, or roles
    bool grows_tokens = false;    // it makes their table take more memory
    bool is_etcd_txn = false;
    std::size_t weight = 1;  // it counts as this many operations, with each range of etcd as one
    std::size_t work = 0;    // what a large transaction takes in any state; see work_of_entry()
    std::size_t overhead_bytes = value_overhead_bytes;  // the data can grow by this and the command
    std::string_view replay_key = {};  // its idempotency key, if a replay can return values
    std::vector<Read> reads = {};
    std::vector<Put> puts = {};

    std::size_t memory_bytes() const {
        return reads.capacity() * sizeof(Read) + puts.capacity() * sizeof(Put);
    }
};

// Any bytes may come in. It copies no value.
CommandFacts facts_of(std::string_view command);
// For a transaction that is answered without the log. It sets only `bytes` and `work`.
CommandFacts facts_of_reading(std::string_view command);

}  // namespace cairn::fsm
