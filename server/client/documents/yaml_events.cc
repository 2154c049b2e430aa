#include "server/client/documents/yaml_events.h"

#include <algorithm>
#include <memory>
#include <new>
#include <set>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/documents/odd_spaces.h"

namespace cairn::client {
namespace {

std::string_view yaml_text(const yaml_char_t* text) {
    return text == nullptr ? "" : reinterpret_cast<const char*>(text);
}

YamlEvent yaml_event_of(const yaml_event_t& parsed) {
    using Style = DocumentNode::Style;
    YamlEvent event{.type = parsed.type,
                    .line = parsed.start_mark.line + 1,
                    .begin = parsed.start_mark,
                    .end = parsed.end_mark};
    const auto take_properties = [&event](const auto& node) {
        event.anchor = yaml_text(node.anchor);
        event.tag = yaml_text(node.tag);
    };
    if (parsed.type == YAML_SCALAR_EVENT) {
        const auto& scalar = parsed.data.scalar;
        take_properties(scalar);
        event.text = {reinterpret_cast<const char*>(scalar.value), scalar.length};
        event.style = scalar.style == YAML_PLAIN_SCALAR_STYLE           ? Style::plain
                      : scalar.style == YAML_SINGLE_QUOTED_SCALAR_STYLE ? Style::single_quoted
                      : scalar.style == YAML_DOUBLE_QUOTED_SCALAR_STYLE ? Style::double_quoted
                                                                        : Style::block;
    } else if (parsed.type == YAML_MAPPING_START_EVENT) {
        take_properties(parsed.data.mapping_start);
        event.style =
            parsed.data.mapping_start.style == YAML_FLOW_MAPPING_STYLE ? Style::flow : Style::block;
    } else if (parsed.type == YAML_SEQUENCE_START_EVENT) {
        take_properties(parsed.data.sequence_start);
        event.style = parsed.data.sequence_start.style == YAML_FLOW_SEQUENCE_STYLE ? Style::flow
                                                                                   : Style::block;
    } else if (parsed.type == YAML_ALIAS_EVENT) {
        event.anchor = yaml_text(parsed.data.alias.anchor);
    }
    return event;
}

std::size_t yaml_offset(std::string_view text, const yaml_mark_t& mark) {
    std::size_t at = 0;
    for (std::size_t line = 0; line < mark.line && at < text.size(); ++at) {
        line += text[at] == '\n' ? 1 : 0;
    }
    for (std::size_t column = 0; column < mark.column && at < text.size();) {
        ++at;
        column += at == text.size() || (text[at] & 0xc0) != 0x80 ? 1 : 0;
    }
    return at;
}

// libyaml reads YAML 1.1. Returns whether it has stopped at something that YAML 1.2 may allow.
bool may_be_newer_yaml(const yaml_parser_t& parser, std::string_view message,
                       std::string_view text) {
    const auto has = [](std::string_view whole, std::string_view part) {
        return whole.contains(part);
    };
    const std::string_view before = text.substr(0, yaml_offset(text, parser.problem_mark));
    const std::string_view rest =
        text.substr(before.size(), text.find_first_of("\r\n", before.size()) - before.size());
    if (rest.starts_with('\t')) {  // a tab can't indent a key or an entry, but it can separate
        const std::string_view content =
            rest.substr(std::min(rest.find_first_not_of(" \t"), rest.size()));
        const bool is_entry =
            has(content, ": ") || content.ends_with(':') || content.starts_with("- ");
        return content.empty() || has("#[{", content.substr(0, 1)) ||
               (parser.problem_mark.column > 0 && (!is_entry || has(message, "block scalar")));
    }
    if (rest.starts_with(':') && has(message, "',' or '}'")) {  // a key can span lines
        return !has(before.substr(before.find_last_of("{,") + 1), ":");
    }
    if (rest.starts_with(':')) {  // a key can be empty, and a scalar or an anchor can have a colon
        const std::string_view line = before.substr(before.rfind('\n') + 1);
        return has(message, "expected key") || has(message, "node content") ||
               has(message, "unexpected ':'") || has(message, "an anchor") || line.starts_with('&');
    }
    // YAML 1.2 needs no --- after ..., and no indentation in a top-level block scalar.
    if (has(message, "<document start>")) {
        return has(before, "\n...") || has(before, "--- |") || has(before, "--- >");
    }
    return rest.starts_with("...") || has(message, "directive name") ||
           has(message, "incompatible") || has(message, "an anchor") ||
           has(message, "Unicode character escape");
}

DocumentError yaml_error(const yaml_parser_t& parser, std::string_view text) {
    if (parser.error == YAML_MEMORY_ERROR) {
        throw std::bad_alloc();
    }
    if (parser.error == YAML_READER_ERROR) {
        // In quotes, YAML 1.2 allows every character that JSON does.
        return {line_at(text, parser.problem_offset), parser.problem, parser.problem_value < ' '};
    }
    const std::uint64_t last_line = line_at(text, text.size() - 1);
    DocumentError error{std::min<std::uint64_t>(parser.problem_mark.line + 1, last_line),
                        parser.problem};
    if (parser.context != nullptr) {
        error.text +=
            fmt::format(" {} that starts in line {}", parser.context, parser.context_mark.line + 1);
    }
    error.is_invalid = !may_be_newer_yaml(parser, error.text, text);
    const std::string_view rest = text.substr(yaml_offset(text, parser.problem_mark));
    const std::string_view found = rest.substr(0, 1);
    if (found == "\t") {
        error.text = "found a tab; use spaces here";
    } else if (error.text.starts_with("found character that cannot start")) {
        error.text = "put text that starts with " + server::in_quotes(found) + " in quotes";
        if (found == "@" && rest.find('@', 1) < rest.find_first_of(" \n")) {
            error.text =
                "Maven replaces this @…@ placeholder during the build; use the file in "
                "target/classes, or " +
                error.text;
        }
    } else if (text.contains("<%")) {
        error.text += "; the file may be a template with <% … %>, which needs erb first";
    }
    return error;
}

// YAML takes an odd space for text. A line that is indented with one is often still valid, but its
// setting has another name and another parent.
class OddSpaceCheck {
 public:
    // Needs every event of the text, in their order.
    std::optional<DocumentError> take(const YamlEvent& event) {
        if (event.closes()) {
            next_.pop_back();
        }
        if (!event.opens() && event.type != YAML_SCALAR_EVENT && event.type != YAML_ALIAS_EVENT) {
            return std::nullopt;
        }
        const bool is_key = next_.back() == Next::key;
        if (next_.back() != Next::item) {
            next_.back() = is_key ? Next::value : Next::key;
        }
        if (event.opens()) {
            next_.push_back(event.type == YAML_MAPPING_START_EVENT ? Next::key : Next::item);
            return std::nullopt;
        }
        const bool starts_line = event.line > last_line_;
        last_line_ = event.text.empty() ? last_line_ : event.line;
        if (!event.is_plain() || !(is_key || starts_line)) {
            return std::nullopt;
        }
        std::optional<std::string> name =
            is_key ? odd_space_at_edge(event.text) : odd_space_at_start(event.text);
        // In "- item" and "key: value", the space is a part of the syntax.
        const std::size_t mark = event.text.starts_with('-') ? 0 : event.text.find_first_of(": ");
        if (!name && mark != std::string_view::npos && event.text[mark] != ' ') {
            name = odd_space_at_start(event.text.substr(mark + 1));
        }
        if (!name) {
            return std::nullopt;
        }
        return DocumentError{event.line,
                             "found " + *name +
                                 ", which YAML reads as text; remove it or use a normal space, or "
                                 "put the text in quotes if you mean it"};
    }

