#include "tests/sim/backup/machine.h"

#include <spdlog/fmt/fmt.h>

#include "server/backup/upload_plan.h"

namespace cairn::sim {

std::optional<SimBackupDisk::Status> SimBackupDisk::status(const std::string& path) {
    const auto file = files_.open(path, raft::FileSystem::OpenMode::read);
    const raft::IoResult<std::uint64_t> bytes = file ? (*file)->size() : file.error();
    if (!bytes) {
        return std::nullopt;
    }
    const std::int64_t written_ns = written_ns_.try_emplace(path, clock_.now_ns).first->second;
    return Status{*bytes, clock_.now_ns - written_ns};
}

server::Expected<> SimBackupDisk::publish(const std::string& path, std::string_view bytes) {
    before_change();
    const std::string folder = server::folder_of_path(path);
    RAFT_RETURN_IF_FAILED(server::with_path(path, files_.sync_directory(folder)));
    if (!files_.MemoryFileSystem::exists(folder).value()) {
        return server::Error::unavailable(path + ": no such directory");
    }
    files_.set_content(path, bytes);
    written_ns_[path] = clock_.now_ns;
    return server::with_path(path, files_.sync_directory(folder));  // a failure can leave the file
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
    if (const auto removed = files_.remove(path); !removed && !raft::is_missing(removed.error())) {
        return server::Error::at(path, removed.error());
    }
    written_ns_.erase(path);
    return {};
}

void SimBackupDisk::remove_if_empty(const std::string& folder) {
    if (const auto names = files_.list(folder); names && names->empty()) {
        files_.remove_all(folder);
    }
}

bool SimBucket::fails(const char* operation, const std::string& name) {
    disk_.before_change();
    return (chooses_failure && chooses_failure(operation, name)) || clock_.now_ns < down_until_ns ||
           random_.chance(failures_of_10000);
}

server::Expected<server::FileSizes> SimBucket::list() {
    server::FileSizes files;
    if (fails("list", "")) {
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
        const std::string path = fmt::format("{}/{}", directory, name);
        if (fails("download", name) || !may_read || object.is_cut ||
            clock_.now_ns - object.uploaded_ns > content_.archive_after_ns ||
            !disk_.create_folder(server::folder_of_path(path))) {
            result = server::Error::unavailable("the download failed");
            continue;
        }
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
        if (fails("upload", name)) {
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
        if (!may_delete || fails("remove", name)) {
            return server::Error::unavailable("the deletion failed");
        }
        content_.objects.erase(name);
    }
    return {};
}

}  // namespace cairn::sim
