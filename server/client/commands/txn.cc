// `cairn txn`.
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

class TxnCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "FILE has the body of POST /v1/txn:\n"
                    "  {\"operations\":[{\"check\":{\"name\":\"a\",\"index\":4}},"
                    "{\"put\":{\"name\":\"b\",\"value\":\"x\"}}]}\n\n");
        add_option(app, "FILE", "", file_, any_text,
                   "File with the operations; - or nothing reads standard input");
        add_idempotency_key(app, idempotency_key_);
    }

    void check(const CLI::App& /*app*/) override { file_ = file_.empty() ? "-" : file_; }

    std::optional<CurlRequest> curl_request() const override {
        return CurlRequest{.http = Transaction{"", idempotency_key_}.http(), .input_file = file_};
    }

    bool writes() const override { return true; }

    int run(Session& session) override {
        const std::string body = read_value(file_, transaction_bytes_max());
        const Asked asked = call(session.endpoints, Transaction{body, idempotency_key_}).asked;
        return report_response(session, asked, json_line(asked.reply.body));
    }

    std::string file_;
    std::string idempotency_key_;
};

}  // namespace

void add_txn_commands(CommandSet& commands) {
    commands.add<TxnCommand>("Values", "txn",
                             "Check, write, delete and read several values at once");
}

}  // namespace cairn::client
