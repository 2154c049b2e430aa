#include "server/tools/rclone_config.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <set>
#include <utility>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "raft/disk/file_system.h"
#include "server/tools/tool_output.h"

namespace cairn::server {
namespace {

// rclone creates missing folders, writes a new file, and renames it over the old one.
bool can_replace_config(const std::filesystem::path& path) {
    std::error_code unknown;  // an empty path then fails the last check
    const std::filesystem::path file =
        std::filesystem::weakly_canonical(std::filesystem::absolute(path, unknown), unknown);
    std::filesystem::path folder = file.parent_path();
    while (folder.has_relative_path() && !std::filesystem::exists(folder, unknown)) {
        folder = folder.parent_path();
    }
    struct statx own{};
    struct stat parent{};
    if (::statx(AT_FDCWD, file.c_str(), 0, STATX_UID, &own) == 0 &&
        ::stat(folder.c_str(), &parent) == 0) {
        const uid_t user = ::geteuid();
        const bool is_protected = (parent.st_mode & S_ISVTX) != 0 && user != 0 &&
                                  user != own.stx_uid && user != parent.st_uid;
        if (is_protected ||
            (own.stx_attributes & (STATX_ATTR_MOUNT_ROOT | STATX_ATTR_IMMUTABLE)) != 0) {
            return false;
        }
    }
    return ::access(folder.c_str(), W_OK | X_OK) == 0;
}

// A missing file counts as empty. Returns none for a pipe, a device or a file that can't be read.
std::optional<std::string> read_config(const std::string& path) {
    struct stat status{};
    if (::stat(path.c_str(), &status) != 0) {
        return errno == ENOENT ? std::optional(std::string()) : std::nullopt;
    }
    if (!S_ISREG(status.st_mode)) {
        return std::nullopt;
    }
    std::ifstream file(path, std::ios::binary);
    std::string text(static_cast<std::size_t>(status.st_size), '\0');
    return file.read(text.data(), status.st_size) ? std::optional(std::move(text)) : std::nullopt;
}

// Settings can name the files beside the configuration, as in ${RCLONE_CONFIG_DIR}/key.
Expected<> link_config_neighbors(const std::filesystem::path& original,
                                 const std::filesystem::path& copy) {
    constexpr int neighbors_max = 10'000;
    std::error_code unlisted;  // the folder can be missing
    std::filesystem::directory_iterator entry(
        std::filesystem::absolute(original, unlisted).parent_path(), unlisted);
    for (int count = 0; entry != std::filesystem::directory_iterator() && count < neighbors_max;
         entry.increment(unlisted), ++count) {
        std::error_code error;
        std::filesystem::create_symlink(entry->path(),
                                        copy.parent_path() / entry->path().filename(), error);
        if (error && error != std::errc::file_exists) {
            return Error::unavailable(error.message());
        }
    }
    return {};
}

std::set<std::string> refresh_tokens_in(const std::string& config) {
    constexpr std::string_view label = R"("refresh_token":")";
    std::set<std::string> tokens;
    for (std::size_t at = 0; (at = config.find(label, at)) != std::string::npos;) {
        at += label.size();
        tokens.insert(config.substr(at, config.find('"', at) - at));
    }
    return tokens;
}

}  // namespace

Expected<> RcloneConfig::write_copy(const std::string& text) {
    if (!directory_ || text != original_ || ::access(copy_path_.c_str(), R_OK) != 0) {
        directory_.reset();
        // This keeps the secrets off the disk, and works in a container with a read-only root.
        auto created = PrivateDirectory::create("/dev/shm");
        if (!created) {
            created = PrivateDirectory::create();
        }
        RAFT_RETURN_IF_FAILED(created);
        copy_path_ = (*created)->path() + "/" + std::filesystem::path(path_).filename().string();
        if (!(std::ofstream(copy_path_, std::ios::binary) << text << std::flush)) {
            return Error::unavailable(copy_path_ + ": " + std::strerror(errno));
        }
        directory_ = *std::move(created);
        original_ = text;
    }
    return link_config_neighbors(path_, copy_path_);
}

std::optional<std::vector<std::string>> RcloneConfig::prepare() {
    const std::optional<std::string> text =
        can_replace_config(path_) ? std::nullopt : read_config(path_);
    // A path that leaves the folder would lead elsewhere from the copy.
    if (!text || text->contains("RCLONE_CONFIG_DIR}/..") ||
        text->contains("RCLONE_CONFIG_DIR/..")) {
        directory_.reset();
        return std::nullopt;
    }
    if (const Expected<> written = write_copy(*text); !written) {
        directory_.reset();
        if (!std::exchange(has_warned_, true)) {
            print_warning("rclone may be slow, because " + path_ +
                          " is read-only and can't be copied: " + written.error().text);
        }
        return std::nullopt;
    }
    constexpr std::string_view setting = "RCLONE_CONFIG=";
    std::vector<std::string> variables{std::string(setting) + copy_path_};
    for (char* const* each = environ; *each != nullptr; ++each) {
        if (!std::string_view(*each).starts_with(setting)) {
            variables.emplace_back(*each);
        }
    }
    return variables;
}

void RcloneConfig::check_unsaved() {
    if (!directory_ || has_warned_) {
        return;
    }
    const std::string text = read_config(copy_path_).value_or(original_);
    const bool is_encrypted = text.contains("RCLONE_ENCRYPT_V");
    if (is_encrypted
            ? text != original_
            : !std::ranges::includes(refresh_tokens_in(original_), refresh_tokens_in(text))) {
        has_warned_ = true;
        print_warning(std::string("rclone can't save ") +
                      (is_encrypted ? "its changes" : "a new OAuth token") + " in " + path_ +
                      "; a remote with OAuth may refuse the next start unless that file and its "
                      "folder are writable");
    }
}

}  // namespace cairn::server
