#include "server/client/documents/literals.h"

#include <algorithm>
#include <cctype>

#include <boost/algorithm/string/case_conv.hpp>
#include <nlohmann/json.hpp>

#include "server/client/documents/setting.h"

namespace cairn::client {
namespace {

NodeType type_of_tag(std::string_view tag) {
    return tag == "int" || tag == "float" ? NodeType::number
           : tag == "bool"                ? NodeType::boolean
           : tag == "timestamp"           ? NodeType::date
                                          : NodeType::string;
}

// Parsers know only three spellings, such as no, No and NO.
bool has_usual_case(std::string_view word) {
    const auto is_upper = [](unsigned char letter) { return std::isupper(letter) != 0; };
    return std::ranges::all_of(word, is_upper) || std::ranges::none_of(word.substr(1), is_upper);
}

// YAML 1.1 would read TOML's inf, and an exponent without a point and a sign, as strings.
std::string with_yaml_spelling(std::string text) {
    if (text == "inf" || text == "-inf" || text == "nan") {
        return text.insert(text.size() - 3, ".");
    }
    const std::size_t exponent = text.find_first_of("eE");
    if (exponent != std::string::npos &&
        text.find_first_not_of("+-.0123456789eE") == std::string::npos &&
        nlohmann::json::accept(text)) {
        text.insert(exponent + 1, text.find_first_of("+-", exponent) == exponent + 1 ? "" : "+");
        text.insert(exponent, text.contains('.') ? "" : ".0");
    }
    return text;
}

// Returns a boolean or a number of YAML as TOML spells it, which for most values is JSON too.
std::optional<std::string> without_yaml_spelling(std::string_view text) {
    std::string word = boost::to_lower_copy(std::string(text));
    if (is_yaml_boolean(text) && has_usual_case(text)) {
        return word == "true" || word == "yes" || word == "on" ? "true" : "false";
    }
    const std::string sign = word.starts_with('-') ? "-" : "";
    word.erase(0, word.starts_with('-') || word.starts_with('+') ? 1 : 0);
    std::erase(word, '_');
    if (word == ".inf" || word == ".nan") {
        word.erase(0, 1);
    } else if (word.starts_with('.') || word.ends_with('.')) {
        word.insert(word.starts_with('.') ? 0 : word.size(), "0");
    } else if (word.starts_with('0') && word.find_first_not_of("01234567") == std::string::npos) {
        word.insert(0, "0o");
    }
    const std::optional<std::string> number = read_toml_literal(word);
    return number ? std::optional(sign + *number) : std::nullopt;
}

// TOML 1.1 reads YAML's 22:22 as a time, and parsers of TOML 1.0 refuse the whole file.
bool lacks_seconds(std::string_view text) {
    const std::size_t colon = text.find(':');
    return colon != std::string_view::npos && text.find(':', colon + 1) != colon + 3;
}

}  // namespace

NodeType type_of(Syntax syntax, const DocumentNode& node) {
    using Kind = DocumentNode::Kind;
    if (node.kind != Kind::string && node.kind != Kind::literal) {
        return node.kind == Kind::null   ? NodeType::null
               : node.kind == Kind::list ? NodeType::list
                                         : NodeType::table;
    }
    if (node.tag != nullptr) {
        return type_of_tag(node.tag);
    }
    if (node.kind == Kind::string && syntax == Syntax::toml &&
        node.style == DocumentNode::Style::plain) {
        return node.text.ends_with("inf") || node.text.ends_with("nan") ? NodeType::number
                                                                        : NodeType::date;
    }
    if (node.kind == Kind::string && !is_implicitly_typed(node)) {
        return NodeType::string;
    }
    return is_yaml_boolean(node.text) ? NodeType::boolean
           : is_yaml_date(node.text)  ? NodeType::date
                                      : NodeType::number;
}

fsm::ValueType recorded_type(Syntax syntax, const DocumentNode& node) {
    if (type_of(syntax, node) != NodeType::string) {
        return fsm::ValueType::other;
    }
    const std::string_view text = setting_text(node.text);
    Document owner;
    const bool is_ambiguous = has_implicit_type(text) || read_toml_literal(text) ||
                              parse_nested_value(node.text, owner) != nullptr;
    return is_ambiguous ? fsm::ValueType::string : fsm::ValueType::unknown;
}

std::optional<DocumentNode> unquoted(Syntax syntax, const std::string& text) {
    Document probe;
    if (parse_document(syntax, syntax == Syntax::toml ? "a=" + text : "{\"a\": " + text + "}",
                       &probe)) {
        return std::nullopt;
    }
    const DocumentNode& node = *probe.root()->members.front().node;
    if (type_of(syntax, node) == NodeType::string ||
        (node.text != text && !(syntax == Syntax::toml && read_toml_literal(text)))) {
        return std::nullopt;
    }
    return DocumentNode{.kind = node.kind, .style = node.style, .text = text};
}

std::optional<DocumentNode> literal_in(Syntax syntax, std::string_view text) {
    if (text.empty() || text == "null") {
        return syntax == Syntax::toml ? std::nullopt : std::optional(DocumentNode());
    }
    if (syntax == Syntax::yaml) {
        return unquoted(syntax, with_yaml_spelling(std::string(text)));
    }
    if (lacks_seconds(text)) {
        return std::nullopt;
    }
    if (std::optional<DocumentNode> node = unquoted(syntax, std::string(text))) {
        return node;
    }
    const std::optional<std::string> respelled = without_yaml_spelling(text);
    return respelled ? unquoted(syntax, *respelled) : std::nullopt;
}

bool is_same_literal(Syntax syntax, std::string_view stored, std::string_view written) {
    const std::optional<DocumentNode> literal = literal_in(syntax, setting_text(stored));
    return literal && (literal->text == written ||
                       (syntax == Syntax::toml && read_toml_literal(literal->text) == written));
}

}  // namespace cairn::client
