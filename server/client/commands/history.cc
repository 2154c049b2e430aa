// `cairn history`: the latest versions of one value.
#include <algorithm>
#include <cstdint>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/api/expiry.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

std::string history_text(const VersionList& history) {
    Rows rows{{"INDEX", "TIME", "BY", "VALUE", ""}};
    for (const Json& version : history.versions) {
        const bool is_deleted = member_of(version, "deleted") == true;
        const std::string deletion =
            member_of(version, "expired") == true ? "(expired)" : "(deleted)";
        rows.push_back({shown(version, "index"), or_dash(shown(version, "time")),
                        or_dash(shown(version, "by")), is_deleted ? deletion : shown_value(version),
                        comment_text(string_of(version, "comment"))});
        if (!rows.back().back().empty()) {
            rows.front().back() = "COMMENT";
        }
    }
    return table(rows) + (history.has_more ? "(older versions are not shown)\n" : "");
}

class HistoryCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_name(app, name_);
        add_option(app, "--restore", "INDEX", restored_index_,
                   server::whole_number<std::uint64_t>(1, UINT64_MAX),
                   "Set the value to its version with this index again. Unless that "
                   "was\npermanent, an existing value keeps its expiry and lease");
        add_option(app, "--ttl", "DURATION", ttl_, parse_ttl,
                   "Expire the restored value after this time instead")
            .needs("--restore");
        app.add_flag("--keep-expiry", keeps_expiry_,
                     "Always keep the expiry and lease, and fail if the value is deleted")
            ->needs("--restore")
            ->excludes("--ttl");
        app.add_flag("--permanent", is_permanent_, "Restore it without an expiry and a lease")
            ->needs("--restore")
            ->excludes("--ttl", "--keep-expiry");
        add_diff(app).needs("--restore");
    }

    std::optional<CurlRequest> curl_request() const override {
        if (restored_index_ != 0) {
            return std::nullopt;
        }
        return CurlRequest{ListVersions{name_}.http()};
    }

    bool writes() const override { return restored_index_ != 0; }

    int run(Session& session) override {
        const auto history = call(session.endpoints, ListVersions{name_});
        if (!history) {
            return fail(session, with_folder_hint(history.asked, name_, "changes"));
        }
        if (restored_index_ == 0) {
            return printed(session.json ? json_lines(history->versions)
                                        : history_text(history.result));
        }
        std::uint64_t replaced_at = 0;
        for (const Json& version : history->versions) {
            const std::optional<std::string> bytes = value_bytes(version);
            if (bytes && number_of(version, "index") == restored_index_) {
                return restore(session, history->versions.front(), *bytes, replaced_at);
            }
            replaced_at = number_of(version, "index");
        }
        throw Failure(fmt::format("there is no version with index {}", restored_index_),
                      exit_not_found);
    }

    // The list of versions has no expiry, so this reads the past: when the version was written, or
    // else just before the entry that replaced it. Returns none if the history has neither.
    std::optional<bool> was_permanent(Session& session, std::uint64_t replaced_at) const {
        for (const std::uint64_t at :
             {restored_index_, std::max(restored_index_ + 1, replaced_at) - 1}) {
            if (const auto past =
                    call(session.endpoints, GetValue{.name = name_, .at = std::to_string(at)})) {
                return !past->value.expires && past->value.lease.empty();
            }
        }
        return std::nullopt;
    }

    // Whether the restored value keeps the present expiry and lease. Throws Failure if only the
    // user can decide: a lock must not come back forever, and a setting must not expire by
    // surprise.
    bool keeps_present_expiry(Session& session, bool is_deleted, std::uint64_t replaced_at) const {
        if (keeps_expiry_ || is_permanent_ || !ttl_.empty()) {
            return keeps_expiry_;
        }
        const std::optional<bool> permanent = was_permanent(session, replaced_at);
        if (permanent == true) {
            return false;
        }
        const std::string cause =
            permanent.has_value() ? "that version had an expiry or a lease"
                                  : "the history doesn't say whether that version was permanent";
        if (is_deleted) {
            throw Failure(cause + "; add --ttl DURATION or --permanent");
        }
        if (!permanent.has_value()) {
            const auto now = call_or_throw(session, GetValue{name_});
            if (now->value.expires || !now->value.lease.empty()) {
                throw Failure(cause + "; add --keep-expiry, --ttl DURATION or --permanent");
            }
        }
        return true;
    }

    // Writes only if `newest` is still the newest version.
    int restore(Session& session, const Json& newest, const std::string& bytes,
                std::uint64_t replaced_at) const {
        const bool is_deleted = member_of(newest, "deleted") == true;
        if (is_deleted && keeps_expiry_) {
            throw Failure("--keep-expiry: " + server::in_quotes(name_) + " doesn't exist",
                          exit_not_found);
        }
        const std::uint64_t index = number_of(newest, "index");
        const PutValue put{.name = name_,
                           .bytes = bytes,
                           .ttl = ttl_,
                           .create = is_deleted,
                           .if_match = is_deleted ? "" : std::to_string(index)};
        const auto written = keeps_present_expiry(session, is_deleted, replaced_at)
                                 ? rewrite_value(name_, index, bytes, session.endpoints)
                                 : call(session.endpoints, put);
        return report_response(session, written.asked,
                               put_text(written, !is_deleted, session.shows_values));
    }

    std::string name_;
    std::uint64_t restored_index_ = 0;  // 0: the versions are only listed
    std::string ttl_;
    bool keeps_expiry_ = false;
    bool is_permanent_ = false;
};

}  // namespace

void add_history_commands(CommandSet& commands) {
    commands.add<HistoryCommand>("History", "history",
                                 "Show the latest versions of a value, also of a deleted one");
}

}  // namespace cairn::client
