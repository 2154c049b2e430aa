#include "server/tools/rclone.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>

#include <strings.h>
#include <sys/mman.h>

#include "raft/base/descriptor.h"
#include "raft/disk/file_system.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

// Returns the remote without its path, or an empty string for a local path. The options after a
// remote's name can have colons in quotes.
std::string top_of_remote(const std::string& remote) {
    const std::size_t name_end = remote.find_first_of(":,/", remote.starts_with(':') ? 1 : 0);
    char quote = 0;
    for (std::size_t at = name_end; at < remote.size() && remote[name_end] != '/'; ++at) {
        if (quote != 0) {
            quote = remote[at] == quote ? '\0' : quote;
        } else if (remote[at] == '"' || remote[at] == '\'') {
            quote = remote[at];
        } else if (remote[at] == ':') {
            return remote.substr(0, at + 1);
        }
    }
    return {};
}

// A wrong password turns one name in 256 into random bytes, and hides the others.
bool has_readable_name(const FileSizes& files) {
    return std::ranges::any_of(files, [](const auto& each) {
        return std::ranges::all_of(each.first, [](char c) { return c >= ' ' && c <= '~'; });
    });
}

// An encrypted name consists of blocks of 16 bytes, in base32, base64 or base32768.
bool looks_encrypted(std::string_view name) {
    name = name.substr(0, name.find('/'));
    const auto is_base64 = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '-' || c == '_';
    };
    const std::size_t bits =
        std::ranges::any_of(name, [](char c) { return c >= 'A' && c <= 'Z'; }) ? 6 : 5;
    return name.size() > 20 &&
           (std::ranges::all_of(name, is_base64)
                ? name.size() * bits % 128 < bits
                : std::ranges::all_of(name, [](unsigned char c) { return c > 127; }));
}

// Collects output in memory, where neither a full disk nor other users get in the way.
struct RcloneOutput {
    Descriptor writer{::memfd_create("rclone", MFD_CLOEXEC)};
    std::ifstream lines{"/proc/self/fd/" + std::to_string(writer.get())};
};

}  // namespace

std::string hide_remote_options(std::string text) {
    for (std::size_t at = 0; (at = text.find(',', at)) != std::string::npos;) {
        at = text.find_first_not_of(' ', at + 1);
        const std::size_t equals = text.find_first_of("=,:/ ", at);
        if (equals == std::string::npos || text[equals] != '=' || text[at] < 'A' ||
            text.compare(at, equals - at, "remote") == 0) {
            continue;
        }
        at = equals + 1;
        // Quotes are doubled in a nested remote, and rclone's messages escape them.
        const std::string quote = text.substr(at, text.find_first_not_of("\\\"'", at) - at);
        for (bool is_quoted = false;
             at < text.size() && (is_quoted || (text[at] != ',' && text[at] != ':'));) {
            const bool is_quote = !quote.empty() && text.compare(at, quote.size(), quote) == 0;
            const std::size_t count = is_quote ? quote.size() : 1;
            is_quoted = is_quoted != is_quote;
            text.replace(std::exchange(at, at + count), count, count, '*');
        }
    }
    return text;
}

std::string shown_remote(const std::string& remote) {
    const std::string top = top_of_remote(remote);
    // The colon of a URL without quotes ends the options too early.
    return top.empty() || remote.compare(top.size(), 2, "//") == 0
               ? hide_remote_options(remote)
               : hide_remote_options(top) + remote.substr(top.size());
}

bool has_rclone_remote(const std::string& name) {
    RcloneOutput names;
    RcloneOutput messages;
    // Whatever makes this fail also keeps rclone from using a remote.
    ExternalCommand{{"rclone", "listremotes", "--ask-password=false"},
                    std::chrono::seconds(30),
                    names.writer.get(),
                    messages.writer.get()}
        .run({});
    for (std::string line; std::getline(names.lines, line);) {
        // A remote from the environment has its name in lower case.
        if (::strcasecmp(line.c_str(), (name + ":").c_str()) == 0) {
            return true;
        }
    }
    return false;
}

