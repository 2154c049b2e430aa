// `cairn undo`.
#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/history/changes.h"
#include "server/client/history/last_write.h"
#include "server/client/history/plan_command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/settings/cli_option.h"
#include "server/settings/operand_list.h"

namespace cairn::client {
namespace {

// Reads "11" or "11-14".
server::Expected<IndexRange> parse_index_range(const std::string& text) {
    const auto parse = server::whole_number<std::uint64_t>(1, UINT64_MAX);
    const std::size_t dash = text.find('-');
    const auto first = parse(text.substr(0, dash));
    const auto last = parse(text.substr(dash + 1));
    if (!first || !last || *first > *last) {
        return server::parse_error(server::in_quotes(text) +
                                   " is not an index such as 11, or a range such as 11-14");
    }
    return IndexRange{*first, *last};
}

class UndoCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app, std::string("If one of its names has changed since, nothing changes and "
                                     "the exit status is 4.\n") +
                             plan_help);
        server::add_operand_list(
            app, "INDEX", [this](std::string word) { operands_.push_back(std::move(word)); },
            "Index of the write, as cairn changes shows it. Several, or ranges\nsuch as 11-14, are "
            "taken back together");
        app.add_flag("--last", is_last_,
                     "Take back the newest write, with tokens your own. With a folder or\na name "
                     "instead of INDEX, the newest one there");
        add_option(app, "--by", "TOKEN_NAME", author_, parse_token_name,
                   "Take back the newest write of this token or identity instead")
            .needs("--last");
        app.add_flag("--skip-conflicts", skips_conflicts_,
                     "Leave out the names that have changed since, and take back the rest");
        add_restore_ttls(app, restores_ttls_);
        add_plan_flags(app, options_);
    }

    void check(const CLI::App& /*app*/) override {
        if (is_last_) {
            // An empty word is most likely a variable of the shell that isn't set.
            reject_if(operands_.size() > 1 || std::ranges::count(operands_, "") > 0,
                      "--last: takes one folder or name, or none");
            operands_.resize(1);
            check_name("--last", operands_.front(), true);
            return;
        }
        reject_if(operands_.empty(), "INDEX: is required, unless you use --last");
        for (const std::string& operand : operands_) {
            ranges_.push_back(server::parse_or_throw("INDEX", parse_index_range, operand));
        }
        std::ranges::sort(ranges_, {}, &IndexRange::first);
        for (std::size_t i = 1; i < ranges_.size(); ++i) {
            if (ranges_[i].first <= ranges_[i - 1].last) {
                throw CLI::ValidationError("INDEX",
                                           std::to_string(ranges_[i].first) + " is given twice");
            }
        }
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override {
        if (is_last_) {
            const Json change = find_last_write(operands_.front(), author_, session);
            if (!session.json) {
                print_or_throw("undo " + change_heading(change) + "\n");
            }
            if (follows_full_step(change, session)) {
                complain(
                    "warning: this takes back one transaction, and a full one came just before it; "
                    "for a whole sync or import, use the cairn undo that it printed");
            }
            ranges_ = {{number_of(change, "index"), number_of(change, "index")}};
        }
        return run_plan(UndoAction{ranges_, skips_conflicts_}, restores_ttls_, options_, session);
    }

    std::vector<std::string> operands_;
    bool is_last_ = false;
    bool skips_conflicts_ = false;
    bool restores_ttls_ = true;
    std::string author_;  // empty: the caller
    std::vector<IndexRange> ranges_;
    PlanOptions options_;
};

}  // namespace

void add_undo_commands(CommandSet& commands) {
    commands.add<UndoCommand>("History", "undo", "Take back writes or transactions");
}

}  // namespace cairn::client
