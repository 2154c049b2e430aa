#include "server/client/export/value_types.h"

#include <algorithm>
#include <cctype>

#include "server/base/flag_text.h"
#include "server/client/documents/setting.h"

namespace cairn::client::exporting {
namespace {

// Returns the scalar that `text` is without quotes, with that spelling.
std::optional<DocumentNode> unquoted(Syntax syntax, const std::string& text) {
    Document probe;
    if (parse_document(syntax, syntax == Syntax::toml ? "a=" + text : "{\"a\": " + text + "}",
                       &probe)) {
        return std::nullopt;
    }
    const DocumentNode& node = *probe.root()->members.front().node;
    if (node.text != text && !(syntax == Syntax::toml && read_toml_literal(text))) {
        return std::nullopt;
    }
    return DocumentNode{.kind = node.kind, .style = node.style, .text = text};
}

// This is stricter than has_implicit_type(), which only has to suspect a number.
bool is_valid_yaml_number(std::string_view text, std::string_view old) {
    const bool is_toml_number =
        text.find(':') == std::string_view::npos && read_toml_literal(text).has_value();
    text.remove_prefix(text.starts_with('-') || text.starts_with('+') ? 1 : 0);
    // A time such as 12:30 is a number in base 60 only for YAML 1.1.
    const std::string_view letters =
        old.find(':') == std::string_view::npos ? "0123456789." : "0123456789.:";
    return is_toml_number || text == ".inf" || text == ".nan" ||
           text.find_first_not_of(letters) == std::string_view::npos ||
           (text.size() > 2 && text.starts_with("0x") &&
            text.find_first_not_of("0123456789abcdefABCDEF", 2) == std::string_view::npos);
}

// PyYAML and Ruby follow YAML 1.1, which takes 1e-4, 08 and 0o17 for strings.
bool needs_yaml_1_2(Syntax syntax, const DocumentNode& node) {
    if (syntax != Syntax::yaml || type_of(syntax, node) != ValueType::number) {
        return false;
    }
    const std::string_view text = node.text;
    const bool has_sign = text.starts_with('-') || text.starts_with('+');
    const std::string_view digits = text.substr(has_sign ? 1 : 0);
    const std::size_t exponent =
        digits.starts_with("0x") ? std::string_view::npos : digits.find_first_of("eE");
    const bool has_point = digits.find('.') != std::string_view::npos;
    return digits.starts_with("0o") || (has_sign && digits.starts_with('.') && digits != ".inf") ||
           (exponent != std::string_view::npos &&
            (!has_point || digits.find_first_of("+-") != exponent + 1)) ||
           (digits.starts_with('0') && digits.find_first_of(".:x") == std::string_view::npos &&
            digits.find_first_of("89") != std::string_view::npos);
}

// Parsers know only three spellings, such as no, No and NO.
bool has_usual_case(std::string_view word) {
    const auto is_upper = [](unsigned char letter) { return std::isupper(letter) != 0; };
    return std::ranges::all_of(word, is_upper) || std::ranges::none_of(word.substr(1), is_upper);
}

ValueType type_of_tag(std::string_view tag) {
    return tag == "int" || tag == "float" ? ValueType::number
           : tag == "bool"                ? ValueType::boolean
           : tag == "timestamp"           ? ValueType::date
                                          : ValueType::string;
}

}  // namespace

ValueType type_of(Syntax syntax, const DocumentNode& node) {
    if (node.kind != Kind::string && node.kind != Kind::literal) {
        return node.kind == Kind::null   ? ValueType::null
               : node.kind == Kind::list ? ValueType::list
                                         : ValueType::table;
    }
    if (node.tag != nullptr) {
        return type_of_tag(node.tag);
    }
    if (node.kind == Kind::string && syntax == Syntax::toml && node.style == Style::plain) {
        return node.text.ends_with("inf") || node.text.ends_with("nan") ? ValueType::number
                                                                        : ValueType::date;
    }
    if (node.kind == Kind::string && !is_implicitly_typed(node)) {
        return ValueType::string;
    }
    return is_yaml_boolean(node.text) ? ValueType::boolean
           : is_yaml_date(node.text)  ? ValueType::date
                                      : ValueType::number;
}

bool is_quoted_string(Syntax syntax, const DocumentNode& node) {
    return type_of(syntax, node) == ValueType::string &&
           (node.style != Style::plain || node.tag != nullptr);
}

std::optional<DocumentNode> with_type_of(Syntax syntax, const DocumentNode& old,
                                         const std::string& text) {
    const ValueType type = type_of(syntax, old);
    if (type != ValueType::boolean && type != ValueType::number && type != ValueType::date) {
        return std::nullopt;
    }
    std::optional<DocumentNode> node = unquoted(syntax, text);
    if (!node || type_of(syntax, *node) != type) {
        return std::nullopt;
    }
    // libyaml doesn't check dates, but other parsers refuse a file with an impossible one.
    const bool is_valid = syntax != Syntax::yaml ? true
                          : type == ValueType::date
                              ? !parse_document(Syntax::toml, "a=" + text, nullptr)
                          : type == ValueType::number ? is_valid_yaml_number(text, old.text)
                                                      : has_usual_case(text);
    return is_valid ? node : std::nullopt;
}

std::optional<TypeNote> note_on_type(Syntax syntax, const DocumentNode* old,
                                     const DocumentNode& now, bool as_strings) {
    const ValueType type = type_of(syntax, now);
    const bool is_wanted_string = type == ValueType::string && as_strings;
    if (old != nullptr && type_of(syntax, *old) != type &&
        !(is_wanted_string && old->is_scalar())) {
        return TypeNote::changed;
    }
    if (type != ValueType::string) {
        const bool is_new_form = old != nullptr && !needs_yaml_1_2(syntax, *old);
        return is_new_form && needs_yaml_1_2(syntax, now) ? std::optional(TypeNote::needs_yaml_1_2)
                                                          : std::nullopt;
    }
    if (old != nullptr && is_quoted_string(syntax, *old)) {
        Document owner;
        const bool is_other = parse_list_value(now.text, owner) != nullptr ||
                              (!as_strings && server::flag_switch(now.text).has_value());
        return is_other ? std::optional(TypeNote::still_string) : std::nullopt;
    }
    return !as_strings && has_implicit_type(now.text) ? std::optional(TypeNote::doubtful)
                                                      : std::nullopt;
}

}  // namespace cairn::client::exporting
