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
#include <vector>

namespace cairn::server {

class Connection;
struct ApiRequest;

class Reserve {
 public:
    enum class Purpose : std::uint8_t {
        unknown,  // it has sent no request yet
        refused,  // it gets its 503
        monitoring,
        administration,
    };

    // For each purpose but `unknown`, which has `unknown_factor` times as many.
    explicit Reserve(std::size_t places) : places_(places) {}
    static constexpr std::size_t connections_max(std::size_t places) {
        return places * (unknown_factor + purpose_count - 1);
    }

    static Purpose purpose_of(const ApiRequest& request);

    // These two may turn another connection away.
    void enter(Connection& connection) { move(connection, Purpose::unknown); }
    // Whether the request is served. Either way, the connection must end after the response.
    bool admit(Connection& connection, Purpose purpose);
    void leave(Connection& connection);
    // Turns away those that entered before this time and have sent no request.
    void expire(std::chrono::steady_clock::time_point entered_before);

 private:
    static constexpr std::size_t purpose_count = 4;
    static constexpr std::size_t unknown_factor = 4;

    struct Guest {
        Connection* connection;
        std::chrono::steady_clock::time_point entered_at;
    };

    std::vector<Guest>& guests(Purpose purpose) {
        return guests_.at(static_cast<std::size_t>(purpose));
    }
    void move(Connection& connection, Purpose purpose);

    const std::size_t places_;
    // The oldest first. Closed ones stay until they are destroyed.
    std::array<std::vector<Guest>, purpose_count> guests_;
};

}  // namespace cairn::server
