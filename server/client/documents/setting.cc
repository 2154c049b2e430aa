#include "server/client/documents/setting.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <initializer_list>
#include <set>

#include <boost/algorithm/string/predicate.hpp>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/compact_json.h"
#include "server/base/flag_text.h"

namespace cairn::client {
namespace {

// Programs disagree about a repeated key.
bool is_plain_tree(const DocumentNode& node, std::size_t depth_max) {
    if (node.is_scalar()) {
        return true;
    }
    std::set<std::string_view> keys;
    return depth_max > 0 && std::ranges::all_of(node.members, [&](const auto& member) {
               return (node.kind == DocumentNode::Kind::list || keys.insert(member.key).second) &&
                      is_plain_tree(*member.node, depth_max - 1);
           });
}

const DocumentNode& copy_tree(const DocumentNode& node, Document& owner) {
    DocumentNode& copy = owner.own(node);
    for (DocumentNode::Member& member : copy.members) {
        member.node = &copy_tree(*member.node, owner);
    }
    return copy;
}

void write_compact_json(const DocumentNode& node, server::CompactJson& json) {
    using Kind = DocumentNode::Kind;
    if (node.kind == Kind::string) {
        json.string(node.text);
    } else if (node.is_scalar()) {
        json.literal(node.kind == Kind::null ? "null" : node.text);
    } else {
        json.open(node.kind == Kind::table ? '{' : '[');
        for (const DocumentNode::Member& member : node.members) {
            if (node.kind == Kind::table) {
                json.key(member.key);
            }
            write_compact_json(*member.node, json);
        }
        json.close(node.kind == Kind::table ? '}' : ']');
    }
}

bool is_any_word(std::string_view text, std::initializer_list<std::string_view> words) {
    return std::ranges::any_of(words, [text](auto word) {
        return text.size() == word.size() && boost::iequals(text, word);
    });
}

bool has_only(std::string_view text, std::string_view letters) {
    return !text.empty() && text.find_first_not_of(letters) == std::string_view::npos;
}

// `text` has no sign.
bool is_yaml_number(std::string_view text) {
    if (is_any_word(text.substr(0, 2), {"0x", "0o", "0b"})) {
        return has_only(text.substr(2), "0123456789abcdefABCDEF_");
    }
    const std::string_view digits = text.substr(0, text.find_first_of("eE"));
    // In YAML 1.1, 12:30 is a number in base 60, but 80:80 is a string.
    for (std::size_t at = 0; (at = digits.find(':', at)) != std::string_view::npos;) {
        ++at;
        const std::string_view part = digits.substr(at, digits.find_first_of(":.", at) - at);
        if (part.empty() || part.size() > 2 || (part.size() == 2 && part > "59")) {
            return false;
        }
    }
    return has_only(digits, "0123456789_.:") && digits != "." &&
           std::ranges::count(digits, '.') <= 1 &&
           (digits == text || has_only(text.substr(digits.size() + 1), "+-0123456789"));
}

}  // namespace

std::string_view setting_text(std::string_view bytes) {
    constexpr std::string_view byte_order_mark = "\xef\xbb\xbf";
    if (const std::string_view word = server::flag_text(bytes);
        server::flag_switch(word).has_value()) {
        return word;
    }
    if (bytes.find('\n') < bytes.size() - 1) {
        return bytes;
    }
    bytes.remove_prefix(bytes.starts_with(byte_order_mark) ? byte_order_mark.size() : 0);
    bytes.remove_suffix(bytes.ends_with("\r\n") ? 2 : bytes.ends_with('\n') ? 1 : 0);
    return bytes;
}

const DocumentNode* parse_list_value(std::string_view bytes, Document& owner,
                                     std::size_t depth_max) {
    const std::string_view text = server::flag_text(bytes);
    return text == "{}" || text.substr(skip_blanks(Syntax::json, text, 0)).starts_with('[')
               ? parse_nested_value(bytes, owner, depth_max)
               : nullptr;
}

const DocumentNode* parse_nested_value(std::string_view bytes, Document& owner,
                                       std::size_t depth_max) {
    const std::string_view text = server::flag_text(bytes);
    const std::string_view content = text.substr(skip_blanks(Syntax::json, text, 0));
    // A pattern for paths, such as [/**/], only looks like a list with a comment.
    const bool is_pattern =
        text.substr(0, 2).ends_with('/') && text.find_first_of(" \n\",") == std::string_view::npos;
    if (!(content.starts_with('[') || content.starts_with('{')) || is_pattern ||
        text.size() > document_bytes_max()) {
        return nullptr;
    }
    Document document;
    const bool is_nested = !parse_document(Syntax::json, text, &document) &&
                           is_plain_tree(*document.root(), depth_max);
    return is_nested ? &copy_tree(*document.root(), owner) : nullptr;
}

const DocumentNode& read_setting(std::string_view bytes, Document& owner, bool as_string,
                                 std::size_t depth_max) {
    using Kind = DocumentNode::Kind;
    if (const DocumentNode* const list = parse_list_value(bytes, owner, depth_max)) {
        return *list;
    }
    // A line end alone can be the setting itself, such as a separator.
    const std::string_view trimmed = setting_text(bytes);
    std::string text(trimmed.empty() ? bytes : trimmed);
    const bool is_literal =
        !as_string && (text == "true" || text == "false" || is_stable_number(text));
    return owner.own({.kind = is_literal ? Kind::literal : Kind::string, .text = std::move(text)});
}

std::string flat_setting(std::string_view bytes) {
    const std::string_view text = setting_text(bytes);
    const bool has_mark = text.starts_with("\ufeff");
    if ((has_mark || text.contains('/')) && text.contains('[')) {
        Document owner;
        const DocumentNode* const list = parse_list_value(bytes, owner);
        if (list != nullptr && (has_mark || !nlohmann::json::accept(text))) {
            return compact_json(*list);
        }
    }
    return std::string(text);
}

bool is_same_setting(std::string_view stored, std::string_view written) {
    if (stored == written) {
        return true;
    }
    Document owner;
    const DocumentNode& setting = read_setting(stored, owner, true);
    if (setting.is_scalar()) {
        return setting.text == written;
    }
    const DocumentNode* const list = parse_list_value(written, owner);
    return list != nullptr && are_same_json(setting, *list);
}

bool is_stable_number(const std::string& text) {
    constexpr double exact_max = 9007199254740991;
    double number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return text.find_first_not_of("-.0123456789") == std::string::npos && text != "-0" &&
           std::abs(number) <= exact_max && fmt::format("{}", number) == text;
}

std::optional<std::string> read_toml_literal(std::string_view text) {
    Document probe;
    if (!has_only(text, "+-._0123456789abcdefABCDEFxoin:TZ ") || text.front() == ' ' ||
        text.back() == ' ' || parse_document(Syntax::toml, "a=" + std::string(text), &probe)) {
        return std::nullopt;
    }
    return probe.root()->members.front().node->text;
}

bool is_yaml_boolean(std::string_view text) {
    return is_any_word(text, {"true", "false", "yes", "no", "on", "off"});
}

bool is_yaml_date(std::string_view text) {
    const std::string_view day = text.substr(0, text.find_first_of("Tt "));
    return day.size() >= 8 && day.size() <= 10 && day.find('-') == 4 &&
           std::ranges::count(day, '-') == 2 && has_only(text, "0123456789-+:. TtZ");
}

bool has_implicit_type(std::string_view text) {
    const std::string_view rest =
        text.substr(text.starts_with('-') || text.starts_with('+') ? 1 : 0);
    if (has_only(rest.substr(0, 1), ".0123456789")) {
        return is_any_word(rest, {".inf", ".nan"}) || is_yaml_number(rest) || is_yaml_date(text);
    }
    return is_yaml_boolean(text) || is_any_word(text, {"", "~", "null"});
}

bool is_implicitly_typed(const DocumentNode& node) {
    return node.kind == DocumentNode::Kind::string && node.style == DocumentNode::Style::plain &&
           node.tag == nullptr && has_implicit_type(node.text);
}

std::string property_of(std::string_view name) {
    std::string property;
    for (std::size_t at = 0; at < name.size(); ++at) {
        const auto letter = static_cast<unsigned char>(name[at]);
        if (letter == '[' && name.find_first_not_of("0123456789", at + 1) == name.find(']', at)) {
            break;
        }
        if (letter != '-' && letter != '_') {
            property += letter == '/' ? '.' : static_cast<char>(std::tolower(letter));
        }
    }
    return property;
}

std::string compact_json(const DocumentNode& node) {
    server::CompactJson json;
    write_compact_json(node, json);
    return json.take();
}

bool are_same_json(const DocumentNode& first, const DocumentNode& second) {
    return first.kind == second.kind &&
           (first.kind == DocumentNode::Kind::null || first.text == second.text) &&
           std::ranges::equal(first.members, second.members, [](const auto& a, const auto& b) {
               return a.key == b.key && are_same_json(*a.node, *b.node);
           });
}

}  // namespace cairn::client
