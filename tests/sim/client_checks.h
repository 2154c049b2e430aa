// Compares what clients received with what the cluster committed. The checks throw Violation.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/store/backend.h"
#include "tests/sim/client_history.h"
#include "tests/sim/reference.h"
#include "tests/sim/trace.h"

namespace cairn::sim {

// Identifies an operation in the log. There is one for each operation of a History.
struct SentWrite {
    std::uint64_t payload_hash = 0;  // 0 for a read, or if the command isn't unique
    std::string key;                 // the idempotency key, or empty
};

// An acknowledged write is in the log, with this command and this result.
void check_acknowledged(const Reference& reference, const std::string& command,
                        const server::Asked<server::Write>& write);

// Also records in `operation` what the read found.
void check_get(const Reference& reference, const server::Asked<server::Get>& get,
               HistoryOperation& operation);

void check_list(const Reference& reference, const server::Asked<server::List>& list);

void check_usage(const Reference& reference, const server::Asked<server::GetUsage>& usage);

// At the end of a run: the log has each write as often as its outcome allows.
void check_outcomes(const Reference& reference, const History& history,
                    const std::vector<SentWrite>& sent, Trace& trace);

// Adds an operation, by a new client, for each retry that ran again because its key was forgotten.
History with_repeated_writes(const Reference& reference, const History& history,
                             const std::vector<SentWrite>& sent, std::uint64_t last_client);

}  // namespace cairn::sim
