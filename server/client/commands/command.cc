#include "server/client/commands/command.h"

#include <algorithm>
#include <utility>

#include <unistd.h>

#include "server/base/base64.h"
#include "server/base/duration.h"
#include "server/base/moment.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/expiry.h"
#include "server/client/commands/connection_flags.h"
#include "server/client/session/inherited.h"
#include "server/client/session/sign_in.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

void ClusterCommand::declare(CLI::App& app) {
    // Nodes remember the outcome of a write for longer than this, so every retry is safe.
    constexpr std::chrono::milliseconds timeout_max{300'000};
    const Traits own = traits();
    connection_.timeout = own.timeout;
    app.footer(exit_statuses);
    app.option_defaults()->group(connection_group);
    add_connection_flags(app, connection_, own.chooses_store);
    app.option_defaults()->group("Common options");
    add_option(app, "--timeout", "DURATION", connection_.timeout, duration_up_to(timeout_max),
               own.timeout_help);
    app.add_flag("--json", is_json_, "Print JSON, one object per line");
    app.add_flag("--curl", is_curl_,
                 "Print the equivalent curl command instead of running this one");
    app.option_defaults()->group("Options");
    add_flags(app);
}

void ClusterCommand::prepare(CLI::App& app, const server::Environment& environment) {
    connection_.has_timeout = app.count("--timeout") > 0;
    if (name_ != nullptr) {
        decode_name(app);
    }
    check(app);
    read_environment(environment);
    reject_if(is_curl_ && !curl_request(),
              "--curl: can't show a command that sends several requests");
    if (std::optional<std::string> warning =
            resolve_connection(app, environment, connection_, writes())) {
        messages_.push_back(*std::move(warning));
    }
    if (connection_.password.empty()) {
        connection_.password = server::variable_text(environment, "CAIRN_PASSWORD");
    }
    reject_if(is_curl_ && !connection_.user.empty(),
              "--curl: can't show a command that signs in first; use a token instead of --user");
    reject_if(is_curl_ && !connection_.github_audience.empty(),
              "--curl: can't show a command that first gets a JWT with --github-audience");
}

int ClusterCommand::execute() {
    reserve_standard_streams();
    std::ranges::for_each(std::exchange(messages_, {}), complain);
    if (is_curl_) {
        return printed(curl_line(connection_, *curl_request()));
    }
    if (const std::optional<int> status = run_locally()) {
        return *status;
    }
    server::Expected<server::HttpAccess> access = connection_.access();
    if (!access) {
        throw Failure(access.error().text, exit_usage);
    }
    pass_on_connection(connection_);
    Session session{
        connection_, {connection_.endpoints, connection_.timeout, *std::move(access)}, is_json_};
    session.shows_values = has_diff_ || (!is_keys_only_ && is_screen(STDOUT_FILENO));
    sign_in(session);
    read_cluster_time(session);
    if (writes() && !connection_.context.empty()) {
        complain(server::printable("context " + connection_.context + ", store " +
                                   written_store(session)));
    }
    return run(session);
}

std::string ClusterCommand::written_store(Session& session) const {
    if (!connection_.store.empty() || !connection_.has_credentials()) {
        return connection_.store.empty() ? "default" : connection_.store;
    }
    // Only a node knows the token's store. If none responds, the write itself will report that.
    Endpoints impatient =
        session.endpoints.copy(std::min(connection_.timeout, std::chrono::milliseconds(1'500)), {});
    const auto cluster = call(impatient, GetCluster());
    return !cluster ? "of the token" : cluster->store.empty() ? "default" : cluster->store;
}

void ClusterCommand::add_name(CLI::App& app, std::string& name) {
    name_ = &name;
    add_option(app, "NAME", "", name, any_text, "Name of the value").required();
    app.add_flag("--name-base64", is_name_base64_,
                 "NAME is in base64, for example because it has a NUL byte");
}

CLI::Option& ClusterCommand::add_prefix(CLI::App& app, std::string& name, const std::string& help) {
    name_ = &name;
    CLI::Option& operand = add_option(app, "PREFIX", "", name, any_text, help);
    app.add_flag("--name-base64", is_name_base64_,
                 "PREFIX is in base64, for example because it has a NUL byte");
    return operand;
}

CLI::Option& ClusterCommand::add_diff(CLI::App& app, const std::string& what) {
    return *app.add_flag("--diff", has_diff_,
                         "Show " + what + " also in a pipe, a file or a CI job");
}

void ClusterCommand::add_plan_flags(CLI::App& app, PlanOptions& options, const char* dry_run_help) {
    add_comment(app, options.comment);
    app.add_flag("--dry-run", options.dry_run, dry_run_help);
    app.add_flag("--atomic", options.atomic, "Fail if the changes don't fit into one transaction");
    add_diff(app, "the changed lines");
    app.add_flag("--keys-only", is_keys_only_, "Print only the names, also at a terminal")
        ->excludes("--diff");
}

void ClusterCommand::decode_name(const CLI::App& app) {
    const std::string operand = app.get_option_no_throw("NAME") != nullptr ? "NAME" : "PREFIX";
    if (is_name_base64_) {
        const std::string text = std::exchange(*name_, {});
        if (!server::decode_base64(text, *name_)) {
            throw CLI::ValidationError(
                operand, server::in_quotes(text) + " is not standard base64 with padding");
        }
    }
    const CLI::Option* const prefix = app.get_option_no_throw("--prefix");
    check_name(operand, *name_, operand == "PREFIX" || (prefix != nullptr && prefix->as<bool>()));
}

CLI::Option& ClusterCommand::add_moment(CLI::App& app, const std::string& option,
                                        std::string& moment, const std::string& help) {
    const auto parse = [&app, &moment, option, this](const std::string& text) {
        // The cluster's clock decides whether 14:05 was today or yesterday.
        const auto local = server::parse_local_moment(text, now_ns_);
        if (text.find(':') <= 2 && local && local->has_value() && app.count("--curl") == 0) {
            dateless_times_[option] = &moment;
            return any_text(text);
        }
        return moment_text(option, text);
    };
    return add_option(app, option, "MOMENT", moment, parse, help);
}

server::Expected<std::string> ClusterCommand::moment_text(const std::string& option,
                                                          const std::string& text) {
    const auto local = server::parse_local_moment(text, now_ns_);
    if (!local) {
        return server::parse_error(server::in_quotes(text) + ": " + local.error().text);
    }
    const std::optional<server::Moment>& parsed = *local;
    if (!parsed) {
        return server::parse_error(server::in_quotes(text) +
                                   " is not a moment; use an index, a time such as 14:05 or "
                                   "'2026-12-26 14:05', or a duration such as 10m");
    }
    if (parsed->utc_ns && !server::parse_moment(text, now_ns_)) {
        messages_.push_back(option + " " + server::printable(text) + " means " +
                            server::local_time_text(*parsed->utc_ns));
    }
    return any_text(parsed->ago_ns ? text : parsed->text());
}

void ClusterCommand::read_cluster_time(Session& session) {
    if (dateless_times_.empty() && !needs_time()) {
        return;
    }
    Asked asked = ask_for_time(session.endpoints, {});
    if (asked.reply.status == 403) {
        const auto identity = call(session.endpoints, GetIdentity());
        asked = ask_for_time(session.endpoints, member_of(identity->all, "token"));
    }
    if (asked.reply.status == 0) {
        throw RequestFailure{asked, {}};
    }
    // The cluster's time can be half a second behind, which must not turn "now" into yesterday.
    now_ns_ = NodeClock(asked.reply).utc_ns() + (dateless_times_.empty() ? 0 : server::ns_per_s);
    for (const auto& [option, moment] : dateless_times_) {
        const server::Expected<std::string> text = moment_text(option, *moment);
        if (!text) {
            throw Failure(option + ": " + text.error().text, exit_usage);
        }
        *moment = *text;
    }
    std::ranges::for_each(messages_, complain);
}

}  // namespace cairn::client
