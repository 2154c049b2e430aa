// `cairn run`: runs a command with the values under a prefix as environment variables. Without
// --restart, the command replaces this process.
#include <algorithm>
#include <future>
#include <list>
#include <set>
#include <thread>
#include <utility>

#include "server/base/printable.h"
#include "server/client/commands/command.h"
#include "server/client/processes/child_process.h"
#include "server/client/processes/guard.h"
#include "server/client/processes/transaction_feed.h"
#include "server/client/processes/variables.h"
#include "server/client/terminal/faults.h"
#include "server/client/terminal/output.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

struct RunOptions : VariableOptions {
    bool restart = false;
    bool allows_empty = false;
    std::chrono::milliseconds stop_timeout{10'000};  // from SIGTERM to SIGKILL
    bool has_stop_timeout = false;                   // it isn't the default
};

// As with env and docker run: a status that commands rarely use themselves.
constexpr int exit_not_started = 125;

using ValuesByFolder = std::vector<ValuesByRest>;

// Returns nullopt after reporting a failure.
std::optional<ValuesByFolder> read_values(const RunOptions& options, Session& session) {
    ValuesByFolder folders;
    const int status = report_failures(session, [&] {
        for (StoredValues& values : read_folders(options.prefixes, "", session)) {
            folders.push_back(bytes_of(std::move(values)));
        }
        return exit_done;
    });
    return status == exit_done ? std::optional(std::move(folders)) : std::nullopt;
}

bool is_empty(const ValuesByRest& folder) {
    return std::ranges::all_of(
        folder, [](const auto& value) { return is_folder_marker(value.first, value.second); });
}

// None, after reporting the causes and `outcome`, if the values can't be variables, or are missing.
std::optional<Variables> checked_variables(const RunOptions& options, const ValuesByFolder& values,
                                           const std::string& outcome) {
    Faults faults;
    for (std::size_t i = 0; i < values.size() && !options.allows_empty; ++i) {
        // The likely cause is a misspelled or renamed folder.
        if (is_empty(values[i])) {
            faults.add("there are no values under " + server::in_quotes(options.prefixes[i]) +
                       "; if that is right, add --allow-empty");
        }
    }
    Variables variables = make_variables(options, values, faults);
    if (!faults.empty()) {
        faults.report(outcome);
        return std::nullopt;
    }
    return variables;
}

// Only names: values can be secrets, and this goes to logs.
std::string changed_names(const Variables& before, const Variables& after) {
    constexpr std::size_t named_max = 5;
    Variables changed;
    std::ranges::set_symmetric_difference(before, after, std::inserter(changed, changed.end()));
    std::string text;
    std::size_t count = 0;
    for (const auto& [name, value] : changed) {
        if (count++ == named_max) {
            return text + " and " + std::to_string(changed.size() - named_max) + " more";
        }
        text += (text.empty() ? "" : ", ") + name;
    }
    return text;
}

int become_command(const RunOptions& options, Session& session) {
    const std::optional<ValuesByFolder> values = read_values(options, session);
    const std::optional<Variables> variables =
        values ? checked_variables(options, *values, "the command was not started") : std::nullopt;
    if (!variables) {
        return exit_not_started;
    }
    std::string joined = join_variables(*variables);
    execute(options.command, joined);
}

// Starts the command again whenever its variables change.
class Supervisor {
 public:
    Supervisor(const RunOptions& options, Session& session, ChildProcess& child)
        : options_(options), session_(session), child_(child) {
        for (const std::string& prefix : options.prefixes) {
            starting_.insert(&feeds_.emplace_back(prefix, session.endpoints,
                                                  TransactionFeed::Patience::unlimited,
                                                  [&child] { child.wake(); }));
        }
    }

    // Returns the exit status. Processes that the command has left behind may still run.
    int run();

 private:
    // Updates `wanted_`, unless the new values can't be variables. False: nothing has arrived.
    bool take_changes(const std::string& outcome);
    bool update_values();
    void start_reading();
    std::optional<ChildProcess::Ended> wait() { return child_.wait(needs_read_ ? 1000 : -1); }

