// The cluster that an import goes to. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/client/api/endpoints.h"
#include "server/client/import/formats.h"
#include "server/client/values/write_limits.h"

namespace cairn::client::importing {

// A value in the cluster.
struct ExistingValue {
    std::uint64_t size_bytes = 0;  // as quotas count it
    std::string lease;             // empty: none
    bool is_equal = false;         // writing the entry would change nothing
};

class Target {
 public:
    // Throws RequestFailure, like WriteLimits.
    explicit Target(Endpoints& endpoints) : endpoints_(endpoints), limits_(endpoints) {}

    WriteLimits& limits() { return limits_; }

    // By the clock of the nodes.
    bool is_expired(const Entry& entry) const;
    // As the API takes it; empty if the entry has none. None: it has expired.
    std::optional<std::string> ttl_of(const Entry& entry) const;

    // How many values have this lease. If the token can't read all names, it counts those under
    // `prefix`, or else none. Throws RequestFailure.
    std::uint64_t count_tied(std::string_view lease, std::string_view prefix);

    // Adds the values that exist for `entries` to `found`, by name. Throws RequestFailure.
    void look_up(std::span<const Entry> entries, std::map<std::string, ExistingValue>& found);

    Endpoints& endpoints() { return endpoints_; }

 private:
    Endpoints& endpoints_;
    WriteLimits limits_;
};

}  // namespace cairn::client::importing
