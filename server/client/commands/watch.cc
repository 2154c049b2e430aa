// `cairn watch` and `cairn events`.
#include <boost/algorithm/string/case_conv.hpp>

#include "server/base/parse_result.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/stream.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/processes/exec.h"
#include "server/client/terminal/output.h"
#include "server/client/values/follow.h"

namespace cairn::client {
namespace {

server::Expected<std::string> parse_shell_command(const std::string& text) {
    if (text.empty()) {
        return server::parse_error("the command is empty");
    }
    return server::Expected<std::string>(text);
}

constexpr const char* watch_details =
    "Use it to know the current state. If values change quickly, it may skip to the newest one.\n"
    "To see each change, use cairn events. This prints the current value and exits:\n"
    "  cairn watch app/mode --count 1\n\n";
constexpr const char* events_details =
    "Use it to know what happened. It prints each creation, update and deletion from now on, or\n"
    "after --cursor, in order, and a gap if some are lost. It doesn't print the current value;\n"
    "for that, use cairn watch. This prints the next change in a folder and exits:\n"
    "  cairn events --prefix app/ --count 1\n\n";

// Passes a silent node as quickly as a stream does, and stays with the node that responds.
Response<Identity> identity_before_stream(Endpoints& endpoints) {
    endpoints.begin();
    while (true) {
        Endpoints node = endpoints.only_current().copy(opening_time(endpoints), endpoints.stop());
        auto identity = call(node, GetIdentity(), {.is_last = [](const Asked&) { return true; }});
        if (!identity.asked.verdict.again || !endpoints.next(identity.asked)) {
            return identity;
        }
    }
}

// Streams know only the founding id, but `cairn status` also shows the cluster id. A node that
// doesn't reveal its cluster id gets `id`, and at worst reports a gap.
void reject_cluster_id(const std::string& id, Session& session) {
    if (id.empty() || id == "0") {
        return;
    }
    const auto identity = identity_before_stream(session.endpoints);
    if (identity.status() == exit_unavailable) {
        throw Failure::reported(
            fail(session, identity.asked,
                 "no node could continue the stream: " + identity.asked.verdict.reason));
    }
    if (!identity || string_of(identity->all, "cluster_id") != id) {
        return;
    }
    throw Failure(
        "--cluster: " + id +
            " is the cluster id, which stays the same if the cluster or the store is created "
            "again; pass the founding id, which cairn status and --cluster 0 --json print",
        exit_usage);
}

class WatchCommand final : public ClusterCommand {
 public:
    explicit WatchCommand(Subscribe::Kind kind) { options_.stream.kind = kind; }

 private:
    Traits traits() const override {
        return {.timeout = std::chrono::seconds(60),
                .timeout_help =
                    "How long to look for a working node after a disconnect\n[default 60s]"};
    }

    void add_flags(CLI::App& app) override {
        add_details(
            app, options_.stream.kind == Subscribe::Kind::watch ? watch_details : events_details);
        add_name(app, options_.stream.name);
        app.add_flag("--prefix", options_.stream.is_prefix,
                     "Follow all names that start with NAME; '' follows every name\n"
                     "[default if NAME ends with a slash; --prefix=false follows one value]");
        add_option(app, "--cursor", "CURSOR", options_.stream.cursor, any_text,
                   "Resume after the message with this cursor");
        add_option(app, "--cluster", "ID", options_.stream.cluster, any_text,
                   "Founding id of the store that --cursor came from, to detect a\n"
                   "recreated one. cairn status shows it, and so does --json if you\n"
                   "pass 0");
        if (options_.stream.kind == Subscribe::Kind::watch) {
            add_option(app, "--exec", "COMMAND", options_.script, parse_shell_command,
                       "Run this shell command for the current value and for each update,\n"
                       "with the value on its standard input. CAIRN_NAME and CAIRN_INDEX\n"
                       "say which one; CAIRN_DELETED=1 that there is none");
            app.add_flag("--retry", options_.retry,
                         "Repeat the command until it succeeds or the name has a newer\n"
                         "value, with pauses from 500ms to 30s")
                ->needs("--exec");
            app.add_flag("--per-transaction", options_.per_transaction,
                         "Run the command once for all current values and once for each\n"
                         "transaction, with the changed values as lines of JSON on its\n"
                         "standard input")
                ->needs("--exec")
                ->excludes("--cursor", "--cluster");
            add_repeated(
                app, "--defaults", "PREFIX", options_.defaults,
                "Also follow this folder, for an export with --defaults. Can be\nrepeated");
            app.get_option("--defaults")->needs("--per-transaction");
            add_stop_timeout(app, options_.stop_timeout).needs("--exec");
        }
        add_option(app, "--count", "N", options_.limit, parse_count,
                   "Exit after this many messages\n[default never]");
    }

    void check(const CLI::App& app) override {
        if (app.count("--prefix") == 0) {
            options_.stream.is_prefix = options_.stream.name.ends_with('/');
        }
        reject_if(options_.per_transaction && !options_.stream.is_prefix,
                  "--per-transaction requires --prefix");
        for (std::string& folder : options_.defaults) {
            check_name("--defaults", folder, false);
            folder = as_folder(folder);
        }
        std::string& cluster = options_.stream.cluster;
        boost::algorithm::to_lower(cluster);
        reject_if(!cluster.empty() && cluster != "0" &&
                      (cluster.size() != 16 ||
                       cluster.find_first_not_of("0123456789abcdef") != std::string::npos),
                  "--cluster: must be 0, or the id from an earlier message");
        reject_if(is_curl() && !cluster.empty(), "--curl: can't be used with --cluster");
        reject_if(is_curl() && options_.script.empty() && options_.limit != 0,
                  "--curl: can't be used with --count");
    }

    std::optional<CurlRequest> curl_request() const override {
        if (!options_.script.empty()) {
            return std::nullopt;
        }
        return CurlRequest{.http = options_.stream.http(), .is_stream = true};
    }

    int run(Session& session) override {
        session.endpoints.report_suspensions(complain);
        reject_cluster_id(options_.stream.cluster, session);
        return options_.script.empty() ? follow(options_.stream, options_.limit, session)
                                       : watch_and_exec(options_, session);
    }

    ExecOptions options_;
};

}  // namespace

void add_watch_commands(CommandSet& commands) {
    commands.add<WatchCommand>("Values", "watch",
                               "Print the current value, then the newest whenever it changes",
                               Subscribe::Kind::watch);
    commands.add<WatchCommand>("Values", "events", "Print each change from now on, in order",
                               Subscribe::Kind::events);
}

}  // namespace cairn::client
