#include "server/client/export/profile_documents.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/base/printable.h"
#include "server/client/documents/setting.h"
#include "server/client/files/git_ignored.h"

namespace cairn::client::exporting {
namespace {

using Documents = std::vector<importing::EntryRange>;

// "default" also represents each profile that the file doesn't name.
std::set<std::string> other_profiles(const ParsedFile& file, const importing::Profiles& chosen) {
    std::set<std::string> others = importing::profiles_of(file.entries());
    if (chosen.names.empty()) {
        others.erase("default");
    } else if (!others.empty()) {
        others.insert("default");
    }
    std::ranges::for_each(chosen.names, [&](const std::string& name) { others.erase(name); });
    return others;
}

// A condition that only the application can evaluate, such as on-cloud-platform, counts as met.
Selection select_profile(const ParsedFile& file, const std::string& profile) {
    std::set<std::size_t> unknown;
    for (const Entry& entry : file.entries()) {
        const std::string property = property_of(entry.name);
        if (property.starts_with("spring.config.activate.") && !property.ends_with(".onprofile")) {
            unknown.insert(entry.ordinal);
        }
    }
    return file.select({.names = {profile}}, unknown);
}

bool contains(const Documents& documents, std::size_t ordinal) {
    return std::ranges::any_of(documents, [ordinal](const importing::EntryRange& document) {
        return document.first <= ordinal && ordinal <= document.last;
    });
}

std::set<std::string> changed_settings(const Selection& old, const Selection& now,
                                       const std::string& prefix) {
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

// Whether the slashes in `rest` may belong to a key of `table`, or of a table on the way down.
bool meets_slashed_key(const DocumentNode& table, std::string_view rest) {
    const std::size_t slash = rest.find('/');
    return slash != std::string_view::npos &&
           std::ranges::any_of(table.members, [&](const Member& member) {
               return member.key.contains('/') ||
                      (member.key == rest.substr(0, slash) &&
                       meets_slashed_key(*member.node, rest.substr(slash + 1)));
           });
}

// The profile's document may lack the keys that show how a name splits into keys.
void check_added_keys(const ParsedFile& file, const Values& added, const std::string& prefix) {
    for (const DocumentNode* const root : file.document().roots()) {
        for (const auto& [name, value] : added) {
            if (meets_slashed_key(*root, name)) {
                throw Failure(
                    "nothing was written, because a slash in " + server::in_quotes(prefix + name) +
                    " may be part of a key; add the key to the profile's document by hand");
            }
        }
    }
}

}  // namespace

void move_to_own_documents(const ParsedFile& file, const Selection& selected, const Values& values,
                           const TextOptions& options, Changes& changes) {
    Documents own = changes.documents;
    for (const std::string& profile : other_profiles(file, options.profiles)) {
        const Documents shared = select_profile(file, profile).documents;
        std::erase_if(own, [&](const importing::EntryRange& document) {
            return contains(shared, document.first) || contains(shared, document.last);
        });
    }
    if (own.empty() || own.size() == changes.documents.size()) {
        return;
    }
    // Spring takes all items of a list from one document, so whole properties move.
    const auto property_at = [&](std::size_t at) { return property_of(file.entries()[at].name); };
    std::set<std::string> changed;
    std::ranges::for_each(changes.added,
                          [&](auto& each) { changed.insert(property_of(each.first)); });
    std::ranges::for_each(changes.updated,
                          [&](auto& each) { changed.insert(property_at(each.first)); });
    std::ranges::for_each(changes.removed,
                          [&](std::size_t at) { changed.insert(property_at(at)); });
    for (const auto& [name, entries] : selected.settings) {
        if (contains(own, entries.back()->ordinal)) {
            changed.erase(property_of(name));
        }
    }
    std::set<std::string> moved;
    for (const auto& [name, value] : values) {
        if (changed.contains(property_of(name))) {
            moved.insert(property_of(name));
            changes.added.emplace(name, value);
        }
    }
    std::erase_if(changes.updated,
                  [&](auto& each) { return moved.contains(property_at(each.first)); });
    std::erase_if(changes.removed, [&](std::size_t at) {
        // A shared empty map can stay when the profile gives it members.
        const Entry& entry = file.entries()[at];
        const bool is_filled = entry.node != nullptr &&
                               (entry.value.empty() || entry.value == "{}") &&
                               is_folder_in(values, entry.name);
        return !contains(own, at) && (is_filled || moved.contains(property_at(at)));
    });
    check_added_keys(file, changes.added, options.prefix);
    changes.documents = std::move(own);
}

void check_other_profiles(const ParsedFile& before, const ParsedFile& result,
                          const TextOptions& options) {
    std::set<std::string> names;
    std::set<std::string> reached;
    for (const std::string& profile : other_profiles(before, options.profiles)) {
        std::set<std::string> changed = changed_settings(
            select_profile(before, profile), select_profile(result, profile), options.prefix);
        if (!changed.empty()) {
            reached.insert(profile);
            names.merge(changed);
        }
    }
    if (!names.empty()) {
        throw Failure("nothing was written, because the change of " + listed_paths(names) +
                      " would also reach " +
                      (reached.size() == 1 ? "the profile " : "the profiles ") +
                      listed_paths(reached) +
                      (options.profiles.names.empty() ? "; name the values' profile with --profile"
                                                      : "; edit the file by hand") +
                      ", or add --allow-shared");
    }
}

}  // namespace cairn::client::exporting
