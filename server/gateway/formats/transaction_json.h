// Transactions and their outputs as JSON.
//
// Pure functions for any thread; any bytes may come in.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json_fwd.hpp>

#include "cairn/server/v1/transaction.pb.h"
#include "server/service/value_calls.h"

namespace cairn::server {

// Parses {"operations":[…], "prev_values"?, "comment"?}. Returns what is wrong, or none.
std::optional<Problem> parse_transaction_json(std::string_view body, Transact& call);
// Takes "prev_values" out of an object with operations. Returns whether that is false.
Result<bool> take_omits_prev_values(nlohmann::json& object);
// The same for the array of operations, parsed with ValuePlace::operations. It moves their values.
std::optional<Problem> take_operations(nlohmann::json& operations, v1::Transaction& transaction);

// Keeps one operation too many, which is enough for the error. Freeing a million takes long, so
// this belongs on the thread that parsed them.
void drop_excess_operations(v1::Transaction& transaction);

// {"index","results":[…]}
void append_transaction_json(const v1::TransactionOutput& output, std::string& out);

}  // namespace cairn::server
