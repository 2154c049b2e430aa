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
        const bool may_keep = ttl_.empty() && !is_deleted;
        const std::optional<bool> is_permanent =
            may_keep && !keeps_expiry_ ? was_permanent(session, replaced_at) : false;
        const auto written = may_keep && is_permanent != true
                                 ? rewrite_value(name_, index, bytes, session.endpoints)
                                 : call(session.endpoints, put);
        const int status = report_response(session, written.asked, put_text(written, !is_deleted));
        if (written && !is_permanent.has_value()) {
            complain(
                "the history doesn't say whether that version was permanent, so the value keeps "
                "any expiry and lease");
        }
        if (written && is_deleted && ttl_.empty()) {
            complain("the restored value has no expiry and no lease; --ttl would make it expire");
        }
        return status;
    }

    std::string name_;
    std::uint64_t restored_index_ = 0;  // 0: the versions are only listed
    std::string ttl_;
    bool keeps_expiry_ = false;
};

}  // namespace

void add_history_commands(CommandSet& commands) {
    commands.add<HistoryCommand>("History", "history",
                                 "Show the latest versions of a value, also of a deleted one");
}

}  // namespace cairn::client
