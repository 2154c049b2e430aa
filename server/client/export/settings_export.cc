#include "server/client/export/settings_export.h"

#include <algorithm>
#include <filesystem>
#include <memory>
#include <set>
#include <utility>

#include "server/client/export/defaults.h"
#include "server/client/export/file_diff.h"
#include "server/client/export/reader_checks.h"
#include "server/client/export/settings_text.h"
#include "server/client/export/value_types.h"
#include "server/client/files/exclude_checks.h"
#include "server/client/files/export_folder.h"
#include "server/client/files/git_ignored.h"
#include "server/client/terminal/secrets.h"

namespace cairn::client::exporting {
namespace {

class SettingsExport {
 public:
    SettingsExport(const SettingsOptions& options, FolderOptions folder,
                   std::vector<Values> folders)
        : options_(options),
          folder_(std::move(folder)),
          folders_(std::move(folders)),
          text_{.format = options.format.value_or(Format::json),
                .prefix = folder_.prefix,
                .profiles = {.names = options.profiles, .refuses_unknown = true},
                .allows_shared = options.allows_shared,
                .allows_placeholders = options.allows_placeholders,
                .quotes_for_compose = options.quotes_for_compose} {}

    int run(Session& session) {
        read_template();
        Values values = take_excluded();
        std::set<std::string> excluded;
        std::ranges::for_each(values, [&](const auto& each) { excluded.insert(each.first); });
        // A pattern can exclude all values.
        if (!folder_.allow_empty && std::ranges::all_of(folders_, &Values::empty)) {
            throw Failure("nothing was written; to write an empty document, add --allow-empty");
        }
        if (folder_.dry_run) {
            find_secret_names();
        }
        Values stored =
            text_.format == Format::env ? variables() : with_defaults(std::move(folders_), true);
        values.merge(stored);
        if (const std::optional<Syntax> syntax = syntax_of(text_.format)) {
            adopt_types(*syntax, selected_, values);
            if (options_.as_strings) {
                make_strings(excluded, values);
            }
        }
        check_compose_variables(options_.output.empty() ? options_.template_path : options_.output,
                                file_.get(), values, text_);
        std::string bytes = is_edited_ ? edited_text(*file_, selected_, std::move(values), text_)
                                       : sorted_text(std::move(values), text_);
        return options_.output.empty() ? printed(bytes) : write(std::move(bytes), session);
    }

 private:
    // Returns null if there is no such file. Throws Failure if it can't be read as settings.
    std::unique_ptr<ParsedFile> read_output() const {
        std::error_code unknown;  // export_folder() reports a path that it can't use
        if (!std::filesystem::is_regular_file(options_.output, unknown)) {
            return nullptr;
        }
        try {
            return std::make_unique<ParsedFile>(
                options_.output, read_value(options_.output, document_bytes_max()), text_.format);
        } catch (const Failure& failure) {
            throw Failure(std::string(failure.what()) +
                          "; nothing was written; to replace the file, delete it first");
        }
    }

    void read_template() {
        if (const std::string& path = options_.template_path; !path.empty()) {
            file_ = std::make_unique<ParsedFile>(
                path == "-" ? "" : path, read_value(path, document_bytes_max()), options_.format);
            text_.format = file_->format();
            is_edited_ = true;
        } else if (file_ = read_output(); file_) {
            // Without a template, an export would change or refuse these names.
            const bool has_other_names =
                std::ranges::any_of(file_->entries(), [&](const Entry& entry) {
                    return text_.format == Format::env
                               ? variable_name(entry.name, options_.variables.style) != entry.name
                               : text_.format == Format::properties && has_slash(entry);
                });
            is_edited_ = !file_->bytes().empty() && (has_other_names || !is_sorted_text(*file_));
        }
        // A sorted file supplies types too, because a short file of the user's can look like one.
        if (file_ && (is_edited_ || !folder_.excluded.empty())) {
            selected_ = file_->select(text_.profiles);
        } else if (file_) {
            for (const Entry& entry : file_->entries()) {
                selected_.settings[entry.name].push_back(&entry);
            }
        }
    }

