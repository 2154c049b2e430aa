#include "server/client/processes/exec.h"

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <csignal>
#include <deque>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/processes/child_process.h"
#include "server/client/processes/transaction_feed.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/terminal/value_text.h"
#include "server/client/values/follow.h"

namespace cairn::client {
namespace {

using std::chrono::milliseconds;

// --retry holds at most this much of messages.
constexpr std::size_t retried_bytes_max = std::size_t{64} << 20U;

// `last` is 0 before the first retry.
milliseconds next_retry_pause(milliseconds last) {
    return std::clamp(last * 2, milliseconds(500), milliseconds(30'000));
}

// Ends the message about a failed command.
std::string retry_text(std::optional<milliseconds> pause) {
    return pause ? "; retrying in " + server::format_duration(pause->count() * server::ns_per_ms)
                 : "; not retrying, because too many values wait for that";
}

// A message of the watch.
struct WatchUpdate {
    std::string name;  // empty: it isn't a value
    std::string line;
    milliseconds pause{0};  // before this attempt; 0: it is the first
};

// Reads the watch on a thread of its own, so that signals and retries don't wait for the network.
class WatchInbox {
 public:
    WatchInbox(const Subscribe& request, const Endpoints& endpoints, const ChildProcess& child)
        : thread_([this, &request, &endpoints, &child](const std::stop_token& stop) {
              read(request, endpoints.copy(endpoints.timeout(), stop), child);
          }) {}

    std::optional<WatchUpdate> take() {
        const std::lock_guard lock(mutex_);
        if (updates_.empty()) {
            return std::nullopt;
        }
        WatchUpdate update = std::move(updates_.front());
        updates_.pop_front();
        bytes_ -= update.line.size();
        taken_.notify_one();
        return update;
    }

    bool contains(const std::string& name) {
        const std::lock_guard lock(mutex_);
        return std::ranges::find(updates_, name, &WatchUpdate::name) != updates_.end();
    }

    // Why the watch has ended, once all its messages are taken.
    std::optional<Asked> failure() {
        const std::lock_guard lock(mutex_);
        return updates_.empty() ? failure_ : std::nullopt;
    }

 private:
    static constexpr std::size_t updates_max = 1000;
    static constexpr std::size_t bytes_max = std::size_t{16} << 20U;

    void read(const Subscribe& request, Endpoints endpoints, const ChildProcess& child) {
        const auto has_room = [this] {
            return updates_.size() < updates_max && bytes_ < bytes_max;
        };
        Asked asked =
            read_for_user(request, endpoints, [&](const Json& message, std::string_view line) {
                std::unique_lock lock(mutex_);
                if (!taken_.wait(lock, endpoints.stop(), has_room)) {
                    return false;
                }
                updates_.push_back({name_of(message), std::string(line)});
                bytes_ += line.size();
                child.wake();
                return true;
            });
        const std::lock_guard lock(mutex_);
        failure_ = std::move(asked);
        child.wake();
    }

    std::mutex mutex_;
    std::condition_variable_any taken_;
    std::deque<WatchUpdate> updates_;
    std::size_t bytes_ = 0;
    std::optional<Asked> failure_;
    std::jthread thread_;
};

// The updates for which the command has failed, at most one for each name.
class RetrySchedule {
 public:
    // Returns the pause before the next attempt. None: too many are waiting.
    std::optional<milliseconds> add(WatchUpdate update) {
        if (bytes_ >= retried_bytes_max) {
            return std::nullopt;
        }
        const milliseconds pause = next_retry_pause(update.pause);
        update.pause = pause;
        bytes_ += update.line.size();
        const auto added = by_time_.emplace(Endpoints::Clock::now() + pause, std::move(update));
        by_name_[added->second.name] = added;
        return pause;
    }

    std::optional<WatchUpdate> remove(const std::string& name) {
        const auto found = by_name_.extract(name);
        if (!found) {
            return std::nullopt;
        }
        bytes_ -= found.mapped()->second.line.size();
        return std::move(by_time_.extract(found.mapped()).mapped());
    }

    std::optional<WatchUpdate> take_due() {
        return due_in_ms() == 0 ? remove(by_time_.begin()->second.name) : std::nullopt;
    }

    // -1: none is waiting.
    int due_in_ms() const {
        if (by_time_.empty()) {
            return -1;
        }
        const auto left = by_time_.begin()->first - Endpoints::Clock::now();
        return std::max(0, static_cast<int>(std::chrono::ceil<milliseconds>(left).count()));
    }

 private:
    using ByTime = std::multimap<Endpoints::Clock::time_point, WatchUpdate>;

    ByTime by_time_;
    std::map<std::string, ByTime::iterator> by_name_;
    std::size_t bytes_ = 0;
};

// Runs the command of `child` until a signal, --count or a failure ends that.
class ScriptExecutor {
 public:
    ScriptExecutor(const ExecOptions& options, const Session& session, ChildProcess& child)
        : options_(options), session_(session), child_(child) {}

 protected:
    bool goes_on() const {
        return child_.stop_signal() == 0 && child_.has_guard() &&
               (options_.limit == 0 || counted_ < options_.limit);
    }

    // Returns the exit status of the command; none if the watch ends first.
    std::optional<int> wait_for_command() {
        while (goes_on()) {
            if (const std::optional<ChildProcess::Ended> ended = child_.wait();
                ended && goes_on()) {
                return ended->status;
            }
        }
        return std::nullopt;
    }

    const ExecOptions& options_;
    const Session& session_;
    ChildProcess& child_;
    std::uint64_t counted_ = 0;
};

// Runs the command once for each value.
class WatchExecutor : ScriptExecutor {
 public:
    using ScriptExecutor::ScriptExecutor;

    int run();

 private:
    void handle(WatchUpdate update);
    std::optional<int> run_command(const Json& message);

    RetrySchedule retries_;
    WatchInbox inbox_{options_.stream, session_.endpoints, child_};
};

int WatchExecutor::run() {
    while (goes_on()) {
        // New values and retries take turns, so that neither can starve the other.
        std::optional<WatchUpdate> update = inbox_.take();
        const bool was_idle = !update;
        if (update) {
            if (session_.json && !print(json_line(update->line))) {
                return exit_refused;
            }
            retries_.remove(update->name);
            handle(*std::move(update));
        } else if (const std::optional<Asked> failure = inbox_.failure()) {
            return fail(session_, *failure, failure->verdict.reason);
        }
        update = retries_.take_due();
        if (update && goes_on() && !inbox_.contains(update->name)) {
            handle(*std::move(update));
        } else if (was_idle && !update) {
            (void)child_.wait(retries_.due_in_ms());
        }
    }
    return child_.has_guard() ? exit_done : exit_refused;
}

void WatchExecutor::handle(WatchUpdate update) {
    const Json message = parse_json(update.line);
    const std::optional<int> status = update.name.empty() ? 0 : run_command(message);
    if (!status) {
        return;
    }
    if (*status != 0) {
        std::string reason =
            fmt::format("--exec: the command failed for index {} of {} with status {}",
                        number_of(message, "index"), server::in_quotes(update.name), *status);
        if (options_.retry) {
            reason += retry_text(retries_.add(std::move(update)));
        }
        complain(reason);
    }
    if (has_message_text(message) && (*status == 0 || !options_.retry)) {
        ++counted_;
    }
}

std::optional<int> WatchExecutor::run_command(const Json& message) {
    const std::optional<std::string> bytes = value_bytes(message);
    // A NUL would end the variable, and the rest of the name would become another one.
    std::string name;
    for (const char letter : name_of(message)) {
        name += letter == '\0' ? std::string("\\x00") : std::string(1, letter);
    }
    child_.start({{"CAIRN_NAME", name},
                  {"CAIRN_INDEX", std::to_string(number_of(message, "index"))},
                  {"CAIRN_DELETED", bytes ? "" : "1"}},
                 bytes ? *bytes : std::string_view());
    return wait_for_command();
}

std::string lines_of_batch(const ValueBatch& batch) {
    std::string lines;
    for (const auto& [name, message] : batch.messages) {
        lines += json_line(message);
    }
    return lines;
}

// Follows the prefix and its defaults. Their feeds don't keep pace with each other, so a
// transaction that changes several folders can come in several batches. Each has the newest index.
class JoinedFeeds {
 public:
    JoinedFeeds(const ExecOptions& options, const Endpoints& endpoints, const ChildProcess& child) {
        std::set<std::string> prefixes(options.defaults.begin(), options.defaults.end());
        prefixes.insert(options.stream.name);
        for (const std::string& prefix : prefixes) {
            starting_.insert(&feeds_.emplace_back(
                prefix, endpoints, TransactionFeed::Patience::timeout, [&child] { child.wake(); }));
        }
    }

    // The first batch has the current values of all folders.
    std::optional<ValueBatch> take() {
        for (TransactionFeed& feed : feeds_) {
            if (std::optional<ValueBatch> batch = feed.take()) {
                starting_.erase(&feed);
                // A feed's own index goes back only if the cluster was restored or created again.
                std::uint64_t& last = last_indexes_[&feed];
                index_ = batch->index < last ? batch->index : std::max(index_, batch->index);
                last = std::exchange(batch->index, index_);
                (joined_ ? *joined_ : joined_.emplace()).add(*std::move(batch));
            }
        }
        return starting_.empty() ? std::exchange(joined_, std::nullopt) : std::nullopt;
    }

    std::optional<Asked> failure() {
        for (TransactionFeed& feed : feeds_) {
            if (std::optional<Asked> failure = feed.failure()) {
                return failure;
            }
        }
        return std::nullopt;
    }

 private:
    std::list<TransactionFeed> feeds_;
    std::set<const TransactionFeed*> starting_;  // the feeds that have sent nothing yet
    std::map<const TransactionFeed*, std::uint64_t> last_indexes_;
    std::optional<ValueBatch> joined_;
    std::uint64_t index_ = 0;
};

// Runs the command once for each transaction.
class TransactionExecutor : ScriptExecutor {
 public:
    using ScriptExecutor::ScriptExecutor;

    int run();

 private:
    void run_command();
    // Returns the pause before the next attempt. None: too many values are waiting.
    std::optional<milliseconds> schedule_retry();

    std::optional<ValueBatch> due_;  // between commands: those for which it has failed
    milliseconds pause_{0};
    Endpoints::Clock::time_point retry_at_;
    JoinedFeeds feed_{options_, session_.endpoints, child_};
};

int TransactionExecutor::run() {
    while (goes_on()) {
        const auto left = std::chrono::ceil<milliseconds>(retry_at_ - Endpoints::Clock::now());
        if (std::optional<ValueBatch> batch = feed_.take()) {
            if (session_.json && !print(lines_of_batch(*batch))) {
                return exit_refused;
            }
            (due_ ? *due_ : due_.emplace()).add(*std::move(batch));
            pause_ = milliseconds(0);
            run_command();
        } else if (const std::optional<Asked> failure = feed_.failure()) {
            return fail(session_, *failure, failure->verdict.reason);
        } else if (due_ && left.count() <= 0) {
            run_command();
        } else {
            (void)child_.wait(due_ ? static_cast<int>(left.count()) : -1);
        }
    }
    return child_.has_guard() ? exit_done : exit_refused;
}

void TransactionExecutor::run_command() {
    child_.start({{"CAIRN_INDEX", std::to_string(due_->index)}}, lines_of_batch(*due_));
    const std::optional<int> status = wait_for_command();
    if (!status) {
        return;
    }
    if (*status != 0) {
        const std::string reason = fmt::format(
            "--exec: the command failed for index {} with status {}", due_->index, *status);
        complain(options_.retry ? reason + retry_text(schedule_retry()) : reason);
    }
    if (*status == 0 || !options_.retry) {
        due_.reset();
        ++counted_;
    }
}

std::optional<milliseconds> TransactionExecutor::schedule_retry() {
    if (due_->bytes >= retried_bytes_max) {
        due_.reset();
        return std::nullopt;
    }
    pause_ = next_retry_pause(pause_);
    retry_at_ = Endpoints::Clock::now() + pause_;
    return pause_;
}

}  // namespace

int watch_and_exec(const ExecOptions& options, const Session& session) {
    ChildProcess child({"/bin/sh", "-c", "--", options.script}, ChildProcess::Role::handler);
    const int status = options.per_transaction ? TransactionExecutor(options, session, child).run()
                                               : WatchExecutor(options, session, child).run();
    if (child.stop_signal() != 0) {
        (void)child.stop(options.stop_timeout);
    }
    (void)child.finish();
    if (child.stop_signal() != 0) {
        std::raise(child.stop_signal());  // blocked until `child` is gone
    }
    return status;
}

}  // namespace cairn::client
