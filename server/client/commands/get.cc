// `cairn get`.
#include <algorithm>
#include <string_view>

#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

class GetCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_name(app, request_.name);
        add_consistency(app, request_.consistency);
        add_option(app, "--output,-o", "FILE", output_, server::parse_path,
                   "Write the value to this file; - is standard output");
        add_use_umask(app, uses_umask_);
        CLI::Option& after =
            add_option(app, "--after", "INDEX", request_.after_index, index_from(0),
                       "Wait until the value has another index than this; needs --wait");
        CLI::Option& wait = add_option(
            app, "--wait", "DURATION", request_.wait, duration_up_to(std::chrono::seconds(60)),
            "How long to wait for a change, up to 60s; exit status 4 if there\nis none");
        after.needs(&wait);
        wait.needs(&after);
        add_moment(app, "--at", request_.at, at_help).excludes(&after);
    }

    std::optional<CurlRequest> curl_request() const override {
        return CurlRequest{.http = needs_json() ? request_.http() : bytes_request().http(),
                           .output_file = output_,
                           .wait = request_.wait};
    }

    int run(Session& session) override {
        const bool is_for_people = output_.empty() && is_terminal();
        if (!needs_json() && !is_for_people) {
            const auto bytes = call(session.endpoints, bytes_request());
            return bytes ? deliver(bytes.asked.reply.body)
                         : fail(session, with_folder_hint(bytes.asked, request_.name, "list"));
        }
        const auto found = request_.after_index.empty() ? call(session.endpoints, request_)
                                                        : wait_for_other_index(session.endpoints);
        if (!found) {
            return fail(session, with_folder_hint(found.asked, request_.name, "list"));
        }
        if (session.json) {
            return deliver(json_line(found.asked.reply.body));
        }
        if (is_for_people && !found->value.lease.empty()) {
            complain("the value ends with its lease " + server::in_quotes(found->value.lease));
        }
        return deliver(found->value.bytes);
    }

    bool needs_json() const { return is_json() || !request_.after_index.empty(); }
    GetBytes bytes_request() const { return {request_.name, request_.consistency, request_.at}; }

    // With several nodes it waits in short steps, to notice a node that hangs.
    Response<FoundValue> wait_for_other_index(Endpoints& endpoints) {
        using std::chrono::milliseconds;
        const milliseconds step = endpoints.size() > 1 ? milliseconds(1'000) : request_.wait;
        const auto end_at = Endpoints::Clock::now() + request_.wait;
        while (true) {
            const auto left = std::chrono::ceil<milliseconds>(end_at - Endpoints::Clock::now());
            request_.wait = std::clamp(left, milliseconds(1), step);
            auto found = call(endpoints, request_, {.wait = request_.wait});
            if (found.asked.reply.status != 304 || left <= step) {
                return found;
            }
        }
    }

    int deliver(std::string_view bytes) const {
        if (!output_.empty() && !is_standard_output(output_)) {
            if (const std::string wrong = write_file(output_, bytes, uses_umask_); !wrong.empty()) {
                throw Failure(wrong);
            }
            return exit_done;
        }
        if (is_json() || !is_terminal()) {
            return printed(bytes);
        }
        bool is_escaped = false;
        const std::string text = terminal_value(bytes, is_escaped);
        if (is_escaped) {
            complain(
                "the value is not plain text and is shown escaped; to get its bytes, use -o FILE "
                "or a "
                "pipe");
        }
        return printed(text);
    }

    GetValue request_;
    std::string output_;
    bool uses_umask_ = false;
};

}  // namespace

void add_get_commands(CommandSet& commands) {
    commands.add<GetCommand>("Values", "get", "Print a value");
}

}  // namespace cairn::client
