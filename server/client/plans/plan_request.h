// What a command asks the node to plan, and the requests for call() that preview and apply it.
// For any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/client/api/call.h"

namespace cairn::client {

// How many of a sync's values one request carries. It has at least one.
struct PartSize {
    std::size_t count_max = SIZE_MAX;
    std::size_t bytes_max = SIZE_MAX;
};

struct PlanRequest {
    std::string route;
    Json members = Json::object();
    // The rest is only for a sync. It returns more members, as JSON with a comma before each: the
    // values that may differ, from the first after this name on.
    std::function<std::string(const std::string& after, PartSize)> part = {};
    // Likewise all values, so that the node checks the whole folder. Empty: they are too many.
    std::function<std::string()> whole = {};
    std::string largest_value = {};  // a printable phrase, for a request that is too large
};

// A page of a dry run, or the result of a write.
struct PlanPage {
    std::uint64_t index = 0;  // the moment of the plan, or the write's; 0: nothing was written
    std::optional<std::string> next;
    std::string steps;
    Json all;

    bool read(Json json);
};

struct SendPlan {
    using Result = PlanPage;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string_view route;
    std::string_view body;
    std::string idempotency_key = {};

    server::HttpQuestion http() const;
};

// Returns the `refusal` of a page as the response that the write would get.
std::optional<Asked> refusal_of(const PlanPage& page);

}  // namespace cairn::client
