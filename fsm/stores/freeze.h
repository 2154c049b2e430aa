// Orders the changes of the catalog with the writes of a store, which are in another log. Part of
// each store's replicated state, since cluster version 15. Deterministic.
//
// A store is frozen before the catalog deletes or replaces it. It then refuses all writes with
// Status::frozen, so the conditions of the freeze still hold when the catalog changes.
//
// A suspended store refuses them with Status::suspended, until an operator resumes it. Its values
// don't expire meanwhile, because their holders can't renew them.
#pragma once

#include <cstdint>

#include "fsm/access/tokens.h"
#include "fsm/stores/catalog.h"
#include "fsm/stores/suspension.h"
#include "fsm/types.h"

namespace cairn::server::v1 {
class FreezeCommand;
class SnapshotFields;
}  // namespace cairn::server::v1

namespace cairn::fsm {

struct Freeze {
    // As the successor: the store is being deleted, and never thaws.
    static constexpr StoreId deletion = UINT64_MAX;

    StoreId successor = 0;  // the store that is about to replace this one; 0: it isn't frozen
    // Reservations up to this entry of the catalog have been given up. A token that arrives late
    // with one of them is refused, because another store may have its certificate by now.
    Index fenced_index = 0;
    Suspension suspension = {};

    bool is_frozen() const { return successor != 0; }
    // `values` and `tokens` are the store's. A failed condition is Status::conflict, with the
    // number of values as the output's index.
    Output run(const server::v1::FreezeCommand& command, std::uint64_t values,
               const TokenTable& tokens);

    // Writes the snapshot fields in the format of `version`. Before suspension_version, the format
    // lacks the details of a move, and only a backup can be suspended.
    void encode(Version version, server::v1::SnapshotFields& fields) const;
    static Freeze decode(const server::v1::SnapshotFields& fields);
};

// Changes when a token is created, is revoked or expires. Sessions don't count.
std::uint64_t digest_of_tokens(const TokenTable& tokens);

}  // namespace cairn::fsm
