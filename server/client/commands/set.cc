// `cairn set` and `cairn update`.
#include <utility>

#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/documents/syntax_check.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/value_text.h"

namespace cairn::client {
namespace {

class SetCommand final : public ClusterCommand {
 public:
    explicit SetCommand(bool is_update) : is_update_(is_update) {}

 private:
    void add_flags(CLI::App& app) override {
        add_details(
            app, "If NAME or VALUE starts with a dash, put -- before it: cairn set -- NAME -5\n");
        add_name(app, request_.name);
        CLI::Option& value = add_option(app, "VALUE", "", value_, any_text,
                                        "Value to store; - reads it from standard input");
        add_option(app, "--file", "FILE", file_, any_text,
                   "Read the value from this file; - is standard input")
            .excludes(&value);
        add_option(app, "--ttl", "DURATION", request_.ttl, parse_ttl,
                   "Expire the value after this time, such as 30s or 1h30m\n[default never]");
        app.add_flag("--keep-expiry", request_.keep_expiry,
                     "Keep the expiry and the lease; the value must exist")
            ->excludes("--ttl");
        add_comment(app, request_.comment);
        add_validate(app, validates_);
        add_idempotency_key(app, request_.idempotency_key);
        if (is_update_) {
            request_.if_match = "*";
            add_index(app, request_.if_match);
            add_diff(app);
        } else {
            app.add_flag("--create", request_.create, "Fail if the value already exists")
                ->excludes("--keep-expiry");
        }
    }

    void check(const CLI::App& app) override {
        reject_if(app.count("--file") > 0 && file_.empty(), "--file: the path is empty");
        reject_if(file_.empty() && app.count("VALUE") == 0,
                  "VALUE: is missing; give a text, - for standard input, or --file FILE");
        reject_if(validates_ && is_curl(), "--curl: can't be used with --validate");
        if (value_ == "-") {
            file_ = std::exchange(value_, {});
        }
        request_.bytes = value_;
        request_.is_setting = request_.create && !request_.ttl.empty();
    }

    std::optional<CurlRequest> curl_request() const override {
        return CurlRequest{.http = request_.http(), .has_value = true, .input_file = file_};
    }

    bool writes() const override { return true; }

    int run(Session& session) override {
        if (!file_.empty()) {
            value_ = read_value(file_, sendable_bytes_max());
            request_.bytes = value_;
        }
        if (validates_) {
            validate(session);
        }
        const auto written = call(session.endpoints, request_);
        if (written && !validates_) {
            warn_of_syntax(session, written);
        }
        return report_response(session, written.asked,
                               put_text(written, is_update_, session.shows_values));
    }

    void validate(Session& session) const {
        std::string previous;
        if (needs_previous_value(request_.name, value_)) {
            auto found = call(session.endpoints, GetBytes{request_.name});
            if (found) {
                previous = std::move(found.asked.reply.body);
            } else if (found.status() != exit_not_found) {
                throw RequestFailure{found.asked, {}};
            }
        }
        if (const auto error = find_syntax_error(request_.name, value_, previous)) {
            throw Failure(*error + "; nothing was changed");
        }
    }

    // The check runs after the write, so that it can't delay the write or make it fail. A plain
    // word on the command line isn't worth another request, except for a flag.
    void warn_of_syntax(Session& session, const Response<WrittenValue>& written) const {
        std::string previous = written->previous.bytes;
        if (!is_update_ && written.asked.reply.status != 201 &&
            (!file_.empty() || starts_like_json(value_) || may_break_flag(request_.name, value_)) &&
            needs_previous_value(request_.name, value_)) {
            auto found =
                call(session.endpoints,
                     GetBytes{.name = request_.name, .at = std::to_string(written->index - 1)});
            // If the node no longer has that moment, the value's syntax is unknown.
            previous = found ? std::move(found.asked.reply.body) : "";
        }
        if (const auto error = find_syntax_error(request_.name, value_, previous)) {
            complain("warning: " + *error + "; to refuse such a value, add --validate");
        }
    }

    bool is_update_;
    bool validates_ = false;
    PutValue request_;
    std::string value_;
    std::string file_;  // has the value, unless it is empty
};

}  // namespace

void add_set_commands(CommandSet& commands) {
    commands.add<SetCommand>("Values", "set", "Create or replace a value", false).alias("put");
    commands.add<SetCommand>("Values", "update", "Replace an existing value", true);
}

}  // namespace cairn::client