 private:
    enum class Next : std::uint8_t { item, key, value };

    std::vector<Next> next_{Next::item};  // for the stream, and each open list or table
    std::uint64_t last_line_ = 0;         // where the last scalar with text begins
};

}  // namespace

std::optional<DocumentError> read_yaml_events(std::string_view text, const YamlSink& sink) {
    yaml_parser_t parser{};
    if (yaml_parser_initialize(&parser) == 0) {
        throw std::bad_alloc();
    }
    const std::unique_ptr<yaml_parser_t, void (*)(yaml_parser_t*)> owner(&parser,
                                                                         yaml_parser_delete);
    yaml_parser_set_input_string(
        &parser, reinterpret_cast<const unsigned char*>(text.empty() ? "" : text.data()),
        text.size());
    std::set<std::string, std::less<>> anchors;
    OddSpaceCheck odd_spaces;
    for (std::size_t depth = 0;;) {
        yaml_event_t parsed{};
        if (yaml_parser_parse(&parser, &parsed) == 0) {
            return yaml_error(parser, text);
        }
        const std::unique_ptr<yaml_event_t, void (*)(yaml_event_t*)> held(&parsed,
                                                                          yaml_event_delete);
        const YamlEvent event = yaml_event_of(parsed);
        // libyaml's time grows with the square of the depth.
        depth = depth + (event.opens() ? 1 : 0) - (event.closes() ? 1 : 0);
        if (depth > document_depth_max) {
            return too_deep_error(event.line);
        }
        if (event.type == YAML_ALIAS_EVENT && !anchors.contains(event.anchor)) {
            return DocumentError{
                event.line,
                "the alias has no anchor before it; put text that starts with * in quotes"};
        }
        if (auto error = odd_spaces.take(event)) {
            return error;
        }
        if (event.type == YAML_DOCUMENT_END_EVENT) {
            anchors.clear();
        } else if (!event.anchor.empty()) {
            anchors.emplace(event.anchor);
        }
        if (auto error = sink(event); error || event.type == YAML_STREAM_END_EVENT) {
            return error;
        }
    }
}

}  // namespace cairn::client
