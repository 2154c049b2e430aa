#include "server/store/snapshot/snapshot_service.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/snapshot.h"

namespace cairn::server {

SnapshotService::SnapshotService(raft::Node& node, raft::Storage& storage, StoreState& state,
                                 SnapshotRunner& runner, const SnapshotLimits& limits,
                                 std::uint64_t cluster_id, Install install,
                                 std::function<void()> request_turn, const NodePermits& permits)
    : node_(node),
      storage_(storage),
      state_(state),
      runner_(runner),
      limits_(limits),
      cluster_id_(cluster_id),
      install_(std::move(install)),
      request_turn_(std::move(request_turn)),
      last_index_(std::min(node.core().log().base().index, state.summary().applied_index())),
      trimmer_(node, storage, limits, last_index_),
      permits_(permits.snapshots),
      installs_(permits.installs),
      sender_(node, runner, limits, permits,
              {trimmer_, log_prefix, last_index_, is_damaged_,
               std::bind_front(&SnapshotService::on_damaged, this), [this] { ++statistics_.sent; },
               request_turn_}) {}

void SnapshotService::turn(std::int64_t now_ns, bool may_load) {
    const std::int64_t since_last_turn_ns = now_ns - std::exchange(now_ns_, now_ns);
    if (receiving_ == 0 && !loading_) {
        install_permit_.reset();
    }
    if (may_load) {
        start_loading();
    }
    if (unreleased_index_ != 0 && unreleased_index_ <= last_index_) {
        trimmer_.release_until(std::exchange(unreleased_index_, 0), now_ns);
    }
    if (fsm::StateMachine* const data = state_.data()) {
        maybe_begin(*data);
        write_slices(*data, since_last_turn_ns);
    } else if (!taking_) {
        permit_.reset();  // other stores can use it
    }
    sender_.turn(now_ns);
    if (trimmer_.turn(last_index_, sender_.oldest_index(), now_ns)) {
        request_turn_();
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
    waiting_.push_back(std::move(done));
    retry_at_ns_ = 0;
    request_turn_();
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
    request_turn_();
}

void SnapshotService::close() {
    is_closed_ = true;
    if (taking_) {
        end_taking();
        abandon_file();
    }
    permit_.reset();
    install_permit_.reset();
    sender_.close();
    loading_ = nullptr;
}

void SnapshotService::on_damaged(const std::string& detail) {
    if (!is_closed_ && !std::exchange(is_damaged_, true)) {
        ++statistics_.damaged;
        spdlog::error("{}the newest snapshot is damaged: {}; taking a new one", log_prefix, detail);
        request_turn_();
    }
}

void SnapshotService::maybe_begin(fsm::StateMachine& data) {
    if (taking_) {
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
        has_members && (!waiting_.empty() || is_damaged_ || has_failed_ || is_log_long() ||
                        (wanted_index_ > last_index_ && wanted_index_ <= applied));
    // The log of a restored cluster may begin after the state until its first entry is applied.
    const bool is_possible = applied >= last_index_ + (is_damaged_ || has_failed_ ? 0 : 1) &&
                             applied >= std::max<raft::Index>(node_.core().log().base().index, 1);
    if (!due || !is_possible || now_ns_ < retry_at_ns_) {
        permit_.reset();
    } else if (permits_.try_acquire(permit_)) {
        begin(data);
    }
}

// Members differ in how long a log they accept, so that they rarely take snapshots at the same time
// and a quorum stays fast.
bool SnapshotService::is_log_long() const {
    const std::uint64_t entries = state_.summary().applied_index() - last_index_;
    const std::uint64_t entries_due =
        std::max<std::uint64_t>(limits_.entries_between, state_.sizes().usage.values);
    const double fill = trimmer_.fill(last_index_);
    if (2 * entries < entries_due && 2 * fill < 1) {
        return false;
    }
    const std::vector<raft::NodeId> members = node_.core().configuration().members();
    const auto rank = std::ranges::lower_bound(members, node_.core().id()) - members.begin();
    const double share = 1 - static_cast<double>(rank) / static_cast<double>(2 * members.size());
    return static_cast<double>(entries) >= share * static_cast<double>(entries_due) || fill > share;
}

void SnapshotService::begin(fsm::StateMachine& data) {
    const raft::LogPosition position =
        node_.core().log().position_at(state_.summary().applied_index());
    auto taking = std::make_shared<Taking>();
    taking->began_ns = now_ns_;
    taking->meta = meta_of(position, node_.core().configurations().at(position.index));
    taking_ = taking;
    const bool started = run_taking(
        [taking](raft::SnapshotStore& store) {
            return store.writer().create(taking->meta).error();
        },
        [] {});
    if (!started) {
        taking_ = nullptr;  // the next turn tries again
        return;
    }
    preparation.begin();
    data.begin_snapshot();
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

bool SnapshotService::run_taking(
    std::function<boost::system::error_code(raft::SnapshotStore&)> work,
    std::function<void()> done) {
    const std::shared_ptr<Taking> taking = taking_;
    const auto outcome = std::make_shared<std::string>();
    return runner_.run(
        [taking, outcome, work = std::move(work)](raft::SnapshotStore& store) {
            if (taking->job_error.empty()) {
                if (const boost::system::error_code error = work(store)) {
                    taking->job_error = error.message();
                }
            }
            *outcome = taking->job_error;
        },
        [taking, outcome, done = std::move(done)] {
            taking->error = *outcome;
            done();
        });
}

// A turn writes at most a few slices, so that it doesn't take long.
void SnapshotService::write_slices(fsm::StateMachine& data, std::int64_t since_last_turn_ns) {
    if (!taking_) {
        return;
    }
    if (!taking_->error.empty()) {
        finish_taking(taking_->error);
        return;
    }
    if (taking_->read_all) {
        return commit();
    }
    // Busy clients make turns rare. With one slice in each, the log would fill up before the end.
    constexpr std::int64_t ns_per_slice = 5'000'000;
    constexpr std::int64_t slices_max = 8;
    std::int64_t slices = std::min(since_last_turn_ns / ns_per_slice, slices_max);
    while (write_slice(data) && --slices > 0) {
    }
}

bool SnapshotService::write_slice(fsm::StateMachine& data) {
    if (taking_->unwritten_bytes > limits_.unwritten_bytes_max) {
        return false;  // a job that ends requests another turn
    }
    auto slice = std::make_shared<std::string>();
    slice->reserve(limits_.slice_bytes + 4096);  // it may become a little longer
    const bool more = data.read_snapshot(limits_.slice_bytes, *slice);
    const std::size_t bytes = slice->size();
    if (bytes == 0 && more) {
        request_turn_();  // there was much to skip, and nothing to write
        return true;
    }
    const std::shared_ptr<Taking> taking = taking_;
    taking->unwritten_bytes += bytes;
    taking->bytes += bytes;
    const bool queued = run_taking(
        [slice](raft::SnapshotStore& store) { return store.writer().append(*slice).error(); },
        [this, taking, bytes] {
            taking->unwritten_bytes -= bytes;
            ++written_slices_;
            request_turn_();
        });
    if (!queued) {
        finish_taking("too many disk operations are waiting");
    } else if (more) {
        request_turn_();
    } else {
        taking->read_all = true;
        data.end_snapshot();
        commit();
    }
    return queued && more;
}

void SnapshotService::commit() {
    const std::shared_ptr<Taking> taking = taking_;
    if (taking->is_committing || preparation.is_running()) {
        return;
    }
    taking->is_committing =
        run_taking([](raft::SnapshotStore& store) { return store.writer().commit().error(); },
                   [this, taking] {
                       if (!taking->abandoned) {
                           finish_taking(taking->error);
                       }
                   });
}

void SnapshotService::finish_taking(const std::string& error) {
    const std::shared_ptr<Taking> taking = end_taking();
    if (error.empty()) {
        note_written(taking->meta.last_included_index);
        ++statistics_.taken;
        statistics_.last_bytes = taking->bytes;
        statistics_.last_duration_ns = now_ns_ - taking->began_ns;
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
    request_turn_();
}

void SnapshotService::note_written(raft::Index index) {
    last_index_ = std::max(last_index_, index);
    has_failed_ = false;
    receiving_fails_until_ns_ = 0;
    if (std::exchange(is_damaged_, false)) {
        spdlog::warn("{}replaced the damaged snapshot", log_prefix);
        // If the queue is full, the next snapshot deletes it.
        runner_.run([](raft::SnapshotStore& store) { store.delete_older(); }, [] {});
    }
}

std::shared_ptr<SnapshotService::Taking> SnapshotService::end_taking() {
    std::shared_ptr<Taking> taking = std::exchange(taking_, nullptr);
    taking->abandoned = true;
    permit_.reset();
    // Another thread frees a deleted store, with the values that the snapshot has kept.
    if (fsm::StateMachine* const data = state_.data(); data != nullptr && !is_closed_) {
        data->end_snapshot();
    }
    return taking;
}

void SnapshotService::abandon_file() {
    // If the queue is full, the next snapshot does this when it begins.
    runner_.run([](raft::SnapshotStore& store) { store.writer().abandon(); }, [] {});
}

void SnapshotService::answer_waiting(raft::Index index, const std::string& error) {
    const std::vector<Taken> answered = std::exchange(waiting_, {});
    for (const Taken& done : answered) {
        done(index, error);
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
    const auto received = std::make_shared<Received>();
    const bool queued =
        runner_.run([meta = meta_of(chunk.last_included, chunk.configuration), chunk, received](
                        raft::SnapshotStore& store) { receive(store, meta, chunk, *received); },
                    [this, chunk, received] {
                        --receiving_;
                        if (!is_closed_) {
                            on_received(chunk, *received);
                        }
                    });
    receiving_ += queued ? 1 : 0;
}

// On the snapshot thread.
void SnapshotService::receive(raft::SnapshotStore& store, const raft::SnapshotMeta& meta,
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

void SnapshotService::on_received(const raft::InstallSnapshot& chunk, Received& received) {
    if (!received.error.empty()) {
        spdlog::error("{}can't install the leader's snapshot at index {}: {}", log_prefix,
                      chunk.last_included.index, received.error);
        ++statistics_.failed;
        receiving_fails_until_ns_ = now_ns_ + limits_.retry_ns;
    }
    if (!received.reader) {
        node_.snapshot_received(chunk.last_included.index, received.next_offset);
        request_turn_();
        return;
    }
    bool log_replaced = false;
    // The file is on disk, even if this node caught up without it.
    note_written(chunk.last_included.index);
    if (!node_.installed(chunk.last_included, chunk.configuration, log_replaced)) {
        return;
    }
    if (taking_) {
        end_taking();  // the installed snapshot is newer
        abandon_file();
        answer_waiting(last_index_, {});
    }
    const raft::GroupId group = node_.core().options().group;
    // Release entries before reset_log(): an append may wait for room on the disk, and only this
    // can make room.
    storage_.release(group, chunk.last_included.index + 1);
    if (log_replaced) {
        storage_.reset_log(group, chunk.last_included.index + 1);
    }
    node_.set_may_campaign(false);
    loading_ = std::make_shared<Loading>(std::move(received.reader), state_.discard());
    is_loading_queued_ = false;
    request_turn_();
}

// If the queue is full, the next turn tries again.
void SnapshotService::start_loading() {
    if (!loading_ || is_loading_queued_) {
        return;
    }
    is_loading_queued_ = runner_.run(
        [loading = loading_, &runner = runner_](raft::SnapshotStore&) {
            if (!loading->loader) {
                loading->state.reset();
                runner.release_free_memory();
                loading->loader = std::make_unique<StateLoader>(*loading->reader);
            }
            if (!loading->loader->step()) {
                loading->state = loading->loader->finish(loading->failure);
                loading->loader.reset();
                loading->reader.reset();
            }
        },
        [this, loading = loading_] {
            if (loading != loading_) {
                return;  // a newer one was so small that it arrived meanwhile
            }
            if (loading->loader) {
                is_loading_queued_ = false;
                return start_loading();
            }
            loading_ = nullptr;
            if (loading->state) {
                ++statistics_.installed;
                spdlog::info("{}installed the leader's snapshot at index {}", log_prefix,
                             loading->state->applied_index());
            }
            install_(std::move(loading->state), loading->failure.text);
            request_turn_();
        });
}

}  // namespace cairn::server
