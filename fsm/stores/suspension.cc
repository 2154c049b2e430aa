#include "fsm/stores/suspension.h"

#include <algorithm>
#include <utility>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm {

StoreMove::Stage StoreMove::stage_named(std::string_view name) {
    const auto* const found = std::ranges::find(stage_names, name);
    return found == stage_names.end() ? Stage::none
                                      : static_cast<Stage>(found - stage_names.begin());
}

Suspension Suspension::with_suspended(bool suspends) const {
    Suspension next{suspends, move};
    next.move.stays_suspended = suspends && is_for_move();
    if (!suspends && move.stage == StoreMove::Stage::arriving) {
        next.move.stage = StoreMove::Stage::arrived;
    } else if (!suspends && is_for_move()) {
        next.move = {.id = may_serve_elsewhere() ? 0 : move.id};
    }
    return next;
}

std::optional<Suspension> Suspension::after(const StoreMove& step) const {
    using enum StoreMove::Stage;
    const bool is_same_move = step.id == move.id;
    if (is_same_move && move.stage == (step.stage == cancelled ? none : step.stage)) {
        return *this;
    }
    const StoreMove::Stage reached = is_same_move ? move.stage : none;
    const bool is_by_operator = is_for_move() ? move.stays_suspended : is_suspended;
    Suspension next{true, step};
    if ((step.stage == leaving && !is_for_move() && !is_same_move) ||
        (step.stage == left && (reached == leaving || move.stage == unknown))) {
        next.move.stays_suspended = is_by_operator;
        return next;
    }
    if (step.stage == arrived && reached == arriving) {
        next.is_suspended = std::exchange(next.move.stays_suspended, false) || is_by_operator;
        return next;
    }
    // A cancellation may overtake the first step, which then fails.
    if (step.stage == cancelled && (reached == leaving || (reached == none && !is_for_move()))) {
        return Suspension{is_by_operator, {.id = step.id}};
    }
    return std::nullopt;
}

void Suspension::encode(server::v1::Suspension& message) const {
    message.set_is_suspended(is_suspended);
    message.set_move_stage(static_cast<std::uint32_t>(move.stage));
    message.set_move_id(move.id);
    message.set_other_cluster(move.other_cluster);
    message.set_other_endpoint(move.other_endpoint);
    message.set_stays_suspended(move.stays_suspended);
}

Suspension Suspension::decode(const server::v1::Suspension& message) {
    const bool is_valid =
        message.move_stage() <= static_cast<std::uint32_t>(StoreMove::Stage::unknown) &&
        message.other_endpoint().size() <= StoreMove::endpoint_bytes_max;
    if (!is_valid) {
        return {message.is_suspended()};
    }
    return {message.is_suspended(),
            {static_cast<StoreMove::Stage>(message.move_stage()), message.move_id(),
             message.other_cluster(), message.other_endpoint(), message.stays_suspended()}};
}

}  // namespace cairn::fsm
