#include "server/client/documents/syntax_check.h"

#include <algorithm>
#include <array>

#include <spdlog/fmt/fmt.h>

#include "server/base/flag_text.h"
#include "server/base/printable.h"
#include "server/client/documents/document.h"
#include "server/client/documents/utf16.h"

namespace cairn::client {
namespace {

// A file of these kinds can be JSON by chance. Any other ending may just be a part of the name, as
// in app.db.
constexpr auto unchecked_extensions =
    std::to_array<std::string_view>({".txt", ".md", ".ini", ".js", ".jsonl", ".ndjson", ".json5",
                                     ".jsonc", ".tpl", ".tmpl", ".j2"});

// Invalid UTF-16 stays as it is, and fails as UTF-8.
std::string utf8_text_of(std::string_view bytes) {
    const Encoding encoding = encoding_of(bytes);
    std::string text;
    const bool is_converted =
        encoding != Encoding::bytes && append_from_utf16(bytes, encoding, text) == 0;
    return is_converted ? text : std::string(bytes);
}

std::optional<DocumentError> certain_error(Syntax syntax, std::string_view bytes) {
    using namespace std::string_view_literals;
    const bool is_utf32 =
        bytes.starts_with("\xff\xfe\0\0"sv) || bytes.starts_with("\0\0\xfe\xff"sv);
    if (bytes.size() > document_bytes_max() || (is_utf32 && syntax == Syntax::yaml)) {
        return std::nullopt;
    }
    const std::optional<DocumentError> error = parse_document(syntax, utf8_text_of(bytes), nullptr);
    return error && error->is_invalid ? error : std::nullopt;
}

bool is_json_container(std::string_view bytes) {
    if (bytes.size() > document_bytes_max()) {
        return false;
    }
    Document document;
    const auto error = parse_document(Syntax::json, utf8_text_of(bytes), &document);
    const DocumentNode* const root = error && error->is_invalid ? nullptr : document.root();
    return root != nullptr &&
           (root->kind == DocumentNode::Kind::table || root->kind == DocumentNode::Kind::list);
}

bool may_break_json(std::string_view name, std::string_view bytes) {
    const std::string extension = extension_of(name);
    return !syntax_of_extension(extension) &&
           std::ranges::count(unchecked_extensions, extension) == 0 &&
           certain_error(Syntax::json, bytes);
}

bool is_switch_or_percentage(std::string_view bytes) {
    const std::string_view text = server::flag_text(bytes);
    return server::flag_switch(text).has_value() || server::flag_percentage(text).has_value();
}

}  // namespace

bool may_break_flag(std::string_view name, std::string_view bytes) {
    const bool is_flag = name.starts_with(server::default_flag_folder) || name.contains("-flags/");
    return is_flag && !is_switch_or_percentage(bytes);
}

std::optional<std::string> find_syntax_error(std::string_view name, std::string_view bytes,
                                             std::string_view previous) {
    if (may_break_flag(name, bytes) && is_switch_or_percentage(previous)) {
        return server::in_quotes(name) +
               " is not true, false or a percentage such as 25%, unlike its previous value: "
               "programs would use their default";
    }
    const std::optional<Syntax> named = syntax_of_extension(extension_of(name));
    // Most values have no bracket, and finding that out costs much less than a failed parse.
    if (!named && !(previous.find_first_of("{[") != std::string_view::npos &&
                    may_break_json(name, bytes) && is_json_container(previous))) {
        return std::nullopt;
    }
    const std::optional<DocumentError> error = certain_error(named.value_or(Syntax::json), bytes);
    if (!error) {
        return std::nullopt;
    }
    return fmt::format("{} is not valid {}{}: line {}: {}", server::in_quotes(name),
                       named == Syntax::yaml   ? "YAML"
                       : named == Syntax::toml ? "TOML"
                                               : "JSON",
                       named ? "" : ", unlike its previous value", error->line, error->text);
}

bool needs_previous_value(std::string_view name, std::string_view bytes) {
    return may_break_flag(name, bytes) || may_break_json(name, bytes);
}

bool starts_like_json(std::string_view text) {
    const std::size_t first = text.find_first_not_of(" \t\r\n");
    return first != std::string_view::npos && (text[first] == '{' || text[first] == '[');
}

}  // namespace cairn::client
