#include "server/client/export/warnings.h"

#include <algorithm>
#include <cctype>
#include <filesystem>

#include "server/base/printable.h"
#include "server/client/documents/setting.h"
#include "server/client/files/git_ignored.h"

namespace cairn::client::exporting {
namespace {

// Returns the full names of the settings that differ between the files with these profiles.
std::set<std::string> changed_settings(const ParsedFile& before, const ParsedFile& result,
                                       const importing::Profiles& profiles,
                                       const std::string& prefix) {
    const Selection old = before.select(profiles);
    const Selection now = result.select(profiles);
    std::set<std::string> names;
    for (const auto& [one, other] : {std::pair(&old, &now), std::pair(&now, &old)}) {
        for (const auto& [name, entries] : one->settings) {
            const auto same = other->settings.find(name);
            if (same == other->settings.end() ||
                same->second.back()->value != entries.back()->value) {
                names.insert(prefix + name);
            }
        }
    }
    return names;
}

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
    return file.find("compose.") != std::string::npos ||
           file.find("compose-") != std::string::npos || std::ranges::any_of(values, is_service);
}

}  // namespace

void warn_of_doubtful_keys(const TreeBuilder& builder, bool has_template) {
    if (!builder.doubtful_keys().empty()) {
        complain("warning: in " + listed_paths(builder.doubtful_keys()) +
                 ", a slash may be part of a key; " +
                 (has_template ? "check the new keys"
                               : "to keep the keys of a file, use --template FILE"));
    }
}

void warn_of_other_profiles(const ParsedFile& before, const ParsedFile& result,
                            const TextOptions& options) {
    // Each one takes two passes over the file.
    constexpr std::size_t compared_profiles_max = 100;
    const std::vector<std::string>& chosen = options.profiles.names;
    std::set<std::string> others = importing::profiles_of(before.entries());
    if (others.empty()) {
        return;
    }
    others.insert("default");
    std::set<std::string> names;
    std::set<std::string> reached;
    std::size_t compared = 0;
    for (const std::string& profile : others) {
        if (std::ranges::count(chosen, profile) > 0 ||
            (++compared > compared_profiles_max && profile != "default")) {
            continue;
        }
        try {
            importing::Profiles profiles;
            profiles.names.assign(profile == "default" ? 0 : 1, profile);
            std::set<std::string> changed =
                changed_settings(before, result, profiles, options.prefix);
            if (!changed.empty()) {
                reached.insert(profile);
                names.merge(changed);
            }
        } catch (const Failure&) {
            reached.insert(profile);  // only the application can evaluate its documents
        }
    }
    if (!names.empty()) {
        complain("warning: the change of " + listed_paths(names) +
                 " is in a shared document, so it reaches " +
                 (reached.size() == 1 ? "the profile " : "the profiles ") + listed_paths(reached) +
                 (chosen.empty() ? "; if the values are those of one profile, add --profile"
                                 : " too; to avoid that, add it to the profile's own document"));
    }
}

void warn_of_compose_variables(const std::string& path, const ParsedFile* before,
                               const Values& values, const TextOptions& options) {
    if ((options.format != Format::yaml && options.format != Format::json) ||
        !is_compose_file(path, values)) {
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
        complain("warning: Docker Compose would read a new variable in " + listed_paths(names) +
                 "; for a dollar sign, store $$");
    }
}

// The libraries named dotenv differ from Docker Compose and shells, and no spelling suits them all.
void warn_of_dotenv_parsers(const ParsedFile& before, const ParsedFile& result) {
    std::set<std::string_view> old_texts;
    for (const Entry& entry : before.entries()) {
        old_texts.insert(entry.value_span.in(before.text()));
    }
    std::set<std::string> doubtful;
    const Entry* unclosed = nullptr;
    for (const Entry& entry : result.entries()) {
        const std::string_view text = entry.value_span.in(result.text());
        if (old_texts.contains(text)) {
            unclosed = text.ends_with("\\\"") ? &entry : unclosed;
            continue;
        }
        if (unclosed != nullptr && text.find('\n', text.find('"')) != std::string_view::npos) {
            complain("warning: python-dotenv would read the lines of " +
                     server::in_quotes(entry.name) + " as variables, because " +
                     server::in_quotes(unclosed->name) + " ends with a backslash");
        }
        unclosed = text.ends_with("\\\"") ? &entry : unclosed;
        if (text.find("${") != std::string_view::npos ||
            text.find(text.starts_with('"') ? "\\" : "\\\\") != std::string_view::npos) {
            doubtful.insert(entry.name);
        }
    }
    if (!doubtful.empty()) {
        complain("warning: .env parsers disagree about " + listed_paths(doubtful) +
                 "; the spelling is that of Docker Compose");
    }
}

void warn_of_slashes(const Values& added, const TextOptions& options) {
    const auto nested = std::ranges::find_if(
        added, [](const auto& value) { return value.first.find('/') != std::string::npos; });
    if (options.format == Format::properties && nested != added.end()) {
        complain("warning: a key such as " + server::in_quotes(nested->first) +
                 " keeps its slash in properties; for nested settings, use --format yaml");
    }
}

}  // namespace cairn::client::exporting
