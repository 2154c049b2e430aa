// `cairn add`.
#include <string>

#include "fsm/counter.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

server::Expected<std::string> parse_integer(const std::string& text) {
    if (!fsm::parse_counter(text)) {
        return server::parse_error(server::in_quotes(text) + " is not a whole number of 64 bits");
    }
    return text;
}

class AddCommand final : public RequestCommand<AddToValue> {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "Prints the new number. A missing value counts as 0. Beyond --min or --max,\n"
                    "nothing changes and the exit status is 4.\n");
        add_name(app, request_.name);
        add_option(app, "N", "", request_.by, parse_integer,
                   "Number to add, which may be negative [default 1]");
        add_option(app, "--min", "N", request_.min, parse_integer, "Fail if the sum is smaller");
        add_option(app, "--max", "N", request_.max, parse_integer, "Fail if the sum is larger");
        add_option(app, "--ttl", "DURATION", request_.ttl, parse_ttl,
                   "If this creates the value, expire it after this time");
        add_comment(app, request_.comment);
        add_idempotency_key(app, request_.idempotency_key);
    }

    int run(Session& session) override {
        const auto added = call(session.endpoints, request_);
        return report_response(session, added.asked, server::printable(added->value.bytes) + "\n");
    }
};

}  // namespace

void add_add_commands(CommandSet& commands) {
    commands.add<AddCommand>("Values", "add", "Add to a counter");
}

}  // namespace cairn::client
