// `cairn forget`.
#include <spdlog/fmt/fmt.h>

#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

class ForgetCommand final : public RequestCommand<Forget> {
    void add_flags(CLI::App& app) override {
        add_details(
            app, std::string(
                     "Current values stay, so replace or delete the secret first. This needs an\n"
                     "administrator's token, and can't be undone. Backups keep what they have "
                     "saved.\n\n") +
                     moment_help);
        add_moment(app, "--before", request_.before,
                   "Erase the changes up to this moment, and the values that they\nreplaced")
            .required();
    }

    int run(Session& session) override {
        request_.age = Stopwatch();
        const auto erased = call(session.endpoints, request_);
        if (erased && !session.json) {
            complain(
                "backups still have the erased values; see \"Remove a secret from backups\" in the "
                "manual's backup.md");
        }
        return report_response(session, erased.asked,
                               fmt::format("erased the history up to index {}\n", erased->index));
    }
};

}  // namespace

void add_forget_commands(CommandSet& commands) {
    commands.add<ForgetCommand>("History", "forget",
                                "Erase older history on all nodes, such as a leaked secret");
}

}  // namespace cairn::client
