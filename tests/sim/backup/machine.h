// The clock, the disk and the bucket of a simulated backup service.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "server/backup/dependencies.h"
#include "tests/sim/failing_file_system.h"
#include "tests/sim/random.h"

namespace cairn::sim {

inline constexpr std::int64_t hour_ns = 3600 * second;
inline constexpr std::int64_t day_ns = 24 * hour_ns;

struct BackupClock final : server::Clock {
    std::int64_t steady_ns() override { return now_ns; }
    std::int64_t utc_ns() override { return now_ns; }

    std::int64_t now_ns = 1'800'000'000 * second;
};

class SimBackupDisk final : public server::BackupDisk {
 public:
    explicit SimBackupDisk(const BackupClock& clock) : clock_(clock) {}

    FailingFileSystem& files() override { return files_; }
    std::optional<Status> status(const std::string& path) override;
    server::Expected<> publish(const std::string& path, std::string_view bytes) override;
    server::Expected<> adopt(const std::string& from, const std::string& to) override;
    server::Expected<> remove(const std::string& path) override;
    void remove_if_empty(const std::string& folder) override;

    // It may throw, to kill the service before a change.
    std::function<void()> before_change = [] {};

 private:
    const BackupClock& clock_;
    FailingFileSystem files_;
    std::map<std::string, std::int64_t> written_ns_;
};

// Behaves like rclone with `crypt`: an object that is cut short can't be downloaded.
class SimBucket final : public server::Remote {
 public:
    struct Object {
        void cut() {
            is_cut = !bytes.empty() || is_cut;
            bytes.resize(bytes.size() / 2);
        }

        std::string bytes;
        std::int64_t uploaded_ns = 0;
        bool is_cut = false;
    };
    struct Content {
        std::map<std::string, Object> objects;
        std::int64_t archive_after_ns = INT64_MAX;
    };

    // This is one client of the bucket; `disk` is that of its machine.
    SimBucket(Content& content, SimBackupDisk& disk, const BackupClock& clock, Random random)
        : content_(content), disk_(disk), clock_(clock), random_(random) {}

    void set_stop_token(std::stop_token /*stop*/) override {}
    bool was_interrupted() const override { return false; }
    server::Expected<server::FileSizes> list() override;
    server::Expected<> download(const server::FileSizes& files,
                                const std::string& directory) override;
    server::Expected<> upload(const server::FileSizes& files, const std::string& directory,
                              bool replaces) override;
    server::Expected<> remove(const server::FileSizes& files) override;
    server::Expected<> remove_empty_folders(const std::string& /*parent*/) override { return {}; }

    bool may_read = true;
    bool may_delete = true;
    std::int64_t down_until_ns = 0;
    std::uint64_t failures_of_10000 = 0;  // for each file
    std::size_t downloads = 0;
    // Is asked for each listing, and for each file of the other operations.
    std::function<bool(const char* operation, const std::string& name)> chooses_failure;

 private:
    bool fails(const char* operation, const std::string& name);

    Content& content_;
    SimBackupDisk& disk_;
    const BackupClock& clock_;
    Random random_;
};

}  // namespace cairn::sim
