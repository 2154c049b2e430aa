// `cairn watch` and `cairn events`.
#include <spdlog/fmt/fmt.h>

#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/base/shell_word.h"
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
        add_name(app, options_.stream.name);
        app.add_flag("--prefix", options_.stream.is_prefix,
                     "Follow all names that start with NAME; '' follows every name");
        add_option(app, "--cursor", "CURSOR", options_.stream.cursor, any_text,
                   "Resume after the message with this cursor");
        add_option(app, "--cluster", "ID", options_.stream.cluster, any_text,
                   "Id of the cluster that --cursor came from, to detect a recreated\n"
                   "one. Pass 0 at first; --json then prints the id");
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
                ->needs("--exec", "--prefix")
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

    void check(const CLI::App& /*app*/) override {
        for (std::string& folder : options_.defaults) {
            check_name("--defaults", folder, false);
            folder = as_folder(folder);
        }
        const std::string& cluster = options_.stream.cluster;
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
        if (const Subscribe& stream = options_.stream;
            !stream.is_prefix && stream.name.ends_with('/')) {
            complain(fmt::format(
                "following the one value named {0}; for the folder, use: cairn {1} --prefix {0}",
                server::printable(server::shell_word(stream.name)),
                stream.kind == Subscribe::Kind::watch ? "watch" : "events"));
        }
        return options_.script.empty() ? follow(options_.stream, options_.limit, session)
                                       : watch_and_exec(options_, session);
    }

    ExecOptions options_;
};

}  // namespace

void add_watch_commands(CommandSet& commands) {
    commands.add<WatchCommand>("Values", "watch", "Print the current value, then every update",
                               Subscribe::Kind::watch);
    commands.add<WatchCommand>("Values", "events", "Print every change of a value",
                               Subscribe::Kind::events);
}

}  // namespace cairn::client
