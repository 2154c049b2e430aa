#include "server/node/snapshot_service.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

#include "fsm/snapshot.h"

namespace cairn::server {

std::string error_text(const raft::IoResult<void>& read, const raft::SnapshotReader& reader) {
    return read                      ? std::string()
           : reader.damage().empty() ? read.error().message()
                                     : reader.damage();
}

SnapshotService::SnapshotService(raft::Node& node, raft::Storage& storage,
                                 fsm::StateMachine& state_machine, SnapshotRunner& runner,
                                 const SnapshotLimits& limits, std::uint64_t cluster_id,
                                 Install install, std::function<void()> request_turn)
    : node_(node),
      storage_(storage),
      state_machine_(state_machine),
      runner_(runner),
      limits_(limits),
      cluster_id_(cluster_id),
      install_(std::move(install)),
      request_turn_(std::move(request_turn)),
      last_index_(std::min(node.core().log().base().index, state_machine.applied_index())),
      forgotten_index_(state_machine.forgotten_index()),
      trimmer_(node, storage, limits, last_index_) {}

void SnapshotService::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    start_loading();
    maybe_begin();
    write_slices();
    tend_sending();
    if (trimmer_.turn(last_index_, oldest_sent_index(), now_ns)) {
        request_turn_();
    }
}

