// Reads varints and texts with their size in front, as protobuf has them, but without messages
// around them: the history has some for every change. For any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "fsm/wire_format.h"

namespace cairn::history {

// Reads untrusted bytes from the front. Once they don't suffice, it returns zeros and empty texts.
class VarintReader {
 public:
    explicit VarintReader(std::string_view bytes) : rest_(bytes) {}

    std::uint64_t number() {
        const std::optional<std::uint64_t> number = fsm::take_varint(rest_);
        if (!number) {
            fail();
        }
        return number.value_or(0);
    }
    std::string_view text() {
        const std::uint64_t size = number();
        if (size > rest_.size()) {
            fail();
        }
        const std::string_view text = rest_.substr(0, size);
        rest_.remove_prefix(text.size());
        return text;
    }
    std::string_view rest() const { return rest_; }
    bool is_complete() const { return is_complete_; }

 private:
    void fail() {
        rest_ = {};
        is_complete_ = false;
    }

    std::string_view rest_;
    bool is_complete_ = true;
};

}  // namespace cairn::history
