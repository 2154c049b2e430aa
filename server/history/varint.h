// Varints and texts with their size in front, as protobuf has them, but without messages around
// them: the history writes some for every change. Plain functions, for any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include <google/protobuf/io/coded_stream.h>

#include "fsm/wire_format.h"

namespace cairn::history {

inline constexpr std::size_t varint_bytes_max = 10;

// Both return the end of what they wrote. The caller sizes its buffer once, which is faster than
// appending each byte to a string.
inline char* put_varint(std::uint64_t number, char* out) {
    return reinterpret_cast<char*>(google::protobuf::io::CodedOutputStream::WriteVarint64ToArray(
        number, reinterpret_cast<std::uint8_t*>(out)));
}
inline char* put_text(std::string_view text, char* out) {
    out = put_varint(text.size(), out);
    return out + text.copy(out, text.size());
}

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
