// The call that adds to a counter; see call.h and fsm/counter.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "fsm/counter.h"
#include "server/service/value_calls.h"

namespace cairn::server {

struct Add {
    std::string name;
    fsm::Addition addition = {};
    std::optional<std::int64_t> ttl_ns = {};    // only if it creates the value
    std::optional<fsm::Index> prev_index = {};  // 0: any existing value
    Guard guard = {};
};

struct Added {
    std::int64_t sum = 0;
    fsm::Index index = 0;
};

Result<Write> query_of(Add& add, const Terms& terms);
Claim claim_of(const Add& add);
Result<Added> result_of(const Add& add, Write::Answer& answer, const Context& context);

// As an operation of a transaction.
void encode_add(const Add& add, v1::TransactionOperation::Add& operation);

}  // namespace cairn::server