void Rclone::find_config() {
    if (is_config_known_ || top_of_remote(remote_).empty()) {
        return;
    }
    const char* const chosen = std::getenv("RCLONE_CONFIG");
    std::string path = chosen != nullptr ? chosen : "";
    is_config_known_ = true;
    if (chosen == nullptr) {
        RcloneOutput lines;
        RcloneOutput messages;  // the call that follows reports the same failure
        is_config_known_ = ExternalCommand{{"rclone", "config", "file"},
                                           std::min(time_limit_, std::chrono::seconds(10)),
                                           lines.writer.get(),
                                           messages.writer.get()}
                               .run(stop_)
                               .status == 0;
        for (std::string line; is_config_known_ && std::getline(lines.lines, line);) {
            path = line.starts_with('/') ? line : path;
        }
    }
    // With the name "notfound", rclone keeps its configuration in memory.
    if (!path.empty() && std::filesystem::path(path).filename() != "notfound") {
        config_.emplace(std::move(path));
    }
}

Expected<> Rclone::run(std::vector<std::string> words, std::uint64_t extra_s, int output,
                       bool is_probe) {
    constexpr int doublings_max = 6;
    const std::string subject = "rclone " + words.front();
    int& timeouts = timeouts_[subject];
    words.insert(words.begin(), "rclone");
    if (is_probe && std::getenv("RCLONE_CRYPT_REMOTE") != nullptr) {  // it may contain secrets
        words.insert(words.begin(), {"/bin/sh", "-c",
                                     R"(RCLONE_ALIAS_REMOTE=$RCLONE_CRYPT_REMOTE exec "$0" "$@")"});
    }
    words.emplace_back("--retries=1");  // the next copy is the retry
    const auto limit = time_limit_ + std::chrono::seconds(extra_s);
    find_config();
    const auto began_at = std::chrono::steady_clock::now();
    RcloneOutput messages;
    if (!messages.lines) {
        return Error::unavailable(subject + " can't be started: " + std::strerror(errno));
    }
    const ExternalCommand command{.words = std::move(words),
                                  .time_limit = limit * (1 << timeouts),
                                  .output = output,
                                  .errors = messages.writer.get(),
                                  .environment = config_ ? config_->prepare() : std::nullopt};
    const ExternalCommand::Result result = command.run(stop_);
    if (config_) {
        config_->check_unsaved();
    }
    for (std::string line; !is_probe && std::getline(messages.lines, line);) {
        // Debug messages quote the environment.
        if (!line.contains("DEBUG :") && !line.contains(R"("level":"debug")")) {
            std::fprintf(stderr, "%s\n", hide_remote_options(line).c_str());
        }
    }
    if (result.is_timed_out) {
        timeouts = std::min(timeouts + 1, doublings_max);
    } else if (result.status == 0 && std::chrono::steady_clock::now() - began_at < limit / 2) {
        timeouts = 0;
    }
    last_status_ = result.status;
    if (result.status == ExternalCommand::not_found_status) {
        return Error::refused("rclone is not on PATH; install it");
    }
    return result.outcome ? Expected<>()
                          : Error::unavailable(subject + " " + result.outcome.error().text);
}

