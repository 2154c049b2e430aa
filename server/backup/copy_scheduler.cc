#include "server/backup/copy_scheduler.h"

#include <algorithm>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/printable.h"

namespace cairn::server {

std::chrono::seconds slow_copy_time(const FollowOptions& options) {
    return std::chrono::seconds(
        std::clamp<std::int64_t>(options.after_interval_ns / ns_per_s * 4, 10, 120));
}

CopyScheduler::CopyScheduler(const FollowOptions& options, FollowerState& state)
    : options_(options), state_(state), slow_time_(slow_copy_time(options)) {
    if (!options.copy_to.empty()) {
        offsite_.emplace(options, state);
    }
}

CopyScheduler::~CopyScheduler() {
    if (is_running_) {
        state_.runner.finish({}, {});
    }
}

// A very slow upload of --copy-to must not fill the disk. The upload is repeated if a file is
// deleted meanwhile.
bool CopyScheduler::allows_deletion() const {
    return !is_running_ || (offsite_ && started_at_ < state_.now() - 2 * slow_time_);
}

bool CopyScheduler::is_due() const {
    return !is_running_ && (!is_current() || state_.remover.has_retired()) &&
           state_.now() >= state_.first_upload_at &&
           started_at_ <= state_.now() - std::chrono::nanoseconds(options_.after_interval_ns);
}

void CopyScheduler::start(std::uint64_t checkpoint_number, SavedTimes times) {
    copying_ = {state_.written_files, std::move(times)};
    started_at_ = state_.now();
    is_slow_ = false;
    is_running_ = true;
    if (offsite_) {
        offsite_->add_retired(state_.remover.take_retired());
    }
    state_.runner.start([this, checkpoint_number](const std::stop_token& stop) {
        return offsite_ ? offsite_->upload(checkpoint_number, stop) : state_.after_command(stop);
    });
}

bool CopyScheduler::poll() {
    if (!is_running_) {
        return false;
    }
    const std::optional<CopyResult> result = state_.runner.poll();
    if (!result) {
        if (started_at_ < state_.now() - slow_time_ && !std::exchange(is_slow_, true)) {
            state_.log.write(fmt::format("warning: {}: the upload is still running after {}s",
                                         flag(), slow_time_.count()));
        }
        return false;
    }
    is_running_ = false;
    if (!report(*result)) {
        copied_.written_files.reset();
        return false;
    }
    if (std::exchange(is_failing_, false)) {
        state_.log.write(fmt::format("{}: the upload has succeeded", flag()));
    }
    copied_ = copying_;
    return true;
}

bool CopyScheduler::report(const CopyResult& result) {
    if (result) {
        state_.needs_fetch = state_.needs_fetch || result->needs_fetch;
        return true;
    }
    const Error error = result.error();
    state_.needs_fetch = state_.needs_fetch || error.kind == Error::Kind::damaged;
    if (error.kind == Error::Kind::refused) {
        state_.record(Error::refused(fmt::format("{}: {}", flag(), error.text)));
    } else {
        is_failing_ = true;
        state_.log.write(fmt::format("warning: {}: {}; the copy is not up to date", flag(),
                                     printable(error.text)));
    }
    return false;
}

void CopyScheduler::finish(BackupTime deadline, const std::stop_token& stop) {
    if (is_running_) {
        state_.runner.finish(deadline - state_.now(), stop);
        poll();
    }
}

bool CopyScheduler::fetch(std::stop_token stop) {
    if (!offsite_) {
        return true;
    }
    finish(state_.now() + std::chrono::seconds(2));
    offsite_->add_retired(state_.remover.take_retired());
    return report(offsite_->fetch(std::move(stop)));
}

}  // namespace cairn::server
