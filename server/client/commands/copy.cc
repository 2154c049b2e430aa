// `cairn copy` and `cairn rename`.
#include <string>

#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/history/plan_command.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

class CopyCommand final : public ClusterCommand {
 public:
    explicit CopyCommand(bool is_rename) : copy_{.is_rename = is_rename} {}

 private:
    void add_flags(CLI::App& app) override {
        add_details(
            app,
            std::string(copy_.is_rename ? "If a target exists with other content, nothing changes "
                                          "and the exit status is 4.\n"
                                        : "Targets that exist with other content are left out.\n") +
                plan_help);
        add_option(app, "FROM", "", copy_.from, any_text,
                   "Name of a value, or a folder such as staging/. Without a slash,\nit is the "
                   "value if that exists, and otherwise the folder")
            .required();
        add_option(app, "TO", "", copy_.to, any_text,
                   "New name or folder. A value that goes into a folder/ keeps the\nlast part of "
                   "its name")
            .required();
        app.add_flag("--overwrite", copy_.overwrites, "Also replace targets with other content");
        app.add_flag("--prune", copy_.prunes, "Also delete the values in TO that have no source");
        add_option(app, "--planned-at", "INDEX", options_.planned_at,
                   server::whole_number<std::uint64_t>(1, UINT64_MAX),
                   "Apply the plan that --dry-run has shown with this index. If one of\nits names "
                   "has changed since, the exit status is 4");
        add_restore_ttls(app, restores_ttls_);
        add_plan_flags(app, options_);
    }

    void check(const CLI::App& /*app*/) override {
        check_name("FROM", copy_.from, false);
        check_name("TO", copy_.to, false);
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override {
        CopyAction copy = copy_;
        if (copy.is_folder() || !is_value(session)) {
            copy.from = as_folder(copy.from);
            copy.to = as_folder(copy.to);
        } else if (copy.to.ends_with('/')) {
            copy.to += copy.from.substr(copy.from.rfind('/') + 1);
        }
        return run_plan(copy, restores_ttls_, options_, session);
    }

    bool is_value(Session& session) const {
        const auto found = call(session.endpoints, GetBytes{copy_.from});
        // A token may have rights only for the folder.
        if (!found && found.status() != exit_not_found && found.asked.reply.status != 403) {
            throw RequestFailure{found.asked, {}};
        }
        return static_cast<bool>(found);
    }

    CopyAction copy_;  // as the user has written it
    bool restores_ttls_ = true;
    PlanOptions options_;
};

}  // namespace

void add_copy_commands(CommandSet& commands) {
    commands.add<CopyCommand>("Values", "copy", "Copy a value or a folder", false);
    commands.add<CopyCommand>("Values", "rename", "Rename or move a value or a folder", true);
}

}  // namespace cairn::client
