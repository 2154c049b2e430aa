// `cairn list`.
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"
#include "server/client/values/listing.h"

namespace cairn::client {
namespace {

std::string names_text(const Json& values) {
    std::string text;
    for (const Json& value : values) {
        const std::string name = name_of(value);
        // A script must not take one name for two, or for a shorter one.
        const bool is_one_line = !name.contains('\n') && !name.contains('\0');
        text += (is_one_line && !is_terminal() ? name : server::printable(name)) + "\n";
    }
    return text;
}

class ListCommand final : public RequestCommand<ListValues> {
    void add_flags(CLI::App& app) override {
        add_prefix(app, request_.prefix, "List only names that start with this");
        add_consistency(app, request_.consistency);
        add_option(app, "--limit", "N", request_.limit, parse_count,
                   "Maximum number of values\n[default all]");
        app.add_flag("--keys-only", request_.keys_only, "Print only the names");
        add_moment(app, "--at", request_.at, at_help);
    }

    int run(Session& session) override {
        for_each_page(request_, session, [&](const Json& values, bool is_first) {
            print_or_throw(session.json         ? json_lines(values)
                           : request_.keys_only ? names_text(values)
                                                : list_text(values, is_first));
        });
        return exit_done;
    }
};

}  // namespace

void add_list_commands(CommandSet& commands) {
    commands.add<ListCommand>("Values", "list", "List values in name order").alias("ls");
}

}  // namespace cairn::client
