#include "server/client/history/changes.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/base/rfc3339.h"
#include "server/client/failure.h"
#include "server/client/files/line_diff.h"
#include "server/client/output.h"
#include "server/client/request.h"

namespace cairn::client {
namespace {

std::string change_lines(const Json& change, bool with_diff) {
    const std::string type = string_of(change, "type");
    const bool is_deleted = type == "deleted";
    const Json& before = member_of(change, "prev_value");
    const Json& value = is_deleted ? before : change;
    const bool is_expired = member_of(change, "expired") == true;
    const std::string lease = name_of(value, "lease");
    return fmt::format("{} {}{}\n{}",
                       is_expired          ? "expire"
                       : is_deleted        ? "delete"
                       : type == "created" ? "create"
                                           : "update",
                       server::printable(name_of(change)),
                       !lease.empty() ? " (with lease " + server::in_quotes(lease) + ")"
                       : value.contains("expire") && !is_expired ? " (with an expiry)"
                                                                 : "",
                       with_diff ? line_diff(value_bytes(before).value_or(""),
                                             is_deleted ? "" : value_bytes(change).value_or(""))
                                 : "");
}

// Prints the changes of each index together, although pages can end between them.
class ChangeLog {
 public:
    explicit ChangeLog(const Options& options) : options_(options) {}

    // False: the limit is reached, or printing has failed.
    bool add(const Json& change) {
        if (const std::uint64_t index = number_of(change, "index"); index != index_) {
            if (!flush() || (options_.limit != 0 && blocks_ == options_.limit)) {
                return false;
            }
            index_ = index;
            ++blocks_;
        }
        // Expiries have no author, and can share the index of a write.
        if (lines_.empty() || change.contains("by")) {
            heading_ = change_heading(change);
        }
        lines_.push_back(options_.json ? json_line(change.dump())
                                       : change_lines(change, options_.with_diff));
        return true;
    }

    // Ends the block. False: printing has failed, now or before.
    bool flush() {
        if (lines_.empty()) {
            return !has_failed_;
        }
        std::string text;
        if (!options_.json) {
            text = (blocks_ > 1 ? "\n" : "") + heading_ + "\n";
            std::ranges::reverse(lines_);  // into the order of the transaction
        }
        for (const std::string& line : std::exchange(lines_, {})) {
            text += line;
        }
        has_failed_ = !print(text);
        return !has_failed_;
    }

    bool is_empty() const { return blocks_ == 0; }

 private:
    const Options& options_;
    std::uint64_t blocks_ = 0;  // with the current one
    std::uint64_t index_ = 0;
    std::string heading_;
    std::vector<std::string> lines_;
    bool has_failed_ = false;
};

}  // namespace

int for_each_change_page(Options options, Endpoints& endpoints,
                         const std::function<bool(const Json& page)>& sink) {
    options.verb = Verb::changes;
    while (true) {
        const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
        const std::optional<server::Moment> since = server::parse_moment(options.since, 0);
        if (asked.reply.status == 410 && since && since->utc_ns && !options.json) {
            options.since.clear();
            continue;
        }
        if (asked.verdict.exit_status != exit_done) {
            return fail(options, asked);
        }
        const Json page = parse_json(asked.reply.body);
        const std::string next = string_of(page, "next");
        // A faulty server could keep this running forever.
        if (!member_of(page, "changes").is_array() || (!next.empty() && next == options.cursor)) {
            return foreign_answer(asked);
        }
        if (!sink(page) || next.empty()) {
            return exit_done;
        }
        options.cursor = next;
        options.limit *= 2;
    }
}

std::string change_heading(const Json& change) {
    const std::optional<std::int64_t> utc_ns = server::parse_rfc3339(string_of(change, "time"));
    const std::string author = server::printable(string_of(change, "by"));
    return fmt::format("index {}{}{}", number_of(change, "index"),
                       utc_ns ? "  " + server::local_time_text(*utc_ns) : "",
                       author.empty() ? "" : "  by " + author);
}

int show_changes(const Options& options, Endpoints& endpoints) {
    Options asking = options;
    asking.limit += options.limit != 0 ? 1 : 0;  // the next change shows that a block is complete
    ChangeLog log(options);
    Json oldest;
    const int status = for_each_change_page(asking, endpoints, [&](const Json& page) {
        const bool goes_on = std::ranges::all_of(
            page["changes"], [&log](const Json& change) { return log.add(change); });
        oldest = goes_on ? member_of(page, "oldest") : Json();
        return goes_on;
    });
    // After a failure, the last block may be incomplete.
    if (status != exit_done || !log.flush()) {
        return status != exit_done ? status : exit_refused;
    }
    if (log.is_empty() && !options.token_name.empty()) {
        complain("found no changes by a token named " + server::in_quotes(options.token_name));
    }
    if (number_of(oldest, "index") != 0) {
        complain("the history begins after " + change_heading(oldest));
    }
    return exit_done;
}

}  // namespace cairn::client
