#include "server/client/export/settings_text.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/base/expected.h"
#include "server/client/documents/document_writer.h"
#include "server/client/documents/literals.h"
#include "server/client/documents/setting.h"
#include "server/client/export/line_editor.h"
#include "server/client/export/profile_documents.h"
#include "server/client/export/reader_checks.h"
#include "server/client/export/same_meaning.h"
#include "server/client/export/tree_builder.h"
#include "server/client/export/tree_editor.h"
#include "server/client/files/git_ignored.h"
#include "server/client/values/listing.h"

namespace cairn::client::exporting {
namespace {

using Roots = std::vector<const DocumentNode*>;

constexpr const char* result_name = "the export";

// `sync` stores a table without members as {} or as an empty value. That gives way when the table
// gets members, unless the template has both, as keys with slashes.
void drop_filled_tables(const Selection& selected, Values& values) {
    std::erase_if(values, [&](const auto& value) {
        const std::string& name = value.first;
        const std::string& bytes = value.second.bytes;
        return (bytes.empty() || bytes == "{}") && is_folder_in(values, name) &&
               !(selected.settings.contains(name) && is_folder_in(selected.settings, name));
    });
}

// Removing a setting can uncover the one that it overrides in an earlier document.
void remove_missing(const ParsedFile& file, const Selection& selected, const Values& values,
                    importing::Profiles profiles, Changes& changes) {
    std::vector<bool> applies(file.entries().size());
    for (const auto [first, last] : selected.documents) {
        std::fill_n(applies.begin() + static_cast<std::ptrdiff_t>(first), last - first + 1, true);
    }
    const auto remove_from = [&](const Selection& selection) {
        const std::size_t count = changes.removed.size();
        for (const auto& [name, entries] : selection.settings) {
            for (const Entry* const entry : entries) {
                if (applies[entry->ordinal] && !values.contains(name)) {
                    changes.removed.insert(entry->ordinal);
                }
            }
        }
        return changes.removed.size() > count;
    };
    profiles.refuses_unknown = false;
    bool has_removed = remove_from(selected);
    for (std::size_t round = 1; has_removed && round < selected.documents.size(); ++round) {
        has_removed = remove_from(file.select(profiles, changes.removed));
    }
}

bool is_unchanged(Format format, const Entry& entry, const StoredValue& value) {
    const std::optional<Syntax> syntax = syntax_of(format);
    const bool is_string = syntax && value.type == fsm::ValueType::string;
    if (syntax && is_string != (type_of(*syntax, *entry.node) == NodeType::string)) {
        return false;
    }
    return is_string ? value.bytes == entry.value : is_same_setting(value.bytes, entry.value);
}

Changes find_changes(const ParsedFile& file, const Selection& selected, const Values& values,
                     const TextOptions& options) {
    Changes changes{.documents = selected.documents};
    if (!options.profiles.names.empty()) {  // an addition then affects the fewest other profiles
        std::ranges::reverse(changes.documents);
    }
    for (const auto& [name, value] : values) {
        const auto setting = selected.settings.find(name);
        if (setting == selected.settings.end()) {
            changes.added.emplace_hint(changes.added.end(), name, value);
        } else if (const Entry& entry = *setting->second.back();
                   !is_unchanged(file.format(), entry, value)) {
            changes.updated[entry.ordinal] = value;
        }
    }
    if (changes.documents.empty() && !file.entries().empty() && !changes.added.empty()) {
        throw Failure("no document of " + server::printable(file.path()) +
                      " applies; choose one with --profile");
    }
    remove_missing(file, selected, values, options.profiles, changes);
    if (!options.profiles.names.empty() && !options.allows_shared) {
        move_to_own_documents(file, selected, values, options, changes);
    }
    return changes;
}

// NestedEdit compares lists, because TOML reorders and respells their parts.
bool has_value(std::optional<Syntax> syntax, const Entry& entry, const std::string& bytes) {
    return is_same_setting(bytes, entry.value) ||
           (syntax && (!entry.node->is_scalar() || is_same_literal(*syntax, bytes, entry.value)));
}

// This is the view of `cairn sync`, in which one setting can also change which documents apply.
void check_values(const ParsedFile& result, const Values& values, const TextOptions& options) {
    const std::optional<Syntax> syntax = syntax_of(result.format());
    auto found = result.select({.names = options.profiles.names}).settings;
    std::set<std::string> wrong;
    for (const auto& [name, value] : values) {
        Document owner;
        if (const auto setting = found.extract(name)) {
            if (!has_value(syntax, *setting.mapped().back(), value.bytes)) {
                wrong.insert(options.prefix + name);
            }
        } else if (is_folder_in(found, name) && parse_nested_value(value.bytes, owner) != nullptr) {
            // NestedEdit has compared the map, in which sync sees several settings.
            found.erase(found.lower_bound(name + "/"), found.lower_bound(name + char{'/' + 1}));
        } else {
            wrong.insert(options.prefix + name);
        }
    }
    for (const auto& [name, entries] : found) {
        wrong.insert(options.prefix + name);
    }
    if (!wrong.empty()) {
        throw Failure("nothing was written, because the export would be wrong for " +
                      listed_paths(wrong) + "; make this change in the file by hand");
    }
}

std::string text_with_lines(const ParsedFile& file, Changes changes, EnvQuoting quoting) {
    if (file.format() == Format::properties) {  // variables have been read as settings already
        const auto read = [](std::string& bytes) {
            bytes = setting_text(bytes).empty() ? bytes : flat_setting(bytes);
        };
        std::ranges::for_each(changes.updated, [&](auto& value) { read(value.second.bytes); });
        std::ranges::for_each(changes.added, [&](auto& value) { read(value.second.bytes); });
    }
    TextEdits edits(file.text());
    edit_lines(file, changes, quoting, edits);
    return file.edited(edits);
}

// Finds a text for the wanted trees that keeps as much of the file as possible.
class NestedEdit {
 public:
    NestedEdit(const ParsedFile& file, Syntax syntax, Roots wanted)
        : file_(file), syntax_(syntax), wanted_(std::move(wanted)) {}

