// Turns a text file, as editors and shells save it, into one form. For one thread; blocks.
#pragma once

#include <string>
#include <string_view>

#include "server/client/documents/utf16.h"
#include "server/client/import/report.h"
#include "server/client/values/spool.h"

namespace cairn::client::importing {

// Bounds a line or a JSON object while it is collected, so that one huge value can't exhaust the
// memory.
class PieceLimit {
 public:
    explicit PieceLimit(InputPosition start) : start_(start) {}

    // `piece` must have only grown since the last call. Throws Failure if it is too long for any
    // cluster, or for the memory of this process.
    void check(std::string_view piece) {
        if (piece.size() > checked_bytes_ + step_bytes) {
            check_now(piece);
        }
    }

 private:
    static constexpr std::size_t step_bytes = std::size_t{1} << 20U;

    void check_now(std::string_view piece);

    InputPosition start_;
    std::size_t checked_bytes_ = 0;
    std::size_t backslash_count_ = 0;  // in those
};

// Reads `descriptor` to its end. UTF-16 with a byte order mark becomes UTF-8, and every line end
// "\n"; other bytes stay. Throws Failure, with the name that `report` has for the file, if it isn't
// text.
Spool decode_file(int descriptor, const InputReport& report);

// Turns each line end into "\n". `is_after_return` carries over from one chunk to the next.
void unify_line_ends(std::string& chunk, bool& is_after_return);

// Walks through decoded text. Skips a byte order mark at the start of any line, because files get
// joined. The spool must outlive it.
class TextCursor {
 public:
    static constexpr int end = -1;

    explicit TextCursor(const Spool& text) : reader_(text) { skip_byte_order_mark(); }

    // These say where the next byte is. Columns count characters.
    InputPosition place() const { return place_; }
    std::uint64_t offset() const { return reader_.offset(); }

    // The next byte, or `end`.
    int peek() {
        const std::string_view bytes = reader_.ahead();
        return bytes.empty() ? end : static_cast<unsigned char>(bytes.front());
    }

    // Passes the byte that peek() has returned.
    void pass(int byte) {
        reader_.skip(1);
        if (byte == '\n') {
            begin_line();
        } else if ((static_cast<unsigned>(byte) & 0xc0U) != 0x80) {
            ++place_.column;
        }
    }

    // Replaces `line` with the rest of the line, without its end. False at the end of the text.
    // Throws Failure if it exceeds the PieceLimit.
    bool take_line(std::string& line);

 private:
    void begin_line();
    void skip_byte_order_mark();

    SpoolReader reader_;
    InputPosition place_{1, 1};
};

// Without spaces, tabs and form feeds at the front.
std::string_view without_indent(std::string_view text);

}  // namespace cairn::client::importing
