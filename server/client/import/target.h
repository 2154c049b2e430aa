// The cluster that an import goes to. For the main thread; blocks.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/endpoints.h"
#include "server/client/api/expiry.h"
#include "server/client/import/formats.h"

namespace cairn::client::importing {

// Ends an import because a request has failed.
struct RequestFailure {
    Asked asked;
    std::string where;  // what the import was doing, as one printable line; may be empty
};

// A limit for the data under a prefix.
struct Quota {
    std::optional<std::string> prefix;  // of the token's grant; none: the limit of the store
    std::uint64_t max_bytes = 0;
    std::uint64_t used_bytes = 0;  // can exceed the limit, after that was lowered

    std::uint64_t free_bytes() const { return max_bytes - std::min(max_bytes, used_bytes); }
};

// A value in the cluster.
struct ExistingValue {
    std::uint64_t size_bytes = 0;  // as quotas count it
    std::string lease;             // empty: none
    bool is_equal = false;         // writing the entry would change nothing
};

class Target {
 public:
    // Asks a node for its clock and its free space. Throws RequestFailure if none responds.
    explicit Target(Endpoints& endpoints);

    // None: unknown, or no limit.
    const std::optional<Quota>& store_quota() const { return store_quota_; }
    // Returns the quotas of the token. It can leave a dashboard session, which expires unused.
    // Throws RequestFailure.
    std::vector<Quota> token_quotas();

    // By the clock of the nodes.
    bool is_expired(const Entry& entry) const;
    // As the API takes it; empty if the entry has none. None: it has expired.
    std::optional<std::string> ttl_of(const Entry& entry) const;

    // How many values have this lease. If the token can't read all names, it counts those under
    // `prefix`, or else none. Throws RequestFailure.
    std::uint64_t count_tied(std::string_view lease, std::string_view prefix);

    // Adds the values that exist for `entries` to `found`, by name. Throws RequestFailure.
    void look_up(std::span<const Entry> entries, std::map<std::string, ExistingValue>& found);

    // For transactions that change nothing. `operations` are JSON objects, each followed by a
    // comma.
    Asked probe(std::string_view operations);

    Endpoints& endpoints() { return endpoints_; }

 private:
    Endpoints& endpoints_;
    std::optional<NodeClock> clock_;
    std::optional<Quota> store_quota_;
};

}  // namespace cairn::client::importing
