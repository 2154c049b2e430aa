#include "server/client/export/line_editor.h"

#include <algorithm>
#include <cctype>
#include <set>

#include <boost/locale/encoding_utf.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "server/client/documents/setting.h"

namespace cairn::client::exporting {
namespace {

void require_utf8(const std::string& name, const std::string& text) {
    if (!fsm::is_valid_utf8(name) || !fsm::is_valid_utf8(text)) {
        throw Failure(server::in_quotes(name) + " is not UTF-8 text; use --dir for such values");
    }
}

// Returns each $NAME and ${…} of the text, and "$" for any other dollar sign without a backslash.
std::set<std::string_view> placeholders_of(std::string_view text) {
    const auto is_in_name = [](unsigned char letter) {
        return std::isalnum(letter) != 0 || letter == '_';
    };
    std::set<std::string_view> found;
    for (std::size_t at = 0; (at = text.find_first_of("\\$", at)) != std::string_view::npos; ++at) {
        const std::string_view rest = text.substr(at + 1);
        if (text[at] == '\\') {
            ++at;
        } else if (rest.starts_with('{')) {
            found.insert(text.substr(at, std::min(rest.find('}'), rest.size()) + 2));
        } else {
            const std::string_view name(rest.begin(), std::ranges::find_if_not(rest, is_in_name));
            found.insert(text.substr(at, name.size() + 1));
        }
    }
    return found;
}

// Returns nullopt if the value is plain text. `old` is the text that it replaces.
std::optional<std::string> with_placeholders(const std::string& name, const std::string& value,
                                             std::string_view old, bool allows_any) {
    std::set<std::string_view> known = placeholders_of(old.starts_with('\'') ? "" : old);
    known.erase("$");
    const std::set<std::string_view> wanted = placeholders_of(value);
    if (wanted.size() == wanted.count("$") || (known.empty() && !allows_any)) {
        return std::nullopt;
    }
    if (wanted.contains("$") || old.contains("\\$") ||
        value.find_first_of("\\\"`\r\n") != std::string::npos) {
        throw Failure(server::in_quotes(name) +
                      " has a placeholder, and also text that needs other quotes; make this change "
                      "in the file by hand");
    }
    if (!allows_any && !std::ranges::includes(known, wanted)) {
        throw Failure(server::in_quotes(name) +
                      " has a placeholder in the file, and its value has another $; add "
                      "--allow-placeholders, or for plain text put single quotes into the file");
    }
    return '"' + value + '"';
}

// The readers are Docker Compose, shells, python-dotenv and npm's dotenv. They agree on no escape.
void require_agreement(bool agree, const std::string& name) {
    if (!agree) {
        throw Failure(server::in_quotes(name) +
                      " has no spelling that all readers of .env files agree on; use cairn run. "
                      "If it has a placeholder, add --allow-placeholders. If it is plain text, and "
                      "only Docker Compose reads the file, add --compose-quoting");
    }
}

// `old` is the text that the result replaces. Only placeholders of that text are expanded.
std::string env_value(const std::string& name, const std::string& value, std::string_view old,
                      bool has_returns, EnvQuoting quoting) {
    const auto has = [&value](std::string_view part) { return value.contains(part); };
    const auto is_safe = [](unsigned char letter) {
        return std::isalnum(letter) != 0 ||
               std::string_view("_-./:@,+%=").find(static_cast<char>(letter)) !=
                   std::string_view::npos;
    };
    require_utf8(name, value);
    if (std::optional<std::string> text =
            with_placeholders(name, value, old, quoting.allows_placeholders)) {
        return *std::move(text);
    }
    if (!old.starts_with('"') && !old.starts_with('\'') && !value.empty() &&
        std::ranges::all_of(value, is_safe)) {
        return value;
    }
    // The reader skips a byte order mark at the start of a line, and Compose keeps the carriage
    // returns of a file from Windows.
    const bool needs_one_line = has("\n\ufeff") || (has_returns && has("\n"));
    const bool escapes_lines = needs_one_line || (old.starts_with('"') && old.contains("\\n"));
    // Parsers disagree about two backslashes in single quotes, and about \$ in double quotes.
    const bool prefers_double =
        (has("\\\\") || (old.starts_with('"') && !has("\"") && !has("\\"))) && !has("$") &&
        !has("`");
    if (!prefers_double && !has("'") && !has("\r") && !needs_one_line && !value.ends_with('\\')) {
        // python-dotenv expands ${…} even in single quotes.
        require_agreement(quoting.is_for_compose || (!has("${") && !has("\\\\")), name);
        return "'" + value + "'";
    }
    if (has("`")) {
        throw Failure(server::in_quotes(name) +
                      " needs double quotes in a .env file, where a shell would run its backtick "
                      "as a command; use cairn run, or another format");
    }
    // Only shells don't know \n, and they can't read a file that has it already, or is from
    // Windows.
    require_agreement(quoting.is_for_compose ||
                          (value.find_first_of("\\\"$\r") == std::string::npos && !has("\n\ufeff")),
                      name);
    std::string out = "\"";
    for (const char letter : value) {
        const std::size_t at =
            std::string_view(escapes_lines ? "\\\"$\r\n" : "\\\"$\r").find(letter);
        out +=
            at == std::string_view::npos ? std::string{letter} : std::string{'\\', "\\\"$rn"[at]};
    }
    return out + '"';
}

// The result is ASCII, because Java reads properties as ISO-8859-1 or as UTF-8.
std::string property_text(const std::string& name, const std::string& text, bool is_key) {
    require_utf8(name, text);
    std::string out;
    for (const char16_t unit : boost::locale::conv::utf_to_utf<char16_t>(text)) {
        if (const std::size_t at = std::u16string_view(u"\\\t\n\r\f").find(unit);
            at != std::u16string_view::npos) {
            out += {'\\', "\\tnrf"[at]};
        } else if (unit < ' ' || unit > '~') {
            out += fmt::format("\\u{:04x}", static_cast<unsigned>(unit));
        } else {
            const std::u16string_view special = is_key ? u" =:#!" : out.empty() ? u" =:" : u"";
            out += special.find(unit) != std::u16string_view::npos ? "\\" : "";
            out += static_cast<char>(unit);
        }
    }
    return out;
}

std::string assignment(const ParsedFile& file, const std::string& name, const std::string& value,
                       EnvQuoting quoting) {
    return file.format() == Format::env
               ? name + "=" + env_value(name, value, "", file.has_returns(), quoting)
               : property_text(name, name, true) + "=" + property_text(name, value, false);
}

void update_line(const ParsedFile& file, const Entry& entry, const std::string& value,
                 EnvQuoting quoting, TextEdits& edits) {
    const TextSpan span = entry.value_span;
    const std::string_view start = TextSpan{entry.name_offset, span.begin}.in(edits.text());
    const std::string_view old = span.in(edits.text());
    if (file.format() == Format::env) {
        edits.replace(span.begin, span.end,
                      (start.ends_with(':') ? " " : "") +
                          env_value(entry.name, value, old, file.has_returns(), quoting));
    } else if (!start.contains('\\')
                   ? fsm::is_valid_utf8(start) && start != entry.name
                   : start.ends_with('=') && !entry.name.ends_with('=') && !start.contains('\n')) {
        edits.replace(span.begin, span.end, property_text(entry.name, value, false));
    } else {  // the name has no separator, or its end is in doubt
        edits.replace(entry.name_offset, span.end, assignment(file, entry.name, value, quoting));
    }
}

}  // namespace

void edit_lines(const ParsedFile& file, const Changes& changes, EnvQuoting quoting,
                TextEdits& edits) {
    const std::vector<Entry>& entries = file.entries();
    for (const auto& [ordinal, value] : changes.updated) {
        update_line(file, entries[ordinal], value.bytes, quoting, edits);
    }
    for (const std::size_t ordinal : changes.removed) {
        edits.remove_lines(entries[ordinal].name_offset, entries[ordinal].value_span.end);
    }
    // Spring takes all items of a list from one document, so a new item joins the others.
    std::map<std::string, std::size_t> last_items;
    for (const auto [first, last] : changes.documents) {
        for (std::size_t i = first; i <= last; ++i) {
            if (entries[i].name.find('[') != std::string::npos) {
                std::size_t& item = last_items[property_of(entries[i].name)];
                item = std::max(item, i);
            }
        }
    }
    for (const auto& [name, value] : changes.added) {
        std::size_t at = file.text().size();
        bool is_exported = false;
        if (!changes.documents.empty()) {
            const auto list = last_items.find(property_of(name));
            const Entry& previous =
                entries[list != last_items.end() ? list->second : changes.documents.front().last];
            at = edits.next_line(previous.value_span.end);
            is_exported = file.format() == Format::env &&
                          edits.text().substr(previous.name_offset).starts_with("export ");
        }
        edits.insert_lines(at, (is_exported ? "export " : "") +
                                   assignment(file, name, value.bytes, quoting) + "\n");
    }
}

}  // namespace cairn::client::exporting
