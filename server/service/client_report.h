// Counts requests, and reports who causes the load of this node.
#pragma once

#include <cstddef>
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
void count_request(Context& context, const Claim& claim, int status, BusyNames& names);

struct ClientReport {
    struct Client {
        SharedAccount account;
        std::uint64_t load = 0;  // Activity::load()
        std::optional<std::string> token_name = {};
    };

    Period period = 0;            // in which it was made
    std::vector<Client> clients;  // the heaviest first
    std::vector<NameFigures> names;
    std::map<fsm::TokenId, std::int64_t> last_used_s;  // of valid tokens; seconds since 1970
};

// For any thread.
ClientReport make_client_report(const Pool& pool, const AllBusyNames& names,
                                const fsm::TokenTable& tokens);

}  // namespace cairn::server
