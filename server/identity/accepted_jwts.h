// The JWTs that this node has accepted lately, and the times at which they expire. Its memory is
// bounded. For any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/identity/issuers.h"

namespace cairn::server {

class AcceptedJwts {
 public:
    // Returns null if it is unknown, or no longer valid.
    std::shared_ptr<const VerifiedJwt> find(std::string_view text, std::int64_t now_utc_ns) const;
    void add(std::string_view text, std::shared_ptr<const VerifiedJwt> jwt,
             std::int64_t now_utc_ns);
    // Whether a JWT has expired since the last call, also one that find() has forgotten.
    bool take_expiry(std::int64_t now_utc_ns);

 private:
    // Hashes only the end of the signature, because a JWT can have 15 KB.
    struct TailHash {
        std::size_t operator()(std::string_view text) const;
    };

    struct Entry {
        std::string text;
        std::shared_ptr<const VerifiedJwt> jwt;
        std::size_t bytes = 0;
    };

    mutable std::shared_mutex mutex_;
    std::deque<Entry> entries_;  // the oldest first
    std::unordered_map<std::string_view, const Entry*, TailHash> by_text_;
    std::size_t bytes_ = 0;
    std::set<std::int64_t> expiries_utc_ns_;
    // The latest expiry that didn't fit into that set. Until then, any second can have an expiry.
    std::int64_t untracked_until_utc_ns_ = 0;
};

}  // namespace cairn::server
