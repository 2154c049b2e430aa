#include "server/store/snapshot/snapshot_service.h"

#include <algorithm>
#include <deque>
#include <utility>

#include <spdlog/spdlog.h>

namespace cairn::server {

SnapshotService::SnapshotService(raft::Node& node, raft::Storage& storage, StoreState& state,
                                 const SnapshotDependencies& dependencies,
                                 const SnapshotLimits& limits, std::uint64_t cluster_id,
                                 Install install, const NodePermits& permits)
    : node_(node),
      storage_(storage),
      state_(state),
      context_(dependencies),
      limits_(limits),
      cluster_id_(cluster_id),
      install_(std::move(install)),
      last_index_(
          std::min(node.core().log().first_stored_index() - 1, state.summary().applied_index())),
      trimmer_(node, storage, limits, last_index_),
      checkpointer_(node, storage, state, trimmer_, dependencies, limits),
      permits_(permits.snapshots),
      installs_(permits.installs),
      sender_(
          node, dependencies, limits, permits,
          {trimmer_, log_prefix, last_index_, is_damaged_,
           std::bind_front(&SnapshotService::on_damaged, this), [this] { ++statistics_.sent; }}) {}

void SnapshotService::turn(std::int64_t now_ns, bool may_load, const DiskPlan& disk) {
    disk_ = disk;
    now_ns_ = now_ns;
    may_load_ = may_load;
    if (receiving_ == 0 && !loading_) {
        install_permit_.reset();
    }
    if (unreleased_index_ != 0 && unreleased_index_ <= last_index_) {
        trimmer_.release_until(std::exchange(unreleased_index_, 0), now_ns);
    }
    if (state_.data() != nullptr) {
        review_in_memory();
        const LogNeeds needs = log_needs(disk.is_short || storage_.is_full());
        maybe_begin(needs.snapshot);
        if (disk.is_short) {  // the disk keeps all entries that are in memory
            trimmer_.shrink(last_index_, limits_.short_disk_log_bytes / 4);
        }
        if (needs.checkpoint) {
            checkpointer_.begin(preparation);
        }
    } else if (!taking_) {
        permit_.reset();  // other stores can use it
    }
    if (trimmer_.turn(last_index_, sender_.oldest_index(), now_ns)) {
        context_.request_turn();
    }
}

void SnapshotService::take(Taken done) {
    if (state_.summary().applied_index() == last_index_ && !is_damaged_) {
        done(last_index_, {});  // nothing has changed since
        return;
    }
    if (waiting_.size() >= limits_.askers_max) {
        done(0, "too many requests are waiting for a snapshot");
        return;
    }
    waiting_.push_back({state_.summary().applied_index(), std::move(done)});
    retry_at_ns_ = 0;
    context_.request_turn();
}

std::shared_ptr<MemorySnapshot> SnapshotService::take_in_memory() {
    const raft::Core& core = node_.core();
    const raft::Index applied = state_.summary().applied_index();
    if (taking_ || in_memory_ || state_.data() == nullptr || applied < core.log().base().index) {
        return nullptr;
    }
    permit_.reset();
    return in_memory_ = std::make_shared<MemorySnapshot>(
               state_, meta_of(core.log().position_at(applied), core.configurations().at(applied)));
}

// A slow download must not keep so many old values that the store has to stop for it.
void SnapshotService::review_in_memory() {
    if (in_memory_ &&
        (in_memory_.use_count() == 1 || state_.excess_bytes() > limits_.log_memory_bytes_max / 4)) {
        std::exchange(in_memory_, nullptr)
            ->end("too many values have changed during a backup from memory; use another node");
        state_.data()->end_snapshot();
    }
}

std::uint64_t SnapshotService::event_bytes_max() const {
    // The last event can exceed the limit, with a new and an old value.
    constexpr std::uint64_t last_event_bytes = std::uint64_t{4} << 20U;
    return disk_.past_bytes_max -
           std::min(disk_.past_bytes_max, state_.sizes().versions_bytes + last_event_bytes);
}

std::uint64_t SnapshotService::expected_bytes() const {
    const fsm::StateSizes sizes = state_.sizes();
    return sizes.snapshot_bytes() - sizes.past_bytes() +
           std::min(sizes.past_bytes(), std::max(sizes.versions_bytes, disk_.past_bytes_max));
}

void SnapshotService::release_log_until(raft::Index index) {
    // The entries after a damaged snapshot stay on disk, in case the file is put back, but only
    // until they keep the other stores from recycling the log.
    if (const raft::Core& core = node_.core();
        index != 0 && core.log().last_index() == 0 && core.lacks_lost_entries()) {
        return storage_.reset_log(core.options().group, 1);
    }
    unreleased_index_ = std::max(unreleased_index_, index);
    take_including(index);
}

void SnapshotService::take_including(raft::Index index) {
    wanted_index_ = std::max(wanted_index_, index);
    context_.request_turn();
}

void SnapshotService::free_log_memory() {
    unfreed_index_ = state_.summary().applied_index();
    context_.request_turn();
}

void SnapshotService::close() {
    is_closed_ = true;
    if (taking_) {
        abandon_file();
    }
    permit_.reset();
    install_permit_.reset();
    loading_ = nullptr;
}

void SnapshotService::on_damaged(const std::string& detail) {
    if (!is_closed_ && !std::exchange(is_damaged_, true)) {
        ++statistics_.damaged;
        spdlog::error("{}the newest snapshot is damaged: {}; taking a new one", log_prefix, detail);
        context_.request_turn();
    }
}

// Space is often about to get free: the leader drops old versions, the history gives way, or a
// deleted file still shrinks. A short wait then saves a failure, after which the disk would count
// as full until the retry. A snapshot that stays too large waits only once.
bool SnapshotService::should_await_space() {
    const std::uint64_t margin_bytes = disk_.segment_bytes / 4;
    const std::uint64_t versions_bytes = state_.sizes().versions_bytes;
    const bool has_space = expected_bytes() + margin_bytes <= disk_.free_bytes;
    const bool fits = has_space && versions_bytes - std::min(versions_bytes, margin_bytes) <=
                                       disk_.past_bytes_max;
    const auto note = [this](bool is_so, std::optional<std::int64_t>& since_ns) {
        since_ns = is_so ? std::optional(since_ns.value_or(now_ns_)) : std::nullopt;
        return now_ns_ - since_ns.value_or(now_ns_);
    };
    // A member that is slow or dead must not keep the writers waiting.
    const bool is_held_by_member = !has_space && sender_.keeps_old_file();
    if (note(is_held_by_member, held_by_member_since_ns_) >= limits_.space_wait_ns / 2) {
        sender_.give_up_old_files();
    }
    const std::int64_t waited_ns = note(!fits && !is_held_by_member, too_large_since_ns_);
    return !fits && waited_ns < limits_.space_wait_ns && waiting_.empty() && !is_damaged_ &&
           !has_failed_;
}

void SnapshotService::maybe_begin(bool is_log_long) {
    awaits_space_ = false;
    if (taking_ || in_memory_) {
        return;
    }
    const raft::Index applied = state_.summary().applied_index();
    if (!waiting_.empty() && applied <= last_index_ && !is_damaged_) {
        answer_waiting(last_index_, {});  // the leader sent one meanwhile
    }
    // A node that joins has no configuration yet, which a snapshot includes.
    const bool has_members = !node_.core().configurations().at(applied).voters.empty();
    // Only a success shows that the disk works again.
    const bool due =
        has_members && (!waiting_.empty() || is_damaged_ || has_failed_ || is_log_long ||
                        (wanted_index_ > last_index_ && wanted_index_ <= applied));
    // The log of a restored cluster may begin after the state until its first entry is applied.
    const bool is_possible = applied >= last_index_ + (is_damaged_ || has_failed_ ? 0 : 1) &&
                             applied >= std::max<raft::Index>(node_.core().log().base().index, 1);
    const bool is_wanted = due && is_possible && now_ns_ >= retry_at_ns_;
    awaits_space_ = is_wanted && should_await_space();
    if (!is_wanted || awaits_space_) {
        permit_.reset();
    } else if (permits_.try_acquire(permit_)) {
        context_.procedures.spawn(take_snapshot());
    }
}

// Members differ in how long a log they accept, so that they rarely take snapshots at the same time
// and a quorum stays fast.
double SnapshotService::log_share() const {
    const std::vector<raft::NodeId> members = node_.core().configuration().members();
    const auto rank = std::ranges::lower_bound(members, node_.core().id()) - members.begin();
    return 1 - static_cast<double>(rank) / static_cast<double>(2 * members.size());
}

SnapshotService::LogNeeds SnapshotService::log_needs(bool is_disk_short) const {
    const auto is_reached = [this](double fill) { return 2 * fill >= 1 && fill >= log_share(); };
    const std::uint64_t entries = state_.summary().applied_index() - last_index_;
    const std::uint64_t entries_due =
        std::max<std::uint64_t>(limits_.entries_between, state_.sizes().usage.values);
    const bool needs_memory =
        unfreed_index_ > freeable_index() || is_reached(trimmer_.fill(last_index_));
    const bool has_checkpoint = freeable_index() > last_index_ && trimmer_.continues(last_index_);
    // With much memory, the log alone could take the space that its snapshot needs.
    const bool crowds_disk = is_disk_short &&
                             checkpointer_.replay_bytes() > limits_.short_disk_log_bytes &&
                             is_reached(2 * checkpointer_.fill());
    const bool needs_disk = crowds_disk || ((needs_memory || has_checkpoint) &&
                                            (is_disk_short || is_reached(checkpointer_.fill())));
    const bool checkpoint =
        needs_memory && !is_disk_short && !has_failed_ && checkpointer_.is_possible(last_index_);
    return {.snapshot = needs_disk || (needs_memory && !checkpoint) ||
                        is_reached(static_cast<double>(entries) / static_cast<double>(entries_due)),
            .checkpoint = checkpoint};
}

raft::SnapshotMeta SnapshotService::meta_of(const raft::LogPosition& last_included,
                                            const raft::Configuration& configuration) const {
    raft::SnapshotMeta meta;
    meta.cluster_id = cluster_id_;
    meta.group = node_.core().options().group;
    meta.last_included_index = last_included.index;
    meta.last_included_term = last_included.term;
    meta.last_included_stamp_ns = last_included.stamp_ns;
    meta.configuration = configuration;
    return meta;
}

Procedure<> SnapshotService::take_snapshot() {
    const std::int64_t began_ns = now_ns_;
    const raft::LogPosition position =
        node_.core().log().position_at(state_.summary().applied_index());
    const auto taking = taking_ = std::make_shared<Taking>();
    taking->meta = meta_of(position, node_.core().configurations().at(position.index));
    taking->replay_bytes = checkpointer_.replay_bytes();
    taking->expected_bytes = expected_bytes();
    preparation.begin();
    state_.data()->begin_snapshot(event_bytes_max());
    older_peak_bytes_ = peak_data_bytes();
    recent_peak_bytes_ = state_.sizes().usage.bytes;
    co_await queue_write(
        [taking, files = context_.files, is_short = disk_.is_short](raft::SnapshotWriter& file) {
            if (is_short) {
                files->delete_older();
            }
            return file.create(taking->meta);
        });
    co_await write_slices();
    co_await context_.procedures.until(
        [&] { return !taking->goes_on() || !preparation.is_running(); });
    if (taking->goes_on()) {
        co_await queue_write(
            [files = context_.files, is_short = disk_.is_short](raft::SnapshotWriter& file) {
                const raft::IoResult<void> committed = file.commit();
                if (committed && is_short) {
                    files->delete_older();
                }
                return committed;
            });
        co_await context_.procedures.until([&] { return taking->jobs == 0; });
    }
    taking_ = nullptr;
    permit_.reset();
    if (taking->is_overtaken) {
        abandon_file();
    } else {
        finish_taking(*taking, began_ns);
    }
}

// A turn writes at most a few slices, so that it doesn't take long.
Procedure<> SnapshotService::write_slices() {
    // Busy clients make turns rare. With one slice in each, the log would fill up before the end.
    constexpr std::int64_t ns_per_slice = 5'000'000;
    constexpr std::int64_t slices_max = 8;
    Taking& taking = *taking_;
    std::int64_t slices_left = 1;
    std::deque<std::shared_ptr<std::string>> queued;  // their jobs end in this order
    for (bool has_more = true; has_more;) {
        if (--slices_left <= 0) {
            const std::int64_t last_turn_ns = now_ns_;
            co_await context_.procedures.next_turn();
            slices_left = std::min((now_ns_ - last_turn_ns) / ns_per_slice, slices_max);
        }
        co_await context_.procedures.until([&] {
            return taking.is_overtaken || (state_.data() != nullptr &&
                                           taking.unwritten_bytes <= limits_.unwritten_bytes_max);
        });
        if (taking.is_overtaken) {
            co_return;  // its state is gone
        }
        auto slice = std::make_shared<std::string>();
        // A slice that has been written is reused: fresh pages would cost more than the copy.
        if (std::cmp_greater(queued.size(), taking.jobs)) {
            slice->swap(*queued.front());
            slice->clear();
            queued.pop_front();
        }
        slice->reserve(limits_.slice_bytes + 4096);  // it may become a little longer
        has_more = taking.goes_on() && state_.data()->read_snapshot(limits_.slice_bytes, *slice);
        if (!has_more) {
            state_.data()->end_snapshot();
        }
        if (!slice->empty()) {
            queued.push_back(slice);
            co_await queue_write(
                [slice](raft::SnapshotWriter& file) { return file.append(*slice); }, slice->size());
        }
    }
}

Procedure<> SnapshotService::queue_write(WriteStep step, std::size_t bytes) {
    const std::shared_ptr<Taking> taking = taking_;
    const auto error = std::make_shared<std::string>();
    const auto work = [taking, error, step = std::move(step), files = context_.files] {
        if (taking->job_error.empty()) {
            const raft::IoResult<void> written = step(files->writer());
            taking->job_error = written ? "" : written.error().message();
        }
        *error = taking->job_error;
    };
    const auto done = [this, taking, error, bytes] {
        taking->error = *error;
        taking->unwritten_bytes -= bytes;
        --taking->jobs;
        ++written_slices_;
        context_.request_turn();
    };
    taking->bytes += bytes;
    taking->unwritten_bytes += bytes;
    ++taking->jobs;
    co_await context_.procedures.until([&] { return context_.runner.run(work, done); });
}

void SnapshotService::finish_taking(const Taking& taking, std::int64_t began_ns) {
    const std::string& error = taking.error;
    if (error.empty()) {
        note_written(taking.meta.last_included_index);
        checkpointer_.on_snapshot(taking.replay_bytes);
        older_peak_bytes_ = 0;
        ++statistics_.taken;
        statistics_.last_bytes = taking.bytes;
        statistics_.last_duration_ns = now_ns_ - began_ns;
        spdlog::info("{}took a snapshot at index {}", log_prefix, last_index_);
        trimmer_.plan(last_index_);
    } else {
        ++statistics_.failed;
        has_failed_ = true;
        spdlog::error("{}can't take a snapshot: {}; retrying in {} s", log_prefix, error,
                      limits_.retry_ns / 1'000'000'000);
        retry_at_ns_ = now_ns_ + limits_.retry_ns;
        abandon_file();
    }
    answer_waiting(error.empty() ? last_index_ : 0, error);
}

void SnapshotService::note_written(raft::Index index) {
    last_index_ = std::max(last_index_, index);
    has_failed_ = false;
    incoming_bytes_ = 0;
    retry_at_ns_ = 0;  // only a store whose snapshots fail is woken for a retry
    receiving_fails_until_ns_ = 0;
    if (std::exchange(is_damaged_, false)) {
        spdlog::warn("{}replaced the damaged snapshot", log_prefix);
        // If the queue is full, the next snapshot deletes it.
        context_.runner.run([files = context_.files] { files->delete_older(); }, [] {});
    }
}

void SnapshotService::abandon_file() {
    // If the queue is full, the next snapshot does this when it begins.
    context_.runner.run([files = context_.files] { files->writer().abandon(); }, [] {});
}

void SnapshotService::answer_waiting(raft::Index index, const std::string& error) {
    for (Waiting& waiting : std::exchange(waiting_, {})) {
        if (error.empty() && index < waiting.index) {  // the snapshot began before the request
            waiting_.push_back(std::move(waiting));
            context_.request_turn();
        } else {
            waiting.done(index, error);
        }
    }
}

void SnapshotService::on_chunk(const raft::InstallSnapshot& chunk) {
    if (receiving_ >= limits_.received_chunks_max) {
        return;  // more than a sender's window; it is sent again
    }
    if (chunk.offset + chunk.data.view().size() >= chunk.content_bytes &&
        !installs_.try_acquire(install_permit_)) {
        return install_permit_.reset();  // the leader sends the chunk again
    }
    incoming_bytes_ = chunk.content_bytes;
    context_.procedures.spawn(receive(chunk));
}

// On the snapshot thread.
void SnapshotService::write_chunk(raft::SnapshotStore& store, const raft::SnapshotMeta& meta,
                                  const raft::InstallSnapshot& chunk, Received& received) {
    raft::SnapshotReceiver& receiver = store.receiver();
    const auto wanted = receiver.begin(meta, {chunk.content_bytes, chunk.content_crc});
    if (!wanted) {
        received.error = wanted.error().message();
        return;
    }
    const auto next = receiver.accept(chunk.offset, chunk.data.view());
    if (!next) {
        received.error = next.error().message();
        return;
    }
    received.next_offset = *next;
    if (!receiver.is_complete()) {
        return;
    }
    raft::IoResult<void> finished = receiver.finish();
    finished = finished ? store.delete_damaged() : finished;
    if (!finished) {
        received.error = finished.error().message();
        received.next_offset = 0;  // nothing of it is left
        return;
    }
    received.next_offset = 0;
    raft::SnapshotFailure failure;
    received.reader = store.open_latest(failure);
    received.error = failure.detail;
}

Procedure<> SnapshotService::receive(raft::InstallSnapshot chunk) {
    const auto received = std::make_shared<Received>();
    const auto write = [files = context_.files,
                        meta = meta_of(chunk.last_included, chunk.configuration), chunk,
                        received] { write_chunk(*files, meta, chunk, *received); };
    ++receiving_;
    co_await context_.procedures.offload(context_.runner, write);
    --receiving_;
    if (!received->error.empty()) {
        spdlog::error("{}can't install the leader's snapshot at index {}: {}", log_prefix,
                      chunk.last_included.index, received->error);
        ++statistics_.failed;
        receiving_fails_until_ns_ = now_ns_ + limits_.retry_ns;
    }
    if (!received->reader) {
        co_return node_.snapshot_received(chunk.last_included.index, received->next_offset);
    }
    // The file is on disk, even if this node caught up without it.
    note_written(chunk.last_included.index);
    if (replace_log(chunk)) {
        co_await load(std::move(received->reader));
    }
}

bool SnapshotService::replace_log(const raft::InstallSnapshot& chunk) {
    bool log_replaced = false;
    if (!node_.installed(chunk.last_included, chunk.configuration, log_replaced)) {
        return false;
    }
    const raft::GroupId group = node_.core().options().group;
    // Release entries before reset_log(): an append may wait for room on the disk, and only this
    // can make room.
    storage_.release(group, chunk.last_included.index + 1);
    if (log_replaced) {
        storage_.reset_log(group, chunk.last_included.index + 1);
    }
    return true;
}

Procedure<> SnapshotService::load(std::unique_ptr<raft::SnapshotReader> reader) {
    if (taking_) {
        taking_->is_overtaken = true;
        answer_waiting(last_index_, {});
    }
    if (in_memory_) {
        std::exchange(in_memory_, nullptr)->end("the leader's snapshot has replaced the data");
    }
    checkpointer_.on_snapshot(checkpointer_.replay_bytes());
    node_.set_may_campaign(false);
    const auto loading = loading_ = std::make_shared<Loading>(std::move(reader), state_.discard());
    const auto step = [loading, release_free_memory = context_.release_free_memory] {
        if (!loading->loader) {
            loading->state.reset();
            release_free_memory();
            loading->loader = std::make_unique<StateLoader>(*loading->reader);
        }
        if (!loading->loader->step()) {
            if (Expected<fsm::StateMachine> state = loading->loader->finish()) {
                loading->state = std::move(*state);
            } else {
                loading->failure.text = state.error().text;
            }
            loading->loader.reset();
            loading->reader.reset();
        }
    };
    may_load_ = false;  // a job may have asked for the old state since this turn began
    co_await context_.procedures.until([this] { return may_load_; });
    while (loading->reader && loading == loading_) {
        co_await context_.procedures.offload(context_.runner, step);
    }
    if (loading != loading_) {
        co_return;  // a newer snapshot was so small that it arrived meanwhile
    }
    loading_ = nullptr;
    if (loading->state) {
        older_peak_bytes_ = 0;
        recent_peak_bytes_ = loading->state->values().usage().bytes;
        ++statistics_.installed;
        spdlog::info("{}installed the leader's snapshot at index {}", log_prefix,
                     loading->state->applied_index());
    }
    install_(std::move(loading->state), loading->failure.text);
}

}  // namespace cairn::server
