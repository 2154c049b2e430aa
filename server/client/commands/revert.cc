// `cairn revert`.
#include <cstdint>
#include <string>

#include "server/base/moment.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/history/plan_command.h"
#include "server/client/terminal/failure.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

// An empty `at` is the present.
bool has_values(const std::string& folder, const std::string& at, Session& session) {
    PageReader reader({.prefix = folder, .limit = 1, .keys_only = true, .at = at}, session, false);
    while (reader.has_more()) {
        if (!reader.read().values.empty()) {
            return true;
        }
    }
    return false;
}

class RevertCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app, std::string(plan_help) + moment_help);
        add_prefix(app, name_, "Folder of the values, such as app/, or name of one value");
        app.add_flag("--all", reverts_all_, "Revert all values instead of a folder")
            ->excludes("PREFIX");
        add_moment(app, "--to", moment_, "Moment to go back to").required();
        add_restore_ttls(app, restores_ttls_);
        add_plan_flags(app, options_);
    }

    void check(const CLI::App& /*app*/) override {
        // The cause is most likely a variable of the shell that isn't set.
        reject_if(name_.empty() && !reverts_all_,
                  "PREFIX: name a folder, or revert every value with --all");
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override {
        RevertAction revert{.prefix = as_folder(name_), .to = index_of_moment(session)};
        if (revert.prefix != name_) {
            choose_value_or_folder(revert, session);
        }
        return run_plan(revert, restores_ttls_, options_, session);
    }

    // Only an index is sure to mean the same moment in each request.
    std::uint64_t index_of_moment(Session& session) const {
        const server::Moment moment = server::parse_moment(moment_, 0).value_or(server::Moment());
        if (!moment.utc_ns) {
            return moment.index;
        }
        const auto page = call_or_throw(
            session,
            ListValues{.prefix = as_folder(name_), .limit = 1, .keys_only = true, .at = moment_});
        if (!page->index) {
            throw foreign_answer(page.asked);
        }
        if (page->other_index) {
            throw Failure(server::doubtful_moment_text(*page->index, *page->other_index));
        }
        return *page->index;
    }

    // A name without a slash means what it was at that moment: a value, a folder, or both. If it
    // was neither, it means the folder if that exists now.
    void choose_value_or_folder(RevertAction& revert, Session& session) const {
        const std::string at = std::to_string(revert.to);
        const auto value = call(session.endpoints, GetValue{.name = name_, .at = at});
        if (value.asked.reply.status == 403) {
            return;  // the token may read only the folder
        }
        if (!value && value.status() != exit_not_found) {
            throw RequestFailure{value.asked, {}};
        }
        const bool is_folder = value ? has_values(*revert.prefix, at, session)
                                     : has_values(*revert.prefix, "", session) ||
                                           has_values(*revert.prefix, at, session);
        if (value || !is_folder) {
            revert.name = name_;
        }
        if (!is_folder) {
            revert.prefix.reset();
        }
    }

    std::string name_;
    bool reverts_all_ = false;
    std::string moment_;
    bool restores_ttls_ = true;
    PlanOptions options_;
};

}  // namespace

void add_revert_commands(CommandSet& commands) {
    commands.add<RevertCommand>("History", "revert",
                                "Make a folder or a value what it was at an earlier moment");
}

}  // namespace cairn::client
