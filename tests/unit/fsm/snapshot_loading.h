// Loads a snapshot of the state machine in one piece, for tests.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <doctest/doctest.h>

#include "fsm/snapshot/snapshot.h"

namespace cairn::fsm::snapshot_loading {

inline std::optional<StateMachine> load(std::string_view bytes) {
    SnapshotLoader loader;
    const bool fed = loader.feed(bytes);
    LoadFailure failure;
    auto machine = loader.finish(failure);
    CHECK((fed || !machine));
    CHECK(machine.has_value() == failure.text.empty());
    return machine;
}

// The loader's reason for refusing these bytes.
inline std::string refusal(std::string_view bytes) {
    SnapshotLoader loader;
    loader.feed(bytes);
    LoadFailure failure;
    CHECK_FALSE(loader.finish(failure));
    const std::size_t colon = failure.text.find(": ");
    return colon == std::string::npos ? failure.text : failure.text.substr(colon + 2);
}

}  // namespace cairn::fsm::snapshot_loading
