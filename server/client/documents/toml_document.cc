// Reads TOML with toml++. Numbers get the spelling that any program reads: 1_000 is 1000.
#include <algorithm>
#include <cmath>
#include <sstream>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/base/toml.h"
#include "server/client/documents/document.h"
#include "server/client/documents/text_index.h"

namespace cairn::client {
namespace {

// Returns the offset of the last quote of the string that begins at `at`.
std::size_t end_of_toml_string(std::string_view text, std::size_t at) {
    const char quote = text[at];
    const std::string three(3, quote);
    const std::string_view end = text.substr(at, text.substr(at).starts_with(three) ? 3 : 1);
    for (at += end.size(); at < text.size() && !text.substr(at).starts_with(end); ++at) {
        at += quote == '"' && text[at] == '\\' ? 1 : 0;
    }
    return end.size() == 1 ? at : std::min(text.find_first_not_of(quote, at), text.size()) - 1;
}

// toml++ recurses for each part of a dotted key, without a limit, and would overflow the stack.
// Returns the offset at which the keys and brackets of one statement are nested too deeply.
std::optional<std::size_t> find_deep_toml(std::string_view text) {
    std::vector<std::size_t> open{0};  // the depth within each open bracket
    std::size_t depth = 0;
    for (std::size_t at = 0; at < text.size(); ++at) {
        const char c = text[at];
        if (c == '"' || c == '\'') {
            at = end_of_toml_string(text, at);
        } else if (c == '#') {
            at = std::min(text.find('\n', at), text.size()) - 1;
        } else if (c == '[' || c == '{') {
            open.push_back(++depth);
        } else if ((c == ']' || c == '}') && open.size() > 1) {
            open.pop_back();
        } else if (c == ',' || c == '\n') {
            depth = open.back();
        } else if (c == '.') {
            ++depth;
        }
        if (depth > document_depth_max) {
            return at;
        }
    }
    return std::nullopt;
}

DocumentNode& add_toml_scalar(const toml::node& node, Document& document) {
    using Kind = DocumentNode::Kind;
    if (const auto* const text = node.as_string()) {
        return document.add(Kind::string, text->get());
    }
    if (const auto* const integer = node.as_integer()) {
        return document.add(Kind::literal, std::to_string(integer->get()));
    }
    if (const auto* const number = node.as_floating_point()) {
        const std::string digits = fmt::format("{}", number->get());
        const bool is_whole = digits.find_first_not_of("-0123456789") == std::string::npos;
        return document.add(std::isfinite(number->get()) ? Kind::literal : Kind::string,
                            is_whole ? digits + ".0" : digits);
    }
    std::ostringstream spelling;
    spelling << toml::node_view<const toml::node>(node);
    return document.add(node.is_boolean() ? Kind::literal : Kind::string, spelling.str());
}

struct TomlSource {
    TextSpan span_of(const toml::source_region& region) const {
        return {index.offset_of(region.begin.line - 1, region.begin.column - 1),
                index.offset_of(region.end.line - 1, region.end.column - 1)};
    }

    void describe(const toml::node& parsed, DocumentNode& node) const {
        using Style = DocumentNode::Style;
        node.span = span_of(parsed.source());
        const std::string_view start = text.substr(node.span.begin, 3);
        if (parsed.is_string()) {
            node.style = start == R"(""")" || start == "'''" ? Style::block
                         : start.starts_with('"')            ? Style::double_quoted
                                                             : Style::single_quoted;
        } else if (parsed.is_value()) {
            node.style = Style::plain;
        } else {
            const toml::node* const first = parsed.is_array() ? parsed.as_array()->get(0) : &parsed;
            const bool is_block =
                first != nullptr && first->is_table() && !first->as_table()->is_inline();
            node.style = is_block ? Style::block : Style::flow;
        }
    }

    std::string_view text;
    TextIndex index;
};

std::optional<DocumentError> add_toml_node(const toml::node& node, const TomlSource& source,
                                           Document& document) {
    if (node.is_value()) {
        source.describe(node, add_toml_scalar(node, document));
        return std::nullopt;
    }
    if (document.depth() == document_depth_max) {
        return too_deep_error(node.source().begin.line);
    }
    std::vector<std::pair<const toml::key*, const toml::node*>> members;
    if (const toml::table* const table = node.as_table()) {
        for (const auto& [key, value] : *table) {
            members.emplace_back(&key, &value);
        }
        std::ranges::sort(members, [](const auto& a, const auto& b) {
            return a.first->source().begin < b.first->source().begin;
        });
    } else {
        for (const toml::node& element : *node.as_array()) {
            members.emplace_back(nullptr, &element);
        }
    }
    source.describe(
        node, document.add(node.is_table() ? DocumentNode::Kind::table : DocumentNode::Kind::list));
    for (const auto& [key, value] : members) {
        if (key != nullptr) {
            document.add_key(std::string(key->str()), key->source().begin.line).key_span =
                source.span_of(key->source());
        }
        if (auto error = add_toml_node(*value, source, document)) {
            return error;
        }
    }
    document.close();
    return std::nullopt;
}

// toml++ quotes the text at which it has stopped, which may be a secret. Keys stay.
std::string without_quoted_value(std::string_view cause) {
    cause = cause.substr(0, cause.find(", saw "));
    if (const std::size_t number = cause.find(": '");
        number != std::string_view::npos && cause.find("cannot ") > number) {
        return fmt::format("{}: the number{}", cause.substr(0, number),
                           cause.substr(cause.rfind('\'') + 1));
    }
    const bool has_escape = cause.contains(": unknown escape sequence");
    return std::string(has_escape ? cause.substr(0, cause.find(" '")) : cause);
}

}  // namespace

std::optional<DocumentError> parse_toml_document(std::string_view text, Document* document) {
    if (const std::optional<std::size_t> offset = find_deep_toml(text)) {
        return too_deep_error(line_at(text, *offset));
    }
    const toml::parse_result parsed = toml::parse(text);
    if (!parsed) {
        const std::string_view cause = parsed.error().description();
        return DocumentError{parsed.error().source().begin.line,
                             server::printable(without_quoted_value(cause)),
                             !cause.contains(" exceed")};
    }
    if (document == nullptr) {
        return std::nullopt;
    }
    const TomlSource source{text, TextIndex(Syntax::toml, document->has_spans() ? text : "")};
    return add_toml_node(parsed.table(), source, *document);
}

}  // namespace cairn::client
