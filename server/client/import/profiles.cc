#include "server/client/import/profiles.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

#include <boost/algorithm/string/classification.hpp>
#include <boost/algorithm/string/split.hpp>
#include <boost/algorithm/string/trim.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/base/shell_word.h"
#include "server/client/documents/setting.h"
#include "server/client/import/decoding.h"

namespace cairn::client::importing {
namespace {

using ProfileNames = std::set<std::string, std::less<>>;

bool is_profile_condition(const std::string& property) {
    return property == "spring.config.activate.onprofile" || property == "spring.profiles";
}

bool is_condition(const Entry& entry) {
    const std::string property = property_of(entry.name);
    return !entry.value.empty() &&
           (is_profile_condition(property) || property.starts_with("spring.config.activate."));
}

// The value is a JSON list, or has commas between its items.
std::vector<std::string> items_of(const std::string& value) {
    std::vector<std::string> items;
    Document document;
    if (const DocumentNode* const list = parse_list_value(value, document)) {
        for (const DocumentNode::Member& member : list->members) {
            items.push_back(member.node->text);
        }
        return items;
    }
    for (std::string& item : boost::split(items, value, boost::is_any_of(","))) {
        boost::trim(item);
    }
    return items;
}

// Evaluates an expression such as "prod & (eu | !us)", and adds the names in it to `named`.
struct ProfileExpression {
    // Returns nullopt if it is malformed.
    std::optional<bool> evaluate(std::size_t depth = 0) {
        std::optional<bool> result = operand(depth);
        const char joint = rest.starts_with('&') ? '&' : '|';  // mixing them needs parentheses
        while (result && take(joint)) {
            const std::optional<bool> next = operand(depth);
            result = !next ? next : joint == '&' ? *result && *next : *result || *next;
        }
        return (depth == 0 ? rest.empty() : take(')')) ? result : std::nullopt;
    }

    std::optional<bool> operand(std::size_t depth) {
        bool is_negated = false;
        while (take('!')) {
            is_negated = !is_negated;
        }
        std::optional<bool> result;
        if (take('(')) {
            result = depth < document_depth_max ? evaluate(depth + 1) : std::nullopt;
        } else if (const std::string_view name = rest.substr(0, rest.find_first_of("&|!() $@{"));
                   !name.empty()) {  // the last three characters begin placeholders
            named.emplace(name);
            result = active.contains(name);
            rest.remove_prefix(name.size());
        }
        rest = without_indent(rest);
        return result ? std::optional(*result != is_negated) : result;
    }

    bool take(char symbol) {
        const bool is_there = rest.starts_with(symbol);
        rest = without_indent(rest.substr(is_there ? 1 : 0));
        return is_there;
    }

    std::string_view rest;
    const ProfileNames& active;
    ProfileNames& named;
};

class DocumentMerger {
 public:
    DocumentMerger(std::vector<Entry> entries, InputReport& report) : report_(report) {
        std::vector<std::vector<Entry>> parts;
        for (Entry& entry : entries) {
            is_spring_ = is_spring_ || property_of(entry.name).starts_with("spring.");
            if (parts.empty() || entry.start != Entry::Start::none) {
                parts.emplace_back();
            }
            parts.back().push_back(std::move(entry));
        }
        for (std::vector<Entry>& part : parts) {
            if (documents_.empty() || part.front().start == Entry::Start::document ||
                std::ranges::any_of(part, is_condition)) {
                documents_.emplace_back();
            }
            std::ranges::move(part, std::back_inserter(documents_.back()));
        }
    }

    std::vector<EntryRange> apply(const Profiles& profiles, bool are_properties,
                                  const EntrySink& sink) {
        std::vector<EntryRange> applied;
        activate(profiles.names);
        // A file for one profile, such as application-prod.yaml, needs no option.
        const bool has_conditions = documents_.size() > 1 || !profiles.names.empty();
        for (std::vector<Entry>& document : documents_) {
            if (!has_conditions || is_met(document)) {
                applied.push_back({document.front().ordinal, document.back().ordinal});
                std::erase_if(document, [&](const Entry& each) {
                    return has_conditions && is_condition(each);
                });
                add(document, are_properties);
            }
        }
        check_profiles(profiles);
        for (auto& [property, entries] : merged_) {
            // An empty key of one document can be the folder of another.
            const auto below = merged_.lower_bound(property + (is_spring_ ? "." : "/"));
            const bool is_folder = documents_.size() > 1 && !are_properties &&
                                   below != merged_.end() &&
                                   below->first.starts_with(property + (is_spring_ ? "." : "/"));
            std::erase_if(entries, [&](const Entry* entry) {
                return is_folder && (entry->value.empty() || entry->value == "{}");
            });
            kept_.insert(entries.begin(), entries.end());
        }
        for (std::vector<Entry>& document : documents_) {
            for (Entry& entry : document) {
                if (kept_.contains(&entry)) {
                    sink(entry);
                }
            }
        }
        return applied;
    }

