#include "server/documents/readers/decoding.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "fsm/types.h"
#include "server/base/byte_size.h"
#include "server/base/machine.h"

namespace cairn::client::importing {
void unify_line_ends(std::string& chunk, bool& is_after_return) {
    if (!is_after_return && !chunk.contains('\r')) {
        return;
    }
    std::size_t kept = 0;
    for (const char byte : chunk) {
        if (!std::exchange(is_after_return, byte == '\r') || byte != '\n') {
            chunk[kept++] = byte == '\r' ? '\n' : byte;
        }
    }
    chunk.resize(kept);
}

void PieceLimit::check_now(std::string_view piece) {
    // Parsing holds several copies, each in a buffer that grows by doubling.
    constexpr std::uint64_t memory_share = 8;
    static const std::uint64_t memory_bytes = server::usable_memory_bytes();
    backslash_count_ +=
        static_cast<std::size_t>(std::ranges::count(piece.substr(checked_bytes_), '\\'));
    checked_bytes_ = piece.size();
    // Base64 adds a third to a value, and an escape such as \u0001 five bytes.
    if (piece.size() > fsm::value_bytes_max / 3 * 4 + 5 * backslash_count_ + step_bytes) {
        throw Failure(fmt::format("line {}: the value is too large; no cluster takes more than {}",
                                  start_.line, server::byte_size_text(fsm::value_bytes_max)));
    }
    if (piece.size() > memory_bytes / memory_share) {
        throw Failure(
            fmt::format("line {}: the value is too large; with {} of memory, the limit is {}",
                        start_.line, server::byte_size_text(memory_bytes),
                        server::byte_size_text(memory_bytes / memory_share)));
    }
}

bool TextCursor::take_line(std::string& line) {
    line.clear();
    PieceLimit limit(place_);
    for (std::string_view bytes = reader_.ahead(); !bytes.empty(); bytes = reader_.ahead()) {
        const std::string_view part = bytes.substr(0, bytes.find('\n'));
        line += part;
        limit.check(line);
        reader_.skip(part.size());
        if (part.size() < bytes.size()) {
            pass('\n');
            return true;
        }
    }
    return !line.empty();
}

void TextCursor::begin_line() {
    place_ = {place_.line + 1, 1};
    skip_byte_order_mark();
}

void TextCursor::skip_byte_order_mark() {
    constexpr std::string_view mark = "\xef\xbb\xbf";
    while (reader_.ahead(mark.size()).starts_with(mark)) {
        reader_.skip(mark.size());
    }
}

std::string_view without_indent(std::string_view text) {
    return text.substr(std::min(text.find_first_not_of(" \t\f"), text.size()));
}

}  // namespace cairn::client::importing
