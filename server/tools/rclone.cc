#include "server/tools/rclone.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <memory>

namespace cairn::server {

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

std::string Rclone::list(FileSizes& files) {
    constexpr int directory_not_found = 3;
    const std::string path = work_directory_ + "/listing";
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> output(std::fopen(path.c_str(), "we"),
                                                                 std::fclose);
    std::ifstream listing(path);
    if (!output || !listing) {
        return path + ": " + std::strerror(errno);
    }
    std::string error = run({"lsf", remote_, "--recursive", "--files-only", "--fast-list",
                             "--format=sp", "--separator=;"},
                            0, ::fileno(output.get()));
    files.clear();
    for (std::string line; std::getline(listing, line);) {
        files[line.substr(line.find(';') + 1)] = std::strtoull(line.c_str(), nullptr, 10);
    }
    exists_ = last_status_ != directory_not_found || !files.empty();
    return exists_ ? error : "";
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
