// How much the replicated state may hold. From cluster version 8 on the limits are part of that
// state, because they decide the outcome of entries; before, they are the defaults.
//
// Plain data, for any thread.
#pragma once

#include <cstdint>

namespace cairn::server::v1 {
class Limits;
}

namespace cairn::fsm {

// What a value counts for besides its name, its bytes, its comment and the name of its lease. It is
// the same with and without a deadline, so that a renewal never grows the data.
constexpr std::uint64_t value_overhead_bytes = 200;

// Of some values, with their overhead.
struct Usage {
    std::uint64_t values = 0;
    std::uint64_t bytes = 0;
    friend bool operator==(const Usage&, const Usage&) = default;
};

struct Limits {
    static constexpr std::uint64_t none = UINT64_MAX;

    std::uint64_t data_bytes_max = none;  // Usage::bytes of all values
    // Earlier versions and deleted names.
    std::uint64_t versions_bytes_max = std::uint64_t{64} << 20;
    // Idempotency results. Their keys and values count, even if a value is stored elsewhere too.
    // From version 8 on, they can have as many bytes more as one result.
    std::uint64_t outcomes_max = 1'000'000;
    std::uint64_t outcome_bytes_max = std::uint64_t{256} << 20;

    friend bool operator==(const Limits&, const Limits&) = default;
};

// The smaller of each.
Limits smallest_of(const Limits& a, const Limits& b);

void encode_limits(const Limits& limits, server::v1::Limits& message);
Limits decode_limits(const server::v1::Limits& message);

}  // namespace cairn::fsm