    const RunOptions& options_;
    Session& session_;
    ChildProcess& child_;
    ValuesByFolder values_{1};
    bool needs_read_ = false;
    std::optional<Variables> wanted_;
    std::list<TransactionFeed> feeds_;
    std::set<const TransactionFeed*> starting_;  // the feeds that have sent nothing yet
    std::future<std::optional<ValuesByFolder>> reading_;
    std::jthread reader_;
};

// It has its own thread, so that signals reach the command while no node responds.
void Supervisor::start_reading() {
    std::promise<std::optional<ValuesByFolder>> result;
    reading_ = result.get_future();
    needs_read_ = false;
    reader_ = std::jthread([this, result = std::move(result)](const std::stop_token& stop) mutable {
        Session own{session_.connection,
                    session_.endpoints.copy(session_.endpoints.timeout(), stop)};
        result.set_value(read_values(options_, own));
        child_.wake();
    });
}

// A transaction can change several folders, and their feeds don't keep pace with each other. So
// these only say when to read all folders at one moment.
bool Supervisor::update_values() {
    for (TransactionFeed& feed : feeds_) {
        const std::optional<ValueBatch> batch = feed.take();
        if (!batch) {
            continue;
        }
        starting_.erase(&feed);
        needs_read_ = feeds_.size() > 1;
        if (!needs_read_) {
            for (const auto& [name, message] : batch->messages) {
                const std::string rest =
                    name.substr(std::min(options_.prefixes[0].size(), name.size()));
                if (std::optional<std::string> bytes = value_bytes(parse_json(message))) {
                    values_[0][rest] = *std::move(bytes);
                } else {
                    values_[0].erase(rest);
                }
            }
            return true;
        }
    }
    const bool has_read =
        reading_.valid() && reading_.wait_for(std::chrono::seconds(0)) == std::future_status::ready;
    if (has_read) {
        std::optional<ValuesByFolder> read = reading_.get();
        if (!read) {
            needs_read_ = true;  // after the next wait()
            return false;
        }
        values_ = *std::move(read);
    }
    if (needs_read_ && starting_.empty() && !reading_.valid()) {
        start_reading();
    }
    return has_read;
}

bool Supervisor::take_changes(const std::string& outcome) {
    if (!update_values()) {
        return false;
    }
    // Most likely a mistake, such as a node that was started with an empty data directory.
    if (std::ranges::all_of(values_, is_empty) && wanted_) {
        complain("all values under " + server::in_quotes(options_.prefixes[0]) + " are gone; " +
                 outcome);
    } else if (std::optional<Variables> variables = checked_variables(options_, values_, outcome)) {
        wanted_ = std::move(variables);
    }
    return true;
}

int Supervisor::run() {
    while (!take_changes("the command was not started")) {
        for (TransactionFeed& feed : feeds_) {
            if (const std::optional<Asked> failure = feed.failure()) {
                (void)fail(session_, *failure);
                return exit_not_started;
            }
        }
        if (child_.stop_signal() != 0 || !child_.has_guard() ||
            (starting_.empty() && !reading_.valid())) {
            return child_.stop_signal() != 0 ? 128 + child_.stop_signal() : exit_not_started;
        }
        (void)wait();
    }
    const std::string keeps = "the command keeps its last valid environment";
    while (wanted_) {
        const Variables running = *wanted_;
        child_.start(running);
        // A command that was told to end isn't started again.
        while (*wanted_ == running || child_.stop_signal() != 0) {
            const std::optional<ChildProcess::Ended> ended = wait();
            // Without --stop-timeout, the first process decides: it may survive Ctrl-C on purpose.
            if (child_.stop_signal() != 0 && (ended || options_.has_stop_timeout)) {
                return child_.stop(options_.stop_timeout).status;
            }
            if (ended) {
                return ended->status;
            }
            take_changes(keeps);
        }
        complain("restarting the command for " + changed_names(running, *wanted_));
        const int status = child_.stop(options_.stop_timeout).status;
        while (!take_changes(keeps) && reading_.valid() && child_.stop_signal() == 0 &&
               child_.has_guard()) {
            (void)wait();
        }
        if (child_.stop_signal() != 0 || !child_.has_guard()) {
            return status;
        }
    }
    return exit_not_started;
}

class RunCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        app.footer(
            "With the prefix app/, the value app/db/host is the variable DB_HOST:\n"
            "  cairn run app/ -- printenv DB_HOST\n\n"
            "Exit status: that of COMMAND; 125 if the values are missing or can't be "
            "variables.");
        add_prefix(app, prefix_, "Folder of the values, such as app/").required();
        add_program(app, options_.command);
        add_variable_flags(app, keeps_case_, options_.allowed_variables);
        add_choice(
            app, "--style", "dotnet|spring", style_,
            "Name the variables as this framework reads them, with one for each\nitem of a list")
            .excludes("--keep-case");
        add_defaults(app, defaults_);
        app.add_flag("--allow-empty", options_.allows_empty,
                     "Start the command even if a folder has no values");
        app.add_flag("--restart", options_.restart,
                     "Stop the command and start it again when a variable changes, once\n"
                     "for a whole transaction");
        add_stop_timeout(app, options_.stop_timeout).needs("--restart");
    }

    void check(const CLI::App& app) override {
        options_.prefixes = folders_by_precedence(prefix_, defaults_);
        options_.style = style_ == "dotnet"   ? VariableStyle::dotnet
                         : style_ == "spring" ? VariableStyle::spring
                         : keeps_case_        ? VariableStyle::keep_case
                                              : VariableStyle::capitals;
        options_.has_stop_timeout = app.count("--stop-timeout") > 0;
        for (const std::string& name : options_.allowed_variables) {
            if (name.empty() || variable_name(name, options_.style) != name) {
                throw CLI::ValidationError(
                    "--allow", server::in_quotes(name) + " is not the name of a variable" +
                                   (keeps_case_ || style_ == "dotnet" ? "" : " in capitals") +
                                   ", such as PATH");
            }
        }
    }

    int run(Session& session) override {
        session.endpoints.report_suspensions(complain);
        if (!options_.restart) {
            return become_command(options_, session);
        }
        ChildProcess child(options_.command, ChildProcess::Role::service);
        const int status = Supervisor(options_, session, child).run();
        (void)child.finish();
        return status;
    }

    std::string prefix_;
    std::vector<std::string> defaults_;
    std::string style_;
    bool keeps_case_ = false;
    RunOptions options_;
};

}  // namespace

void add_run_commands(CommandSet& commands) {
    commands.add<RunCommand>("Files and programs", "run",
                             "Run a command with values as environment variables");
}

}  // namespace cairn::client