    std::unique_ptr<ParsedFile> run() {
        // The lines after a block of text can become part of it. The second attempt quotes it.
        auto result = read(text());
        if (!result) {
            result = read(text());
        }
        if (!result) {
            throw Failure("nothing was written, because " + result.error().text +
                          "; make this change in " +
                          server::printable(file_.path().empty() ? "the template" : file_.path()) +
                          " by hand");
        }
        warn_of_copied_merges();
        return *std::move(result);
    }

 private:
    void warn_of_copied_merges() const {
        if (!copied_merges_.empty()) {
            complain("warning: a copy replaces the merge in " + listed_paths(copied_merges_) +
                     ", because the anchor now has other settings; later edits of the anchor "
                     "don't reach a copy");
        }
    }

    std::string text() {
        const Roots& roots = file_.document().roots();
        TextEdits edits(file_.text());
        if (roots.empty()) {
            edits.insert_lines(file_.text().size(), document_text(syntax_, *wanted_.front()));
        }
        for (std::size_t i = 0; i < roots.size(); ++i) {
            const DocumentNode& old = *roots[i];
            if (&old == wanted_[i]) {
                continue;
            }
            if (syntax_ == Syntax::yaml) {
                copied_merges_.merge(edit_yaml(old, *wanted_[i], requoted_, edits));
            } else {
                (syntax_ == Syntax::json ? edit_json : edit_toml)(old, *wanted_[i], edits);
            }
        }
        return file_.edited(edits);
    }

    // Fails unless the bytes have the wanted trees.
    server::Expected<std::unique_ptr<ParsedFile>> read(std::string bytes) {
        std::unique_ptr<ParsedFile> result;
        try {
            result = std::make_unique<ParsedFile>(result_name, std::move(bytes), file_.format());
        } catch (const Failure& failure) {
            return server::Error::invalid(std::string("the edited file would be invalid (") +
                                          failure.what() + ")");
        }
        requoted_.clear();
        const bool is_same =
            result->entries().empty()
                ? std::ranges::none_of(wanted_, &DocumentNode::is_folder)
                : std::ranges::equal(wanted_, result->document().roots(),
                                     [this](const DocumentNode* a, const DocumentNode* b) {
                                         return have_same_meaning(syntax_, *a, *b, &requoted_);
                                     });
        if (!is_same || !requoted_.empty()) {
            return server::Error::invalid("the export would have other types or another order");
        }
        return result;
    }

    const ParsedFile& file_;
    Syntax syntax_;
    Roots wanted_;
    std::set<const DocumentNode*> requoted_;
    std::set<std::string> copied_merges_;
};

}  // namespace

std::string sorted_text(Values values, const TextOptions& options) {
    const std::optional<Syntax> syntax = syntax_of(options.format);
    if (!syntax) {
        return edited_text(ParsedFile("", "", options.format), {}, std::move(values),
                           {.format = options.format,
                            .prefix = options.prefix,
                            .allows_placeholders = options.allows_placeholders,
                            .quotes_for_compose = options.quotes_for_compose});
    }
    TreeBuilder builder(*syntax, options.prefix);
    drop_filled_tables({}, values);
    const DocumentNode& wanted = builder.build(values);
    std::string text = document_text(*syntax, wanted);
    // The result has no more nodes than the tree that is already in memory.
    Document result;
    if (const auto error = parse_document(*syntax, text, &result);
        error || !have_same_meaning(*syntax, wanted, *result.root())) {
        throw Failure("nothing was written, because this format can't represent the values" +
                      (error ? ": " + error->text : ""));
    }
    return text;
}

bool is_sorted_text(const ParsedFile& file) {
    Values values;
    for (const Entry& entry : file.entries()) {
        if (is_folder_marker(entry.name, entry.value) ||
            !values.emplace(entry.name, StoredValue{.bytes = entry.value, .type = entry.type})
                 .second) {
            return false;
        }
    }
    const std::optional<Syntax> syntax = syntax_of(file.format());
    try {
        return file.bytes() ==
               (syntax ? document_text(*syntax, TreeBuilder(*syntax, "").build(values))
                       : text_with_lines(ParsedFile("", "", file.format()), {.added = values}, {}));
    } catch (const Failure&) {
        return false;  // only a template can have these values
    }
}

std::string edited_text(const ParsedFile& file, const Selection& selected, Values values,
                        const TextOptions& options) {
    if (syntax_of(file.format())) {
        drop_filled_tables(selected, values);
    }
    const Changes changes = find_changes(file, selected, values, options);
    if (changes.added.empty() && changes.updated.empty() && changes.removed.empty()) {
        return file.bytes();
    }
    std::unique_ptr<ParsedFile> result;
    if (const std::optional<Syntax> syntax = syntax_of(file.format())) {
        TreeBuilder builder(*syntax, options.prefix);
        result = NestedEdit(file, *syntax, builder.revise(file, changes)).run();
    } else {
        result = std::make_unique<ParsedFile>(
            result_name,
            text_with_lines(file, changes,
                            {options.quotes_for_compose, options.allows_placeholders}),
            file.format());
        if (file.format() == Format::env) {
            check_closing_quotes(file, *result, options);
        } else {
            check_property_keys(file, changes.added, options);
        }
    }
    check_values(*result, values, options);
    if (!options.allows_shared) {
        check_other_profiles(file, *result, options);
    }
    return result->bytes();
}

}  // namespace cairn::client::exporting
