// `cairn changes`.
#include "server/client/history/changes.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/moment.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/secrets.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

struct ChangeLogOptions {
    std::uint64_t limit = 0;  // writes or transactions; 0: all
    bool with_diff = false;
    bool json = false;
};

// Returns a printable phrase that says what is special about a change. It may be empty.
std::string change_note(const Json& change) {
    const Json& value =
        string_of(change, "type") == "deleted" ? member_of(change, "prev_value") : change;
    const std::string lease = name_of(value, "lease");
    if (member_of(change, "expiry_changed") == true) {
        return value.contains("expire") ? " (gets an expiry)" : " (loses its expiry)";
    }
    if (!lease.empty()) {
        return " (with lease " + server::in_quotes(lease) + ")";
    }
    if (!value.contains("expire") || member_of(change, "expired") == true) {
        return "";
    }
    return member_of(value, "lock") == true ? " (a lock)" : " (with an expiry)";
}

std::string change_lines(const Json& change, bool with_diff) {
    const std::string type = string_of(change, "type");
    const bool is_deleted = type == "deleted";
    const Json& before = member_of(change, "prev_value");
    const bool is_expired = member_of(change, "expired") == true;
    const std::string move = move_text(change);
    return fmt::format("{} {}{}{}\n{}",
                       is_expired          ? "expire"
                       : is_deleted        ? "delete"
                       : type == "created" ? "create"
                                           : "update",
                       server::printable(name_of(change)), change_note(change),
                       move.empty() ? "" : " (" + move + ")",
                       with_diff ? value_diff(name_of(change), value_bytes(before).value_or(""),
                                              is_deleted ? "" : value_bytes(change).value_or(""))
                                 : "");
}

// Prints the changes of each index together, although pages can end between them.
class ChangeLog {
 public:
    explicit ChangeLog(const ChangeLogOptions& options) : options_(options) {}

    // Returns false if the limit is reached.
    bool add(const Json& change) {
        if (const std::uint64_t index = number_of(change, "index"); index != index_) {
            flush();
            if (options_.limit != 0 && blocks_ == options_.limit) {
                return false;
            }
            index_ = index;
            ++blocks_;
        }
        // Expiries have no author and no comment, and can share the index of a write.
        if (lines_.empty() || change.contains("by") || change.contains("comment")) {
            heading_ = change_heading(change);
        }
        lines_.push_back(options_.json ? json_line(change.dump())
                                       : change_lines(change, options_.with_diff));
        return true;
    }

    // Ends the block.
    void flush() {
        if (lines_.empty()) {
            return;
        }
        std::string text;
        if (!options_.json) {
            text = (blocks_ > 1 ? "\n" : "") + heading_ + "\n";
            std::ranges::reverse(lines_);  // into the order of the transaction
        }
        for (const std::string& line : std::exchange(lines_, {})) {
            text += line;
        }
        print_or_throw(text);
    }

    bool is_empty() const { return blocks_ == 0; }

 private:
    const ChangeLogOptions& options_;
    std::uint64_t blocks_ = 0;  // with the current one
    std::uint64_t index_ = 0;
    std::string heading_;
    std::vector<std::string> lines_;
};

class ChangesCommand final : public RequestCommand<ListChanges> {
    void add_flags(CLI::App& app) override {
        add_details(app, moment_help);
        add_prefix(app, request_.prefix, "Show only names that start with this");
        add_moment(app, "--since", request_.since, "Show only changes after this moment");
        add_moment(app, "--until", request_.until, "Show only changes up to this moment");
        add_option(app, "--by", "TOKEN_NAME", request_.by, parse_token_name,
                   "Show only changes that were made with a token of this name");
        app.add_flag("--diff", shown_.with_diff, "Also show the changed lines of the values");
        add_option(app, "--limit", "N", shown_.limit, parse_count,
                   "Maximum number of writes or transactions\n[default all]");
        add_consistency(app, request_.consistency);
    }

    // Only the cluster's clock can compare a duration with a time.
    bool needs_time() const override {
        return !request_.since.empty() && !request_.until.empty() &&
               server::is_duration_moment(request_.since) !=
                   server::is_duration_moment(request_.until);
    }

    bool is_reversed() const {
        const std::optional<server::Moment> since = server::parse_moment(request_.since, now_ns());
        const std::optional<server::Moment> until = server::parse_moment(request_.until, now_ns());
        return since && until && since->utc_ns.has_value() == until->utc_ns.has_value() &&
               (since->index > until->index || since->earliest_ns() > until->utc_ns.value_or(0));
    }

    void check(const CLI::App& /*app*/) override {
        reject_if(!needs_time() && is_reversed(), "--since: is later than --until; swap them");
        shown_.json = is_json();
        request_.keys_only = !shown_.with_diff && !shown_.json;
        request_.limit = shown_.limit;
    }

    int run(Session& session) override {
        if (is_reversed()) {
            throw Failure("--since: is later than --until; swap them", exit_usage);
        }
        request_.age = Stopwatch();
        request_.limit +=
            request_.limit != 0 ? 1 : 0;  // the next change shows that a block is complete
        ChangeLog log(shown_);
        Json oldest;
        for_each_change_page(request_, session, [&](const ChangePage& page) {
            const bool goes_on = std::ranges::all_of(
                page.changes, [&log](const Json& change) { return log.add(change); });
            oldest = goes_on ? page.oldest : Json();
            return goes_on;
        });
        log.flush();  // not after a failure, when the last block may be incomplete
        if (log.is_empty() && !request_.by.empty()) {
            complain("found no changes by a token named " + server::in_quotes(request_.by));
        }
        if (number_of(oldest, "index") != 0) {
            complain("the history begins after " + change_heading(oldest));
        }
        return exit_done;
    }

    ChangeLogOptions shown_;
};

}  // namespace

void add_changes_commands(CommandSet& commands) {
    commands.add<ChangesCommand>("History", "changes",
                                 "Show what has changed, when and by whom, newest first");
}

}  // namespace cairn::client
