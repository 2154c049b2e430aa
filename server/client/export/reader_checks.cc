#include "server/client/export/reader_checks.h"

#include <algorithm>
#include <cctype>
#include <filesystem>
#include <set>

#include "server/base/printable.h"
#include "server/client/documents/setting.h"
#include "server/client/files/git_ignored.h"

namespace cairn::client::exporting {
namespace {

// Returns $NAME and ${NAME as NAME. Compose reads $$ as a dollar sign.
std::multiset<std::string> compose_variables(std::string_view bytes) {
    Document owner;
    const DocumentNode* const list = parse_list_value(bytes, owner);
    const std::string unescaped = list != nullptr ? compact_json(*list) : "";
    const std::string_view text = list != nullptr ? unescaped : bytes;
    const auto is_in_name = [](unsigned char letter) {
        return std::isalnum(letter) != 0 || letter == '_';
    };
    std::multiset<std::string> names;
    for (std::size_t at = 0; (at = text.find('$', at)) != std::string_view::npos;) {
        std::string_view rest = text.substr(++at);
        at += rest.starts_with('$') ? 1 : 0;
        const bool has_brace = rest.starts_with('{');
        rest.remove_prefix(has_brace ? 1 : 0);
        const std::string_view name(rest.begin(), std::ranges::find_if_not(rest, is_in_name));
        if (has_brace ||
            (!name.empty() && std::isdigit(static_cast<unsigned char>(name.front())) == 0)) {
            names.emplace(name);
        }
    }
    return names;
}

bool is_compose_file(const std::string& path, const Values& values) {
    const std::string file = std::filesystem::path(path).filename();
    const auto is_service = [](const auto& value) {
        const std::string_view name = value.first;
        const std::string_view key = name.substr(name.find('/', name.find('/') + 1) + 1);
        return name.starts_with("services/") &&
               (key == "image" || key == "build" || key.starts_with("build/"));
    };
    return file.contains("compose.") || file.contains("compose-") ||
           std::ranges::any_of(values, is_service);
}

}  // namespace

void check_compose_variables(const std::string& path, const ParsedFile* before,
                             const Values& values, const TextOptions& options) {
    if (options.allows_placeholders ||
        (options.format != Format::yaml && options.format != Format::json) ||
        !(is_compose_file(path, values) ||
          (before != nullptr && is_compose_file(before->path(), {})))) {
        return;
    }
    std::map<std::string_view, std::string_view> old_values;
    if (before != nullptr) {
        for (const Entry& entry : before->entries()) {
            old_values[entry.name] = entry.value;
        }
    }
    std::set<std::string> names;
    for (const auto& [name, value] : values) {
        const std::string& bytes = value.bytes;
        if (bytes != old_values[name] &&
            !std::ranges::includes(compose_variables(old_values[name]), compose_variables(bytes))) {
            names.insert(options.prefix + name);
        }
    }
    if (!names.empty()) {
        throw Failure("nothing was written, because Docker Compose would read a new variable in " +
                      listed_paths(names) +
                      "; for a variable, add --allow-placeholders; for a dollar sign, store $$");
    }
}

void check_closing_quotes(const ParsedFile& before, const ParsedFile& result,
                          const TextOptions& options) {
    std::set<std::pair<std::string_view, std::string_view>> old;
    for (const Entry& entry : before.entries()) {
        old.emplace(entry.name, entry.value_span.in(before.text()));
    }
    for (const char quote : {'"', '\''}) {
        const Entry* unclosed = nullptr;
        bool is_unclosed_new = false;
        for (const Entry& entry : result.entries()) {
            const std::string_view text = entry.value_span.in(result.text());
            const bool is_new = !old.contains({entry.name, text});
            // Even in a file for Compose, no line of a value may become a variable.
            const bool is_misread =
                text.contains('\n') || (!options.quotes_for_compose && text.contains(quote));
            if (unclosed != nullptr && is_misread && (is_new || is_unclosed_new)) {
                throw Failure(
                    "nothing was written, because python-dotenv would misread " +
                    server::in_quotes(entry.name) + " after " + server::in_quotes(unclosed->name) +
                    ", which ends with a backslash; remove that backslash, or use cairn run");
            }
            if (text.starts_with(quote) && text.ends_with(std::string{'\\', quote})) {
                unclosed = &entry;
                is_unclosed_new = is_unclosed_new || is_new;
            }
        }
    }
}

void check_property_keys(const ParsedFile& before, const Values& added,
                         const TextOptions& options) {
    const auto nested =
        std::ranges::find_if(added, [](const auto& value) { return value.first.contains('/'); });
    if (nested != added.end() && std::ranges::none_of(before.entries(), has_slash)) {
        throw Failure("nothing was written, because the key of " +
                      server::in_quotes(options.prefix + nested->first) +
                      " would have a slash; rename it with dots, use --format yaml, or add the key "
                      "to the file by hand");
    }
}

bool has_slash(const Entry& entry) {
    return entry.name.contains('/');
}

}  // namespace cairn::client::exporting
