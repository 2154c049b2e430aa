// The cluster that an import goes to. For the main thread; blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/client/endpoints.h"
#include "server/client/expiry.h"
#include "server/client/import/formats.h"
#include "server/client/options.h"

namespace cairn::client::importing {

// Ends an import because a request has failed.
struct RequestFailure {
    Asked asked;
    std::string where;  // what the import was doing, as one printable line; may be empty
};

class Target {
 public:
    // Asks a node for its clock and its free space. Throws RequestFailure if none responds.
    explicit Target(Endpoints& endpoints);

    // Of the store. None: unknown, or no limit.
    std::optional<std::uint64_t> free_bytes() const { return free_bytes_; }

    // By the clock of the nodes.
    bool is_expired(const Entry& entry) const;
    // As the API takes it; empty if the entry has none. None: it has expired.
    std::optional<std::string> ttl_of(const Entry& entry) const;

    // `operations` are JSON objects, each followed by a comma.
    Asked transact(std::string_view operations, Repeat repeat);

 private:
    Endpoints& endpoints_;
    std::optional<NodeClock> clock_;
    std::optional<std::uint64_t> free_bytes_;
};

}  // namespace cairn::client::importing
