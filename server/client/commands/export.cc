// `cairn export`.
#include <utility>

#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/export/defaults.h"
#include "server/client/export/settings_export.h"
#include "server/client/files/export_folder.h"
#include "server/client/files/folder_options.h"
#include "server/client/import/detection.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

class ExportCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_prefix(app, request_.prefix, "Export only names that start with this");
        add_moment(app, "--at", request_.at, at_help);
        add_option(app, "--dir", "DIR", folder_.directory, server::parse_path,
                   "Write each value to a file in this folder, as cairn sync reads them");
        add_choice(app, "--format", "json|yaml|toml|env|properties", format_,
                   "Write the folder as one file of settings\n[default found from the name of "
                   "--output or --template]");
        add_option(
            app, "--output,-o", "FILE", output_, server::parse_path,
            "Write the settings to this file, atomically. An existing file is\nits own template");
        add_option(
            app, "--template", "FILE", settings_.template_path, server::parse_path,
            "Write this file with the folder's values, and keep its types,\norder and comments");
        add_profiles(app, settings_.profiles);
        app.add_flag("--allow-shared", settings_.allows_shared,
                     "Change documents that other Spring profiles use too");
        app.add_flag("--allow-placeholders", settings_.allows_placeholders,
                     "Let values add variables such as $TAG to a Compose or .env file");
        app.add_flag("--compose-quoting", settings_.quotes_for_compose,
                     "Quote .env values for Docker Compose, even if other readers differ");
        app.add_flag("--strings", settings_.as_strings,
                     "Write numbers, true and false as strings too, except within lists");
        add_variable_flags(app, keeps_case_, settings_.variables.allowed_variables);
        app.get_option("--dir")->excludes("--format", "--output", "--strings", "--template");
        add_defaults(app, defaults_);
        add_exclude(app, folder_);
        app.add_flag("--prune", folder_.prune, "Also delete files that have no value")
            ->needs("--dir");
        app.add_flag("--allow-empty", folder_.allow_empty, "Export even if a folder has no values");
        app.add_flag("--dry-run", folder_.dry_run,
                     "Only show the changes; exit status 4 if there are any");
        add_diff(app, "the changed lines of --output").needs("--dry-run", "--output");
        add_use_umask(app, folder_.uses_umask);
    }

    void check_format() {
        using importing::named_format;
        const auto of_template = named_format(format_, settings_.template_path);
        const auto of_output = named_format(format_, output_);
        reject_if(of_template && of_output && of_template != of_output,
                  "--template and --output must have the same format");
        settings_.format = of_template ? of_template : of_output;
        settings_.output = is_standard_output(output_) ? "" : output_;
        settings_.variables.style =
            keeps_case_ ? VariableStyle::keep_case : VariableStyle::capitals;
        reject_if(output_.ends_with(".ini") && !is_settings(), "--output: INI isn't supported");
        reject_if(!output_.empty() && !is_settings(),
                  "--output: the name doesn't end in .json, .jsonc, .yaml, .yml, .toml, .env or "
                  ".properties; add --format");
        reject_if(settings_.as_strings && !is_settings(),
                  "--strings requires --format or --output");
        reject_if(
            (settings_.allows_shared || settings_.allows_placeholders) && !is_settings(),
            "--allow-shared and --allow-placeholders require --format, --output or --template");
        reject_if(settings_.quotes_for_compose && settings_.format != importing::Format::env,
                  "--compose-quoting requires --format env");
        reject_if(!settings_.profiles.empty() && settings_.template_path.empty() &&
                      settings_.output.empty(),
                  "--profile requires --template or --output");
        reject_if((keeps_case_ || !settings_.variables.allowed_variables.empty()) &&
                      settings_.format != importing::Format::env,
                  "--allow and --keep-case require --format env");
    }

    void check(const CLI::App& /*app*/) override {
        check_format();
        reject_if(!defaults_.empty() && !is_folder(),
                  "--defaults requires --format, --output or --dir");
        reject_if(!folder_.excluded.empty() && !is_folder(),
                  "--exclude requires --dir, --format or --output");
        reject_if(folder_.allow_empty && !is_folder(),
                  "--allow-empty requires --dir, --format or --output");
        reject_if(folder_.dry_run && folder_.directory.empty() && output_.empty(),
                  "--dry-run requires --dir or --output");
        std::error_code unknown;  // export_folder() reports a path that it can't use
        reject_if(!output_.empty() && !is_standard_output(output_) &&
                      (output_.ends_with('/') ||
                       std::filesystem::is_other(std::filesystem::status(output_, unknown))),
                  "--output: needs a regular file; without the option, the document is printed");
        prefixes_ = folders_by_precedence(request_.prefix, defaults_);
        folder_.prefix = prefixes_.front();
        settings_.variables.prefixes = prefixes_;
        check_exclude_patterns(folder_);
    }

    bool is_settings() const { return settings_.format || !settings_.template_path.empty(); }
    bool is_folder() const { return is_settings() || !folder_.directory.empty(); }

    std::optional<CurlRequest> curl_request() const override {
        return is_folder() ? std::nullopt : std::optional(CurlRequest{request_.http()});
    }

    int run(Session& session) override {
        if (!is_folder()) {
            for_each_page(request_, session,
                          [](const Json& values, bool) { print_or_throw(json_lines(values)); });
            return exit_done;
        }
        std::vector<StoredValues> folders = read_folders(prefixes_, request_.at, session);
        // The likely cause is a misspelled prefix. With --prune, export_folder() knows more.
        for (std::size_t i = 0; i < folders.size(); ++i) {
            if (folders[i].empty() && !folder_.allow_empty &&
                (is_settings() || folders.size() > 1 || !folder_.prune)) {
                throw Failure("there are no values under " + server::in_quotes(prefixes_[i]) +
                              "; correct the name, or add --allow-empty");
            }
        }
        if (is_settings()) {
            return exporting::export_settings(settings_, folder_, std::move(folders), session);
        }
        return export_folder(folder_, exporting::with_defaults(std::move(folders), false), session);
    }

    ListValues request_;
    FolderOptions folder_;
    std::vector<std::string> defaults_;
    std::vector<std::string> prefixes_;  // see folders_by_precedence()
    std::string format_;
    std::string output_;
    exporting::SettingsOptions settings_;
    bool keeps_case_ = false;
};

}  // namespace

void add_export_commands(CommandSet& commands) {
    commands.add<ExportCommand>(
        "Files and programs", "export",
        "Print values for cairn import, or write them to files or one document");
}

}  // namespace cairn::client
