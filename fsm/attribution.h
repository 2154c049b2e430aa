// An attribution has the token's name and the comment of a change. For a half of a move, it also
// has the other name. Each of them can be empty.
//
// It is one pointer to immutable bytes, which versions and events share, on any threads. So a value
// without a comment or a move pays nothing for these features.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>

#include "fsm/bytes.h"

namespace cairn::fsm {

constexpr std::size_t comment_bytes_max = 500;

// A name can have both, if one write moves its value away and another one here.
struct Move {
    std::string_view from = {};  // the name that had the new value
    std::string_view to = {};    // the name that has the replaced or deleted value now

    bool empty() const { return from.empty() && to.empty(); }
    // What it counts for in limits. Ordinary names are free, so that a rename works in a full
    // store.
    std::size_t counted_bytes() const {
        constexpr std::size_t free_bytes = 128;
        return std::max(from.size() + to.size(), free_bytes) - free_bytes;
    }
};

class Attribution {
 public:
    Attribution() = default;
    // `author` is a token's name, so it has at most 255 bytes and no NUL. The names of the move
    // have at most 65,535 bytes.
    explicit Attribution(std::string_view author, std::string_view comment = {}, Move move = {})
        : bytes_(comment.empty() && move.empty() ? Bytes::or_null(author)
                                                 : joined(author, comment, move)) {}

    std::string_view author() const {
        return has_details() ? (*bytes_).substr(sizeof(Head), head().author_bytes)
                             : bytes_.or_empty();
    }
    std::string_view comment() const {
        return has_details() ? details().substr(head().from_bytes + head().to_bytes)
                             : std::string_view();
    }
    Move move() const {
        return has_details() ? Move{details().substr(0, head().from_bytes),
                                    details().substr(head().from_bytes, head().to_bytes)}
                             : Move();
    }
    Attribution with(Move other) const { return Attribution(author(), comment(), other); }
    // Whether it has a comment or a move, and the size of those.
    bool has_details() const { return bytes_ && bytes_.data()[0] == '\0'; }
    std::size_t detail_bytes() const { return has_details() ? details().size() : 0; }
    // What they count for in the limits of the data and of earlier versions.
    std::size_t counted_bytes() const {
        return has_details() ? comment().size() + move().counted_bytes() : 0;
    }

    // Whether another object has the same bytes; for tests.
    bool is_shared() const { return bytes_.is_shared(); }

    // Keeps the shared bytes if they have these texts already, and no move.
    void assign(std::string_view new_author, std::string_view new_comment) {
        if (author() != new_author || comment() != new_comment || !move().empty()) {
            *this = Attribution(new_author, new_comment);
        }
    }

 private:
    // With details, the bytes are this head, the author, the names of the move and the comment.
    // Otherwise they are only the author.
    struct Head {
        char zero = 0;
        std::uint8_t author_bytes = 0;
        std::uint16_t from_bytes = 0;
        std::uint16_t to_bytes = 0;
    };

    static Bytes joined(std::string_view author, std::string_view comment, Move move) {
        const Head head{.author_bytes = static_cast<std::uint8_t>(author.size()),
                        .from_bytes = static_cast<std::uint16_t>(move.from.size()),
                        .to_bytes = static_cast<std::uint16_t>(move.to.size())};
        std::string text(reinterpret_cast<const char*>(&head), sizeof head);
        return Bytes(text.append(author).append(move.from).append(move.to).append(comment));
    }
    Head head() const {
        Head head;
        std::memcpy(&head, bytes_.data(), sizeof head);
        return head;
    }
    std::string_view details() const {
        return (*bytes_).substr(sizeof(Head) + head().author_bytes);
    }

    Bytes bytes_;
};

}  // namespace cairn::fsm
