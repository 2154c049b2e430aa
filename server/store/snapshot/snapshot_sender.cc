#include "server/store/snapshot/snapshot_sender.h"

#include <algorithm>
#include <string_view>

#include <spdlog/spdlog.h>

#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

raft::Index SnapshotSender::oldest_index() const {
    raft::Index oldest = raft::index_max;
    const std::span<const raft::Progress> members = node_.core().progress();
    for (const std::shared_ptr<OutgoingTransfer>& sending : sending_) {
        const auto member = std::ranges::find(members, sending->peer, &raft::Progress::id);
        const bool is_continued =
            sending->meta.last_included_index + 1 >= node_.core().log().first_stored_index();
        if (is_continued && member != members.end() &&
            source_.trimmer.waits_for(*member, now_ns_)) {
            oldest = std::min(oldest, sending->meta.last_included_index);
        }
    }
    return oldest;
}

void SnapshotSender::on_wanted(raft::NodeId peer) {
    for (const std::shared_ptr<OutgoingTransfer>& old : sending_) {
        old->over = old->over || old->peer == peer;  // removed at the end of the turn
    }
    auto sending = std::make_shared<OutgoingTransfer>();
    sending->peer = peer;
    sending_.push_back(sending);
    open_in_turn(sending);
}

void SnapshotSender::open_in_turn(const std::shared_ptr<OutgoingTransfer>& sending) {
    sending->progress_ns = now_ns_;
    sending->resent_ns = now_ns_;
    if (!permits_.snapshot_transfers(sending->peer).try_acquire(sending->permit)) {
        return;
    }
    sending->is_opened = true;
    if (source_.trimmer.continues(source_.last_index) && !source_.is_damaged) {
        open(sending);
    } else {
        sending->failed = true;  // a newer one is due, and the core asks again
    }
}

void SnapshotSender::open(const std::shared_ptr<OutgoingTransfer>& sending) {
    sending->reading = runner_.run(
        [sending](raft::SnapshotStore& store) {
            raft::SnapshotFailure failure;
            sending->reader = store.open_latest(failure);
            sending->error = failure.detail;
        },
        [this, sending] {
            sending->reading = false;
            if (sending->over) {
                return;  // a job is closing its file
            }
            if (!sending->reader) {
                spdlog::error("{}can't send a snapshot to node {}: {}", source_.log_prefix,
                              sending->peer, sending->error);
                sending->failed = true;
                source_.on_damaged(sending->error);
            } else {
                sending->meta = sending->reader->meta();
                sending->content = sending->reader->content();
                source_.on_begun();
                spdlog::info("{}sending node {} the snapshot at index {} ({} bytes)",
                             source_.log_prefix, sending->peer, sending->meta.last_included_index,
                             sending->content.bytes);
                pump(sending);
            }
            source_.request_turn();
        });
    sending->failed = !sending->reading;
}

void SnapshotSender::pump(const std::shared_ptr<OutgoingTransfer>& sending) {
    const std::uint64_t window_end =
        std::min(sending->acknowledged_offset + limits_.window_bytes, sending->content.bytes);
    while (!sending->over && !sending->failed && !sending->reading &&
           sending->sent_offset < window_end && node_.core().is_leader()) {
        if (sending->sent_offset < sending->buffer_offset ||
            sending->sent_offset >= sending->buffer_offset + sending->buffer.size()) {
            return read_ahead(sending);
        }
        const std::string_view data =
            std::string_view(sending->buffer)
                .substr(sending->sent_offset - sending->buffer_offset, limits_.chunk_bytes);
        if (send_chunk(*sending, sending->sent_offset, data)) {
            sending->first_bytes[sending->sent_offset] = data.front();
            sending->sent_offset += data.size();
            sending->sent_all = sending->sent_all || sending->sent_offset == sending->content.bytes;
        }
    }
}

