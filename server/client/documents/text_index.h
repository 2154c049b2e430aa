// Turns the lines and columns that libyaml and toml++ report into offsets. Any thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <vector>

#include "server/client/documents/document.h"

namespace cairn::client {

class TextIndex {
 public:
    // `text` is valid UTF-8 whose lines end with a line feed.
    TextIndex(Syntax syntax, std::string_view text) {
        offsets_.reserve(text.size() + 1);
        for (std::uint32_t at = 0; at < text.size(); ++at) {
            if ((static_cast<unsigned char>(text[at]) & 0xc0U) != 0x80) {
                offsets_.push_back(at);
            }
            const std::string_view rest = text.substr(at);
            if (rest.front() == '\n' || (syntax == Syntax::yaml && (rest.starts_with("\xc2\x85") ||
                                                                    rest.starts_with("\u2028") ||
                                                                    rest.starts_with("\u2029")))) {
                line_starts_.push_back(offsets_.size());
            }
        }
        offsets_.push_back(static_cast<std::uint32_t>(text.size()));
    }

    // Both count from 0, and columns count characters. A position beyond the text gives its size.
    std::uint32_t offset_of(std::size_t line, std::size_t column) const {
        return line < line_starts_.size()
                   ? offsets_[std::min(line_starts_[line] + column, offsets_.size() - 1)]
                   : offsets_.back();
    }

 private:
    std::vector<std::uint32_t> offsets_;       // one for each character, and one for the end
    std::vector<std::size_t> line_starts_{0};  // in characters
};

}  // namespace cairn::client
