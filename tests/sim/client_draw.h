// Draws what a client does next. A seed repeats a run only while the order of the draws stays.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "fsm/command.h"
#include "server/store/backend.h"
#include "tests/sim/client_history.h"
#include "tests/sim/random.h"
#include "tests/sim/swarm.h"

namespace cairn::sim {

struct OperationChoice {
    HistoryOperation::Kind kind = HistoryOperation::Kind::set;
    server::Consistency consistency = server::Consistency::linearizable;
    bool lists = false;
    bool uses_etcd = false;
    bool uses_counters = false;
};

OperationChoice draw_operation(const Swarm& swarm, Random& random);

// Draws the TTL and the condition for a write of one name. `known` has the last index that the
// client received for each name.
void draw_write_options(const Swarm& swarm, Random& random,
                        const std::map<std::string, std::uint64_t>& known,
                        HistoryOperation& operation);

// Encodes a write of one name. Clears the options that its kind doesn't have.
void encode_operation(HistoryOperation& operation, const fsm::Idempotency& idempotency,
                      std::string& command);

}  // namespace cairn::sim
