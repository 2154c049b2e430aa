#include "server/store/snapshot/snapshot_sender.h"

#include <algorithm>
#include <string_view>

#include <spdlog/spdlog.h>

#include "raft/core/invariant.h"
#include "server/store/snapshot/state_loader.h"

namespace cairn::server {

raft::Index SnapshotSender::oldest_index() const {
    raft::Index oldest = raft::index_max;
    const std::span<const raft::Progress> members = node_.core().progress();
    for (const Transfer& transfer : transfers_) {
        const auto member = std::ranges::find(members, transfer.peer, &raft::Progress::id);
        const bool is_continued =
            transfer.meta.last_included_index + 1 >= node_.core().log().first_stored_index();
        if (is_continued && member != members.end() &&
            source_.trimmer.waits_for(*member, context_.procedures.now_ns())) {
            oldest = std::min(oldest, transfer.meta.last_included_index);
        }
    }
    return oldest;
}

bool SnapshotSender::has_old_file(const Transfer& transfer) const {
    return transfer.is_open && transfer.meta.last_included_index < source_.last_index;
}

bool SnapshotSender::keeps_old_file() const {
    return std::ranges::any_of(transfers_,
                               [this](const Transfer& each) { return has_old_file(each); });
}

void SnapshotSender::give_up_old_files() {
    for (Transfer& transfer : transfers_) {
        transfer.is_given_up = transfer.is_given_up || has_old_file(transfer);
    }
}

void SnapshotSender::on_wanted(raft::NodeId peer) {
    for (Transfer& old : transfers_) {
        old.is_replaced = old.is_replaced || old.peer == peer;
    }
    context_.procedures.spawn(run(transfers_.insert(transfers_.end(), {.peer = peer})));
}

// False once the member has installed a snapshot, or this node no longer leads.
bool SnapshotSender::is_wanted(const Transfer& transfer) const {
    const std::span<const raft::Progress> members = node_.core().progress();
    const auto member = std::ranges::find(members, transfer.peer, &raft::Progress::id);
    return !transfer.is_replaced && member != members.end() &&
           member->state == raft::Progress::State::snapshot;
}

// A member that was down would install this snapshot, only to need the newest one next.
bool SnapshotSender::is_outdated(const Transfer& transfer) const {
    return transfer.furthest_offset == 0 &&
           transfer.meta.last_included_index <
               std::min(source_.last_index, node_.core().log().first_stored_index() - 1);
}

Procedure<> SnapshotSender::run(std::list<Transfer>::iterator transfer) {
    const auto is_over = [&] { return !is_wanted(*transfer); };
    Semaphore::Permit permit;
    co_await context_.procedures.until([&] {
        return is_over() || permits_.snapshot_transfers(transfer->peer).try_acquire(permit);
    });
    transfer->progress_ns = transfer->resent_ns = context_.procedures.now_ns();
    if (co_await open(*transfer)) {
        co_await send(*transfer);
    }
    // An open file keeps its space on the disk, even after a newer snapshot has replaced it.
    co_await context_.procedures.offload(context_.runner, [file = transfer->file] { *file = {}; });
    transfer->is_open = false;
    // The core asks again after a failure. Without the pause, a bad file would be read in a loop.
    if (!co_await context_.procedures.until(is_over, transfer->resent_ns + limits_.resend_ns + 1)) {
        node_.snapshot_failed(transfer->peer);
    }
    transfers_.erase(transfer);
}

Procedure<bool> SnapshotSender::open(Transfer& transfer) {
    const bool is_newer_due = !source_.trimmer.continues(source_.last_index) || source_.is_damaged;
    if (is_newer_due || !is_wanted(transfer)) {
        co_return false;
    }
    const std::shared_ptr<File> file = transfer.file;
    co_await context_.procedures.offload(context_.runner, [file, files = context_.files] {
        raft::SnapshotFailure failure;
        file->reader = files->open_latest(failure);
        file->result = file->reader ? Expected<>() : Error::damaged(failure.detail);
    });
    if (!is_wanted(transfer)) {
        co_return false;
    }
    if (!file->reader) {
        spdlog::error("{}can't send a snapshot to node {}: {}", source_.log_prefix, transfer.peer,
                      file->result.error().text);
        source_.on_damaged(file->result.error().text);
        co_return false;
    }
    transfer.is_open = true;
    transfer.meta = file->reader->meta();
    transfer.content = file->reader->content();
    source_.on_begun();
    spdlog::info("{}sending node {} the snapshot at index {} ({} bytes)", source_.log_prefix,
                 transfer.peer, transfer.meta.last_included_index, transfer.content.bytes);
    co_return true;
}

Procedure<> SnapshotSender::send(Transfer& transfer) {
    const auto may_send = [&] {
        return transfer.sent_offset < std::min(transfer.acknowledged_offset + limits_.window_bytes,
                                               transfer.content.bytes);
    };
    const auto is_silent = [&] {
        return context_.procedures.now_ns() - transfer.resent_ns > limits_.resend_ns;
    };
    const File& file = *transfer.file;
    const auto is_over = [&] {
        return !is_wanted(transfer) || is_outdated(transfer) || transfer.is_given_up;
    };
    for (bool goes_on = true; goes_on && !is_over();) {
        const std::uint64_t offset = transfer.sent_offset;
        if (!may_send() && is_silent()) {
            goes_on = resend(transfer);
        } else if (!may_send()) {
            co_await context_.procedures.until(
                [&] { return may_send() || is_silent() || is_over(); });
        } else if (offset < file.buffer_offset ||
                   offset >= file.buffer_offset + file.buffer.size()) {
            goes_on = co_await read_ahead(transfer);
        } else {
            const std::string_view data =
                std::string_view(file.buffer)
                    .substr(offset - file.buffer_offset, limits_.chunk_bytes);
            send_chunk(transfer, offset, data);
            transfer.first_bytes[offset] = data.front();
            transfer.sent_offset += data.size();
            transfer.sent_all = transfer.sent_all || transfer.sent_offset == transfer.content.bytes;
        }
    }
}

// A read waits behind the unwritten part of a snapshot that this node takes meanwhile. It is as
// large as that part, so that the transfer gets an equal share of the snapshot thread.
Procedure<bool> SnapshotSender::read_ahead(Transfer& transfer) {
    const std::size_t bytes = std::max(limits_.unwritten_bytes_max, limits_.chunk_bytes);
    const std::shared_ptr<File> file = transfer.file;
    co_await context_.procedures.offload(context_.runner, [file, offset = transfer.sent_offset,
                                                           bytes] {
        file->buffer_offset = offset;
        file->result = with_damage(file->reader->read(offset, bytes, file->buffer), *file->reader);
    });
    const bool is_read = file->result && !file->buffer.empty();
    if (!is_read && is_wanted(transfer)) {
        const std::string detail = file->result ? "" : file->result.error().text;
        spdlog::error("{}can't read the snapshot for node {}: {}", source_.log_prefix,
                      transfer.peer, detail);
        source_.on_damaged(detail);
    }
    co_return is_read;
}

bool SnapshotSender::resend(Transfer& transfer) {
    const bool is_stuck = context_.procedures.now_ns() - transfer.progress_ns >
                          (transfer.sent_all ? limits_.install_ns : limits_.give_up_ns);
    if (is_stuck) {
        return false;
    }
    transfer.resent_ns = context_.procedures.now_ns();
    if (const auto probe = transfer.first_bytes.find(transfer.acknowledged_offset);
        probe != transfer.first_bytes.end()) {
        send_chunk(transfer, probe->first, {&probe->second, 1});
    } else {
        // The member has started over, or continues an earlier transfer.
        const std::uint64_t last_byte = std::max<std::uint64_t>(transfer.content.bytes, 1) - 1;
        transfer.sent_offset = std::min(transfer.acknowledged_offset, last_byte);
    }
    return true;
}

void SnapshotSender::send_chunk(const Transfer& transfer, std::uint64_t offset,
                                std::string_view data) {
    raft::InstallSnapshot chunk;
    chunk.last_included = {transfer.meta.last_included_index, transfer.meta.last_included_term,
                           transfer.meta.last_included_stamp_ns};
    chunk.configuration = transfer.meta.configuration;
    chunk.content_bytes = transfer.content.bytes;
    chunk.content_crc = transfer.content.crc;
    chunk.offset = offset;
    chunk.data = raft::Payload::copy_of(data);
    const bool is_sent = node_.send_snapshot_chunk(transfer.peer, std::move(chunk));
    RAFT_ASSERT(is_sent);  // the transfer is wanted
}

void SnapshotSender::on_reply(const raft::InstallSnapshotReply& reply) {
    for (Transfer& transfer : transfers_) {
        if (transfer.peer != reply.header.from ||
            transfer.meta.last_included_index != reply.last_included_index ||
            transfer.is_replaced || reply.next_offset > transfer.content.bytes) {
            continue;
        }
        // Starting over again and again is no progress.
        if (reply.next_offset > transfer.furthest_offset) {
            transfer.furthest_offset = reply.next_offset;
            transfer.progress_ns = context_.procedures.now_ns();
            transfer.resent_ns = context_.procedures.now_ns();
        }
        // The member may have started over.
        transfer.sent_all = transfer.sent_all && reply.next_offset >= transfer.acknowledged_offset;
        const bool took_probe = reply.next_offset == transfer.acknowledged_offset + 1;
        transfer.acknowledged_offset = reply.next_offset;
        transfer.sent_offset =
            took_probe ? reply.next_offset : std::max(transfer.sent_offset, reply.next_offset);
        std::erase_if(transfer.first_bytes, [&](const auto& chunk) {
            return chunk.first < reply.next_offset || chunk.first >= transfer.sent_offset;
        });
    }
}

}  // namespace cairn::server