 private:
    void check_profiles(const Profiles& profiles) {
        const auto is_named = [this](const std::string& name) { return named_.contains(name); };
        // An unknown profile is also the way to leave out the document for "default".
        const bool refuses = profiles.refuses_unknown && !named_.empty() && !is_named("default") &&
                             std::ranges::none_of(profiles.names, is_named);
        for (const std::string& name : profiles.names) {
            const std::string text = "no document is for the profile " + server::in_quotes(name);
            if (refuses) {
                throw Failure(text + "; correct it, or leave out --profile");
            }
            if (!is_named(name)) {
                report_.note({0}, "warning: " + text);
            }
        }
        const auto active = merged_.find("spring.profiles.active");
        if (active != merged_.end() && !profiles.names.empty() && !profiles.excludes_active) {
            const Entry& entry = *active->second.front();
            const bool is_placeholder = entry.value.find_first_of("$@") != std::string::npos;
            const auto is_active = [items = items_of(entry.value)](const std::string& name) {
                return std::ranges::find(items, name) != items.end();
            };
            if (!entry.value.empty() && !is_placeholder &&
                !std::ranges::all_of(profiles.names, is_active)) {
                report_.refuse_to_store(
                    entry.place, entry.name,
                    "the application would start with these profiles, which differ from --profile; "
                    "rename it to spring.profiles.default, or sync with --exclude " +
                        server::shell_word(entry.name));
            }
        }
    }

    // The file can add profiles, and group several under one name.
    void activate(std::vector<std::string> profiles) {
        std::multimap<std::string, const Entry*> groups;
        for (const std::vector<Entry>& document : documents_) {
            if (std::ranges::none_of(document, is_condition)) {
                for (const Entry& entry : document) {
                    groups.emplace(property_of(entry.name), &entry);
                }
            }
        }
        const auto add_group = [&](const std::string& property) {
            const auto [first, last] = groups.equal_range(property);
            for (auto entry = first; entry != last; ++entry) {
                std::ranges::move(items_of(entry->second->value), std::back_inserter(profiles));
            }
            return first != last;
        };
        add_group("spring.profiles.include");
        if (profiles.empty() && !add_group("spring.profiles.default")) {
            profiles.emplace_back("default");
        }
        while (!profiles.empty()) {  // each profile adds its group only once
            const auto [name, is_new] = active_.insert(profiles.back());
            profiles.pop_back();
            if (is_new && add_group("spring.profiles.group." + property_of(*name))) {
                named_.insert(*name);
            }
        }
    }

    bool is_met(const std::vector<Entry>& document) {
        const Entry* profile = nullptr;
        const Entry* unknown = nullptr;
        bool has_match = false;
        for (const Entry& entry : document) {
            if (!is_condition(entry)) {
                continue;
            }
            const std::string property = property_of(entry.name);
            if (!is_profile_condition(property)) {
                unknown = &entry;
                continue;
            }
            profile = &entry;
            const std::vector<std::string> items = items_of(entry.value);
            for (const std::string& item : items) {
                const std::optional<bool> matches =
                    ProfileExpression{item, active_, named_}.evaluate();
                // Before Spring Boot 2.4, the negated items of a list had rules of their own.
                if (!matches ||
                    (property == "spring.profiles" && items.size() > 1 && item.starts_with('!'))) {
                    report_.error(entry.place, entry.name,
                                  "can't evaluate " + server::in_quotes(item) +
                                      "; write a profile or an expression, such as prod & !eu");
                    return false;
                }
                has_match = has_match || *matches;
            }
        }
        if (profile != nullptr && !has_match) {
            report_.note(profile->place, "left out the document for " +
                                             server::in_quotes(profile->value) +
                                             "; choose profiles with --profile");
            return false;
        }
        if (unknown != nullptr) {
            report_.error(
                unknown->place, unknown->name,
                "only the application can evaluate this condition; remove it or its document");
        }
        return unknown == nullptr;
    }

    void add(std::vector<Entry>& document, bool are_properties) {
        std::map<std::string, std::vector<Entry*>> own;
        for (Entry& entry : document) {
            own[is_spring_ ? property_of(entry.name) : entry.name].push_back(&entry);
        }
        for (auto& [property, entries] : own) {
            std::vector<Entry*>& earlier = merged_[property];
            Entry& entry = *entries.front();
            if (!earlier.empty() && !is_spring_ && !are_properties) {
                report_.error(entry.place, entry.name,
                              fmt::format("another document has the same name, in line {}; import "
                                          "each from its own file",
                                          earlier.front()->place.line));
            } else if (earlier.size() == 1 && entries.size() == 1 &&
                       (earlier.front()->name + entry.name).find('[') == std::string::npos) {
                entry.name = earlier.front()->name;  // so that all profiles give the same names
            }
            earlier = std::move(entries);
        }
    }

    InputReport& report_;
    std::vector<std::vector<Entry>> documents_;
    bool is_spring_ = false;
    ProfileNames active_;
    ProfileNames named_;  // in the file's conditions and groups
    std::map<std::string, std::vector<Entry*>> merged_;
    std::set<const Entry*> kept_;
};

}  // namespace

std::vector<EntryRange> apply_documents(std::vector<Entry> entries, const Profiles& profiles,
                                        bool are_properties, const EntrySink& sink,
                                        InputReport& report) {
    return DocumentMerger(std::move(entries), report).apply(profiles, are_properties, sink);
}

std::set<std::string> profiles_of(const std::vector<Entry>& entries) {
    ProfileNames named;
    bool has_documents = false;
    for (const Entry& entry : entries) {
        has_documents =
            has_documents || (entry.start != Entry::Start::none && &entry != entries.data());
        if (is_profile_condition(property_of(entry.name))) {
            for (const std::string& item : items_of(entry.value)) {
                // apply_documents() reports a malformed expression.
                std::ignore = ProfileExpression{item, {}, named}.evaluate();
            }
        }
    }
    return has_documents ? std::set<std::string>(named.begin(), named.end())
                         : std::set<std::string>();
}

}  // namespace cairn::client::importing
