#include "server/store/procedure.h"

namespace cairn::server {

void Procedures::spawn(Procedure<> procedure, std::function<void()> on_stop) {
    procedure.handle_.resume();
    if (!procedure.handle_.done()) {
        running_.push_back({std::move(procedure), std::move(on_stop)});
    }
}

void Procedures::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    bool has_resumed = false;
    auto next = waiting_.begin();
    // Waits that begin meanwhile are for the next turn.
    for (std::size_t count = waiting_.size(); count > 0; --count) {
        const auto current = next++;
        if (const auto [wait, procedure] = *current; wait->await_ready()) {
            waiting_.erase(current);
            procedure.resume();
            has_resumed = true;
        }
    }
    if (has_resumed) {
        running_.remove_if([](const Running& each) { return each.procedure.handle_.done(); });
        request_turn_();  // one may have done what another waits for
    }
}

void Procedures::stop() {
    waiting_.clear();
    for (const Running& each : std::exchange(running_, {})) {
        each.on_stop();
    }
}

}  // namespace cairn::server
