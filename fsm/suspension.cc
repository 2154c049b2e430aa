#include "fsm/suspension.h"

#include <algorithm>

#include "cairn/server/v1/command.pb.h"

namespace cairn::fsm {

StoreMove::Stage StoreMove::stage_named(std::string_view name) {
    const auto* const found = std::ranges::find(stage_names, name);
    return found == stage_names.end() ? Stage::none
                                      : static_cast<Stage>(found - stage_names.begin());
}

Suspension Suspension::with_suspended(bool suspends) const {
    Suspension next{suspends, move};
    if (!suspends && move.stage == StoreMove::Stage::arriving) {
        next.move.stage = StoreMove::Stage::arrived;
    } else if (!suspends && is_for_move()) {
        next.move = {};
    }
    return next;
}

std::optional<Suspension> Suspension::after(const StoreMove& step) const {
    using enum StoreMove::Stage;
    const bool is_same_move = step.id == move.id;
    if (is_same_move && step.stage == move.stage) {
        return *this;
    }
    const bool is_next = (step.stage == leaving && !is_for_move()) ||
                         (step.stage == left && is_same_move && move.stage == leaving) ||
                         (step.stage == arrived && is_same_move && move.stage == arriving);
    return is_next ? std::optional(Suspension{step.stage != arrived, step}) : std::nullopt;
}

void Suspension::encode(server::v1::Suspension& message) const {
    message.set_is_suspended(is_suspended);
    message.set_move_stage(static_cast<std::uint32_t>(move.stage));
    message.set_move_id(move.id);
    message.set_other_cluster(move.other_cluster);
    message.set_other_endpoint(move.other_endpoint);
}

Suspension Suspension::decode(const server::v1::Suspension& message) {
    const bool is_valid = message.move_stage() < StoreMove::stage_names.size() &&
                          message.other_endpoint().size() <= StoreMove::endpoint_bytes_max;
    if (!is_valid) {
        return {message.is_suspended()};
    }
    return {message.is_suspended(),
            {static_cast<StoreMove::Stage>(message.move_stage()), message.move_id(),
             message.other_cluster(), message.other_endpoint()}};
}

}  // namespace cairn::fsm
