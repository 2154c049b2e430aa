#include "server/client/files/folder_writer.h"

#include <cerrno>
#include <climits>
#include <cstdio>
#include <deque>
#include <filesystem>
#include <optional>
#include <system_error>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/base/atomic_file.h"
#include "server/base/printable.h"
#include "server/client/files/folder_reader.h"
#include "server/client/files/temporary_files.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

std::string last_part_of(const std::string& rest) {
    return rest.substr(rest.rfind('/') + 1);
}

}  // namespace

std::optional<std::string> path_fault(std::string_view rest) {
    if (rest.empty() || rest.ends_with('/')) {
        return "it is the name of a folder";
    }
    if (rest.contains('\0')) {
        return "it has a NUL byte";
    }
    for (std::size_t at = 0; at < rest.size();) {
        const std::string_view part = rest.substr(at, rest.find('/', at) - at);
        if (part.empty()) {
            return at == 0 ? "it starts with a slash after the prefix"
                           : "it has two slashes in a row";
        }
        // In .git, a value could become a hook that git runs.
        if (part == "." || part == ".." || is_git_entry(part)) {
            return "it has the part " + server::in_quotes(part);
        }
        if (part.size() > NAME_MAX) {
            return "it has a part of more than 255 bytes";
        }
        at += part.size() + 1;
    }
    return std::nullopt;
}

std::string FolderWriter::path_of(const std::string& rest) const {
    return directory_ + (directory_.ends_with('/') ? "" : "/") + rest;
}

server::Expected<FolderWriter::Listing> FolderWriter::list(IgnoreRules& rules) const {
    constexpr std::size_t entries_max = 1'000'000;
    const std::string root = path_of("");
    Listing listing;
    std::error_code error;
    fs::recursive_directory_iterator entry(root, error);
    if (error == std::errc::no_such_file_or_directory) {
        return listing;
    }
    std::string place = root;
    for (std::size_t count = 0; !error && entry != fs::recursive_directory_iterator();
         entry.increment(error)) {
        place = entry->path();
        std::string rest = place.substr(root.size());
        // As in sync, a link to a folder counts as a folder for the patterns.
        if (is_git_entry(last_part_of(rest)) || rules.excludes(rest, entry->is_directory(error))) {
            entry.disable_recursion_pending();
            listing.skipped.push_back(std::move(rest));
        } else {
            const bool is_folder = fs::is_directory(entry->symlink_status(error));
            (is_folder ? listing.folders : listing.files).push_back(std::move(rest));
        }
        if (++count > entries_max) {
            return server::parse_error(server::printable(root) + ": has more than a million files");
        }
    }
    if (error) {
        return server::parse_error(server::printable(place) + ": " + error.message());
    }
    return listing;
}

server::Expected<FolderWriter::Found> FolderWriter::look(const std::string& rest,
                                                         std::string_view bytes) const {
    Found found;
    for (std::size_t end = 0; end != std::string::npos;) {
        end = rest.find('/', end + 1);
        found.rest = rest.substr(0, end);
        if (::lstat(path_of(found.rest).c_str(), &found.status) != 0) {
            if (errno != ENOENT) {
                return server::parse_error(system_error(path_of(found.rest)));
            }
            return found;
        }
        if (!S_ISDIR(found.status.st_mode)) {
            break;
        }
    }
    found.kind = S_ISREG(found.status.st_mode)   ? Found::Kind::file
                 : S_ISDIR(found.status.st_mode) ? Found::Kind::folder
                 : S_ISLNK(found.status.st_mode) ? Found::Kind::link
                                                 : Found::Kind::special;
    struct stat status = found.status;
    const bool is_there = found.kind == Found::Kind::link
                              ? ::stat(path_of(rest).c_str(), &status) == 0
                              : found.rest == rest;
    if (is_there && S_ISREG(status.st_mode) && std::cmp_equal(status.st_size, bytes.size())) {
        const server::Expected<std::string> old = read_file(path_of(rest), bytes.size());
        if (!old) {
            return old.error();
        }
        found.is_equal = *old == bytes;
    }
    return found;
}

FolderWriter::Route FolderWriter::follow(const std::string& rest) const {
    constexpr int links_max = 40;  // as in Linux
    std::error_code error;
    const fs::path root = fs::canonical(directory_, error);
    Route route;
    fs::path place = root;
    const fs::path start = rest;
    std::deque<fs::path> left(start.begin(), start.end());
    for (int links = 0; !left.empty();) {
        const fs::path part = std::move(left.front());
        left.pop_front();
        if (part.empty() || part == "." || part == "..") {
            if (!fs::is_directory(place, error)) {
                return route;
            }
            place = part == ".." ? place.parent_path() : place;
            continue;
        }
        place /= part;
        const fs::path inside = place.lexically_relative(root);
        if (!inside.empty() && *inside.begin() != "..") {
            route.steps.push_back(inside);
        }
        if (const fs::path target = fs::read_symlink(place, error); !error) {
            if (++links > links_max) {
                return route;
            }
            left.insert(left.begin(), target.begin(), target.end());
            place = place.parent_path();
        }
    }
    if (!route.steps.empty() && root / route.steps.back() == place) {
        route.target = route.steps.back();
    }
    return route;
}

