// Collects edits of a text, all at offsets of the original. For one thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::client::exporting {

class TextEdits {
 public:
    // `text` has "\n" as its line end, and must outlive this.
    explicit TextEdits(std::string_view text) : text_(text) {}

    std::string_view text() const { return text_; }
    std::size_t line_start(std::size_t at) const;
    // Returns the offset of the next line feed, or else the size.
    std::size_t line_end(std::size_t at) const;
    std::size_t next_line(std::size_t at) const;
    std::size_t skip_spaces(std::size_t at) const;
    // Returns the white space before `at`, or nullopt if its line has something else before it.
    std::optional<std::string_view> indent_before(std::size_t at) const;

    // Ranges may overlap. At one offset, the insertions come first, in the order of the calls.
    void replace(std::size_t begin, std::size_t end, std::string text);
    void insert(std::size_t at, std::string text);
    // `at` is the start of a line, or the end of a text that may lack its last line end.
    void insert_lines(std::size_t at, std::string lines);
    // Removes the lines of both offsets, and those between them.
    void remove_lines(std::size_t first, std::size_t last);

    // `original` is the text with its own line ends. New lines get the first of those.
    std::string applied_to(std::string_view original) const;

 private:
    struct Edit {
        std::size_t begin;
        std::size_t end;
        std::string text;
        bool starts_line;
    };

    std::string_view text_;
    std::vector<Edit> edits_;
};

// Puts `indent` before each line but the first, unless the line is empty.
std::string with_hanging_indent(std::string_view lines, std::string_view indent);

}  // namespace cairn::client::exporting
