// An attribution has the token's name and the comment of a change. Either can be empty.
//
// It is one pointer to immutable bytes, which all versions and events of a change share, on any
// threads. So a value without a comment pays nothing for the feature.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "fsm/bytes.h"

namespace cairn::fsm {

constexpr std::size_t comment_bytes_max = 500;

class Attribution {
 public:
    Attribution() = default;
    // `author` is a token's name, so it has at most 255 bytes and no NUL.
    explicit Attribution(std::string_view author, std::string_view comment = {})
        : bytes_(comment.empty() ? Bytes::or_null(author) : joined(author, comment)) {}

    std::string_view author() const {
        return has_comment() ? (*bytes_).substr(head_bytes, author_bytes()) : bytes_.or_empty();
    }
    std::string_view comment() const {
        return has_comment() ? (*bytes_).substr(head_bytes + author_bytes()) : std::string_view();
    }
    std::size_t comment_bytes() const {
        return has_comment() ? bytes_.size() - head_bytes - author_bytes() : 0;
    }

    // Whether another object has the same bytes; for tests.
    bool is_shared() const { return bytes_.is_shared(); }

    // Keeps the shared bytes if they have these texts already.
    void assign(std::string_view new_author, std::string_view new_comment) {
        if (author() != new_author || comment() != new_comment) {
            *this = Attribution(new_author, new_comment);
        }
    }

 private:
    // With a comment, the bytes are a NUL, the size of the author, the author and the comment.
    // Otherwise they are only the author.
    static constexpr std::size_t head_bytes = 2;

    static Bytes joined(std::string_view author, std::string_view comment) {
        std::string text{'\0', static_cast<char>(author.size())};
        return Bytes(text.append(author).append(comment));
    }
    bool has_comment() const { return bytes_ && bytes_.data()[0] == '\0'; }
    std::size_t author_bytes() const { return static_cast<unsigned char>(bytes_.data()[1]); }

    Bytes bytes_;
};

}  // namespace cairn::fsm
