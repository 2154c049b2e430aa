// `cairn history`: the latest versions of one value.
#include <algorithm>
#include <cstdint>
#include <set>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/api/expiry.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/history/changes.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"
#include "server/client/values/write_limits.h"
#include "server/settings/cli_option.h"

namespace cairn::client {
namespace {

// Adds the versions that a moved value had under its earlier names, each with its "name". They
// stand by their indexes among those of the present name.
void add_earlier_names(const std::string& name, VersionList& history, Session& session) {
    constexpr std::size_t moves_max = 20;
    std::set<std::pair<std::string, std::uint64_t>> known;
    for (const Json& version : history.versions) {
        known.emplace(name, number_of(version, "index"));
    }
    std::size_t move_count = 0;
    // The list grows while this goes through it.
    for (std::size_t position = 0; position < history.versions.size(); ++position) {
        const ListVersions earlier{name_of(history.versions[position], "moved_from"),
                                   number_of(history.versions[position], "index")};
        if (earlier.name.empty() || ++move_count > moves_max) {
            continue;
        }
        const auto found = call(session.endpoints, earlier);
        if (!found && found.status() != exit_not_found) {
            throw RequestFailure{found.asked, {}};
        }
        for (Json version : found->versions) {
            if (known.emplace(earlier.name, number_of(version, "index")).second) {
                set_bytes(version, "name", earlier.name);
                history.versions.push_back(std::move(version));
            }
        }
        history.has_more = history.has_more || found->has_more;
    }
    history.has_more = history.has_more || move_count > moves_max;
    const auto rank_of = [](const Json& version) {
        return std::pair(number_of(version, "index"), name_of(version).empty());
    };
    std::ranges::sort(history.versions.get_ref<Json::array_t&>(), std::greater(), rank_of);
}

std::string history_text(const VersionList& history) {
    Rows rows{{"INDEX", "TIME", "BY", "VALUE", ""}};
    for (const Json& version : history.versions) {
        const std::string move = move_text(version);
        std::string value = member_of(version, "expired") == true   ? "(expired)"
                            : member_of(version, "deleted") != true ? shown_value(version)
                            : move.empty()                          ? "(deleted)"
                                                                    : "";
        value += move.empty() ? "" : (value.empty() ? "(" : " (") + move + ")";
        if (const std::string name = name_of(version); !name.empty()) {
            value += " (as " + server::in_quotes(name) + ")";
        }
        rows.push_back({shown(version, "index"), or_dash(shown(version, "time")),
                        or_dash(shown(version, "by")), value,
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
                   "Set the value to its version with this index again, with the time of\nexpiry "
                   "that it had");
        add_option(app, "--ttl", "DURATION", ttl_, parse_ttl,
                   "Expire the restored value after this time instead")
            .needs("--restore");
        app.add_flag("--keep-expiry", keeps_expiry_,
                     "Keep the present expiry and lease, and fail if the value is deleted")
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
        auto history = call(session.endpoints, ListVersions{name_});
        if (!history) {
            return fail(session, with_folder_hint(history.asked, name_, "changes"));
        }
        add_earlier_names(name_, history.result, session);
        if (restored_index_ == 0) {
            return printed(session.json ? json_lines(history->versions)
                                        : history_text(history.result));
        }
        for (const Json& version : history->versions) {
            if (value_bytes(version) && number_of(version, "index") == restored_index_) {
                return restore(session, history->versions, version);
            }
        }
        throw Failure(fmt::format("there is no version with index {}", restored_index_),
                      exit_not_found);
    }

    // The list of versions has no expiry, so this reads the past: just before the entry that
    // replaced the version, or else when it was written. Returns none if the history has neither.
    std::optional<FoundValue> read_past(Session& session, const Json& versions,
                                        const std::string& name) const {
        std::uint64_t last_index = restored_index_;
        for (const Json& later : versions) {
            const std::string later_name = name_of(later).empty() ? name_ : name_of(later);
            if (later_name == name && number_of(later, "index") > restored_index_) {
                last_index = number_of(later, "index") - 1;
            }
        }
        for (const std::uint64_t at : {last_index, restored_index_}) {
            if (const auto past =
                    call(session.endpoints, GetValue{.name = name, .at = std::to_string(at)})) {
                return past.result;
            }
        }
        return std::nullopt;
    }

    // Gives the put the expiry that the version had, by the rule of an undo. Throws Failure if only
    // the user can decide.
    void restore_expiry(Session& session, const Json& versions, const Json& version,
                        PutValue& put) const {
        const auto refuse = [&put](const std::string& cause) {
            return Failure(cause + "; add " + (put.create ? "" : "--keep-expiry, ") +
                           "--ttl DURATION or --permanent");
        };
        const std::optional<FoundValue> past =
            read_past(session, versions, name_of(version).empty() ? name_ : name_of(version));
        if (member_of(versions.front(), "lock") == true) {
            throw refuse(server::in_quotes(name_) + " is a lock");
        }
        if (member_of(version, "lock") == true || (past && past->value.is_lock)) {
            throw refuse("that version was a lock");
        }
        if (!past) {
            if (put.create || call_or_throw(session, GetValue{name_})->value.expires ||
                !name_of(versions.front(), "lease").empty()) {
                throw refuse("the history doesn't say whether that version was permanent");
            }
        } else if (!past->value.lease.empty()) {
            if (past->value.lease != name_of(versions.front(), "lease")) {
                throw refuse("that version had a lease");
            }
            put.keep_expiry = true;
        } else if (past->expire_ns) {
            put.ttl =
                WriteLimits(session.endpoints).clock().ttl_until(*past->expire_ns).value_or("");
            if (put.ttl.empty()) {
                throw refuse("that version would have expired by now");
            }
        }
    }

    // Writes only if the first of the versions is still the newest.
    int restore(Session& session, const Json& versions, const Json& version) const {
        const bool is_deleted = member_of(versions.front(), "deleted") == true;
        if (is_deleted && keeps_expiry_) {
            throw Failure("--keep-expiry: " + server::in_quotes(name_) + " doesn't exist",
                          exit_not_found);
        }
        const std::string bytes = value_bytes(version).value_or("");
        PutValue put{
            .name = name_,
            .bytes = bytes,
            .ttl = ttl_,
            .keep_expiry = keeps_expiry_,
            .create = is_deleted,
            .if_match = is_deleted ? "" : std::to_string(number_of(versions.front(), "index")),
            .type = value_type_of(version)};
        if (!keeps_expiry_ && !is_permanent_ && ttl_.empty()) {
            restore_expiry(session, versions, version, put);
        }
        put.is_setting =
            is_deleted ? !put.ttl.empty() : is_permanent_ && versions.front().contains("lock");
        const auto written = call(session.endpoints, put);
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
