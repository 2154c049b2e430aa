#include "server/backup/checkpoint_writer.h"

#include <algorithm>
#include <chrono>
#include <ranges>
#include <string>
#include <utility>

#include "raft/core/invariant.h"
#include "server/backup/upload_plan.h"

namespace cairn::server {

void CheckpointWriter::load(const BackupListing& listing) {
    for (const std::uint64_t number : list_checkpoints(state_.files(), options_.directory)) {
        state_.checkpoint_number = std::max(state_.checkpoint_number, number);
    }
    marks_ = listing.checkpoint();
    transitions_ = listing.transitions();
    number_ = listing.complete_checkpoint();
    has_own_ = false;
}

void CheckpointWriter::add_transition(const BackupPeriod& period) {
    if (period.last_ns - period.first_ns <= unrecorded_transition_ns_max) {
        return;
    }
    if (!transitions_.empty() && transitions_.back().first_ns == period.first_ns) {
        transitions_.back().last_ns = std::max(transitions_.back().last_ns, period.last_ns);
        return;
    }
    const std::vector<std::uint64_t> since = list_since_times(state_.files(), options_.directory);
    std::erase_if(transitions_, [&since](const BackupPeriod& each) {
        return !since.empty() && std::cmp_less(each.last_ns, since.back());
    });
    if (transitions_.size() >= transitions_max) {
        transitions_.erase(transitions_.begin());
    }
    transitions_.push_back(period);
}

bool CheckpointWriter::write(Checkpoint marks, bool is_running, bool is_urgent) {
    // Readers reject a checkpoint without the default store, but it would let older ones expire.
    RAFT_ASSERT(marks.contains(saved_default_store));
    const bool is_idle = std::ranges::equal(marks, marks_, [](const auto& a, const auto& b) {
        return a.first == b.first && a.second.generation == b.second.generation &&
               a.second.index == b.second.index && a.second.completeness == b.second.completeness;
    });
    const BackupTime now = state_.now();
    const auto pause =
        std::min<BackupTime::duration>(written_at_ - changed_at_, std::chrono::minutes(1));
    if (std::exchange(has_own_, true) && is_running == is_running_ &&
        (marks == marks_ || (is_idle && !is_urgent && now < written_at_ + pause))) {
        return false;
    }
    changed_at_ = is_idle ? changed_at_ : now;
    written_at_ = now;
    marks_ = std::move(marks);
    is_running_ = is_running;
    publish(state_.next_number(state_.checkpoint_number));
    return true;
}

void CheckpointWriter::record_failed_stop(std::int64_t utc_ns) {
    // A new checkpoint would hide a later one that is damaged or lacks files, and it would claim a
    // completeness that an earlier release didn't record.
    if (!is_newest() || marks_.at(saved_default_store).completeness == Completeness::unrecorded) {
        return;
    }
    bool has_changed = false;
    for (StoreMark& mark : marks_ | std::views::values) {
        if (mark.stopped_ns == 0) {
            mark.stopped_ns = utc_ns;
            has_changed = true;
        }
    }
    if (has_changed) {
        is_running_ = false;
        // The number doesn't follow the clock, so that it overtakes no other backup's checkpoint.
        publish(number_ + 1);
    }
}

void CheckpointWriter::publish(std::uint64_t number) {
    number_ = state_.checkpoint_number = number;
    const std::string path = checkpoint_path(options_.directory, number);
    state_.record(state_.disk.create_folder(folder_of_path(path)));
    state_.record(
        state_.disk.publish(path, encode_checkpoint({marks_, transitions_, is_running_})));
    ++state_.written_files;
}

}  // namespace cairn::server
