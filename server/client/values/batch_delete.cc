#include "server/client/values/batch_delete.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/base/printable.h"
#include "server/client/api/value_requests.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/terminal/text.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/undo_line.h"

namespace cairn::client {
namespace {

// Few names have a long prefix in common, with which one request can delete many more.
constexpr std::size_t batch_names_max = fsm::small_transaction_operations_max;
constexpr std::chrono::seconds report_interval{1};

// In whole characters.
std::string_view common_start(std::string_view a, std::string_view b) {
    const std::string_view same(a.begin(), std::ranges::mismatch(a, b).in1);
    return same.substr(0, fsm::valid_utf8_prefix(same));
}

void stop_if_interrupted() {
    if (is_stop_requested()) {  // the deferred signal then ends the process
        throw Failure("interrupted; run the command again to delete the rest", exit_done);
    }
}

// Throws, unless the request has only failed because it would delete too many values.
void accept_only_too_many(const Asked& asked) {
    if (asked.verdict.exit_status == exit_done) {
        throw foreign_answer(asked);
    }
    if (!asked.reply.failure.empty() || (asked.reply.status != 409 && asked.reply.status != 413)) {
        throw RequestFailure{asked, {}};
    }
}

// Walks through the names in order, a page at a time. If a page's names have a longer prefix in
// common, one request deletes up to 10,000 values with it. Otherwise a transaction deletes the
// names of the page.
class BatchDelete {
 public:
    BatchDelete(const std::string& prefix, const std::string& comment, Session& session)
        : prefix_(prefix),
          comment_(comment),
          session_(session),
          writer_(session.endpoints, comment),
          crowded_(prefix) {}

    int run();

 private:
    void delete_all();
    void walk();
    void delete_page(const std::vector<std::string>& names);
    void delete_names(std::span<const std::string> names);
    // Returns false if it has too many values.
    bool delete_prefix(std::string_view prefix);
    // Returns false if the response is malformed.
    bool count_deleted(const CommitResult& committed);
    void show_progress();
    std::string summary() const;

    const std::string& prefix_;
    const std::string& comment_;
    Session& session_;
    BatchWriter writer_;
    std::string crowded_;      // the last prefix that had too many values for one request
    std::uint64_t total_ = 0;  // at the start; 0: not counted
    std::uint64_t deleted_ = 0;
    std::uint64_t shown_ = 0;             // deleted_ in the last line of progress
    std::uint64_t index_ = 0;             // of the last batch
    std::vector<std::uint64_t> indexes_;  // of the batches that have deleted something
    Endpoints::Clock::time_point progress_at_;
};

int BatchDelete::run() {
    const int status = report_failures(session_, [this] {
        delete_all();
        return exit_done;
    });
    return print_undo_line(session_, indexes_, printed(summary(), status));
}

void BatchDelete::delete_all() {
    if (!delete_prefix(prefix_)) {
        walk();
        // The last request takes what others have written meanwhile.
        if (!delete_prefix(prefix_)) {
            throw Failure("other clients keep writing under " + server::in_quotes(prefix_) +
                          "; stop them, and run the command again");
        }
    }
    if (deleted_ != shown_) {
        progress_at_ = {};
        show_progress();
    }
    if (deleted_ < total_) {
        complain(
            fmt::format("{} more values ended with their lease, expired or were deleted by "
                        "other clients",
                        total_ - deleted_));
    }
}

void BatchDelete::walk() {
    total_ = call_or_throw(session_, GetUsage{prefix_})->values;
    // Writers could stay ahead of it forever.
    const std::uint64_t pages_max = 2 * (total_ / batch_names_max) + 100;
    ListValues list{.prefix = prefix_, .limit = batch_names_max, .keys_only = true};
    for (std::uint64_t pages = 0; pages < pages_max; ++pages) {
        const auto [asked, page] = call_or_throw(session_, list);
        std::vector<std::string> names;
        for (const Json& value : page.values) {
            names.push_back(name_of(value));
        }
        const auto is_asked_for = [&](const auto& name) { return name.starts_with(prefix_); };
        if (!std::ranges::all_of(names, is_asked_for)) {
            throw foreign_answer(asked);
        }
        delete_page(names);
        list.after = page.next.value_or("");
        if (list.after.empty()) {
            break;
        }
    }
}

void BatchDelete::delete_page(const std::vector<std::string>& names) {
    if (names.size() < 2) {
        delete_names(names);
        return;
    }
    const std::string_view shared = common_start(names.front(), names.back());
    // The shortest prefix that may work is one character longer than what is known to be crowded.
    for (std::size_t size = common_start(shared, crowded_).size() + 1; size <= shared.size();
         ++size) {
        const std::string_view prefix = shared.substr(0, size);
        if (!fsm::is_valid_utf8(prefix)) {
            continue;
        }
        if (delete_prefix(prefix)) {
            return;
        }
        crowded_ = prefix;
    }
    delete_names(names);
}

void BatchDelete::delete_names(std::span<const std::string> names) {
    const BatchSource source{names.size(),
                             [names](std::size_t at) { return BatchOperation{names[at]}; }};
    const auto outcome = writer_.write(source, [this](std::size_t, const CommitResult& committed) {
        return count_deleted(committed);
    });
    // If even a single name exceeds the limit, the last request reports that values remain.
    if (outcome.end == BatchWriter::Outcome::End::failed) {
        accept_only_too_many(outcome.asked);
    } else {
        stop_if_interrupted();
    }
}

bool BatchDelete::delete_prefix(std::string_view prefix) {
    stop_if_interrupted();
    const auto [asked, committed] =
        call(session_.endpoints, DeletePrefix{.prefix = std::string(prefix), .comment = comment_});
    if (asked.verdict.exit_status == exit_done && count_deleted(committed)) {
        return true;
    }
    accept_only_too_many(asked);
    return false;
}

bool BatchDelete::count_deleted(const CommitResult& committed) {
    if (committed.index == 0) {
        return false;
    }
    index_ = committed.index;
    deleted_ += committed.deleted;
    if (committed.deleted > 0) {
        indexes_.push_back(index_);
    }
    show_progress();
    return true;
}

void BatchDelete::show_progress() {
    const auto now = Endpoints::Clock::now();
    if (total_ != 0 && now >= progress_at_) {
        progress_at_ = now + report_interval;
        shown_ = deleted_;
        complain(fmt::format("deleted {} of {} values", deleted_, std::max(deleted_, total_)));
    }
}

std::string BatchDelete::summary() const {
    return session_.json ? json_line(Json{{"deleted", deleted_}, {"index", index_}}.dump())
                         : fmt::format("deleted {} values\n", deleted_);
}

}  // namespace

int delete_in_batches(const std::string& prefix, const std::string& comment, Session& session) {
    defer_stop_signals();
    return BatchDelete(prefix, comment, session).run();
}

}  // namespace cairn::client
