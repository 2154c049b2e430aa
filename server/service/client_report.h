// Counts requests, and reports who causes the load of this node.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/budget/busy_names.h"
#include "server/budget/pool.h"
#include "server/service/call.h"

namespace cairn::server {

// Counts a request for context.account, unless its receipt says that it has been. For the gateway
// thread of `names`.
void count_request(Context& context, const Claim& claim, RequestEnd end, BusyNames& names);

struct ClientReport {
    struct Client {
        SharedAccount account;
        std::uint64_t load = 0;  // Activity::load()
        std::optional<std::string> token_name = {};
        UserId id = 0;  // of its token or address
    };

    Period period = 0;            // in which it was made
    std::vector<Client> clients;  // the heaviest first
    std::vector<NameFigures> names;
    std::map<fsm::StoreId, std::string> store_names;
    std::map<fsm::TokenId, std::int64_t> last_used_s;  // of valid tokens; seconds since 1970
};

// For any thread. An administrator of one store gets only that store's tokens and names.
ClientReport make_client_report(const Pool& pool, const AllBusyNames& names, const Caller& caller);

}  // namespace cairn::server
