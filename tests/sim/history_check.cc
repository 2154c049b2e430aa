#include "tests/sim/history_check.h"

#include <variant>

namespace cairn::sim {

void HistoryCheck::on_step(const server::Replica& replica, std::int64_t now_ns) {
    const server::HistoryKeeper& keeper = replica.disk_history();
    if (!keeper.is_on()) {
        return excuse_until(reference_.last_index());
    }
    const raft::Index oldest = keeper.status().oldest_readable.place.index;
    if (!keeper.is_status_current() || std::max(oldest, refused_) <= excused_) {
        return;
    }
    excuse_until(std::max(reference_.first_index(), reference_.forgotten_at(UINT64_MAX)));
    // A change ages from its stamp. A paused leader can commit it much later.
    if (oldest > excused_ && (now_ns - reference_.at(oldest).proposed_ns > swarm_.history_ns / 2 ||
                              reference_.at(reference_.last_index()).time_ns >
                                  reference_.at(oldest).time_ns + swarm_.history_ns / 2)) {
        excuse_until(oldest);
    }
    require(oldest <= excused_, "node ", replica.core().id(), " lost its history up to ", oldest);
    require(refused_ <= excused_, "node ", replica.core().id(), " calls ", refused_, " too old");
}

void HistoryCheck::on_request(const server::AnyRequest& request) {
    const auto add = [this](const auto& asked) {
        std::optional<server::Moment> moment;
        if constexpr (requires { moment = asked->query.at; }) {
            moment = asked->query.at;
        } else if constexpr (requires { moment = asked->query.since; }) {
            moment = asked->query.since ? asked->query.since : asked->query.until;
        }
        if constexpr (requires { asked->query; }) {
            if (moment && !moment->utc_ns) {
                moments_[asked.get()] = moment->index;
            }
        }
    };
    std::visit(add, request);
}

void HistoryCheck::on_answer(const server::Request& request) {
    const auto moment = moments_.extract(&request);
    if (moment && request.failure == server::Failure::too_old) {
        refused_ = std::max(refused_, moment.mapped());
    }
}

}  // namespace cairn::sim
