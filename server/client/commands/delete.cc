// `cairn delete`.
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/value_text.h"
#include "server/client/values/batch_delete.h"
#include "server/client/values/delete_preview.h"

namespace cairn::client {
namespace {

class DeleteCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_name(app, request_.name);
        add_index(app, request_.if_match);
        app.add_flag("--prefix", is_prefix_,
                     "Delete all values whose names start with NAME, at once")
            ->excludes("--index");
        add_comment(app, request_.comment);
        add_idempotency_key(app, request_.idempotency_key);
        app.add_flag("--batches", in_batches_,
                     "Delete any number of values, in several steps instead of at once")
            ->needs("--prefix")
            ->excludes("--idempotency-key");
        app.add_flag("--dry-run", is_dry_run_, "Only show what --prefix would delete")
            ->needs("--prefix");
        add_diff(app).excludes("--prefix");
    }

    std::optional<CurlRequest> curl_request() const override {
        if (in_batches_ || is_dry_run_) {
            return std::nullopt;
        }
        return CurlRequest{is_prefix_ ? prefix_request().http() : request_.http()};
    }

    bool writes() const override { return !is_dry_run_; }

    int run(Session& session) override {
        if (is_prefix_ || is_dry_run_ || in_batches_) {
            return delete_prefix(session);
        }
        const auto deleted = call(session.endpoints, request_);
        return report_response(
            session, with_folder_hint(deleted.asked, request_.name, "delete --prefix --dry-run"),
            fmt::format("deleted {}; {}\n", server::printable(deleted->name),
                        previous_text(deleted->name, deleted->index, deleted->previous.bytes,
                                      session.shows_values)));
    }

    DeletePrefix prefix_request() const {
        return {request_.name, request_.idempotency_key, request_.comment};
    }

    int delete_prefix(Session& session) const {
        const char* const empty_text = "--prefix: the prefix is empty; name one, such as app/";
        if (request_.name.empty() && (is_dry_run_ || in_batches_)) {
            throw Failure(empty_text);
        }
        if (is_dry_run_) {
            return preview_delete(request_.name, !in_batches_, session);
        }
        if (in_batches_) {
            return delete_in_batches(request_.name, request_.comment, session);
        }
        auto [asked, committed] = call(session.endpoints, prefix_request());
        if (asked.reply.status == 409) {
            asked.verdict.reason += " To delete them in several steps, add --batches.";
        } else if (asked.reply.status == 400 && request_.name.empty()) {
            asked.verdict.reason = empty_text;
        }
        return report_response(session, asked,
                               fmt::format("deleted {} values\n", committed.deleted));
    }

    DeleteValue request_;
    bool is_prefix_ = false;
    bool in_batches_ = false;
    bool is_dry_run_ = false;
};

}  // namespace

void add_delete_commands(CommandSet& commands) {
    commands.add<DeleteCommand>("Values", "delete", "Delete a value").alias("del")->alias("rm");
}

}  // namespace cairn::client
