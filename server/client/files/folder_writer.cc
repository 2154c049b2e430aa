#include "server/client/files/folder_writer.h"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <filesystem>
#include <system_error>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/files/folder_reader.h"
#include "server/client/output.h"

namespace cairn::client {
namespace {

namespace fs = std::filesystem;

std::string last_part_of(const std::string& rest) {
    return rest.substr(rest.rfind('/') + 1);
}

bool fill_file(int parent, const std::string& name, const std::string& temporary,
               std::string_view bytes) {
    struct stat old{};
    const bool exists =
        ::fstatat(parent, name.c_str(), &old, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(old.st_mode);
    Descriptor file(::openat(parent, temporary.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC,
                             exists ? 0600 : 0666));
    if (!file.is_open()) {
        return false;
    }
    if (exists) {
        // If the group can't stay, its permissions must not go to another one.
        const bool keeps_group = ::fchown(file.get(), old.st_uid, old.st_gid) == 0 ||
                                 ::fchown(file.get(), static_cast<uid_t>(-1), old.st_gid) == 0;
        if (::fchmod(file.get(), old.st_mode & (keeps_group ? 0777U : 0707U)) != 0) {
            return false;
        }
    }
    return write_whole(file.get(), bytes) && ::fdatasync(file.get()) == 0 && file.close();
}

}  // namespace

std::string path_fault(std::string_view rest) {
    if (rest.empty() || rest.ends_with('/')) {
        return "it is the name of a folder";
    }
    if (rest.find('\0') != std::string_view::npos) {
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
    return "";
}

std::string FolderWriter::path_of(const std::string& rest) const {
    return directory_ + (directory_.ends_with('/') ? "" : "/") + rest;
}

server::ParseResult<std::vector<std::string>> FolderWriter::list() const {
    constexpr std::size_t files_max = 1'000'000;
    const std::string root = path_of("");
    std::vector<std::string> files;
    std::error_code error;
    fs::recursive_directory_iterator entry(root, error);
    if (error == std::errc::no_such_file_or_directory) {
        return files;
    }
    std::string place = root;
    for (; !error && entry != fs::recursive_directory_iterator(); entry.increment(error)) {
        place = entry->path();
        if (is_git_entry(entry->path().filename().native())) {
            entry.disable_recursion_pending();
        } else if (!fs::is_directory(entry->symlink_status(error))) {
            files.push_back(place.substr(root.size()));
        }
        if (files.size() > files_max) {
            return server::parse_error(server::printable(root) + ": has more than a million files");
        }
    }
    if (error) {
        return server::parse_error(server::printable(place) + ": " + error.message());
    }
    return files;
}

server::ParseResult<FolderWriter::Found> FolderWriter::look(const std::string& rest,
                                                            std::string_view bytes) const {
    Found found;
    struct stat status{};
    for (std::size_t end = 0; end != std::string::npos;) {
        end = rest.find('/', end + 1);
        found.rest = rest.substr(0, end);
        if (::lstat(path_of(found.rest).c_str(), &status) != 0) {
            if (errno != ENOENT) {
                return server::parse_error(system_error(path_of(found.rest)));
            }
            return Found{};
        }
        if (!S_ISDIR(status.st_mode)) {
            break;
        }
    }
    found.kind = S_ISREG(status.st_mode)   ? Found::Kind::file
                 : S_ISDIR(status.st_mode) ? Found::Kind::folder
                 : S_ISLNK(status.st_mode) ? Found::Kind::link
                                           : Found::Kind::special;
    if (::stat(path_of(rest).c_str(), &status) == 0 && S_ISREG(status.st_mode) &&
        std::cmp_equal(status.st_size, bytes.size())) {
        const server::ParseResult<std::string> old =
            read_value({.source = ValueSource::file, .value = path_of(rest)});
        if (!old) {
            return old.error();
        }
        found.is_equal = *old == bytes;
    }
    return found;
}

Descriptor FolderWriter::open_parent(const std::string& rest, bool creates) const {
    Descriptor parent(::open(directory_.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    for (std::size_t at = 0, end = 0;
         parent.is_open() && (end = rest.find('/', at)) != std::string::npos; at = end + 1) {
        const std::string part = rest.substr(at, end - at);
        if (creates && ::mkdirat(parent.get(), part.c_str(), 0777) != 0 && errno != EEXIST) {
            return Descriptor();
        }
        parent = Descriptor(
            ::openat(parent.get(), part.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    }
    return parent;
}

std::string FolderWriter::write(const std::string& rest, std::string_view bytes) const {
    const Descriptor parent = open_parent(rest, true);
    if (!parent.is_open()) {
        return system_error(path_of(rest));
    }
    const std::string name = last_part_of(rest);
    const std::string temporary = ".cairn-" + server::hexadecimal(server::random_number());
    if (fill_file(parent.get(), name, temporary, bytes) &&
        ::renameat(parent.get(), temporary.c_str(), parent.get(), name.c_str()) == 0) {
        return "";
    }
    std::string error = system_error(path_of(rest));
    ::unlinkat(parent.get(), temporary.c_str(), 0);
    return error;
}

std::string FolderWriter::remove(const std::string& rest) const {
    const Descriptor parent = open_parent(rest, false);
    if (!parent.is_open() || ::unlinkat(parent.get(), last_part_of(rest).c_str(), 0) != 0) {
        return system_error(path_of(rest));
    }
    for (std::string folder = rest; folder.find('/') != std::string::npos;) {
        folder.resize(folder.rfind('/'));
        const Descriptor above = open_parent(folder, false);
        if (::unlinkat(above.get(), last_part_of(folder).c_str(), AT_REMOVEDIR) != 0) {
            break;  // it has other files
        }
    }
    return "";
}

}  // namespace cairn::client
