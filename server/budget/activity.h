// What one user has done lately, for GET /v1/clients.
//
// For any thread. Counting neither waits nor allocates.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/budget/minute_counter.h"

namespace cairn::server {

class Activity {
 public:
    // The user of a JWT, whose name no table of tokens has.
    struct Identity {
        std::array<char, 101> name{};  // as fsm::token_name_bytes_max; ends with NUL
        bool is_visitor = false;       // see Caller::is_visitor()
    };

    void note_identity(std::string_view name, bool is_visitor);
    std::optional<Identity> identity() const;
    // Records the time and the IP address of a request.
    void note_use(std::string_view address, bool has_token, Period now);

    bool is_token() const { return is_token_.load(std::memory_order_relaxed); }
    // For comparing users: their requests of the last minute, where 16 KiB of traffic or of
    // `memory_bytes` count as one more.
    std::uint64_t load(std::size_t memory_bytes, Period now) const;
    // In seconds since 1970; 0: never.
    std::int64_t last_used_s() const { return last_used_s_.load(std::memory_order_relaxed); }
    // A few of the latest. Those that send many requests are the most likely to be there.
    std::vector<std::string> addresses() const;

    // A request counts in one of these three. An eviction adds to `refused`, too.
    MinuteCounter reads;
    MinuteCounter writes;
    MinuteCounter refused;
    MinuteCounter bytes_in;
    MinuteCounter bytes_out;

 private:
    struct RecentAddress {
        std::atomic<std::uint32_t> hash{0};
        std::atomic<Period> seen{0};
        std::array<char, 46> text{};  // as INET6_ADDRSTRLEN; ends with NUL
    };

    std::atomic<std::int64_t> last_used_s_{0};
    std::atomic<bool> is_token_{false};
    std::array<RecentAddress, 4> addresses_;
    std::atomic<std::size_t> identity_hash_{0};
    std::optional<Identity> identity_;
    mutable std::mutex text_mutex_;  // for RecentAddress::text and identity_
};

}  // namespace cairn::server
