// The arrival times of waiters that have left their queue, so that a request which repeats one of
// their idempotency keys gets the same position. Beyond its limit, it forgets the oldest entries.
//
// Owned by the wait queue, on the Raft thread. All times are steady.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>

#include <boost/multi_index/key.hpp>
#include <boost/multi_index/ordered_index.hpp>
#include <boost/multi_index/sequenced_index.hpp>
#include <boost/multi_index_container.hpp>

#include "fsm/command.h"
#include "fsm/values/name_hash.h"
#include "server/base/duration.h"
#include "server/store/next_turn.h"

namespace cairn::server {

class SavedPositions {
 public:
    static constexpr std::size_t positions_max = 16'384;

    explicit SavedPositions(std::int64_t retention_ns) : retention_ns_(retention_ns) {}

    void save(const fsm::Idempotency& request, std::int64_t arrived_ns, std::int64_t now_ns) {
        positions_.get<by_hash>().erase(hash_of(request));
        positions_.push_back({hash_of(request), arrived_ns, now_ns + retention_ns_});
        if (positions_.size() > positions_max) {
            positions_.pop_front();
        }
    }

    // Removes the request's entry, and returns its arrival time.
    std::optional<std::int64_t> take(const fsm::Idempotency& request, std::int64_t now_ns) {
        expire(now_ns);
        const auto found = positions_.get<by_hash>().extract(hash_of(request));
        return found ? std::optional(found.value().arrived_ns) : std::nullopt;
    }

    void expire(std::int64_t now_ns) {
        while (next_expiry_ns() <= now_ns) {
            positions_.pop_front();
        }
    }

    std::int64_t next_expiry_ns() const {
        return positions_.empty() ? next_turn::never : positions_.front().expires_ns;
    }

 private:
    struct Position {
        std::uint64_t hash = 0;  // a collision would only change the order of two waiters
        std::int64_t arrived_ns = 0;
        std::int64_t expires_ns = 0;
    };
    enum Index : std::uint8_t { by_expiry, by_hash };

    // The fingerprint covers the name.
    static std::uint64_t hash_of(const fsm::Idempotency& request) {
        return fsm::siphash({0, request.fingerprint}, request.key);
    }

    const std::int64_t retention_ns_;
    boost::multi_index_container<
        Position, boost::multi_index::indexed_by<
                      boost::multi_index::sequenced<>,
                      boost::multi_index::ordered_unique<boost::multi_index::key<&Position::hash>>>>
        positions_;
};

}  // namespace cairn::server
