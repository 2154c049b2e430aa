#include "server/gateway/reserve.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "server/gateway/connection.h"
#include "server/gateway/routes/route.h"

namespace cairn::server {

Reserve::Purpose Reserve::purpose_of(const ApiRequest& request) {
    const std::string_view path = request.context.route;
    const Caller& caller = request.context.caller;
    if (path == "/livez" || path == "/readyz" || (path == "/metrics" && caller.is_admitted())) {
        return Purpose::monitoring;
    }
    // Without tokens, everybody has the rights of an administrator.
    const bool is_administration = caller.state() == Caller::State::anyone
                                       ? path.starts_with("/v1/cluster") ||
                                             path.starts_with("/v1/tokens") || path == "/v1/usage"
                                       : caller.allows(fsm::Access::admin, {});
    // A stream would stay.
    const bool is_single =
        request.route != nullptr && (request.route->inputs & Input::websocket) == 0;
    return is_administration && is_single ? Purpose::administration : Purpose::refused;
}

bool Reserve::admit(Connection& connection, Purpose purpose) {
    // A closed connection keeps its memory until its call ends, which can take a minute.
    constexpr std::size_t calls_per_place = 4;
    const bool is_served =
        purpose != Purpose::refused && guests(purpose).size() < calls_per_place * places_;
    move(connection, is_served ? purpose : Purpose::refused);
    return is_served;
}

void Reserve::move(Connection& connection, Purpose purpose) {
    leave(connection);
    std::vector<Guest>& others = guests(purpose);
    const auto is_open = [](const Guest& guest) { return !guest.connection->is_closed(); };
    const std::size_t places = (purpose == Purpose::unknown ? unknown_factor : 1) * places_;
    if (std::cmp_greater_equal(std::ranges::count_if(others, is_open), places)) {
        std::ranges::find_if(others, is_open)->connection->turn_away();
    }
    others.push_back({&connection, std::chrono::steady_clock::now()});
}

void Reserve::leave(Connection& connection) {
    for (std::vector<Guest>& some : guests_) {
        std::erase_if(some, [&](const Guest& guest) { return guest.connection == &connection; });
    }
}

void Reserve::expire(std::chrono::steady_clock::time_point entered_before) {
    for (const Guest& guest : guests(Purpose::unknown)) {
        if (guest.entered_at < entered_before && !guest.connection->is_closed()) {
            guest.connection->turn_away();
        }
    }
}

}  // namespace cairn::server
