#include "server/client/export/text_edits.h"

#include <algorithm>
#include <utility>

namespace cairn::client::exporting {

std::size_t TextEdits::line_start(std::size_t at) const {
    return text_.substr(0, at).rfind('\n') + 1;
}

std::size_t TextEdits::line_end(std::size_t at) const {
    return std::min(text_.find('\n', at), text_.size());
}

std::size_t TextEdits::next_line(std::size_t at) const {
    return std::min(line_end(at) + 1, text_.size());
}

std::size_t TextEdits::skip_spaces(std::size_t at) const {
    return std::min(text_.find_first_not_of(" \t", at), text_.size());
}

std::optional<std::string_view> TextEdits::indent_before(std::size_t at) const {
    const std::size_t start = text_.substr(0, at).find_last_not_of(" \t") + 1;
    return start == 0 || text_[start - 1] == '\n' ? std::optional(text_.substr(start, at - start))
                                                  : std::nullopt;
}

void TextEdits::replace(std::size_t begin, std::size_t end, std::string text) {
    edits_.push_back({begin, end, std::move(text), false});
}

void TextEdits::insert(std::size_t at, std::string text) {
    replace(at, at, std::move(text));
}

void TextEdits::insert_lines(std::size_t at, std::string lines) {
    if (!lines.empty()) {
        edits_.push_back({at, at, std::move(lines), true});
    }
}

void TextEdits::remove_lines(std::size_t first, std::size_t last) {
    replace(line_start(first), next_line(last), "");
}

std::string TextEdits::applied_to(std::string_view original) const {
    const auto width_at = [original](std::size_t at) -> std::size_t {
        return original.compare(at, 2, "\r\n") == 0 ? 2 : 1;
    };
    const std::size_t first_end = text_.find('\n');
    const std::string_view new_end = first_end == std::string_view::npos
                                         ? "\n"
                                         : original.substr(first_end, width_at(first_end));
    std::size_t done = 0;           // in `text_`
    std::size_t original_done = 0;  // the same place in `original`
    const auto advance_to = [&](std::size_t offset) {
        const std::size_t from = original_done;
        for (offset = std::min(offset, text_.size()); done < offset;) {
            const std::size_t run =
                std::min(text_.substr(0, offset).find('\n', done), offset) - done;
            original_done += run > 0 ? run : width_at(original_done);
            done += std::max<std::size_t>(run, 1);
        }
        return original.substr(from, original_done - from);
    };
    std::vector<const Edit*> order;
    order.reserve(edits_.size());
    for (const Edit& edit : edits_) {
        order.push_back(&edit);
    }
    std::ranges::sort(order, [](const Edit* a, const Edit* b) {
        return a->begin != b->begin ? a->begin < b->begin
               : a->end != b->end   ? a->end < b->end
                                    : a < b;
    });
    std::string out;
    for (const Edit* const edit : order) {
        out += advance_to(edit->begin);
        if (edit->starts_line && !out.empty() && out.back() != '\n' && out.back() != '\r') {
            out += new_end;
        }
        for (const char& letter : edit->text) {
            out += letter == '\n' ? new_end : std::string_view(&letter, 1);
        }
        advance_to(edit->end);
    }
    return out.append(original.substr(original_done));
}

std::string with_hanging_indent(std::string_view lines, std::string_view indent) {
    std::string out;
    for (const char letter : lines) {
        if (letter != '\n' && out.ends_with('\n')) {
            out += indent;
        }
        out += letter;
    }
    return out;
}

}  // namespace cairn::client::exporting
