#include "server/client/export/value_types.h"

#include "server/client/documents/literals.h"
#include "server/client/documents/setting.h"

namespace cairn::client::exporting {
namespace {

using fsm::ValueType;

// This is stricter than has_implicit_type(), which only has to suspect a number.
bool is_valid_yaml_number(std::string_view text, std::string_view old) {
    const bool is_toml_number = !text.contains(':') && read_toml_literal(text).has_value();
    text.remove_prefix(text.starts_with('-') || text.starts_with('+') ? 1 : 0);
    // A time such as 12:30 is a number in base 60 only for YAML 1.1.
    const std::string_view letters = old.contains(':') ? "0123456789.:" : "0123456789.";
    return is_toml_number || text == ".inf" || text == ".nan" ||
           text.find_first_not_of(letters) == std::string_view::npos ||
           (text.size() > 2 && text.starts_with("0x") &&
            text.find_first_not_of("0123456789abcdefABCDEF", 2) == std::string_view::npos);
}

// Returns the type of true, false, a JSON list or a JSON map. All other texts are strings here.
NodeType evident_type(std::string_view bytes) {
    Document owner;
    if (const DocumentNode* const nested = parse_nested_value(bytes, owner)) {
        return type_of(Syntax::json, *nested);
    }
    const std::string_view text = setting_text(bytes);
    return text == "true" || text == "false" ? NodeType::boolean : NodeType::string;
}

// A line end alone can be the setting itself, such as a separator.
void make_string(StoredValue& value) {
    if (const std::string_view text = setting_text(value.bytes); !text.empty()) {
        value.bytes = std::string(text);
    }
    value.type = ValueType::string;
}

void adopt_type(Syntax syntax, const Entry& setting, StoredValue& value) {
    const DocumentNode& old = *setting.node;
    const NodeType evident = evident_type(value.bytes);
    if (type_of(syntax, old) != NodeType::string) {
        if (evident != NodeType::string || is_same_setting(value.bytes, setting.value) ||
            with_type_of(syntax, old, std::string(setting_text(value.bytes)))) {
            value.type = ValueType::other;
        }
    } else if (evident != NodeType::string && evident != evident_type(old.text)) {
        value.type = ValueType::other;
    } else if (value.bytes == old.text || old.text.ends_with('\n')) {
        value.type = ValueType::string;
    } else {
        make_string(value);
    }
}

}  // namespace

void adopt_types(Syntax syntax, const Selection& file, Values& values) {
    for (auto& [name, value] : values) {
        if (value.type != ValueType::unknown) {
            continue;
        }
        if (const auto setting = file.settings.find(name); setting != file.settings.end()) {
            adopt_type(syntax, *setting->second.back(), value);
        } else if (is_folder_in(file.settings, name) &&
                   evident_type(value.bytes) == NodeType::table) {
            value.type = ValueType::other;
        }
    }
}

void make_strings(const std::set<std::string>& excluded, Values& values) {
    for (auto& [name, value] : values) {
        Document owner;
        const bool keeps_type =
            value.type == ValueType::other
                ? value.bytes.empty() || parse_nested_value(value.bytes, owner) != nullptr
                : value.type == ValueType::string ||
                      parse_list_value(value.bytes, owner) != nullptr;
        if (!keeps_type && !excluded.contains(name)) {
            make_string(value);
        }
    }
}

std::optional<DocumentNode> with_type_of(Syntax syntax, const DocumentNode& old,
                                         const std::string& text) {
    const NodeType type = type_of(syntax, old);
    if (type != NodeType::boolean && type != NodeType::number && type != NodeType::date) {
        return std::nullopt;
    }
    // Any spelling of a boolean is clear, but the syntaxes disagree about a number such as 010.
    if (type == NodeType::boolean && is_yaml_boolean(text)) {
        return literal_in(Syntax::json, text) ? literal_in(syntax, text) : std::nullopt;
    }
    std::optional<DocumentNode> node = unquoted(syntax, text);
    if (!node || type_of(syntax, *node) != type) {
        return std::nullopt;
    }
    // libyaml doesn't check dates, but other parsers refuse a file with an impossible one.
    const bool is_valid =
        syntax != Syntax::yaml ||
        (type == NodeType::date ? !parse_document(Syntax::toml, "a=" + text, nullptr)
                                : is_valid_yaml_number(text, old.text));
    return is_valid ? node : std::nullopt;
}

}  // namespace cairn::client::exporting
