#include "tests/sim/backup/machine.h"

#include <spdlog/fmt/fmt.h>

#include "server/backup/upload_plan.h"

namespace cairn::sim {

std::optional<SimBackupDisk::Status> SimBackupDisk::status(const std::string& path) {
    const auto file = files_.open(path, raft::FileSystem::OpenMode::read);
    if (!file) {
        return std::nullopt;
    }
    const std::int64_t written_ns = written_ns_.try_emplace(path, clock_.now_ns).first->second;
    return Status{(*file)->size().value(), clock_.now_ns - written_ns};
}

server::Expected<> SimBackupDisk::publish(const std::string& path, std::string_view bytes) {
    before_change();
    if (!files_.sync_directory(server::folder_of_path(path)) ||
        !files_.exists(server::folder_of_path(path)).value()) {
        return server::Error::unavailable(path + ": no such directory");
    }
    files_.set_content(path, bytes);
    written_ns_[path] = clock_.now_ns;
    return {};
}

server::Expected<> SimBackupDisk::adopt(const std::string& from, const std::string& to) {
    before_change();
    written_ns_[to] = clock_.now_ns;
    return server::with_path(from, files_.rename(from, to));
}

server::Expected<> SimBackupDisk::remove(const std::string& path) {
    if (!path.ends_with(".tmp")) {  // a destructor removes those
        before_change();
    }
    written_ns_.erase(path);
    (void)files_.remove(path);  // it may be missing
    return {};
}

void SimBackupDisk::remove_if_empty(const std::string& folder) {
    if (const auto names = files_.list(folder); names && names->empty()) {
        files_.remove_all(folder);
    }
}

bool SimBucket::fails() {
    disk_.before_change();
    return clock_.now_ns < down_until_ns || random_.chance(failures_of_10000);
}

server::Expected<server::FileSizes> SimBucket::list(bool /*is_known_path*/) {
    server::FileSizes files;
    if (fails()) {
        return server::Error::unavailable("the listing failed");
    }
    for (const auto& [name, object] : content_.objects) {
        files.emplace_hint(files.end(), name, object.bytes.size());
    }
    return files;
}

server::Expected<> SimBucket::download(const server::FileSizes& files,
                                       const std::string& directory) {
    server::Expected<> result;
    for (const auto& [name, bytes] : files) {
        if (!content_.objects.contains(name)) {
            continue;
        }
        ++downloads;
        const Object& object = content_.objects.at(name);
        if (fails() || !may_read || object.is_cut ||
            clock_.now_ns - object.uploaded_ns > content_.archive_after_ns) {
            result = server::Error::unavailable("the download failed");
            continue;
        }
        const std::string path = fmt::format("{}/{}", directory, name);
        disk_.files().create_directories(server::folder_of_path(path)).value();
        disk_.files().set_content(path, object.bytes);
    }
    return result;
}

server::Expected<> SimBucket::upload(const server::FileSizes& files, const std::string& directory,
                                     bool replaces) {
    server::Expected<> result;
    for (const auto& [name, bytes] : files) {
        const std::string path = fmt::format("{}/{}", directory, name);
        if (!disk_.status(path) || (!replaces && content_.objects.contains(name))) {
            continue;
        }
        Object object{disk_.files().content(path), clock_.now_ns};
        if (fails()) {
            result = server::Error::unavailable("the upload failed");
            if (clock_.now_ns < down_until_ns || random_.chance(5000)) {
                continue;
            }
            object.cut();
        }
        content_.objects[name] = std::move(object);
    }
    return result;
}

server::Expected<> SimBucket::remove(const server::FileSizes& files) {
    for (const auto& [name, bytes] : files) {
        if (!may_delete || fails()) {
            return server::Error::unavailable("the deletion failed");
        }
        content_.objects.erase(name);
    }
    return {};
}

}  // namespace cairn::sim
