// Counters: what clients do with them, and a check of the sums that needs no log.
//
// The reference checks every add against the model, in the order of the log (reference.h). The
// search of tests/checker needs each write's value in advance, so counters have their own names.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "cairn/server/v1/transaction.pb.h"
#include "fsm/types.h"
#include "tests/sim/client_history.h"
#include "tests/sim/random.h"
#include "tests/sim/swarm.h"
#include "tests/sim/trace.h"

namespace cairn::sim {

// Clients only add 1 to this counter. Only a range of the etcd API can delete it.
constexpr const char* sequence_name = "sequence";

server::v1::Transaction next_in_sequence();

// Adds with all options, on two names that also get other content, leases and deletions.
// `seen_index` is the last index that the client received.
server::v1::Transaction draw_counter_transaction(const Swarm& swarm, Random& random,
                                                 std::uint64_t seen_index);

// Returns the sum if the first operation is a successful add. Counts refused adds in `trace`.
std::optional<std::int64_t> take_sum(const fsm::Output& output, Trace& trace);

// Decides whether the adds to the sequence are linearizable, if it began at `start` and was never
// deleted. Returns the first problem, or an empty string.
std::string judge_sequence(const History& history, std::int64_t start);

}  // namespace cairn::sim
