// `cairn txn`.
#include <string>

#include <nlohmann/json.hpp>

#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

// A get asks for its value, but a put with a condition doesn't ask for the value that it replaces.
std::string without_previous_values(const std::string& body) {
    Json response = parse_json(body);
    if (!member_of(response, "results").is_array()) {
        return body;
    }
    for (Json& result : response["results"]) {
        if (result.is_object()) {
            result.erase("prev_value");
        }
    }
    return response.dump();
}

class TxnCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "FILE has the body of POST /v1/txn:\n"
                    "  {\"operations\":[{\"check\":{\"name\":\"a\",\"index\":4}},"
                    "{\"put\":{\"name\":\"b\",\"value\":\"x\"}}]}\n"
                    "The results have the previous values of puts only with --json.\n\n");
        add_option(app, "FILE", "", file_, any_text,
                   "File with the operations; - or nothing reads standard input");
        add_comment(app, request_.comment);
        add_idempotency_key(app, request_.idempotency_key);
    }

    void check(const CLI::App& /*app*/) override { file_ = file_.empty() ? "-" : file_; }

    std::optional<CurlRequest> curl_request() const override {
        return CurlRequest{.http = request_.http(), .input_file = file_};
    }

    bool writes() const override { return true; }

    int run(Session& session) override {
        const std::string body = read_value(file_, transaction_bytes_max());
        Transaction request = request_;
        request.body = body;
        const Asked asked = call(session.endpoints, request).asked;
        return report_response(session, asked,
                               json_line(without_previous_values(asked.reply.body)));
    }

    std::string file_;
    Transaction request_;  // without its body
};

}  // namespace

void add_txn_commands(CommandSet& commands) {
    commands.add<TxnCommand>("Values", "txn",
                             "Check, write, delete and read several values at once");
}

}  // namespace cairn::client
