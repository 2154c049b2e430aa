#include "server/client/export/yaml_spelling.h"

#include <algorithm>
#include <utility>

#include "server/client/documents/document_writer.h"

namespace cairn::client::exporting {
namespace {

constexpr std::size_t none = std::string_view::npos;

// Returns nullopt if the header states an indentation, which is only right in the old place.
std::optional<std::string> unindented_block(std::string_view block) {
    std::string result(block.substr(0, block.find_first_of(" \t\n")));
    const std::size_t first = block.find_first_not_of(" \n", block.find('\n'));
    if (result.find_first_of("123456789") != none || first == none) {
        return std::nullopt;
    }
    const std::size_t columns = first - block.rfind('\n', first) - 1;
    for (std::size_t at = block.find('\n'); at != none; at = block.find('\n', at + 1)) {
        const std::string_view line = block.substr(at + 1, block.find('\n', at + 1) - at - 1);
        result += '\n';
        result += line.substr(std::min(columns, line.size()));
    }
    return result;
}

}  // namespace

std::vector<TextSpan> YamlSpelling::properties_of(const DocumentNode& node) const {
    std::vector<TextSpan> properties((node.has_anchor ? 1U : 0U) + (node.tag != nullptr ? 1U : 0U));
    std::size_t at = node.span.begin;
    for (TextSpan& property : properties) {
        property = TextSpan::of(
            at, std::min<std::size_t>(text_.find_first_of(" \t\n", at), node.span.end));
        at = skip_blanks(Syntax::yaml, text_, property.end);
    }
    return properties;
}

std::size_t YamlSpelling::content_begin(const DocumentNode& node) const {
    const std::vector<TextSpan> properties = properties_of(node);
    return properties.empty() ? node.span.begin
                              : skip_blanks(Syntax::yaml, text_, properties.back().end);
}

std::optional<std::string> YamlSpelling::bytes_of(const DocumentNode& node) const {
    if (!node.is_scalar() || node.span.end == 0 || requoted_.contains(&node)) {
        return std::nullopt;
    }
    const std::string tag = node.tag == nullptr ? "" : std::string("!!") + node.tag + " ";
    const std::size_t begin = std::min<std::size_t>(content_begin(node), node.span.end);
    // A plain scalar on several lines is the same on one.
    const std::string_view content =
        node.style == Style::plain ? node.text : text_.substr(begin, node.span.end - begin);
    if (node.style == Style::block) {
        const std::optional<std::string> block = unindented_block(content);
        return block ? tag + *block : block;
    }
    const bool is_anchored_key = content.starts_with('&');
    return content.find('\n') == none && !is_anchored_key
               ? std::optional(tag + std::string(content))
               : std::nullopt;
}

bool YamlSpelling::has_copy(const DocumentNode& node) const {
    // Only libyaml writes the tag of a list or a table.
    return node.is_scalar() ? bytes_of(node).has_value()
                            : node.tag == nullptr &&
                                  std::ranges::any_of(node.members, [this](const Member& member) {
                                      return has_copy(*member.node);
                                  });
}

bool YamlSpelling::fits_in_brackets(const DocumentNode& node) const {
    if (!node.is_scalar()) {
        return std::ranges::all_of(
            node.members, [this](const Member& member) { return fits_in_brackets(*member.node); });
    }
    // Between brackets, parsers disagree about a colon or a question mark without quotes.
    return node.span.end == 0 ||
           (node.style == Style::plain ? node.text.find_first_of(",[]{}:?") == none
                                       : node.style != Style::block);
}

std::string YamlSpelling::key_of(const Member& member) const {
    const std::string_view written = member.key_span.in(text_);
    const bool is_simple =
        !written.empty() && written.find('\n') == none && written.find_first_of("&*!|>") != 0;
    return is_simple ? std::string(written) : key_text(Syntax::yaml, member);
}

std::string YamlSpelling::lines(const DocumentNode& node, std::size_t step_columns) const {
    if (!has_copy(node)) {
        return block_yaml(node, step_columns);
    }
    const bool is_list = node.kind == Kind::list;
    const std::string indent(is_list ? 2 : step_columns, ' ');
    std::string text;
    for (const Member* const member : in_reading_order(node)) {
        const DocumentNode& value = *member->node;
        if (!has_copy(value)) {
            text += block_yaml({.kind = node.kind, .members = {*member}}, step_columns);
            continue;
        }
        const std::optional<std::string> bytes = bytes_of(value);
        const std::string_view gap = !bytes && !is_list ? "\n" : bytes == "" ? "" : " ";
        text += is_list ? "-" : key_of(*member) + ":";
        text += with_hanging_indent(
            std::string(gap) + (bytes ? *bytes + "\n" : lines(value, step_columns)), indent);
    }
    return text;
}

std::string YamlSpelling::line(const DocumentNode& node) const {
    if (node.is_scalar()) {
        const std::optional<std::string> bytes = bytes_of(node);
        if (bytes && !bytes->empty() && fits_in_brackets(node)) {
            return *bytes;
        }
        DocumentNode copy = node;
        copy.style = requoted_.contains(&node) ? Style::double_quoted : node.style;
        return inline_text(Syntax::yaml, copy);
    }
    if (!has_copy(node)) {
        return inline_text(Syntax::yaml, node);
    }
    const bool is_table = node.kind == Kind::table;
    std::string text(1, is_table ? '{' : '[');
    const char* separator = "";
    for (const Member* const member : in_reading_order(node)) {
        text += std::exchange(separator, ", ");
        text += is_table ? key_text(Syntax::yaml, *member) + ": " : "";
        text += line(*member->node);
    }
    return text + (is_table ? '}' : ']');
}

}  // namespace cairn::client::exporting
