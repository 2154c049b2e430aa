#include "server/tools/rclone.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <memory>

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

}  // namespace

std::string Rclone::run(std::vector<std::string> words, std::uint64_t extra_s, int output) {
    constexpr int doublings_max = 6;
    const std::string subject = "rclone " + words.front();
    int& timeouts = timeouts_[subject];
    words.insert(words.begin(), "rclone");
    words.emplace_back("--retries=1");  // the next copy is the retry
    const auto limit = time_limit_ + std::chrono::seconds(extra_s);
    const auto began_at = std::chrono::steady_clock::now();
    const ExternalCommand::Result result =
        ExternalCommand{std::move(words), limit * (1 << timeouts), output}.run(stop_);
    if (result.is_timed_out) {
        timeouts = std::min(timeouts + 1, doublings_max);
    } else if (result.status == 0 && std::chrono::steady_clock::now() - began_at < limit / 2) {
        timeouts = 0;
    }
    last_status_ = result.status;
    if (is_missing()) {
        return "rclone is not on PATH; install it";
    }
    return result.failure.empty() ? "" : subject + " " + result.failure;
}

std::string Rclone::run_on(const FileSizes& files, std::vector<std::string> words) {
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
        return path + ": " + std::strerror(errno);
    }
    words.insert(words.end(), {"--no-traverse", "--files-from-raw", path});
    return run(std::move(words), files.size() + bytes / 100'000);
}

std::string Rclone::read_listing(const std::vector<std::string>& arguments, FileSizes& files) {
    constexpr int directory_not_found = 3;
    const std::string path = work_directory_ + "/listing";
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> output(std::fopen(path.c_str(), "we"),
                                                                 std::fclose);
    std::ifstream listing(path);
    if (!output || !listing) {
        return path + ": " + std::strerror(errno);
    }
    std::vector<std::string> words{"lsf"};
    words.insert(words.end(), arguments.begin(), arguments.end());
    words.insert(words.end(), {"--format=sp", "--separator=;"});
    std::string error = run(std::move(words), 0, ::fileno(output.get()));
    files.clear();
    for (std::string line; std::getline(listing, line);) {
        files[line.substr(line.find(';') + 1)] = std::strtoull(line.c_str(), nullptr, 10);
    }
    return last_status_ == directory_not_found && files.empty() ? "" : error;
}

std::string Rclone::list(FileSizes& files) {
    const std::string error =
        read_listing({remote_, "--recursive", "--files-only", "--fast-list"}, files);
    exists_ = last_status_ == 0 || !error.empty();
    return error.empty() ? check_password(files) : error;
}

// A crypt remote hides the files of other passwords, and older versions of rclone say so only in
// their debug log. A path within the remote is encrypted too, so this looks at the top.
std::string Rclone::check_password(const FileSizes& listed) {
    const std::string top = top_of_remote(remote_);
    if (top.empty() || (is_password_checked_ && has_readable_name(listed))) {
        return {};
    }
    const std::string path = work_directory_ + "/log";
    std::remove(path.c_str());  // rclone appends to it
    FileSizes names;
    const std::string error = read_listing(
        {top, "--verbose=0", "--quiet=false", "--log-level=DEBUG", "--log-file", path}, names);
    std::ifstream log(path);
    std::remove(path.c_str());  // it can contain secrets
    bool has_other_password = false;
    for (std::string line; std::getline(log, line);) {
        // A name that isn't encrypted at all fails before its padding is checked.
        has_other_password =
            has_other_password || (line.find("undecryptable") != std::string::npos &&
                                   line.find("PKCS#7") != std::string::npos);
    }
    if (has_other_password && !has_readable_name(names) && !has_readable_name(listed)) {
        return "the remote's files are encrypted with another password; use the password of the "
               "original rclone configuration (a new backup needs another bucket)";
    }
    if (!std::exchange(is_password_checked_, true) && has_other_password) {
        std::fputs(
            "cairn: warning: the remote also has files that are encrypted with another password; "
            "they may be a newer backup\n",
            stderr);
    }
    // The credentials may be limited to the path, so an error at the top counts only if there is
    // no path.
    return top == remote_ && !has_readable_name(listed) ? error : "";
}

std::string Rclone::download(const FileSizes& files, const std::string& directory) {
    return run_on(files, {"copy", remote_, directory});
}

std::string Rclone::upload(const FileSizes& files, const std::string& directory, bool replaces) {
    if (!files.empty() && !std::exchange(exists_, true)) {
        run({"mkdir", remote_});  // if the remote is still missing, the copy reports that
    }
    // By default, rclone tries to create the bucket, and fails if its credentials forbid that.
    return run_on(files, {"copy", directory, remote_, "--s3-no-check-bucket",
                          replaces ? "--ignore-times" : "--ignore-existing"});
}

std::string Rclone::remove(const FileSizes& files) {
    return run_on(files, {"delete", remote_});
}

std::string Rclone::remove_empty_folders(const std::string& parent) {
    const char* const slash = remote_.ends_with(':') || remote_.ends_with('/') ? "" : "/";
    return run({"rmdirs", remote_ + slash + parent, "--leave-root", "--fast-list"});
}

}  // namespace cairn::server