// A read waits behind the unwritten part of a snapshot that this node takes meanwhile. It is as
// large as that part, so that the transfer gets an equal share of the snapshot thread.
void SnapshotSender::read_ahead(const std::shared_ptr<OutgoingTransfer>& sending) {
    const std::size_t bytes = std::max(limits_.unwritten_bytes_max, limits_.chunk_bytes);
    sending->reading = runner_.run(
        [sending, offset = sending->sent_offset, bytes](raft::SnapshotStore&) {
            sending->buffer_offset = offset;
            sending->error =
                error_text(sending->reader->read(offset, bytes, sending->buffer), *sending->reader);
        },
        [this, sending] {
            sending->reading = false;
            if (sending->over) {
                return;  // a job is closing its file
            }
            if (!sending->error.empty() || sending->buffer.empty()) {
                spdlog::error("{}can't read the snapshot for node {}: {}", source_.log_prefix,
                              sending->peer, sending->error);
                sending->failed = true;
                source_.on_damaged(sending->error);
                return;
            }
            pump(sending);
        });
}

bool SnapshotSender::send_chunk(OutgoingTransfer& sending, std::uint64_t offset,
                                std::string_view data) {
    raft::InstallSnapshot chunk;
    chunk.last_included = {sending.meta.last_included_index, sending.meta.last_included_term,
                           sending.meta.last_included_stamp_ns};
    chunk.configuration = sending.meta.configuration;
    chunk.content_bytes = sending.content.bytes;
    chunk.content_crc = sending.content.crc;
    chunk.offset = offset;
    chunk.data = raft::Payload::copy_of(data);
    if (!node_.send_snapshot_chunk(sending.peer, std::move(chunk))) {
        sending.failed = true;  // it isn't needed any more
        return false;
    }
    source_.request_turn();  // flushes
    return true;
}

void SnapshotSender::on_reply(const raft::InstallSnapshotReply& reply) {
    for (const std::shared_ptr<OutgoingTransfer>& sending : sending_) {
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
        const bool took_probe = reply.next_offset == sending->acknowledged_offset + 1;
        sending->acknowledged_offset = reply.next_offset;
        sending->sent_offset =
            took_probe ? reply.next_offset : std::max(sending->sent_offset, reply.next_offset);
        std::erase_if(sending->first_bytes, [&](const auto& chunk) {
            return chunk.first < reply.next_offset || chunk.first >= sending->sent_offset;
        });
        pump(sending);
    }
}

void SnapshotSender::turn(std::int64_t now_ns) {
    now_ns_ = now_ns;
    for (const std::shared_ptr<OutgoingTransfer>& sending : sending_) {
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
        if (!sending->is_opened) {
            open_in_turn(sending);
            continue;
        }
        const bool stuck = now_ns_ - sending->progress_ns >
                           (sending->sent_all ? limits_.install_ns : limits_.give_up_ns);
        if (now_ns_ - sending->resent_ns <= limits_.resend_ns) {
            continue;
        }
        sending->resent_ns = now_ns_;
        // A member that was down would install it, only to need the newest one next.
        const bool is_outdated =
            !sending->reading && sending->furthest_offset == 0 &&
            sending->meta.last_included_index <
                std::min(source_.last_index, node_.core().log().first_stored_index() - 1);
        if (sending->failed || stuck || is_outdated) {
            sending->over = true;
            node_.snapshot_failed(sending->peer);
            continue;
        }
        if (const auto probe = sending->first_bytes.find(sending->acknowledged_offset);
            probe != sending->first_bytes.end()) {
            send_chunk(*sending, probe->first, {&probe->second, 1});
            continue;
        }
        // The member has started over, or continues an earlier transfer.
        const std::uint64_t last_byte =
            sending->content.bytes - std::min<std::uint64_t>(sending->content.bytes, 1);
        sending->sent_offset = std::min(sending->acknowledged_offset, last_byte);
        pump(sending);
    }
    remove_ended();
}

void SnapshotSender::close() {
    for (const std::shared_ptr<OutgoingTransfer>& sending : sending_) {
        sending->over = true;
    }
    remove_ended();
}

void SnapshotSender::remove_ended() {
    const auto has_ended = [this](const std::shared_ptr<OutgoingTransfer>& sending) {
        if (sending->over) {
            sending->permit.reset();
            // The snapshot thread closes the file. If its queue is full, this thread does.
            runner_.run([sending](raft::SnapshotStore&) { sending->reader = {}; }, [] {});
        }
        return sending->over;
    };
    std::erase_if(sending_, has_ended);
}

}  // namespace cairn::server