Descriptor FolderWriter::open_parent(const std::string& rest, bool creates) const {
    Descriptor parent(::open(directory_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    for (std::size_t at = 0, end = 0;
         parent.is_open() && (end = rest.find('/', at)) != std::string::npos; at = end + 1) {
        const std::string part = rest.substr(at, end - at);
        if (creates && ::mkdirat(parent.get(), part.c_str(), new_folder_mode()) != 0 &&
            errno != EEXIST) {
            return Descriptor();
        }
        parent = Descriptor(
            ::openat(parent.get(), part.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    return parent;
}

server::Expected<> FolderWriter::create_root() const {
    fs::path folder;
    for (const fs::path& part : fs::path(directory_)) {
        folder /= part;
        std::error_code unknown;  // mkdir() reports it
        if (!fs::is_directory(folder, unknown) && ::mkdir(folder.c_str(), new_folder_mode()) != 0 &&
            errno != EEXIST) {
            return server::Error::unavailable(system_error(folder));
        }
    }
    return {};
}

server::Expected<> FolderWriter::replace(const std::string& rest, std::string_view bytes,
                                         const std::optional<server::FileAccess>& access,
                                         FileBatch& batch) {
    const std::string_view parent_path = std::string_view(rest).substr(0, rest.rfind('/') + 1);
    std::shared_ptr<const Descriptor> parent = batched_folder_.lock();
    if (!parent || parent_path != batched_path_) {
        Descriptor opened = open_parent(rest, true);
        if (!opened.is_open()) {
            return server::Error::unavailable(system_error(path_of(rest)));
        }
        batched_folder_ = parent = std::make_shared<const Descriptor>(std::move(opened));
        batched_path_ = parent_path;
    }
    server::AtomicFile& file =
        batch.add(std::move(parent), last_part_of(rest), path_of(rest), bytes.size());
    // The directory isn't synced, because that is slow for thousands of files. After a crash, the
    // user can repeat the export.
    const bool is_open = file.open(new_file_mode(uses_umask_ && !access));
    if (is_open) {
        mark_in_use(file.descriptor());
    }
    if (is_open && (!access || access->apply_to(file.descriptor())) &&
        write_whole(file.descriptor(), bytes) &&
        (!access || access->apply_mode_to(file.descriptor()))) {
        return {};
    }
    server::Error error = server::Error::unavailable(system_error(path_of(rest)));
    batch.discard_last();
    return error;
}

server::Expected<> FolderWriter::overwrite(const std::string& rest, std::string_view bytes) const {
    const Descriptor parent = open_parent(rest, false);
    if (!parent.is_open()) {
        return server::Error::unavailable(system_error(path_of(rest)));
    }
    Descriptor file(::openat(parent.get(), last_part_of(rest).c_str(),
                             O_WRONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
    const bool is_written = file.is_open() && overwrite_file(file.get(), bytes) &&
                            ::fdatasync(file.get()) == 0 && file.close();
    return is_written ? server::Expected<>()
                      : server::Error::unavailable(system_error(path_of(rest)));
}

server::Expected<> FolderWriter::create_folder(const std::string& rest,
                                               const server::FileAccess& access) const {
    const Descriptor parent = open_parent(rest, false);
    const std::string name = last_part_of(rest);
    if (!parent.is_open() || ::mkdirat(parent.get(), name.c_str(), 0700) != 0) {
        return server::Error::unavailable(system_error(path_of(rest)));
    }
    const Descriptor folder(
        ::openat(parent.get(), name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    return folder.is_open() && access.apply_to(folder.get())
               ? server::Expected<>()
               : server::Error::unavailable(system_error(path_of(rest)));
}

server::Expected<> FolderWriter::remove(const std::string& rest) const {
    const Descriptor parent = open_parent(rest, false);
    const std::string name = last_part_of(rest);
    const bool is_removed =
        parent.is_open() &&
        (::unlinkat(parent.get(), name.c_str(), 0) == 0 ||
         (errno == EISDIR && ::unlinkat(parent.get(), name.c_str(), AT_REMOVEDIR) == 0));
    return is_removed ? server::Expected<>()
                      : server::Error::unavailable(system_error(path_of(rest)));
}

void FolderWriter::remove_leftovers(const std::string& rest,
                                    const std::function<bool(const std::string&)>& is_value) const {
    remove_abandoned_files(open_parent(rest, false),
                           [&](const char* name) { return is_value(rest + name); });
}

void FolderWriter::remove_if_empty(const std::string& rest) const {
    ::unlinkat(open_parent(rest, false).get(), last_part_of(rest).c_str(), AT_REMOVEDIR);
}

}  // namespace cairn::client
