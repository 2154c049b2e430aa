// The calls that manage stores; see call.h. The queries are in server/store/catalog_queries.h.
#pragma once

#include "server/service/call.h"

namespace cairn::server {

Claim claim_of(const ListStores& call);

Result<CreateStore> query_of(CreateStore& call, const Terms& terms);
Claim claim_of(const CreateStore& call);
Result<StoreOutcome> result_of(const CreateStore& call, StoreOutcome& answer,
                               const Context& context);

Result<ChangeStore> query_of(ChangeStore& call, const Terms& terms);
Claim claim_of(const ChangeStore& call);
Result<StoreStatus> result_of(const ChangeStore& call, StoreOutcome& answer,
                              const Context& context);

Result<UploadPiece> query_of(UploadPiece& call, const Terms& terms);
Claim claim_of(const UploadPiece& call);
Result<StoreStatus> result_of(const UploadPiece& call, StoreOutcome& answer,
                              const Context& context);

int success_status(const StoreOutcome& created);

}  // namespace cairn::server
