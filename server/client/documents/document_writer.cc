#include "server/client/documents/document_writer.h"

#include <algorithm>
#include <cctype>
#include <memory>
#include <new>
#include <utility>

#include <boost/algorithm/string/predicate.hpp>
#include <spdlog/fmt/fmt.h>
#include <yaml.h>

#include "fsm/text.h"
#include "server/base/json_text.h"
#include "server/client/documents/odd_spaces.h"
#include "server/client/documents/setting.h"

namespace cairn::client {
namespace {

using NodeKind = DocumentNode::Kind;
using NodeStyle = DocumentNode::Style;

void write_indented_json(const DocumentNode& node, const std::string& indent, std::string_view step,
                         std::string& out) {
    const bool is_table = node.kind == NodeKind::table;
    if (node.kind == NodeKind::string) {
        server::append_json_string(node.text, out);
    } else if (!is_table && node.kind != NodeKind::list) {
        out += node.kind == NodeKind::null ? "null" : node.text;
    } else {
        const std::string inner = indent + std::string(step);
        out += is_table ? '{' : '[';
        for (const DocumentNode::Member& member : node.members) {
            out += &member == node.members.data() ? "\n" : ",\n";
            out += inner;
            if (is_table) {
                server::append_json_string(member.key, out);
                out += ": ";
            }
            write_indented_json(*member.node, inner, step, out);
        }
        out += node.members.empty() ? "" : "\n" + indent;
        out += is_table ? '}' : ']';
    }
}

// Whether every version of YAML reads it as a string. A first line with one of the last two words
// looks like an error message to `cairn import`.
bool needs_no_quotes(std::string_view text) {
    const auto is_safe = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '_' || c == '-' || c == '.' || c == '/';
    };
    const auto words = {"y",    "n",     "yes",  "no",    "on",   "off",
                        "true", "false", "null", "cairn", "error"};
    return !text.empty() && std::isalpha(static_cast<unsigned char>(text.front())) != 0 &&
           std::ranges::all_of(text, is_safe) &&
           std::ranges::none_of(words, [text](auto word) { return boost::iequals(text, word); });
}

// YAML 1.1 reads three of these as line ends.
bool is_printable_character(char32_t code) {
    return code >= ' ' && (code < 0x7f || code >= 0xa0) && code != 0x2028 && code != 0x2029 &&
           code != 0xfeff && code != 0xfffe && code != 0xffff;
}

// All three syntaxes have these escapes.
std::string double_quoted(std::string_view text) {
    std::string out = "\"";
    while (!text.empty()) {
        const fsm::DecodedCharacter next = fsm::decode_utf8(text);
        if (const std::size_t at = std::string_view("\"\\\n\r\t").find(text.front());
            at != std::string_view::npos) {
            out += {'\\', "\"\\nrt"[at]};
        } else if (is_printable_character(next.code_point)) {
            out += text.substr(0, next.size_bytes);
        } else {
            out += fmt::format("\\u{:04x}", static_cast<unsigned>(next.code_point));
        }
        text.remove_prefix(next.size_bytes);
    }
    return out + '"';
}

// Whether a text that had no quotes, such as a URL or 10s, is still a string without them.
bool can_stay_plain(const std::string& text, bool is_in_brackets) {
    const auto first = static_cast<unsigned char>(text[0]);
    return (std::isalnum(first) != 0 || first >= 0x80 || first == '/' || first == '$' ||
            text.starts_with("./") || text.starts_with("<%")) &&
           !has_implicit_type(text) && !boost::iequals(text, "y") && !boost::iequals(text, "n") &&
           // Ruby reads 1,000 as a number.
           (!text.contains(',') || text.find_first_not_of("0123456789_,.") != std::string::npos) &&
           has_only_printable(text) && !first_odd_space(text) && !text.ends_with(' ') &&
           !text.ends_with(':') && !text.contains(": ") && !text.contains(" #") &&
           (!is_in_brackets || text.find_first_of(",[]{}:?") == std::string::npos);
}

// Returns plain, single_quoted or double_quoted.
NodeStyle scalar_style(Syntax syntax, const DocumentNode& node, bool is_in_brackets) {
    const bool was_plain = node.style == NodeStyle::plain;
    if (node.kind != NodeKind::string || (was_plain && syntax == Syntax::toml) ||
        is_implicitly_typed(node)) {
        return NodeStyle::plain;
    }
    // Escaped quotes would break the code in a placeholder of Rails.
    const bool has_code =
        was_plain && node.text.contains("<%") && !can_stay_plain(node.text, is_in_brackets);
    if ((node.style == NodeStyle::single_quoted || has_code) && has_only_printable(node.text) &&
        !node.text.contains('\'')) {
        return NodeStyle::single_quoted;
    }
    const bool is_plain = syntax == Syntax::yaml &&
                          (was_plain ? can_stay_plain(node.text, is_in_brackets)
                                     : node.style == NodeStyle::any && needs_no_quotes(node.text));
    return is_plain ? NodeStyle::plain : NodeStyle::double_quoted;
}

DocumentNode key_node(const DocumentNode::Member& member) {
    return {.kind = member.is_merge_key ? NodeKind::literal : NodeKind::string,
            .style = member.is_key_plain ? NodeStyle::plain : NodeStyle::any,
            .text = member.key};
}

// All texts are valid UTF-8, so libyaml can fail only for lack of memory.
class YamlWriter {
 public:
    std::string write(const DocumentNode& root, std::size_t step_columns) {
        check(yaml_emitter_initialize(&emitter_));
        const std::unique_ptr<yaml_emitter_t, void (*)(yaml_emitter_t*)> owner(&emitter_,
                                                                               yaml_emitter_delete);
        std::string text;
        const auto append = [](void* out, unsigned char* bytes, std::size_t size) {
            static_cast<std::string*>(out)->append(bytes, bytes + size);
            return 1;
        };
        yaml_emitter_set_output(&emitter_, append, &text);
        yaml_emitter_set_unicode(&emitter_, 1);
        yaml_emitter_set_indent(&emitter_, static_cast<int>(step_columns));
        yaml_emitter_set_width(&emitter_, -1);
        emit(yaml_stream_start_event_initialize(&event_, YAML_UTF8_ENCODING));
        emit(yaml_document_start_event_initialize(&event_, nullptr, nullptr, nullptr, 1));
        add(root);
        emit(yaml_document_end_event_initialize(&event_, 1));
        emit(yaml_stream_end_event_initialize(&event_));
        return text;
    }

