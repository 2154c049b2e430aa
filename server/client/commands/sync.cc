// `cairn sync`.
#include "server/client/files/sync.h"

#include <algorithm>
#include <array>

#include "server/client/commands/command.h"
#include "server/client/files/folder_options.h"
#include "server/client/files/ignore_rules.h"
#include "server/client/import/input.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

class SyncCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(
            app,
            "The file PATH/db/host becomes the value PREFIX/db/host, and so does the setting "
            "db.host\n"
            "of a nested file. Only what differs is written, in one transaction if it fits.\n"
            "cairn export PREFIX with --dir or --output is the other direction.\n\n");
        add_option(app, "PATH", "", options_.directory, server::parse_path,
                   "A file of settings, or a folder of files; - is standard input")
            .required();
        add_prefix(app, options_.prefix, "Folder of the values, such as app/");
        add_option(app, "--prefix", "PREFIX", options_.prefix, any_text, "The same as PREFIX")
            .excludes("PREFIX");
        add_choice(
            app, "--format", "env|properties|json|yaml|toml", format_,
            "Format of a file of settings\n[default found from the content and the extension]");
        add_profiles(app, profiles_);
        add_exclude(app, options_);
        app.add_flag("--prune", options_.prune, "Also delete values that have no file or setting");
        app.add_flag("--allow-empty", options_.allow_empty,
                     "Prune even if PATH has no files or settings")
            ->needs("--prune");
        app.add_flag_callback(
            "--validate", [this] { options_.validation = FolderOptions::Validation::all; },
            "Also refuse broken syntax in the files that haven't changed");
        app.add_flag_callback(
               "--no-validate", [this] { options_.validation = FolderOptions::Validation::none; },
               "Store JSON, YAML, TOML and flags even if their syntax is broken")
            ->excludes("--validate");
        add_plan_flags(app, writing_, "Only show the changes; exit status 4 if there are any");
    }

    void check(const CLI::App& app) override {
        if (app.count("PREFIX") + app.count("--prefix") == 0) {
            throw CLI::RequiredError("PREFIX");
        }
        options_.prefix = as_folder(options_.prefix);
        options_.dry_run = writing_.dry_run;
        check_exclude_patterns(options_);
        std::error_code unknown;  // reading reports a path that can't be used
        const auto found = std::filesystem::status(options_.directory, unknown);
        const bool has_file_options = !format_.empty() || !profiles_.empty();
        reject_if(std::filesystem::is_directory(found) && has_file_options,
                  "--format and --profile need a file, not a folder");
        if (!std::filesystem::is_directory(found) &&
            (std::filesystem::exists(found) || options_.directory == "-" || has_file_options)) {
            options_.choose_file(options_.directory);
        }
        // The cause is most likely a variable of the shell that isn't set.
        reject_if(options_.prune && options_.prefix.empty(),
                  "--prune: needs a PREFIX, or it would delete all other values");
    }

    bool writes() const override { return !options_.dry_run; }

    bool excludes_active_profiles() const {
        Faults none;
        IgnoreRules rules("", "", options_.excluded, none);
        return std::ranges::any_of(std::array{"spring/profiles/active", "spring/profiles.active",
                                              "spring.profiles/active", "spring.profiles.active"},
                                   [&](const char* name) { return rules.excludes(name, false); });
    }

    int run(Session& session) override {
        auto settings =
            options_.file.empty()
                ? FileSettings()
                : importing::read_settings_by_name(
                      options_.file, format_,
                      {.names = profiles_, .excludes_active = excludes_active_profiles()});
        return sync_folder(options_, std::move(settings), writing_, session);
    }

    std::string format_;
    std::vector<std::string> profiles_;
    FolderOptions options_;
    PlanOptions writing_;
};

}  // namespace

void add_sync_commands(CommandSet& commands) {
    commands.add<SyncCommand>(
        "Files and programs", "sync",
        "Make the values under a prefix equal to a folder or a file of settings");
}

}  // namespace cairn::client
