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
#include "server/client/terminal/output.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/terminal/text.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/undo_line.h"

namespace cairn::client {
namespace {

constexpr std::size_t batch_names_max = fsm::transaction_operations_max;
constexpr std::chrono::seconds report_interval{1};

// In whole characters.
std::string_view common_start(std::string_view a, std::string_view b) {
    const std::string_view same(a.begin(), std::ranges::mismatch(a, b).in1);
    return same.substr(0, fsm::valid_utf8_prefix(same));
}

bool is_interrupted() {
    if (is_stop_requested()) {
        complain("interrupted; run the command again to delete the rest");
    }
    return is_stop_requested();
}

// Walks through the names in order, a page at a time. If a page's names have a longer prefix in
// common, one request deletes up to 10,000 values with it. Otherwise a transaction deletes the
// names of the page.
class BatchDelete {
 public:
    BatchDelete(const std::string& prefix, Session& session)
        : prefix_(prefix), session_(session), writer_(session.endpoints), crowded_(prefix) {}

    int run();

 private:
    enum class Result : std::uint8_t { done, too_many, stopped };

    bool walk();
    bool delete_page(const std::vector<std::string>& names);
    bool delete_names(std::span<const std::string> names);
    Result delete_prefix(std::string_view prefix);
    Result report_failure(const Asked& asked);
    // Returns false if the response is malformed.
    bool count_deleted(const CommitResult& committed);
    void show_progress();
    std::string summary() const;

    const std::string& prefix_;
    Session& session_;
    BatchWriter writer_;
    std::string crowded_;      // the last prefix that had too many values for one request
    std::uint64_t total_ = 0;  // at the start; 0: not counted
    std::uint64_t deleted_ = 0;
    std::uint64_t shown_ = 0;             // deleted_ in the last line of progress
    std::uint64_t index_ = 0;             // of the last batch
    std::vector<std::uint64_t> indexes_;  // of the batches that have deleted something
    Endpoints::Clock::time_point progress_at_;
    int exit_status_ = exit_done;
};

int BatchDelete::run() {
    Result result = delete_prefix(prefix_);
    if (result == Result::too_many) {
        // The last request takes what others have written meanwhile.
        result = walk() ? delete_prefix(prefix_) : Result::stopped;
    }
    if (result == Result::too_many) {
        complain("other clients keep writing under " + server::in_quotes(prefix_) +
                 "; stop them, and run the command again");
        exit_status_ = exit_refused;
    }
    if (result == Result::done && deleted_ != shown_) {
        progress_at_ = {};
        show_progress();
    }
    if (result == Result::done && deleted_ < total_) {
        complain(
            fmt::format("{} more values ended with their lease, expired or were deleted by "
                        "other clients",
                        total_ - deleted_));
    }
    return print_undo_line(session_, indexes_, printed(summary(), exit_status_));
}

// False: it has failed, or was interrupted.
bool BatchDelete::walk() {
    const auto usage = call(session_.endpoints, GetUsage{prefix_});
    if (!usage) {
        exit_status_ = fail(session_, usage.asked);
        return false;
    }
    total_ = usage->values;
    // Writers could stay ahead of it forever.
    const std::uint64_t pages_max = 2 * (total_ / batch_names_max) + 100;
    ListValues list{.prefix = prefix_, .limit = batch_names_max, .keys_only = true};
    for (std::uint64_t pages = 0; pages < pages_max; ++pages) {
        const auto [asked, page] = call(session_.endpoints, list);
        if (asked.verdict.exit_status != exit_done) {
            exit_status_ = fail(session_, asked);
            return false;
        }
        std::vector<std::string> names;
        for (const Json& value : page.values) {
            names.push_back(name_of(value));
        }
        const auto is_asked_for = [&](const auto& name) { return name.starts_with(prefix_); };
        if (!std::ranges::all_of(names, is_asked_for)) {
            exit_status_ = foreign_answer(asked);
            return false;
        }
        if (!delete_page(names)) {
            return false;
        }
        list.after = page.next.value_or("");
        if (list.after.empty()) {
            break;
        }
    }
    return true;
}

bool BatchDelete::delete_page(const std::vector<std::string>& names) {
    if (names.size() < 2) {
        return delete_names(names);
    }
    const std::string_view shared = common_start(names.front(), names.back());
    // The shortest prefix that may work is one character longer than what is known to be crowded.
    for (std::size_t size = common_start(shared, crowded_).size() + 1; size <= shared.size();
         ++size) {
        const std::string_view prefix = shared.substr(0, size);
        if (!fsm::is_valid_utf8(prefix)) {
            continue;
        }
        if (const Result result = delete_prefix(prefix); result != Result::too_many) {
            return result == Result::done;
        }
        crowded_ = prefix;
    }
    return delete_names(names);
}

bool BatchDelete::delete_names(std::span<const std::string> names) {
    const BatchSource source{names.size(),
                             [names](std::size_t at) { return BatchOperation{names[at]}; }};
    const auto outcome = writer_.write(source, [this](std::size_t, const CommitResult& committed) {
        return count_deleted(committed);
    });
    // If even a single name exceeds the limit, the last request reports that values remain.
    return outcome.end == BatchWriter::Outcome::End::failed
               ? report_failure(outcome.asked) == Result::too_many
               : !is_interrupted();
}

BatchDelete::Result BatchDelete::delete_prefix(std::string_view prefix) {
    if (is_interrupted()) {
        return Result::stopped;
    }
    const auto [asked, committed] = call(session_.endpoints, DeletePrefix{std::string(prefix)});
    return asked.verdict.exit_status == exit_done && count_deleted(committed)
               ? Result::done
               : report_failure(asked);
}

BatchDelete::Result BatchDelete::report_failure(const Asked& asked) {
    if (asked.reply.failure.empty() && (asked.reply.status == 409 || asked.reply.status == 413)) {
        return Result::too_many;
    }
    exit_status_ =
        asked.verdict.exit_status == exit_done ? foreign_answer(asked) : fail(session_, asked);
    return Result::stopped;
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

int delete_in_batches(const std::string& prefix, Session& session) {
    defer_stop_signals();
    return BatchDelete(prefix, session).run();
}

}  // namespace cairn::client
