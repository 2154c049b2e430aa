#include "server/client/import/decoding.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include <poll.h>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "fsm/types.h"
#include "server/base/byte_size.h"
#include "server/base/machine.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/progress.h"

namespace cairn::client::importing {
namespace {

constexpr std::size_t chunk_bytes = std::size_t{64} << 10U;

// Fills `chunk`, except at the end of the file.
void read_chunk(int descriptor, const InputReport& report, std::string& chunk) {
    chunk.resize(chunk_bytes);
    std::size_t filled = 0;
    while (filled < chunk.size()) {
        const ssize_t count = ::read(descriptor, chunk.data() + filled, chunk.size() - filled);
        if (count == 0) {
            break;
        }
        if (count > 0) {
            filled += static_cast<std::size_t>(count);
        } else if (errno == EAGAIN) {  // another program has made the pipe non-blocking
            pollfd input{descriptor, POLLIN, 0};
            ::poll(&input, 1, -1);
        } else if (errno == EISDIR) {
            throw Failure(report.source() +
                          " is a folder; to store its files, use cairn sync DIR PREFIX");
        } else if (errno != EINTR) {
            throw Failure(system_error(report.source()));
        }
    }
    chunk.resize(filled);
}

}  // namespace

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

Spool decode_file(int descriptor, const InputReport& report) {
    std::string chunk;
    read_chunk(descriptor, report, chunk);
    const Encoding encoding = encoding_of(chunk);
    Spool text;
    std::string undecoded;  // a chunk can end between the two units of a character
    Progress progress("read", 0, "lines");
    InputPosition place;
    bool is_after_return = false;
    while (true) {
        const bool is_last = chunk.size() < chunk_bytes;
        bool is_valid = true;
        if (encoding != Encoding::bytes) {
            undecoded += std::exchange(chunk, {});
            const std::size_t left_bytes = append_from_utf16(undecoded, encoding, chunk);
            undecoded.erase(0, undecoded.size() - left_bytes);
            is_valid = left_bytes <= (is_last ? 0 : sizeof(char16_t));
        }
        unify_line_ends(chunk, is_after_return);
        const std::string_view good = std::string_view(chunk).substr(0, chunk.find('\0'));
        const auto lines = static_cast<std::uint64_t>(std::ranges::count(good, '\n'));
        place.line += lines;
        if (good.size() < chunk.size()) {
            throw Failure(report.place_text(place) +
                          ": a NUL byte: the file is binary, compressed, UTF-32, or UTF-16 without "
                          "a byte order mark; save it as UTF-8 text, or store it as one value with "
                          "cairn set NAME --file FILE; for a backup, use cairn restore");
        }
        if (!is_valid) {
            throw Failure(report.place_text(place) +
                          ": invalid UTF-16: the file is cut off, or mixes it with other text");
        }
        text.append(chunk);
        if (is_last) {
            return text;
        }
        progress.advance(lines, chunk.size());
        read_chunk(descriptor, report, chunk);
    }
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