 private:
    static void check(int status) {
        if (status == 0) {
            throw std::bad_alloc();
        }
    }
    void emit(int status) {
        check(status);
        check(yaml_emitter_emit(&emitter_, &event_));
    }

    void add(const DocumentNode& node) {
        const int is_untagged = node.tag == nullptr ? 1 : 0;
        const std::string tag_text =
            node.tag == nullptr ? "" : std::string("tag:yaml.org,2002:") + node.tag;
        const auto* const tag =
            node.tag == nullptr ? nullptr : reinterpret_cast<const yaml_char_t*>(tag_text.c_str());
        if (node.is_scalar()) {
            const std::string_view text =
                node.kind == NodeKind::null ? std::string_view("null") : node.text;
            const NodeStyle style = scalar_style(Syntax::yaml, node, false);
            emit(yaml_scalar_event_initialize(
                &event_, nullptr, tag, reinterpret_cast<const yaml_char_t*>(text.data()),
                static_cast<int>(text.size()), is_untagged, is_untagged,
                style == NodeStyle::plain           ? YAML_PLAIN_SCALAR_STYLE
                : style == NodeStyle::single_quoted ? YAML_SINGLE_QUOTED_SCALAR_STYLE
                                                    : YAML_DOUBLE_QUOTED_SCALAR_STYLE));
            return;
        }
        const bool is_table = node.kind == NodeKind::table;
        emit(is_table ? yaml_mapping_start_event_initialize(&event_, nullptr, tag, is_untagged,
                                                            YAML_BLOCK_MAPPING_STYLE)
                      : yaml_sequence_start_event_initialize(&event_, nullptr, tag, is_untagged,
                                                             YAML_BLOCK_SEQUENCE_STYLE));
        for (const DocumentNode::Member* const member : in_reading_order(node)) {
            if (is_table) {
                add(key_node(*member));
            }
            add(*member->node);
        }
        emit(is_table ? yaml_mapping_end_event_initialize(&event_)
                      : yaml_sequence_end_event_initialize(&event_));
    }

