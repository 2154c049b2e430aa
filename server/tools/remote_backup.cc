#include "server/tools/remote_backup.h"

#include <algorithm>
#include <condition_variable>
#include <cstdio>
#include <filesystem>
#include <mutex>
#include <thread>

#include <unistd.h>

#include "server/backup/backup_layout.h"
#include "server/base/byte_size.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

// The result is an estimate, because rclone renames files meanwhile.
std::uint64_t downloaded_bytes_in(const std::string& directory) {
    std::uint64_t sum = 0;
    std::error_code error;
    for (std::filesystem::recursive_directory_iterator entry(directory, error), end;
         !error && entry != end; entry.increment(error)) {
        const std::uint64_t bytes = entry->file_size(error);
        sum += error ? 0 : bytes;
    }
    return sum;
}

// A terminal gets one line that changes, and a log gets a new line every few seconds.
std::shared_ptr<void> show_download(const std::string& directory, std::size_t files,
                                    std::uint64_t bytes) {
    std::fprintf(stderr, "fetching %zu file%s, %s\n", files, files == 1 ? "" : "s",
                 byte_size_text(bytes).c_str());
    const std::uint64_t before = downloaded_bytes_in(directory);
    return std::make_shared<std::jthread>([directory, bytes, before](const std::stop_token& stop) {
        const bool is_terminal = ::isatty(STDERR_FILENO) != 0;
        std::mutex mutex;
        std::unique_lock lock(mutex);
        std::condition_variable_any stopped;
        while (!stopped.wait_for(lock, stop, std::chrono::seconds(is_terminal ? 1 : 5),
                                 [&stop] { return stop.stop_requested(); })) {
            const std::uint64_t done = std::max(downloaded_bytes_in(directory), before) - before;
            std::fprintf(stderr, "fetched %s of %s%s", byte_size_text(done).c_str(),
                         byte_size_text(bytes).c_str(), is_terminal ? "\033[K\r" : "\n");
        }
        std::fputs(is_terminal ? "\033[K" : "", stderr);
    });
}

std::string no_backup_text(const FileSizes& listing) {
    for (const auto& [name, bytes] : listing) {
        if (const std::size_t end = name.rfind("/checkpoints/"); end != std::string::npos) {
            return "the remote has no backup at this path, but one in its folder " +
                   in_quotes(name.substr(0, end), 1000) + "; add that to the path";
        }
    }
    return listing.empty()
               ? "the remote is empty or doesn't exist; check the path, and the bucket and "
                 "password in rclone's configuration"
               : "the remote has no backup directory, only files such as " +
                     in_quotes(listing.begin()->first, 1000) +
                     "; name a file, another folder, or the remote that decrypts this one";
}

}  // namespace

bool is_remote_path(const std::string& path) {
    std::error_code unknown;  // a path that can't be examined doesn't count as a local one
    // Options can follow the remote's name after a comma, and they can contain slashes.
    return path.contains(':') && path[path.find_first_of(":,/")] != '/' && !path.starts_with('-') &&
           !std::filesystem::exists(std::filesystem::symlink_status(path, unknown));
}

RemoteBackup::RemoteBackup(const std::string& path, std::chrono::seconds time_limit)
    : path_(shown_remote(path)) {
    opened_ = open(path, time_limit);
}

Expected<> RemoteBackup::open(const std::string& path, std::chrono::seconds time_limit) {
    auto directory = PrivateDirectory::create();
    RAFT_RETURN_IF_FAILED(directory);
    directory_ = *std::move(directory);
    const std::string cache = directory_->path() + "/files";
    RAFT_RETURN_IF_FAILED(with_path(cache, raft::posix_file_system().create_directories(cache)));
    const Expected<FileSizes> listed = rclone_.emplace(path, directory_->path(), time_limit).list();
    if (!listed) {
        return Error::unavailable("the remote can't be read: " + listed.error().text +
                                  "; check its name and RCLONE_CONFIG");
    }
    const FileSizes& listing = *listed;
    // rclone lists a file as if it were alone in its folder.
    const std::string only = listing.size() == 1 ? listing.begin()->first : "";
    is_single_file_ = !only.empty() && (path.ends_with(":" + only) || path.ends_with("/" + only));
    const std::string prefix =
        is_single_file_ ? path_.substr(0, path_.size() - only.size()) : path_ + "/";
    if (is_single_file_) {
        rclone_->set_remote(path.substr(0, prefix.size()));
    }
    files_.emplace(*rclone_, listing, prefix, raft::posix_file_system(), cache,
                   std::bind_front(show_download, cache));
    const bool has_backup = is_single_file_ || is_cluster_backup(*files_, path_) ||
                            !list_generations(*files_, path_).empty();
    state_ = has_backup ? State::has_backup : State::empty;
    return has_backup ? Expected<>() : Error::invalid(no_backup_text(listing));
}

Expected<> RemoteBackup::status() const {
    const Expected<>& result = opened_ ? files_->status() : opened_;
    return result ? result
                  : Error(result.error().kind, in_quotes(path_, 1000) + ": " + result.error().text);
}

}  // namespace cairn::server
