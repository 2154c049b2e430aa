// `cairn sync`.
#include "server/client/files/sync.h"

#include "server/client/commands/command.h"
#include "server/client/files/folder_options.h"
#include "server/client/values/plan_writer.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

class SyncCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "The file DIR/db/host becomes the value PREFIX/db/host. Only what differs is "
                    "written, in\n"
                    "one transaction if it fits. cairn export PREFIX --dir DIR is the other "
                    "direction.\n\n");
        add_option(app, "DIR", "", options_.directory, server::parse_path, "Folder with the files")
            .required();
        add_prefix(app, options_.prefix, "Folder of the values, such as app/").required();
        add_exclude(app, options_);
        app.add_flag("--prune", options_.prune, "Also delete values that have no file");
        app.add_flag("--allow-empty", options_.allow_empty, "Prune even if DIR has no files")
            ->needs("--prune");
        add_validate(app, options_.validates);
        add_plan_flags(app, writing_, "Only show the changes; exit status 4 if there are any");
    }

    void check(const CLI::App& /*app*/) override {
        writing_.prefix = options_.prefix = as_folder(options_.prefix);
        options_.dry_run = writing_.dry_run;
        check_exclude_patterns(options_);
        // The cause is most likely a variable of the shell that isn't set.
        if (options_.prune && options_.prefix.empty()) {
            throw CLI::ValidationError("--prune",
                                       "needs a PREFIX, or it would delete all other values");
        }
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override { return sync_folder(options_, writing_, session); }

    FolderOptions options_;
    PlanOptions writing_;
};

}  // namespace

void add_sync_commands(CommandSet& commands) {
    commands.add<SyncCommand>("Files and programs", "sync",
                              "Make the values under a prefix equal to the files of a folder");
}

}  // namespace cairn::client