Expected<> Rclone::run_on(const FileSizes& files, std::vector<std::string> words) {
    if (files.empty()) {
        return {};
    }
    const std::string path = work_directory_ + "/names";
    std::ofstream names(path);
    std::uint64_t bytes = 0;
    for (const auto& [name, size] : files) {
        names << name << '\n';
        bytes += size;
    }
    if (!names.flush()) {
        return Error::unavailable(path + ": " + std::strerror(errno));
    }
    words.insert(words.end(), {"--no-traverse", "--files-from-raw", path});
    return run(std::move(words), files.size() + bytes / 100'000);
}

Expected<> Rclone::read_listing(const std::vector<std::string>& arguments, FileSizes& files,
                                bool is_probe) {
    constexpr int directory_not_found = 3;
    RcloneOutput listing;
    if (!listing.lines) {
        return Error::unavailable(std::string("rclone lsf can't be started: ") +
                                  std::strerror(errno));
    }
    std::vector<std::string> words{"lsf"};
    words.insert(words.end(), arguments.begin(), arguments.end());
    words.insert(words.end(), {"--format=sp", "--separator=;"});
    const Expected<> result = run(std::move(words), 0, listing.writer.get(), is_probe);
    files.clear();
    for (std::string line; std::getline(listing.lines, line);) {
        files[line.substr(line.find(';') + 1)] = std::strtoull(line.c_str(), nullptr, 10);
    }
    return last_status_ == directory_not_found && files.empty() ? Expected<>() : result;
}

Expected<FileSizes> Rclone::list() {
    FileSizes files;
    RAFT_RETURN_IF_FAILED(
        read_listing({remote_, "--recursive", "--files-only", "--fast-list"}, files));
    exists_ = last_status_ == 0;
    RAFT_RETURN_IF_FAILED(check_password(files));
    return files;
}

// A crypt remote hides the files of other passwords. As an alias, the same remote lists them all
// by their encrypted names. A path within the remote is encrypted too, so this looks at the top.
Expected<> Rclone::check_password(const FileSizes& listed) {
    const std::string top = top_of_remote(remote_);
    if (top.empty() || (is_password_checked_ && has_readable_name(listed))) {
        return {};
    }
    // Read as an alias, a crypt remote lists its files under their encrypted names. If another
    // remote wraps the crypt remote, the option still shows the encrypted names of the folders.
    const std::vector<std::string> alias{top.starts_with(':')
                                             ? ":alias" + top.substr(top.find_first_of(",:", 1))
                                             : top.substr(0, top.size() - 1) + ",type=alias:",
                                         "--crypt-directory-name-encryption=false"};
    FileSizes stored;
    FileSizes names;
    Expected<> result = read_listing(alias, stored, true);
    // The alias must work only for a crypt remote, and no other kind can encode a name.
    if (result || !run({"backend", "encode", top, "a"}, 0, RcloneOutput().writer.get(), true)) {
        result = read_listing({top}, names);
    }
    const auto is_encrypted = [&](const auto& each) {
        return !names.contains(each.first) && looks_encrypted(each.first);
    };
    const auto is_decrypted = [&](const auto& each) {
        return !stored.contains(each.first) && printable(each.first) == each.first;
    };
    const bool has_other_password = result && std::ranges::count_if(stored, is_encrypted) >
                                                  std::ranges::count_if(names, is_decrypted);
    if (has_other_password && !has_readable_name(names) && !has_readable_name(listed)) {
        return Error::unavailable(
            "the remote's files are encrypted with another password; use the password of the "
            "original rclone configuration. A new backup with a new password needs a new "
            "directory, and its own folder of the bucket in the setting `remote` of that "
            "configuration");
    }
    if (!std::exchange(is_password_checked_, true) && has_other_password) {
        std::fputs(
            "cairn: warning: the remote also has files that are encrypted with another password; "
            "they may be a newer backup\n",
            stderr);
    }
    // The credentials may be limited to the path, so an error at the top counts only if there is
    // no path.
    return top == remote_ && !has_readable_name(listed) ? result : Expected<>();
}

Expected<> Rclone::download(const FileSizes& files, const std::string& directory) {
    return run_on(files, {"copy", remote_, directory});
}

Expected<> Rclone::upload(const FileSizes& files, const std::string& directory, bool replaces) {
    if (!files.empty() && !std::exchange(exists_, true)) {
        (void)run({"mkdir", remote_});  // if the remote is still missing, the copy reports that
    }
    // By default, rclone tries to create the bucket, and fails if its credentials forbid that.
    return run_on(files, {"copy", directory, remote_, "--s3-no-check-bucket",
                          replaces ? "--ignore-times" : "--ignore-existing"});
}

Expected<> Rclone::remove(const FileSizes& files) {
    return run_on(files, {"delete", remote_});
}

Expected<> Rclone::remove_empty_folders(const std::string& parent) {
    const char* const slash = remote_.ends_with(':') || remote_.ends_with('/') ? "" : "/";
    return run({"rmdirs", remote_ + slash + parent, "--leave-root", "--fast-list"});
}

}  // namespace cairn::server
