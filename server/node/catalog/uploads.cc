#include "server/node/catalog/uploads.h"

#include <algorithm>
#include <utility>

#include <spdlog/spdlog.h>

namespace cairn::server {

namespace {

// On the snapshot thread. `spare_bytes` must stay free on the disk.
raft::IoResult<void> write_piece(raft::FileSystem& files, const std::string& path,
                                 const UploadPiece& piece, std::uint64_t spare_bytes) {
    using OpenMode = raft::FileSystem::OpenMode;
    const std::string directory = path.substr(0, path.rfind('/'));
    const raft::IoResult<bool> exists = files.exists(path);
    RAFT_RETURN_IF_FAILED(exists);
    const bool is_new = !*exists && piece.offset == 0;
    if (is_new) {
        RAFT_RETURN_IF_FAILED(files.create_directories(directory));
    }
    if (files.free_bytes(directory).value_or(UINT64_MAX) < spare_bytes + piece.bytes.size()) {
        return make_error_code(boost::system::errc::no_space_on_device);
    }
    const raft::IoResult<std::unique_ptr<raft::File>> file =
        files.open(path, is_new ? OpenMode::create_new : OpenMode::read_write);
    RAFT_RETURN_IF_FAILED(file);
    const std::string_view bytes = piece.bytes;
    return (*file)->write_at(piece.offset, {&bytes, 1});
}

void refuse_for_disk(AskedPointer<UploadPiece>& asked) {
    asked->error =
        "The disk of this node has too little free space for the backup. Nothing was changed. Free "
        "some space or enlarge the disk; a restore needs about three times the size of the backup.";
    answer(asked, Failure::disk_full);
}

}  // namespace

StoreOutcome missing_upload() {
    return {StoreOutcome::Refusal::changed,
            "This node has no such upload, or it lacks the bytes before this offset. Send the "
            "whole file to one node, from offset 0."};
}

void Uploads::submit(AskedPointer<UploadPiece> asked, std::int64_t now_ns) {
    const UploadPiece& piece = asked->query;
    const auto found = uploads_.find(piece.upload);
    const bool is_new = found == uploads_.end();
    if (is_new && piece.offset > 0 && piece.upload == refused_id_) {
        return refuse_for_disk(asked);
    }
    if (piece.offset > (is_new ? 0 : found->second.bytes)) {
        asked->answer = missing_upload();
        return answer(asked);
    }
    if (is_new && uploads_.size() >= uploads_max && !remove_idle_since(now_ns - abandoned_ns)) {
        return answer(asked, Failure::overloaded);
    }
    Upload upload =
        is_new ? Upload{fmt::format("{}/upload-{}",
                                    raft::stores_directory_of(node_.options.disk.directory->path()),
                                    ++file_count_)}
               : found->second;
    upload.bytes = std::max(upload.bytes, piece.offset + piece.bytes.size());
    upload.used_ns = now_ns;
    // The upload stops before HistorySpace would delete more history than borrowed_bytes_max().
    const DiskCapacity disk = space_.capacity();
    const std::uint64_t all_bytes = bytes() + piece.bytes.size();
    const std::uint64_t log_bytes = node_.options.disk_history.log_bytes;
    const std::uint64_t spare_bytes = 2 * all_bytes <= disk.borrowed_bytes_max()
                                          ? log_bytes / 4
                                          : disk.reserve_bytes + std::min(all_bytes, log_bytes);
    const auto written = std::make_shared<raft::IoResult<void>>();
    const auto write = [&files = node_.options.disk.directory->files(), path = upload.path, asked,
                        written, spare_bytes] {
        *written = write_piece(files, path, asked->query, spare_bytes);
    };
    const auto on_written = [this, asked, written, now_ns, removals = idle_removals_]() mutable {
        node_.request_turn();
        if (raft::is_disk_full(written->error()) &&
            (remove_idle_since(now_ns - abandoned_ns) || removals != idle_removals_)) {
            return submit(std::move(asked), now_ns);
        }
        if (!*written) {
            discard(asked->query.upload);
        }
        if (raft::is_disk_full(written->error())) {
            refused_id_ = asked->query.upload;
            return refuse_for_disk(asked);
        }
        asked->error =
            *written ? "" : "The upload can't be written: " + written->error().message() + ".";
        answer(asked, *written ? Failure::none : Failure::disk_error);
    };
    if (node_.runner.run(write, on_written)) {
        uploads_[piece.upload] = std::move(upload);
    } else {
        answer(asked, Failure::overloaded);
    }
}

Uploads::Upload Uploads::take(std::uint64_t id) {
    auto taken = uploads_.extract(id);
    return taken ? std::move(taken.mapped()) : Upload();
}

void Uploads::remove(const std::string& path) {
    const auto remove_file = [&files = node_.options.disk.directory->files(), path] {
        if (const raft::IoResult<void> removed = files.remove(path);
            !removed && !raft::is_missing(removed.error())) {
            spdlog::warn("can't delete {}: {}", path, removed.error().message());
        }
    };
    if (!node_.runner.run(remove_file, [] {})) {
        unremoved_.push_back(path);
    }
}

void Uploads::discard(std::uint64_t id) {
    if (const Upload upload = take(id); !upload.path.empty()) {
        remove(upload.path);
    }
}

std::uint64_t Uploads::bytes() const {
    std::uint64_t sum = 0;
    for (const auto& [id, upload] : uploads_) {
        sum += upload.bytes;
    }
    return sum;
}

void Uploads::tick(std::int64_t now_ns) {
    for (const std::string& path : std::exchange(unremoved_, {})) {
        remove(path);
    }
    remove_idle_since(now_ns - (expires_early_ ? short_idle_ns_max : idle_ns_max));
    expires_early_ = expires_early_ && !uploads_.empty();
}

bool Uploads::remove_idle_since(std::int64_t steady_ns) {
    const std::size_t count = std::erase_if(uploads_, [&](const auto& each) {
        const bool is_idle = each.second.used_ns < steady_ns;
        if (is_idle) {
            remove(each.second.path);
        }
        return is_idle;
    });
    idle_removals_ += count;
    return count > 0;
}

}  // namespace cairn::server
