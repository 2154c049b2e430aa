// Runs the real follower of `cairn backup --follow --all-stores --copy-to` on a virtual clock, and
// checks that whatever it has reported as saved can be restored from the bucket alone.
//
// Each pause of the follower lasts about `step_ns`, so that a week takes a few hundred rounds. An
// upload runs between two rounds. The seed determines everything. Checks throw a Violation.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/backup/model_cluster.h"

namespace cairn::sim {

class BackupRun final : server::BackupSource, server::CopyRunner, server::BackupLog {
 public:
    explicit BackupRun(std::uint64_t seed);

    // Starts the service, calls `act` in each pause, and stops it after that time. Returns the
    // error with which it has ended, if any.
    std::string follow(std::int64_t duration_ns, std::function<void()> act = [] {});
    // Writes and injects random faults for that time, with checks in between.
    void follow_with_faults(std::int64_t duration_ns);
    // Restores the newest moment and some earlier ones.
    void check();
    server::RestoredCluster restore();
    // Returns the stores that a restore from the bucket would warn of.
    std::set<std::string> stale_stores();
    void lose_disk() { disk.files().remove_all(options.directory); }
    // Whether all stores were reported as saved in the last rounds.
    bool is_all_reported() const;
    // The times that the service has reported as saved, by founding id.
    const std::map<std::uint64_t, server::BackupPeriod>& reported() const { return reported_; }
    bool has_logged(const std::string& text) const { return log.find(text) != std::string::npos; }

    server::FollowOptions options{.directory = "/backup",
                                  .keep_ns = 2 * day_ns,
                                  .follows = true,
                                  .all_stores = true,
                                  .copy_to = "offsite:"};
    std::int64_t step_ns = hour_ns;
    std::int64_t request_ns = 5 * ms;  // the round trip to the cluster
    std::function<void()> before_request = [] {};
    bool is_node_down = false;
    std::string unreachable_store;
    std::string leaderless_store;      // the list of stores has no position for it
    bool has_stopped_cleanly = false;  // the last follow() has reported no missing change
    std::string log;
    std::size_t checked_moments = 0;
    BackupClock clock;
    SimBackupDisk disk{clock};
    SimBucket::Content content;
    SimBucket bucket;
    ModelCluster cluster;

 private:
    struct Killed {};

    std::size_t node_count() const override { return 3; }
    std::string node_name() const override { return std::to_string(node_); }
    void next_node() override { node_ = (node_ + 1) % node_count(); }
    void choose_store(const std::string& name) override {
        store_ = name.empty() ? "default" : name;
    }
    std::chrono::milliseconds timeout() const override { return std::chrono::seconds(10); }
    server::BackupAttempt list_stores(server::ListedPositions& positions) override;
    Changes read_changes(const fsm::Cursor& after) override;
    server::Expected<server::BackupAttempt> download(const std::string& path) override;
    server::BackupAttempt read_catalog(std::optional<fsm::Catalog>& catalog) override;
    std::optional<std::string> confirm(const server::SavedTimes& saved) override;
    std::stop_token stop() const override { return stop_.get_token(); }
    void pause(std::chrono::nanoseconds time) override;
    void allow_last_requests(std::chrono::milliseconds /*timeout*/,
                             std::optional<std::chrono::nanoseconds> time_max) override;

    void start(Job job) override { job_ = std::move(job); }
    std::optional<server::CopyResult> poll() override;
    void finish(std::chrono::nanoseconds time, const std::stop_token& stop) override;

    void write(const std::string& line) override;
    void report_base(const std::string& path, fsm::Index /*index*/) override { write(path); }
    std::optional<std::string> stamp(const server::SavedTimes& /*saved*/) override { return {}; }

    // Returns null if the current node doesn't respond.
    ModelCluster::Store* reach_store();
    void change_cluster();
    void inject_fault();
    void harm_disk();
    void check_newest();
    void check_stop() const;

    Random random_;
    std::function<void()> act_;
    std::int64_t end_ns_ = 0;
    std::optional<std::int64_t> stopped_ns_;
    std::stop_source stop_;
    std::size_t node_ = 0;
    std::string store_ = "default";
    Job job_;
    std::optional<server::CopyResult> result_;
    bool has_faults_ = false;
    bool is_bucket_harmed_ = false;                           // and no upload has succeeded since
    std::map<std::uint64_t, server::BackupPeriod> reported_;  // by founding id
};

}  // namespace cairn::sim