    yaml_emitter_t emitter_{};
    yaml_event_t event_{};
};

}  // namespace

bool has_only_printable(std::string_view text, std::string_view allowed) {
    while (!text.empty()) {
        const fsm::DecodedCharacter next = fsm::decode_utf8(text);
        if (!is_printable_character(next.code_point) && !allowed.contains(text.front())) {
            return false;
        }
        text.remove_prefix(next.size_bytes);
    }
    return true;
}

std::string key_text(Syntax syntax, const DocumentNode::Member& member) {
    const auto is_bare = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '_' || c == '-';
    };
    return syntax == Syntax::toml && !member.key.empty() && std::ranges::all_of(member.key, is_bare)
               ? member.key
               : inline_text(syntax, key_node(member));
}

std::string inline_text(Syntax syntax, const DocumentNode& node) {
    std::string out = node.tag == nullptr ? "" : fmt::format("!!{} ", node.tag);
    if (node.is_scalar()) {
        const NodeStyle style = scalar_style(syntax, node, true);
        return out + (node.kind == NodeKind::null         ? "null"
                      : style == NodeStyle::plain         ? node.text
                      : style == NodeStyle::single_quoted ? "'" + node.text + "'"
                                                          : double_quoted(node.text));
    }
    const bool is_table = node.kind == NodeKind::table;
    out += is_table ? '{' : '[';
    const char* separator = "";
    for (const DocumentNode::Member* const member : in_reading_order(node)) {
        out += std::exchange(separator, ", ");
        if (is_table) {
            out += key_text(syntax, *member) + (syntax == Syntax::toml ? " = " : ": ");
        }
        out += inline_text(syntax, *member->node);
    }
    return out + (is_table ? '}' : ']');
}

std::string indented_json(const DocumentNode& node, std::string_view step) {
    std::string text;
    write_indented_json(node, "", step, text);
    return text;
}

std::string block_yaml(const DocumentNode& node, std::size_t step_columns) {
    return YamlWriter().write(node, step_columns);
}

std::string toml_sections(const DocumentNode& table, const std::string& path) {
    std::string values;
    std::string sections;
    // A header would move a table of a template behind the values that follow it.
    const DocumentNode::Member* last_value = table.members.data();
    for (const DocumentNode::Member& member : table.members) {
        if (!member.node->is_folder() || member.node->style == NodeStyle::flow) {
            last_value = member.key_span.end != 0 ? &member : last_value;
        }
    }
    for (const DocumentNode::Member& member : table.members) {
        const std::string key = key_text(Syntax::toml, member);
        if (member.node->is_folder() && member.node->style != NodeStyle::flow &&
            &member >= last_value) {
            sections +=
                toml_sections(*member.node, path.empty() ? key : fmt::format("{}.{}", path, key));
        } else {
            values += fmt::format("{} = {}\n", key, inline_text(Syntax::toml, *member.node));
        }
    }
    return (path.empty() || values.empty() ? "" : "\n[" + path + "]\n") + values + sections;
}

std::string document_text(Syntax syntax, const DocumentNode& root) {
    if (syntax == Syntax::toml) {
        const std::string text = toml_sections(root, "");
        return text.starts_with('\n') ? text.substr(1) : text;
    }
    return syntax == Syntax::yaml ? block_yaml(root) : indented_json(root, "  ") + "\n";
}

}  // namespace cairn::client