    // Drops the excluded values, and returns the file's excluded settings, which stay.
    Values take_excluded() {
        FolderOptions patterns = folder_;
        patterns.choose_file("/dev/null");  // the patterns match names of settings
        Faults faults;
        IgnoreRules rules(patterns.root(), "", folder_.excluded, faults);
        const auto is_excluded = [&](const auto& value) {
            return rules.excludes(value.first, false);
        };
        Values kept;
        for (const auto& setting : selected_.settings) {
            if (!folder_.excluded.empty() && is_excluded(setting)) {
                kept[setting.first].bytes = setting.second.back()->value;
            }
        }
        if (!folder_.excluded.empty()) {
            FolderFiles names;
            std::ranges::for_each(selected_.settings, [&](const auto& each) { names[each.first]; });
            for (Values& values : folders_) {
                for (const auto& value : values) {
                    names[value.first];
                    if (text_.format == Format::env && is_excluded(value)) {
                        keep_variable(value.first, kept);
                    }
                }
                std::erase_if(values, is_excluded);
            }
            check_exclusions(patterns, rules, {}, names);
        }
        faults.throw_if_any("nothing was written");
        return kept;
    }

    // A .env file has the value db/host as DB_HOST, which the pattern for that value doesn't match.
    void keep_variable(const std::string& rest, Values& kept) const {
        const auto setting = selected_.settings.find(variable_name(rest, options_.variables.style));
        if (setting != selected_.settings.end()) {
            kept[setting->first].bytes = setting->second.back()->value;
        }
    }

    Values variables() {
        Variables present;
        for (const auto& [name, entries] : selected_.settings) {
            present[name] = entries.back()->value;
        }
        std::vector<ValuesByRest> folders;
        folders.reserve(folders_.size());
        for (Values& values : folders_) {
            folders.push_back(bytes_of(std::move(values)));
        }
        Faults faults;
        Values variables;
        for (auto& [name, text] :
             make_file_variables(options_.variables, folders, std::move(present), faults)) {
            variables[name].bytes = std::move(text);
        }
        faults.throw_if_any("nothing was written");
        return variables;
    }

    void find_secret_names() {
        for (std::size_t i = 0; i < folders_.size(); ++i) {
            for (const auto& [rest, value] : folders_[i]) {
                if (is_secret(options_.variables.prefixes[i] + rest, value.bytes)) {
                    secret_names_.insert({rest, variable_name(rest, options_.variables.style)});
                }
            }
        }
    }

    std::string diff_to(const std::string& bytes) const {
        const std::string name = std::filesystem::path(folder_.file).filename();
        if (!ignored_by_git(folder_.directory, {name}).empty()) {
            return "    git ignores this file, so its values aren't shown\n";
        }
        if (bytes.size() > document_bytes_max()) {
            return "    the file is too large to compare\n";
        }
        std::unique_ptr<ParsedFile> other;
        try {
            other = options_.template_path.empty() ? nullptr : read_output();
        } catch (const Failure&) {  // with --template, the output's old content doesn't matter
            return "    the file can't be read as settings, so its lines aren't compared\n";
        }
        const ParsedFile* const before = options_.template_path.empty() ? file_.get() : other.get();
        const ParsedFile empty("", "", text_.format);
        return file_diff(before != nullptr ? *before : empty, ParsedFile(name, bytes, text_.format),
                         text_.prefix, secret_names_);
    }

    int write(std::string bytes, Session& session) {
        std::error_code unknown;  // export_folder() reports a path that it can't use
        folder_.choose_file(std::filesystem::is_symlink(options_.output, unknown)
                                ? std::filesystem::weakly_canonical(options_.output, unknown)
                                : std::filesystem::path(options_.output));
        const std::string diff =
            folder_.dry_run && session.shows_values && !session.json ? diff_to(bytes) : "";
        StoredValues file;
        file[std::filesystem::path(folder_.file).filename()].bytes = std::move(bytes);
        folder_.prefix.clear();
        folder_.excluded.clear();
        return export_folder(folder_, std::move(file), session, diff);
    }

    const SettingsOptions& options_;
    FolderOptions folder_;
    std::vector<Values> folders_;
    TextOptions text_;
    std::unique_ptr<ParsedFile> file_;  // the template, or else the existing output; can be null
    Selection selected_;
    SecretNames secret_names_;
    bool is_edited_ = false;  // the file is a template
};

}  // namespace

int export_settings(const SettingsOptions& options, FolderOptions folder,
                    std::vector<Values> folders, Session& session) {
    return SettingsExport(options, std::move(folder), std::move(folders)).run(session);
}

}  // namespace cairn::client::exporting
