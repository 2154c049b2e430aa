// `cairn revert`.
#include <algorithm>
#include <deque>
#include <utility>

#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/history/reversal.h"
#include "server/client/terminal/failure.h"
#include "server/client/values/listing.h"
#include "server/client/values/plan_writer.h"

namespace cairn::client {
namespace {

// The values of a list in order, with one page in memory.
class ValueQueue {
 public:
    ValueQueue(const ListValues& request, Session& session) : reader_(request, session, false) {}

    // Reads until there is a value. Returns null at the end of the list.
    const std::string* next_name() {
        while (values_.empty() && reader_.has_more()) {
            const ValuePage page = reader_.read();
            for (const Json& entry : page.values) {
                values_.emplace_back(name_of(entry), reader_.value_of(entry));
            }
        }
        return values_.empty() ? nullptr : &values_.front().first;
    }

    // Returns none if the next value has another name.
    std::optional<StoredValue> take(const std::string& name) {
        if (values_.empty() || values_.front().first != name) {
            return std::nullopt;
        }
        StoredValue value = std::move(values_.front().second);
        values_.pop_front();
        return value;
    }

 private:
    PageReader reader_;
    std::deque<std::pair<std::string, StoredValue>> values_;
};

class RevertCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app, std::string(reversal_help) + moment_help);
        add_prefix(app, name_, "Folder of the values, such as app/, or name of one value");
        app.add_flag("--all", reverts_all_, "Revert all values instead of a folder")
            ->excludes("PREFIX");
        add_moment(app, "--to", moment_, "Moment to go back to").required();
        add_plan_flags(app, options_);
    }

    void check(const CLI::App& /*app*/) override {
        // The cause is most likely a variable of the shell that isn't set.
        reject_if(name_.empty() && !reverts_all_,
                  "PREFIX: name a folder, or revert every value with --all");
    }

    bool writes() const override { return !options_.dry_run; }

    int run(Session& session) override {
        // Only an index is sure to mean the same moment in each request.
        if (server::parse_moment(moment_, 0).value_or(server::Moment()).utc_ns) {
            const auto page = call_or_throw(
                session,
                ListValues{
                    .prefix = as_folder(name_), .limit = 1, .keys_only = true, .at = moment_});
            if (page->index && page->other_index) {
                throw Failure(server::doubtful_moment_text(*page->index, *page->other_index));
            }
            moment_ = page->index ? std::to_string(*page->index) : moment_;
        }
        return revert(session);
    }

    int revert(Session& session) const {
        const std::string folder = as_folder(name_);
        ValueQueue then({.prefix = folder, .at = moment_}, session);
        // The current values needn't come from one index, because each write has a condition. Only
        // a list of current values shows which of them are leases.
        ValueQueue now({.prefix = folder, .with_details = true}, session);
        const Difference own = folder == name_ ? Difference() : read_own_value(session);
        // The name means what it was at that moment: a value, a folder, or both.
        const bool is_folder = !own.then || then.next_name() != nullptr;
        Reversal reversal(options_, session);
        bool has_names = false;
        while (is_folder) {
            const std::string* const past_name = then.next_name();
            const std::string* const present_name = now.next_name();
            if (past_name == nullptr && present_name == nullptr) {
                break;
            }
            has_names = true;
            const std::string name = past_name == nullptr ? *present_name
                                     : present_name == nullptr
                                         ? *past_name
                                         : std::min(*past_name, *present_name);
            reversal.add(name, {now.take(name), then.take(name)});
        }
        const bool is_value = own.then || (own.now && !has_names);
        if (is_value) {
            reversal.add(name_, own);
        }
        if (!is_value && !has_names && !reverts_all_) {
            throw Failure(
                "there are no values under " + server::in_quotes(name_) + ", now or at that moment",
                exit_not_found);
        }
        return reversal.apply("run the command again for the rest, with --to " + moment_,
                              has_names);
    }

    // Reads the value that has exactly this name.
    Difference read_own_value(Session& session) const {
        Difference own;
        for (const bool is_past : {true, false}) {
            auto found = call(
                session.endpoints,
                GetValue{.name = name_, .at = is_past ? moment_ : "", .with_details = !is_past});
            if (found) {
                (is_past ? own.then : own.now) = std::move(found->value);
            } else if (is_past && found.asked.reply.status == 403) {
                return own;  // the token may read only the folder
            } else if (found.status() != exit_not_found) {
                throw RequestFailure{found.asked, {}};
            }
        }
        find_ties(session, name_, own);
        return own;
    }

    std::string name_;
    bool reverts_all_ = false;
    std::string moment_;
    PlanOptions options_;
};

}  // namespace

void add_revert_commands(CommandSet& commands) {
    commands.add<RevertCommand>("History", "revert",
                                "Make a folder or a value what it was at an earlier moment");
}

}  // namespace cairn::client
