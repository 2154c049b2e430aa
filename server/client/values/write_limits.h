// What a cluster lets this client write: rights, the size of a value and of a transaction, and
// quotas. Finding that out takes only reads. A limit that can't be read isn't checked.
//
// For the main thread; blocks.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/client/api/expiry.h"

namespace cairn::client {

// Returns how much of a quota the value takes, without its comment.
std::uint64_t stored_bytes(std::string_view name, std::string_view value, std::string_view lease);

struct Quota {
    enum class Owner : std::uint8_t { token, store, cluster };
    Owner owner = Owner::store;
    std::string prefix;  // the quota applies to the names with this prefix
    std::uint64_t max_bytes = 0;
    std::uint64_t used_bytes = 0;  // can exceed `max_bytes` if the limit was lowered

    std::uint64_t free_bytes() const { return max_bytes - std::min(max_bytes, used_bytes); }
};

class WriteLimits {
 public:
    // Throws RequestFailure if no node responds, or the token is invalid.
    explicit WriteLimits(Endpoints& endpoints);

    // The first call sends a request.
    const NodeClock& clock() const;
    bool may_write(std::string_view name, bool is_prefix = false) const;

    // Returns how many operations one transaction can have.
    std::size_t max_operations() const;
    // Returns the node's --max-value-bytes.
    std::optional<std::size_t> max_value_bytes() const;

    // Reads the current usage. Only the cluster's administrators can see the usage of all stores.
    std::vector<Quota> quotas();

    // Reads the size of the comments of the readable values under `prefix`. Returns false if there
    // are none. It lists all these values, so call it only if a quota may be exceeded.
    bool read_comments(const std::string& prefix);
    // What replacing or deleting the value frees besides stored_bytes(); 0 until read_comments().
    std::size_t comment_bytes(std::string_view name) const;

 private:
    // The fewest prefixes that cover the readable names under `prefix`.
    std::vector<std::string> readable_roots(const std::string& prefix) const;

    Endpoints& endpoints_;
    Asked cluster_;
    Json status_;  // the body of `cluster_`
    mutable NodeClock clock_;
    mutable bool has_asked_for_time_ = false;
    Json token_;  // has no grants if they are unknown, or no token is required
    std::map<std::string, std::size_t, std::less<>> comment_bytes_;  // by name
};

// The errors that a node would return, for fail().
Asked forbidden_write(std::string_view name);
Asked oversized_write(std::size_t max_value_bytes);
Asked write_over_quota(const Quota& quota, const std::string& detail);

}  // namespace cairn::client
