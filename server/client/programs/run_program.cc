#include "server/client/programs/run_program.h"

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "server/base/printable.h"
#include "server/client/child_process.h"
#include "server/client/failure.h"
#include "server/client/guard.h"
#include "server/client/listing.h"
#include "server/client/output.h"
#include "server/client/programs/transaction_feed.h"
#include "server/client/programs/variables.h"
#include "server/client/text.h"

namespace cairn::client {
namespace {

// As with env and docker run: a status that commands rarely use themselves.
constexpr int exit_not_started = 125;

using ValuesByRest = std::map<std::string, std::string>;

// None, after reporting the causes and `outcome`, if the values can't be variables.
std::optional<Variables> checked_variables(const Options& options, const ValuesByRest& values,
                                           const std::string& outcome) {
    Faults faults;
    Variables variables = make_variables(options, values, faults);
    if (!faults.empty()) {
        faults.report(outcome);
        return std::nullopt;
    }
    if (variables.empty()) {
        complain("there are no values under " + server::in_quotes(options.name));
    }
    return variables;
}

std::vector<std::string> assignments_of(const Variables& variables) {
    std::vector<std::string> assignments;
    assignments.reserve(variables.size());
    for (const auto& [name, value] : variables) {
        assignments.push_back(name + "=" + value);
    }
    return assignments;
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

int become_command(const Options& options, Endpoints& endpoints) {
    StoredValues stored;
    if (read_stored_values(options, endpoints, stored) != exit_done) {
        return exit_not_started;
    }
    ValuesByRest values;
    for (auto& [rest, value] : stored) {
        values.emplace(rest, std::move(value.bytes));
    }
    const std::optional<Variables> variables =
        checked_variables(options, values, "the command was not started");
    if (!variables) {
        return exit_not_started;
    }
    std::string joined = join_variables(assignments_of(*variables));
    execute(options.command, joined);
}

// Starts the command again whenever its variables change.
class Supervisor {
 public:
    Supervisor(const Options& options, const Endpoints& endpoints, ChildProcess& child)
        : options_(options),
          child_(child),
          feed_(options, endpoints, TransactionFeed::Patience::unlimited,
                [&child] { child.wake(); }) {}

    // Returns the exit status. Processes that the command has left behind may still run.
    int run();

 private:
    // Updates `wanted_`, unless the new values can't be variables. False: nothing has arrived.
    bool take_changes(const std::string& outcome);

    const Options& options_;
    ChildProcess& child_;
    ValuesByRest values_;
    std::optional<Variables> wanted_;
    TransactionFeed feed_;
};

bool Supervisor::take_changes(const std::string& outcome) {
    const std::optional<ValueBatch> batch = feed_.take();
    if (!batch) {
        return false;
    }
    for (const auto& [name, message] : batch->messages) {
        const std::string rest = name.substr(std::min(options_.name.size(), name.size()));
        if (std::optional<std::string> bytes = value_bytes(parse_json(message))) {
            values_[rest] = *std::move(bytes);
        } else {
            values_.erase(rest);
        }
    }
    // Most likely a mistake, such as a node that was started with an empty data directory.
    if (values_.empty() && wanted_) {
        complain("all values under " + server::in_quotes(options_.name) + " are gone; " + outcome);
    } else if (std::optional<Variables> variables = checked_variables(options_, values_, outcome)) {
        wanted_ = std::move(variables);
    }
    return true;
}

int Supervisor::run() {
    while (!take_changes("the command was not started")) {
        if (const std::optional<Asked> failure = feed_.failure()) {
            (void)fail(options_, *failure);
            return exit_not_started;
        }
        if (child_.stop_signal() != 0 || !child_.has_guard()) {
            return child_.has_guard() ? 128 + child_.stop_signal() : exit_not_started;
        }
        (void)child_.wait();
    }
    const std::string keeps = "the command keeps its last valid environment";
    while (wanted_) {
        const Variables running = *wanted_;
        child_.start(assignments_of(running));
        // A command that was told to end isn't started again.
        while (*wanted_ == running || child_.stop_signal() != 0) {
            const std::optional<ChildProcess::Ended> ended = child_.wait();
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
        if (child_.stop_signal() != 0 || !child_.has_guard()) {
            return status;
        }
        take_changes(keeps);
    }
    return exit_not_started;
}

}  // namespace

int run_program(const Options& options, Endpoints& endpoints) {
    if (!options.restart) {
        return become_command(options, endpoints);
    }
    ChildProcess child(options.command, ChildProcess::Role::service);
    const int status = Supervisor(options, endpoints, child).run();
    (void)child.finish();
    return status;
}

}  // namespace cairn::client
