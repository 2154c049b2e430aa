// The connections of one gateway that are beyond the limit. Only a request can tell whether one is
// a health check, an administrator's, or of a token that may still have more.
//
// Used on the gateway thread. Each purpose has a few places. When they are taken, the oldest
// connection gives way, so idle and slow ones keep nobody out.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>

#include "server/base/auto_unlink_hook.h"

namespace cairn::server {

class Connection;

class ExcessConnections {
 public:
    enum class Purpose : std::uint8_t {
        unknown,  // it has sent no request yet
        refused,  // it gets its 503
        monitoring,
        administration,
    };

    // A member of its connection, which leaves by unlinking it.
    struct Place : AutoUnlinkHook {
        explicit Place(Connection& of) : connection(of) {}

        Connection& connection;
        std::chrono::steady_clock::time_point entered_at;
    };

    // For each purpose but `unknown`, which has `unknown_factor` times as many.
    explicit ExcessConnections(std::size_t places) : places_(places) {}
    static constexpr std::size_t connections_max(std::size_t places) {
        return places * (unknown_factor + purpose_count - 1);
    }

    // May turn another connection away. Returns whether a request with this purpose is served.
    // Either way, the connection must end after the response.
    bool enter(Place& place, Purpose purpose);
    // Turns away those that entered before this time and have sent no request.
    void expire(std::chrono::steady_clock::time_point entered_before);
    // Whether one of them has yet to send its request.
    bool has_unknown() const {
        return !taken_.at(static_cast<std::size_t>(Purpose::unknown)).empty();
    }

 private:
    static constexpr std::size_t purpose_count = 4;
    static constexpr std::size_t unknown_factor = 4;

    AutoUnlinkList<Place>& places_for(Purpose purpose) {
        return taken_.at(static_cast<std::size_t>(purpose));
    }

    const std::size_t places_;
    // The oldest first. Closed ones stay until they are destroyed.
    std::array<AutoUnlinkList<Place>, purpose_count> taken_;
};

}  // namespace cairn::server
