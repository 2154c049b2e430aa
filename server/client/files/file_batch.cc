#include "server/client/files/file_batch.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "server/base/machine.h"
#include "server/client/files/temporary_files.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// A file and its folder each take a descriptor. A crash leaves up to this many temporary files.
std::size_t batched_files_max() {
    constexpr rlim_t files_max = 1000;
    rlimit limit{};
    return ::getrlimit(RLIMIT_NOFILE, &limit) == 0
               ? std::clamp<rlim_t>(limit.rlim_cur / 3, 1, files_max)
               : 1;
}

// With FUSE or a network file system, syncfs() may not reach the disk that has the files.
bool has_durable_syncfs(int descriptor) {
    constexpr auto types = std::to_array<std::uint32_t>(
        {EXT4_SUPER_MAGIC, XFS_SUPER_MAGIC, BTRFS_SUPER_MAGIC, OVERLAYFS_SUPER_MAGIC});
    struct statfs system{};
    return ::fstatfs(descriptor, &system) == 0 &&
           std::ranges::count(types, static_cast<std::uint32_t>(system.f_type)) != 0;
}

std::optional<dev_t> device_of_folder(const Descriptor& folder) {
    struct stat status{};
    return ::fstat(folder.get(), &status) == 0 ? std::optional(status.st_dev) : std::nullopt;
}

}  // namespace

// A disk writes at least this much in the time of one sync.
SyncBudget::SyncBudget(std::size_t total_file_count)
    : left_bytes_(total_file_count * (std::uint64_t{128} << 10U)) {}

bool SyncBudget::take(std::size_t file_count, std::uint64_t unwritten_bytes) {
    constexpr std::size_t file_count_min = 32;
    if (file_count < file_count_min || unwritten_bytes > left_bytes_) {
        return false;
    }
    left_bytes_ -= unwritten_bytes;
    return true;
}

FileBatch::File::File(std::shared_ptr<const Descriptor> its_folder, std::string name,
                      std::string its_path)
    : folder(std::move(its_folder)),
      file(std::move(name), new_temporary_name(), folder->get()),
      path(std::move(its_path)) {}

FileBatch::FileBatch(std::size_t total_file_count)
    : files_max_(batched_files_max()), budget_(total_file_count) {}

FileBatch::~FileBatch() {
    clear();
}

server::AtomicFile& FileBatch::add(std::shared_ptr<const Descriptor> folder, std::string name,
                                   std::string path, std::size_t size_bytes) {
    size_bytes_ += size_bytes;
    return files_.emplace_back(std::move(folder), std::move(name), std::move(path)).file;
}

void FileBatch::discard_last() {
    files_.pop_back();
}

// Until the commit, the disk has both the old and the new files.
bool FileBatch::is_full() const {
    constexpr std::size_t size_bytes_max = std::size_t{16} << 20U;
    return files_.size() >= files_max_ || size_bytes_ >= size_bytes_max;
}

// If this fails, perhaps for another program's file, the single syncs report what matters here.
bool FileBatch::sync_file_system() {
    const Descriptor* folder = files_.front().folder.get();
    const std::optional<dev_t> device = device_of_folder(*folder);
    const auto is_on_device = [&](const File& each) {
        return std::exchange(folder, each.folder.get()) == each.folder.get() ||
               device_of_folder(*each.folder) == device;
    };
    const int descriptor = files_.front().file.descriptor();
    return device && std::ranges::all_of(files_, is_on_device) && has_durable_syncfs(descriptor) &&
           budget_.take(files_.size(), server::unwritten_bytes()) && ::syncfs(descriptor) == 0;
}

server::Expected<> FileBatch::commit() {
    const bool is_synced = !files_.empty() && sync_file_system();
    if (!is_synced) {
        // This hint lets the syncs share a commit of the journal. They report any error.
        for (const File& each : files_) {
            ::sync_file_range(each.file.descriptor(), 0, 0, SYNC_FILE_RANGE_WRITE);
        }
    }
    for (File& each : files_) {
        // Without a journal, ext4's syncfs() can leave metadata in the disk's cache. The first
        // file's own sync flushes that cache.
        const bool needs_sync = !is_synced || renamed_count_ == 0;
        if (!(needs_sync ? each.file.close() : each.file.close_synced()) || !each.file.rename()) {
            return server::Error::unavailable(system_error(each.path));
        }
        ++renamed_count_;
    }
    clear();
    return {};
}

void FileBatch::clear() {
    while (!files_.empty()) {
        files_.pop_back();  // see AtomicFile for the order
    }
    renamed_count_ = 0;
    size_bytes_ = 0;
}

}  // namespace cairn::client
