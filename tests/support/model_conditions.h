// The conditions of a transaction, for the model of the state machine (value_model.h).
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "tests/support/value_model.h"

namespace cairn::fsm::test {

using ModelValues = std::map<std::string, ModelValue>;

// Returns 0 if there is no such value.
Index index_in(const ModelValues& values, const std::string& name);

// The counter after an add. Without a sum, `failure` says why the add is refused.
struct ModelSum {
    std::optional<std::int64_t> sum;
    int failure = 0;  // a TransactionFailure::Reason
};
ModelSum sum_after(const ModelValues& values, const server::v1::TransactionOperation& operation);

// One failure_text() for each condition that fails. Empty if the transaction can run.
std::string failed_conditions(const ModelValues& values,
                              const server::v1::Transaction& transaction);

}  // namespace cairn::fsm::test
