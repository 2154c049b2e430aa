// The calls that manage stores; see call.h. The queries are in server/store/catalog_queries.h.
#pragma once

#include <map>

#include "server/service/call.h"

namespace cairn::server {

Claim claim_of(const ListStores& call);

Result<GetStore> query_of(GetStore& call, const Terms& terms);
Claim claim_of(const GetStore& call);
Result<StoreStatus> result_of(const GetStore& call, StoreOutcome& answer, const Context& context);

// The list of stores, for a backup of all of them.
struct ListPositions : ListStores {};

Result<ListStores> query_of(ListPositions& call, const Terms& terms);
Claim claim_of(const ListPositions& call);

// Records that backups are safely stored. It skips stores that are gone, or not the caller's.
struct ConfirmBackups {
    std::map<std::uint64_t, std::uint64_t> ages_ms;  // by founding id
    int confirmed = 0;                               // set by query_of()
};

Result<Write> query_of(ConfirmBackups& call, const Terms& terms);
Claim claim_of(const ConfirmBackups& call);
Result<int> result_of(const ConfirmBackups& call, Write::Answer& answer, const Context& context);

Result<CreateStore> query_of(CreateStore& call, const Terms& terms);
Claim claim_of(const CreateStore& call);
Result<StoreOutcome> result_of(const CreateStore& call, StoreOutcome& answer,
                               const Context& context);

struct StoreChanged : StoreOutcome {};

Result<ChangeStore> query_of(ChangeStore& call, const Terms& terms);
Claim claim_of(const ChangeStore& call);
Result<StoreChanged> result_of(const ChangeStore& call, StoreOutcome& answer,
                               const Context& context);

Result<UploadPiece> query_of(UploadPiece& call, const Terms& terms);
Claim claim_of(const UploadPiece& call);
Result<StoreStatus> result_of(const UploadPiece& call, StoreOutcome& answer,
                              const Context& context);

int success_status(const StoreOutcome& created);

}  // namespace cairn::server
