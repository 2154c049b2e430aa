// The lines of text in which tests compare the state machine with its model (value_model.h).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "fsm/types.h"

namespace cairn::fsm::test {

// The parts that both sides build their lines from.
std::string short_text(const std::string& bytes, Index index, std::string_view lease);
std::string long_text(const std::string& bytes, Index index, std::string_view lease,
                      std::int64_t deadline_ns);
std::string failure_text(int number, const std::string& name, Index current, int reason);

// What the state machine returns, as the model would write it.
std::string text(const Value& value);
std::string text(const Output& output);
std::vector<std::string> texts(const std::vector<Event>& events);
std::vector<std::string> texts(const std::vector<PastValue>& versions);

}  // namespace cairn::fsm::test
