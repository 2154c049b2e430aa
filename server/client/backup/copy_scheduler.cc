#include "server/client/backup/copy_scheduler.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/printable.h"
#include "server/client/terminal/output.h"

namespace cairn::client {

// The command of --after may take as long as the directory keeps its files for it.
CopyScheduler::CopyScheduler(const FollowOptions& options, FollowerState& state)
    : options_(options),
      state_(state),
      slow_time_(
          std::clamp<std::int64_t>(options.after_interval_ns / server::ns_per_s * 4, 10, 120)),
      after_time_limit_(std::clamp<std::int64_t>(
          options.keep_ns.value_or(INT64_MAX) / server::ns_per_s, slow_time_.count(), 3600)) {
    if (!options.copy_to.empty()) {
        offsite_.emplace(options, slow_time_);
    }
}

// A very slow upload of --copy-to must not fill the disk. It is repeated if it loses a file.
bool CopyScheduler::allows_deletion() const {
    return !running_.valid() || (offsite_ && started_at_ < Clock::now() - 2 * slow_time_);
}

bool CopyScheduler::is_due() const {
    return !running_.valid() && (!is_current() || state_.remover.has_retired()) &&
           Clock::now() >= state_.first_upload_at &&
           started_at_ <= Clock::now() - std::chrono::nanoseconds(options_.after_interval_ns);
}

void CopyScheduler::start(std::uint64_t checkpoint_number, SavedTimes times) {
    copying_ = {state_.written_files, std::move(times)};
    started_at_ = Clock::now();
    is_slow_ = false;
    stop_ = {};
    if (offsite_) {
        offsite_->add_retired(state_.remover.take_retired());
    }
    running_ = std::async(std::launch::async, [this, checkpoint_number, stop = stop_.get_token()] {
        return offsite_ ? offsite_->upload(checkpoint_number, stop) : run_after_command(stop);
    });
}

CopyResult CopyScheduler::run_after_command(const std::stop_token& stop) {
    const server::ExternalCommand::Result result =
        server::ExternalCommand{{"/bin/sh", "-c", options_.after}, after_time_limit_}.run(stop);
    if (result.is_timed_out) {  // it may just be slow
        after_time_limit_ =
            std::min<std::chrono::seconds>(2 * after_time_limit_, std::chrono::days(1));
    }
    return {result.failure.empty() ? "" : "the command " + result.failure};
}

bool CopyScheduler::poll() {
    if (!running_.valid()) {
        return false;
    }
    if (running_.wait_for(Clock::duration()) != std::future_status::ready) {
        if (started_at_ < Clock::now() - slow_time_ && !std::exchange(is_slow_, true)) {
            complain(fmt::format("warning: {}: the upload is still running after {}s", flag(),
                                 slow_time_.count()));
        }
        return false;
    }
    if (!report(running_.get())) {
        copied_.written_files.reset();
        return false;
    }
    if (std::exchange(is_failing_, false)) {
        complain(fmt::format("{}: the upload has succeeded", flag()));
    }
    copied_ = copying_;
    return true;
}

bool CopyScheduler::report(const CopyResult& result) {
    state_.needs_fetch = state_.needs_fetch || result.needs_fetch;
    if (result.is_final) {
        state_.fail_unless_empty(fmt::format("{}: {}", flag(), result.error));
    } else if (!result.error.empty()) {
        is_failing_ = true;
        complain(fmt::format("warning: {}: {}; the copy is not up to date", flag(),
                             server::printable(result.error)));
    }
    return result.error.empty();
}

void CopyScheduler::finish(Clock::time_point deadline, const std::stop_token& stop) {
    if (running_.valid()) {
        const std::stop_callback on_stop(stop, [this] { stop_.request_stop(); });
        running_.wait_until(deadline);
        stop_.request_stop();
        running_.wait();
        poll();
    }
}

bool CopyScheduler::fetch(std::stop_token stop) {
    if (!offsite_) {
        return true;
    }
    finish(Clock::now() + std::chrono::seconds(2));
    offsite_->add_retired(state_.remover.take_retired());
    return report(offsite_->fetch(std::move(stop)));
}

}  // namespace cairn::client
