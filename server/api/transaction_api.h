// What needs a transaction (fsm/transaction.h): several names at once, leases, prefixes, and ttls
// that are set without a new value.
#pragma once

#include "cairn/server/v1/transaction.pb.h"
#include "server/api/exchange.h"

namespace cairn::server {

Decide decide_transaction;
Decide decide_touch;          // PATCH
Decide decide_delete_prefix;  // DELETE of a list

// Writes exchange.put_body, which has a lease or keep_expiry.
Decision decide_single_put(const ApiOptions& options, Operation& operation, Exchange& exchange);
// For GET /v1/stream. `transaction` can be anything.
Decision begin_transaction(const v1::Transaction& transaction, const ApiOptions& options,
                           Operation& operation, Exchange& exchange);

}  // namespace cairn::server