void SnapshotService::take(Taken done) {
    if (state_machine_.applied_index() == last_index_ && !is_damaged_) {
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

void SnapshotService::on_damaged(const std::string& detail) {
    if (!std::exchange(is_damaged_, true)) {
        ++statistics_.damaged;
        spdlog::error("the newest snapshot is damaged: {}; taking a new one", detail);
        request_turn_();
    }
}

void SnapshotService::maybe_begin() {
    const raft::Index applied = state_machine_.applied_index();
    if (!taking_ && !waiting_.empty() && applied <= last_index_ && !is_damaged_) {
        answer_waiting(last_index_, {});  // the leader sent one meanwhile
    }
    // A node that joins has no configuration yet, which a snapshot includes.
    const bool has_members = !node_.core().configurations().at(applied).voters.empty();
    // Only a success shows that the disk works again.
    const bool due =
        has_members && (!waiting_.empty() || is_damaged_ || has_failed_ || is_log_long() ||
                        state_machine_.forgotten_index() > forgotten_index_);
    // The log of a restored cluster may begin after the state until its first entry is applied.
    const bool is_possible = applied >= last_index_ + (is_damaged_ || has_failed_ ? 0 : 1) &&
                             applied >= std::max<raft::Index>(node_.core().log().base().index, 1);
    if (due && is_possible && !taking_ && now_ns_ >= retry_at_ns_) {
        begin();
    }
}

// Members differ in how long a log they accept, so that they rarely take snapshots at the same time
// and a quorum stays fast.
bool SnapshotService::is_log_long() const {
    const std::uint64_t entries = state_machine_.applied_index() - last_index_;
    const std::uint64_t entries_due =
        std::max<std::uint64_t>(limits_.entries_between, state_machine_.size());
    const double fill = trimmer_.fill(last_index_);
    if (2 * entries < entries_due && 2 * fill < 1) {
        return false;
    }
    const std::vector<raft::NodeId> members = node_.core().configuration().members();
    const auto rank = std::ranges::lower_bound(members, node_.core().id()) - members.begin();
    const double share = 1 - static_cast<double>(rank) / static_cast<double>(2 * members.size());
    return static_cast<double>(entries) >= share * static_cast<double>(entries_due) || fill > share;
}

void SnapshotService::begin() {
    const raft::LogPosition position =
        node_.core().log().position_at(state_machine_.applied_index());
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
    taking->forgets =
        std::exchange(forgotten_index_, state_machine_.forgotten_index()) < forgotten_index_;
    preparation.begin();
    state_machine_.begin_snapshot();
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

// One slice per turn, so that no turn takes long.
void SnapshotService::write_slices() {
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
    if (taking_->unwritten_bytes > limits_.unwritten_bytes_max) {
        return;  // a job that ends requests another turn
    }
    auto slice = std::make_shared<std::string>();
    slice->reserve(limits_.slice_bytes + 4096);  // it may become a little longer
    const bool more = state_machine_.read_snapshot(limits_.slice_bytes, *slice);
    const std::size_t bytes = slice->size();
    if (bytes == 0 && more) {
        request_turn_();  // there was much to skip, and nothing to write
        return;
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
        state_machine_.end_snapshot();
        commit();
    }
}

void SnapshotService::commit() {
    const std::shared_ptr<Taking> taking = taking_;
    if (taking->is_committing || preparation.is_running()) {
        return;
    }
    taking->is_committing = run_taking(
        [forgets = taking->forgets](raft::SnapshotStore& store) {
            const boost::system::error_code error = store.writer().commit().error();
            if (!error && forgets) {
                store.delete_older();
            }
            return error;
        },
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
        spdlog::info("took a snapshot at index {}", last_index_);
        trimmer_.plan(last_index_, oldest_sent_index(), now_ns_);
    } else {
        ++statistics_.failed;
        has_failed_ = true;
        spdlog::error("can't take a snapshot: {}; retrying in {} s", error,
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
        spdlog::warn("replaced the damaged snapshot");
        // If the queue is full, the next snapshot deletes it.
        runner_.run([](raft::SnapshotStore& store) { store.delete_older(); }, [] {});
    }
}

std::shared_ptr<SnapshotService::Taking> SnapshotService::end_taking() {
    std::shared_ptr<Taking> taking = std::exchange(taking_, nullptr);
    taking->abandoned = true;
    if (state_machine_.snapshot_in_progress()) {
        state_machine_.end_snapshot();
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

// Of the snapshots that members are getting; without one, of the newest.
raft::Index SnapshotService::oldest_sent_index() const {
    raft::Index oldest = last_index_;
    for (const std::shared_ptr<Sending>& sending : sending_) {
        // Writers must not be slowed for a member that has stopped. A snapshot that fits the window
        // is all sent even to a member that is down, and takes no time to install.
        const bool is_installing = sending->sent_all && sending->furthest_offset > 0 &&
                                   (!trimmer_.is_tight() ||
                                    trimmer_.is_heard(sending->peer, limits_.keep_log_ns, now_ns_));
        if (!trimmer_.gives_up_on(sending->peer) &&
            now_ns_ - sending->progress_ns <
                (is_installing ? limits_.install_ns : limits_.keep_log_ns)) {
            oldest = std::min(oldest, sending->meta.last_included_index);
        }
    }
    return oldest;
}

void SnapshotService::on_wanted(raft::NodeId peer) {
    for (const std::shared_ptr<Sending>& old : sending_) {
        old->over = old->over || old->peer == peer;  // removed at the end of the turn
    }
    auto sending = std::make_shared<Sending>();
    sending->peer = peer;
    sending->progress_ns = now_ns_;
    sending->resent_ns = now_ns_;
    sending_.push_back(sending);
    if (trimmer_.continues(last_index_) && !is_damaged_) {
        open(sending);
    } else {
        sending->failed = true;  // a newer one is due, and the core asks again
    }
}

void SnapshotService::open(const std::shared_ptr<Sending>& sending) {
    sending->reading = runner_.run(
        [sending](raft::SnapshotStore& store) {
            raft::SnapshotFailure failure;
            sending->reader = store.open_latest(failure);
            sending->error = failure.detail;
        },
        [this, sending] {
            sending->reading = false;
            if (!sending->reader) {
                spdlog::error("can't send a snapshot to node {}: {}", sending->peer,
                              sending->error);
                sending->failed = true;
                on_damaged(sending->error);
            } else {
                sending->meta = sending->reader->meta();
                sending->content = sending->reader->content();
                ++statistics_.sent;
                spdlog::info("sending node {} the snapshot at index {} ({} bytes)", sending->peer,
                             sending->meta.last_included_index, sending->content.bytes);
                pump(sending);
            }
            request_turn_();
        });
    sending->failed = !sending->reading;
}

void SnapshotService::pump(const std::shared_ptr<Sending>& sending) {
    // A resend can begin before the acknowledged offset.
    const bool window_full =
        sending->sent_offset >= sending->acknowledged_offset + limits_.window_bytes;
    if (sending->over || sending->failed || sending->reading || window_full ||
        sending->sent_offset >= sending->content.bytes) {
        return;
    }
    const std::uint64_t offset = sending->sent_offset;
    sending->reading = runner_.run(
        [sending, offset, size = limits_.chunk_bytes](raft::SnapshotStore&) {
            sending->error =
                error_text(sending->reader->read(offset, size, sending->chunk), *sending->reader);
        },
        [this, sending, offset] {
            sending->reading = false;
            if (!sending->error.empty() || sending->chunk.empty()) {
                spdlog::error("can't read the snapshot for node {}: {}", sending->peer,
                              sending->error);
                sending->failed = true;
                on_damaged(sending->error);
                return;
            }
            send_chunk(sending, offset);
        });
}

void SnapshotService::send_chunk(const std::shared_ptr<Sending>& sending, std::uint64_t offset) {
    if (sending->over || sending->failed || !node_.core().is_leader()) {
        return;
    }
    if (offset != sending->sent_offset) {
        pump(sending);  // a reply has moved it meanwhile
        return;
    }
    raft::InstallSnapshot chunk;
    chunk.last_included = {sending->meta.last_included_index, sending->meta.last_included_term,
                           sending->meta.last_included_stamp_ns};
    chunk.configuration = sending->meta.configuration;
    chunk.content_bytes = sending->content.bytes;
    chunk.content_crc = sending->content.crc;
    chunk.offset = offset;
    chunk.data = raft::Payload::copy_of(sending->chunk);
    if (!node_.send_snapshot_chunk(sending->peer, std::move(chunk))) {
        sending->failed = true;  // it isn't needed any more
        return;
    }
    sending->sent_offset += sending->chunk.size();
    sending->sent_all = sending->sent_all || sending->sent_offset == sending->content.bytes;
    pump(sending);
    request_turn_();  // flushes
}

void SnapshotService::on_reply(const raft::InstallSnapshotReply& reply) {
    for (const std::shared_ptr<Sending>& sending : sending_) {
        if (sending->peer != reply.header.from ||
            sending->meta.last_included_index != reply.last_included_index || sending->over ||
            reply.next_offset > sending->content.bytes) {
            continue;
        }
        // Starting over again and again is no progress.
        if (reply.next_offset > sending->furthest_offset) {
            sending->furthest_offset = reply.next_offset;
            sending->progress_ns = now_ns_;
            sending->resent_ns = now_ns_;
        }
        // The member may have started over.
        sending->sent_all = sending->sent_all && reply.next_offset >= sending->acknowledged_offset;
        sending->acknowledged_offset = reply.next_offset;
        sending->sent_offset = std::max(sending->sent_offset, reply.next_offset);
        pump(sending);
    }
}

// Resends what seems lost, and ends transfers that are done, stuck or no longer needed.
void SnapshotService::tend_sending() {
    for (const std::shared_ptr<Sending>& sending : sending_) {
        if (sending->over) {
            continue;  // replaced by a newer one
        }
        const raft::Progress* progress = nullptr;
        for (const raft::Progress& one : node_.core().progress()) {
            progress = one.id == sending->peer ? &one : progress;
        }
        const bool wanted =
            progress != nullptr && progress->state == raft::Progress::State::snapshot;
        if (!wanted) {
            sending->over = true;  // installed, or this node no longer leads
            continue;
        }
        const bool stuck = now_ns_ - sending->progress_ns >
                           (sending->sent_all ? limits_.install_ns : limits_.give_up_ns);
        if (now_ns_ - sending->resent_ns <= limits_.resend_ns) {
            continue;
        }
        sending->resent_ns = now_ns_;
        // A member that was down would install it, only to need the newest one next.
        const bool is_outdated = !sending->reading && sending->furthest_offset == 0 &&
                                 sending->meta.last_included_index <
                                     std::min(last_index_, node_.core().log().base().index);
        if (sending->failed || stuck || is_outdated) {
            sending->over = true;
            node_.snapshot_failed(sending->peer);
            continue;
        }
        // If everything was sent, the last chunk or its reply may be lost.
        const std::uint64_t last_byte =
            sending->content.bytes - std::min<std::uint64_t>(sending->content.bytes, 1);
        sending->sent_offset = std::min(sending->acknowledged_offset, last_byte);
        pump(sending);
    }
    const bool ended =
        std::erase_if(sending_, [this](std::shared_ptr<Sending>& sending) {
            if (!sending->over) {
                return false;
            }
            // The snapshot thread closes the file. If its queue is full, this thread does.
            runner_.run([sending](raft::SnapshotStore&) { sending->reader = {}; }, [] {});
            return true;
        }) > 0;
    if (ended && node_.core().log().base().index + limits_.entries_kept < last_index_) {
        trimmer_.plan(last_index_, oldest_sent_index(), now_ns_);
    }
}

void SnapshotService::on_chunk(const raft::InstallSnapshot& chunk) {
    if (receiving_ >= limits_.received_chunks_max) {
        return;  // more than a sender's window; it is sent again
    }
    const auto received = std::make_shared<Received>();
    const bool queued =
        runner_.run([meta = meta_of(chunk.last_included, chunk.configuration), chunk, received](
                        raft::SnapshotStore& store) { receive(store, meta, chunk, *received); },
                    [this, chunk, received] {
                        --receiving_;
                        on_received(chunk, *received);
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
    if (const auto finished = receiver.finish(); !finished) {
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
        spdlog::error("can't install the leader's snapshot at index {}: {}",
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
    loading_ = std::make_shared<Loading>(std::move(received.reader), state_machine_.drop());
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
            loading->state.reset();
            runner.release_free_memory();
            loading->state = load_state_machine(*loading->reader, loading->failure);
            loading->reader.reset();
        },
        [this, loading = loading_] {
            if (loading != loading_) {
                return;  // a newer one was so small that it arrived meanwhile
            }
            loading_ = nullptr;
            if (loading->state) {
                ++statistics_.installed;
                spdlog::info("installed the leader's snapshot at index {}",
                             loading->state->applied_index());
            }
            install_(std::move(loading->state), loading->failure.text);
            request_turn_();
        });
}

}  // namespace cairn::server
