// `cairn lock` and `cairn elect`.
#include "server/client/processes/lock.h"

#include "server/base/duration.h"
#include "server/base/parse_result.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// Shorter locks would be lost with each change of the leader.
server::Expected<std::string> parse_lock_ttl(const std::string& text) {
    return checked_text(text, server::parse_duration(text) >= server::ns_per_s,
                        "a duration of at least 1s");
}

class LockCommand final : public ClusterCommand {
 public:
    explicit LockCommand(bool is_election) : options_{.is_election = is_election} {}

 private:
    void add_flags(CLI::App& app) override {
        app.footer(
            "Exit status: that of COMMAND; 125 if the lock was lost or not obtained in time. "
            "COMMAND\n"
            "gets the index of the lock in CAIRN_LOCK_INDEX. It and all processes that it starts\n"
            "are ended before the lock is released or can expire.");
        add_name(app, options_.name);
        if (options_.is_election) {
            add_option(app, "VALUE", "", options_.value, any_text,
                       "What others see, such as an address")
                .required();
        } else {
            add_option(app, "--wait", "DURATION", options_.wait,
                       duration_up_to(std::chrono::hours(24 * 365)),
                       "How long to wait for the lock\n[default: no waiting]");
        }
        add_option(app, "--ttl", "DURATION", options_.ttl, parse_lock_ttl,
                   "How long the lock stays if this process dies; it is renewed all\n"
                   "the time\n[default 15s]");
        add_program(app, options_.command);
    }

    bool writes() const override { return true; }

    int run(Session& session) override {
        session.endpoints.report_suspensions(complain);
        return run_with_lock(options_, session);
    }

    LockOptions options_;
};

}  // namespace

void add_lock_commands(CommandSet& commands) {
    commands.add<LockCommand>("Locks", "lock", "Run a command while holding a lock", false);
    commands.add<LockCommand>("Locks", "elect", "Run a command while being the leader", true);
}

}  // namespace cairn::client
