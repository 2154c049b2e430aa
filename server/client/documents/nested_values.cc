#include "server/client/documents/nested_values.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <deque>
#include <memory>
#include <new>
#include <set>

#include <boost/algorithm/string/predicate.hpp>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <yaml.h>

#include "fsm/text.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"

namespace cairn::client {
namespace {

using NodeKind = DocumentNode::Kind;

// Programs disagree about a repeated key.
bool is_plain_tree(const DocumentNode& node, std::size_t depth_max) {
    if (node.kind != NodeKind::list && node.kind != NodeKind::table) {
        return true;
    }
    std::set<std::string_view> keys;
    return depth_max > 0 && std::ranges::all_of(node.members, [&](const auto& member) {
               return (node.kind == NodeKind::list || keys.insert(member.key).second) &&
                      is_plain_tree(*member.node, depth_max - 1);
           });
}

bool are_same_tree(const DocumentNode& first, const DocumentNode& second) {
    return first.kind == second.kind && first.text == second.text &&
           std::ranges::equal(first.members, second.members, [](const auto& a, const auto& b) {
               return a.key == b.key && are_same_tree(*a.node, *b.node);
           });
}

// Whether a program that has only doubles would print the number back unchanged.
bool is_stable_number(const std::string& text) {
    constexpr double exact_max = 9007199254740991;
    double number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return text.find_first_not_of("-.0123456789") == std::string::npos && text != "-0" &&
           std::abs(number) <= exact_max && fmt::format("{}", number) == text;
}

void write_indented_json(const DocumentNode& node, const std::string& indent, std::string& out) {
    const bool is_table = node.kind == NodeKind::table;
    if (node.kind == NodeKind::string) {
        server::append_json_string(node.text, out);
    } else if (!is_table && node.kind != NodeKind::list) {
        out += node.kind == NodeKind::null ? "null" : node.text;
    } else {
        const std::string inner = indent + "  ";
        out += is_table ? '{' : '[';
        for (const DocumentNode::Member& member : node.members) {
            out += &member == node.members.data() ? "\n" : ",\n";
            out += inner;
            if (is_table) {
                server::append_json_string(member.key, out);
                out += ": ";
            }
            write_indented_json(*member.node, inner, out);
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

// All texts are valid UTF-8, so libyaml can fail only for lack of memory.
class YamlWriter {
 public:
    std::string write(const DocumentNode& root) {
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

    void add_scalar(const std::string& text, bool is_plain) {
        emit(yaml_scalar_event_initialize(
            &event_, nullptr, nullptr, reinterpret_cast<const yaml_char_t*>(text.data()),
            static_cast<int>(text.size()), 1, 1,
            is_plain ? YAML_PLAIN_SCALAR_STYLE : YAML_DOUBLE_QUOTED_SCALAR_STYLE));
    }

    void add(const DocumentNode& node) {
        const bool is_table = node.kind == NodeKind::table;
        if (!is_table && node.kind != NodeKind::list) {
            add_scalar(node.kind == NodeKind::null ? "null" : node.text,
                       node.kind != NodeKind::string || needs_no_quotes(node.text));
            return;
        }
        emit(is_table ? yaml_mapping_start_event_initialize(&event_, nullptr, nullptr, 1,
                                                            YAML_BLOCK_MAPPING_STYLE)
                      : yaml_sequence_start_event_initialize(&event_, nullptr, nullptr, 1,
                                                             YAML_BLOCK_SEQUENCE_STYLE));
        for (const DocumentNode::Member& member : node.members) {
            if (is_table) {
                add_scalar(member.key, needs_no_quotes(member.key));
            }
            add(*member.node);
        }
        emit(is_table ? yaml_mapping_end_event_initialize(&event_)
                      : yaml_sequence_end_event_initialize(&event_));
    }

    yaml_emitter_t emitter_{};
    yaml_event_t event_{};
};

}  // namespace

const DocumentNode* parse_list_value(std::string_view bytes, Document& document,
                                     std::size_t depth_max) {
    // The document's parser would also accept comments.
    const bool is_list =
        (bytes == "{}" || (bytes.starts_with('[') && nlohmann::json::accept(bytes))) &&
        bytes.size() <= document_bytes_max() && !parse_document(Syntax::json, bytes, &document);
    return is_list && is_plain_tree(*document.root(), depth_max) ? document.root() : nullptr;
}

bool are_same_list(std::string_view first, std::string_view second) {
    Document one;
    Document other;
    return parse_list_value(first, one) != nullptr && parse_list_value(second, other) != nullptr &&
           are_same_tree(*one.root(), *other.root());
}

server::Expected<std::string> nested_text(const std::map<std::string, std::string>& values,
                                          const std::string& prefix, Syntax syntax,
                                          bool as_strings) {
    const auto refuse = [&prefix](const std::string& rest, const char* cause) {
        return server::Error::invalid(server::in_quotes(prefix + rest) + cause);
    };
    Document document;
    std::deque<Document> lists;
    document.add(NodeKind::table);
    std::string folder;  // the open tables; the names in a folder are next to each other
    for (const auto& [rest, bytes] : values) {
        if (!fsm::is_valid_utf8(rest) || !fsm::is_valid_utf8(bytes)) {
            return refuse(rest, " is not UTF-8 text; use --dir for such values");
        }
        for (; !rest.starts_with(folder); document.close()) {
            folder.pop_back();
            folder.resize(folder.rfind('/') + 1);
        }
        for (std::size_t end = 0; (end = rest.find('/', folder.size())) != std::string::npos;) {
            if (values.contains(rest.substr(0, end))) {
                return refuse(rest.substr(0, end),
                              " is both a value and a folder; rename or delete one of them");
            }
            if (document.depth() == document_depth_max) {
                return refuse(rest, " has too many folders in its name");
            }
            document.add_key(rest.substr(folder.size(), end - folder.size()), 0);
            document.add(NodeKind::table);
            folder = rest.substr(0, end + 1);
        }
        document.add_key(rest.substr(folder.size()), 0);
        if (const DocumentNode* const list = parse_list_value(
                bytes, lists.emplace_back(), document_depth_max - document.depth())) {
            document.add_alias(*list);
            continue;
        }
        lists.pop_back();
        const bool is_literal = bytes == "true" || bytes == "false" || is_stable_number(bytes);
        document.add(is_literal && !as_strings ? NodeKind::literal : NodeKind::string, bytes);
    }
    if (syntax == Syntax::yaml) {
        return YamlWriter().write(*document.root());
    }
    std::string text;
    write_indented_json(*document.root(), "", text);
    return text + "\n";
}

}  // namespace cairn::client
