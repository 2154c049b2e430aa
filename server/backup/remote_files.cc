#include "server/backup/remote_files.h"

#include <algorithm>

#include "server/base/byte_size.h"

namespace cairn::server {
namespace {

class DownloadErrors final : public boost::system::error_category {
 public:
    const char* name() const noexcept override { return "download"; }
    std::string message(int /*code*/) const override {
        return "its download failed twice, so it may be archived or cut short";
    }
};

boost::system::error_code download_error() {
    static const DownloadErrors category;
    return {1, category};
}

}  // namespace

bool is_failed_download(raft::FileSystem& files, const std::string& path) {
    return files.open(path, raft::FileSystem::OpenMode::read).error() == download_error();
}

std::string RemoteFiles::name_of(const std::string& path) const {
    return path.substr(std::min(prefix_.size(), path.size()));
}

void RemoteFiles::fetch(const std::vector<std::string>& paths) {
    FileSizes wanted;
    for (const std::string& path : paths) {
        const auto file = listing_.find(name_of(path));
        if (file != listing_.end() && !fetched_.contains(file->first) &&
            !unavailable_.contains(file->first)) {
            wanted.insert(*file);
        }
    }
    (void)download(wanted);  // if the error persists, retry() reports it
    if (!wanted.empty() && status_) {
        retry(std::move(wanted));
    }
}

void RemoteFiles::fetch_all() {
    std::vector<std::string> paths;
    for (const auto& [name, bytes] : listing_) {
        if (name.ends_with(".backup") || name.ends_with(".changes") ||
            name.ends_with(".checkpoint")) {
            paths.push_back(prefix_ + name);
        }
    }
    fetch(paths);
}

Expected<> RemoteFiles::download(FileSizes& wanted) {
    if (wanted.empty() || !status_) {
        return {};
    }
    std::uint64_t total_bytes = 0;
    for (const auto& [name, bytes] : wanted) {
        total_bytes += bytes;
    }
    // Some file systems report no size at all.
    if (const std::uint64_t free_bytes = local_.free_bytes(cache_).value_or(0);
        free_bytes != 0 && free_bytes < total_bytes) {
        status_ = Error::unavailable("the download needs " + byte_size_text(total_bytes) +
                                     " more in " + cache_ + "; set TMPDIR to a larger disk");
        return {};
    }
    const std::shared_ptr<void> progress = show_ ? show_(wanted.size(), total_bytes) : nullptr;
    Expected<> result = remote_.download(wanted, cache_);
    for (const auto& [name, bytes] : FileSizes(wanted)) {
        const auto file = local_.open(cache_ + "/" + name, OpenMode::read);
        if (file && (result || (*file)->size() == raft::IoResult<std::uint64_t>(bytes))) {
            fetched_.insert(wanted.extract(name));
        }
    }
    return result;
}

// A file that has arrived before is downloaded again, as a control. If it arrives and others don't,
// the fault lies with those files, and not with the network or the credentials.
void RemoteFiles::retry(FileSizes wanted) {
    Expected<FileSizes> listed = remote_.list();
    if (!listed || listed->empty()) {
        status_ = Error::unavailable(listed ? "its files have disappeared" : listed.error().text);
        return;
    }
    listing_ = *std::move(listed);
    std::erase_if(wanted, [this](const auto& each) { return !listing_.contains(each.first); });
    if (wanted.empty()) {
        return;
    }
    std::string control;
    for (const auto& [name, bytes] : fetched_) {
        if (listing_.contains(name) && (control.empty() || bytes < fetched_.at(control))) {
            control = name;
        }
    }
    if (!control.empty() && local_.remove(cache_ + "/" + control)) {
        wanted.insert(fetched_.extract(control));
    }
    const Expected<> result = download(wanted);
    for (const auto& [name, bytes] : wanted) {
        unavailable_.insert(name);
    }
    if (status_ && (wanted.contains(control) || (!wanted.empty() && remote_.was_interrupted()) ||
                    (fetched_.empty() && unavailable_.size() > 1))) {
        status_ = Error::unavailable(
            "downloads fail" + (result ? "" : " (" + result.error().text + ")") +
            "; check the network, the key's rights, and whether the files are archived");
    }
}

raft::IoResult<std::unique_ptr<raft::File>> RemoteFiles::open(const std::string& path,
                                                              OpenMode mode) {
    if (mode != OpenMode::read) {
        return read_only_error();
    }
    fetch({path});
    const std::string name = name_of(path);
    if (fetched_.contains(name)) {
        return local_.open(cache_ + "/" + name, mode);
    }
    return listing_.contains(name)
               ? download_error()
               : make_error_code(boost::system::errc::no_such_file_or_directory);
}

raft::IoResult<bool> RemoteFiles::exists(const std::string& path) {
    return listing_.contains(name_of(path)) || list(path).has_value();
}

raft::IoResult<std::vector<std::string>> RemoteFiles::list(const std::string& directory) {
    const std::string folder = name_of(directory + "/");
    std::set<std::string> names;
    for (auto file = listing_.lower_bound(folder);
         file != listing_.end() && file->first.starts_with(folder); ++file) {
        const std::string rest = file->first.substr(folder.size());
        names.insert(rest.substr(0, rest.find('/')));
    }
    if (names.empty()) {
        return make_error_code(boost::system::errc::no_such_file_or_directory);
    }
    return std::vector(names.begin(), names.end());
}

}  // namespace cairn::server
