#include "server/connections/excess_connections.h"

#include <algorithm>
#include <utility>

#include "server/connections/connection.h"

namespace cairn::server {

bool ExcessConnections::enter(Place& place, Purpose purpose) {
    // A closed connection keeps its memory until its call ends, which can take a minute.
    constexpr std::size_t calls_per_place = 4;
    place.unlink();
    const bool is_served =
        purpose > Purpose::refused && places_for(purpose).size() < calls_per_place * places_;
    AutoUnlinkList<Place>& others =
        places_for(is_served || purpose == Purpose::unknown ? purpose : Purpose::refused);
    const auto is_open = [](const Place& other) { return !other.connection.is_closed(); };
    const std::size_t places = (purpose == Purpose::unknown ? unknown_factor : 1) * places_;
    if (std::cmp_greater_equal(std::count_if(others.begin(), others.end(), is_open), places)) {
        Connection& oldest = std::find_if(others.begin(), others.end(), is_open)->connection;
        if (is_served || purpose == Purpose::unknown) {  // the others were counted with their 503
            oldest.count_refusal();
        }
        oldest.turn_away();
    }
    place.entered_at = std::chrono::steady_clock::now();
    others.push_back(place);
    return is_served;
}

void ExcessConnections::expire(std::chrono::steady_clock::time_point entered_before) {
    for (const Place& place : places_for(Purpose::unknown)) {
        if (place.entered_at < entered_before && !place.connection.is_closed()) {
            place.connection.count_refusal();
            place.connection.turn_away();
        }
    }
}

}  // namespace cairn::server
