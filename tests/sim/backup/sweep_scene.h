// A backup with two generations of each store, and a machine that restores from it.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/backup/upload_plan.h"
#include "server/tools/restore.h"
#include "tests/sim/backup/run.h"
#include "tests/sim/backup/sweep.h"

namespace cairn::sim::backup_sweep {

using server::Expected;
using server::Moment;
using Store = ModelCluster::Store;

// ---- scenes

inline void write_to_all(BackupRun& run) {
    for (const auto& [name, store] : run.cluster.current()) {
        if (name != "idle") {
            run.cluster.write(name);
        }
    }
}

// Starts the service, and stops it after at most that many pauses, each of which has writes.
inline std::string follow_rounds(BackupRun& run, int rounds) {
    return run.follow(rounds * run.step_ns / 2, [&run] { write_to_all(run); });
}

inline void follow_cleanly(BackupRun& run, int rounds) {
    const std::string error = follow_rounds(run, rounds);
    require(error.empty() && run.has_stopped_cleanly && run.is_all_reported(),
            "the backup fails without a fault: ", error, "\n", run.log);
}

// What a restore is asked for, and what it must give.
struct Request {
    std::string name;
    std::string store;  // empty: the cluster
    std::optional<Moment> to;
    std::map<std::uint64_t, std::uint64_t> digests;  // by founding id
};

inline Request request_now(BackupRun& run, const std::string& name, const std::string& store,
                           const std::optional<Moment>& to) {
    Request request{name, store, to, {}};
    for (const auto& [each_name, each] : run.cluster.current()) {
        if (store.empty() || store == each_name) {
            request.digests[each->meta.configuration.founding_id] = each->log.back().digest;
        }
    }
    return request;
}

// Each store has a generation that was abandoned, and whose indexes the next one uses again.
struct Scene {
    explicit Scene(bool has_all_stores) {
        run.cluster.leaps = false;
        run.step_ns = 8 * hour_ns;
        run.cluster.bootstrap();
        has_all_stores ? follow_cluster() : follow_store();
        const std::string store = has_all_stores ? "red" : "default";
        write_to_all(run);
        requests.push_back(request_now(run, "a time", has_all_stores ? "" : store,
                                       Moment{.utc_ns = run.clock.now_ns}));
        requests.push_back(request_now(run, "an index", store,
                                       Moment{run.cluster.current().at(store)->log.back().index}));
        require(requests.back().to->index <= abandoned_index, "the generations don't overlap");
        follow_cleanly(run, 1);
        requests.push_back(request_now(run, "the newest store", store, {}));
        if (has_all_stores) {
            requests.push_back(request_now(run, "the newest cluster", "", {}));
        }
    }

    void follow_abandoned_past(const std::string& store) {
        for (int count = 0; count < 12; ++count) {
            write_to_all(run);
        }
        requests.push_back(
            request_now(run, "an abandoned time", store, Moment{.utc_ns = run.clock.now_ns}));
        follow_cleanly(run, 1);
        abandoned_index = run.cluster.current().at(store)->log.back().index;
    }

    void follow_cluster() {
        run.cluster.create("idle");
        run.cluster.write("idle");
        run.cluster.create("red");
        follow_cleanly(run, 1);
        server::RestoredCluster early = run.restore();
        follow_abandoned_past("red");
        run.cluster.restore(std::move(early), true);
        follow_cleanly(run, 1);
    }

    void follow_store() {
        run.options.all_stores = false;
        run.options.copy_to.clear();
        follow_cleanly(run, 1);
        follow_abandoned_past("default");
        run.cluster.bootstrap();
        run.options.accepted_cluster =
            run.cluster.current().at("default")->meta.configuration.founding_id;
        follow_cleanly(run, 1);
    }

    BackupRun run{1};
    std::vector<Request> requests;
    fsm::Index abandoned_index = 0;
};

// ---- restores

struct Restored {
    server::RestoredCluster cluster;
    std::vector<std::string> warnings;
};

// A machine that has a backup in a directory, or else a client of the bucket that has it.
class Restorer {
 public:
    Restorer(SimBucket::Content content, const BackupClock& clock, bool uses_bucket)
        : content_(std::move(content)),
          disk_(clock),
          bucket_(content_, disk_, clock, Random(0)),
          uses_bucket_(uses_bucket) {
        count_with_disk(bucket_, files());
        for (const auto& [name, object] : content_.objects) {
            if (!uses_bucket) {
                disk_.create_folder(server::folder_of_path("/copy/" + name)).value();
                files().set_content("/copy/" + name, object.bytes);
            }
        }
    }

    FailingFileSystem& files() { return disk_.files(); }

    // Takes the steps of read_restore_source().
    Expected<Restored> read(const Request& request) {
        if (!uses_bucket_) {
            return read_listing(server::BackupListing(files()), "/copy", request);
        }
        Expected<server::FileSizes> listed = bucket_.list();
        RAFT_RETURN_IF_FAILED(listed);
        server::RemoteFiles remote(bucket_, *std::move(listed), "offsite:/", files(),
                                   fmt::format("/cache-{}", ++reads_));
        Expected<Restored> restored =
            read_listing(server::BackupListing(remote), "offsite:", request);
        RAFT_RETURN_IF_FAILED(remote.status());
        return restored;
    }

 private:
    static Expected<Restored> read_listing(server::BackupListing listing, const std::string& path,
                                           const Request& request) {
        RAFT_RETURN_IF_FAILED(listing.open(path));
        server::BackupReader reader(listing);
        if (request.store.empty()) {
            Expected<server::RestoredCluster> cluster = reader.read_cluster(request.to);
            RAFT_RETURN_IF_FAILED(cluster);
            return Restored{*std::move(cluster), reader.warnings()};
        }
        Expected<server::LoadedSnapshot> store = reader.read_store(request.store, request.to);
        RAFT_RETURN_IF_FAILED(store);
        return Restored{{*std::move(store), {}}, reader.warnings()};
    }

    SimBucket::Content content_;
    SimBackupDisk disk_;
    SimBucket bucket_;
    const bool uses_bucket_;
    int reads_ = 0;
};

inline SimBucket::Content directory_of(BackupRun& run) {
    SimBucket::Content content;
    for (const std::string& path : run.disk.files().paths()) {
        content.objects[path.substr(run.options.directory.size() + 1)].bytes =
            run.disk.files().content(path);
    }
    return content;
}

// Returns the copy that the service's reports are about.
inline SimBucket::Content backup_of(BackupRun& run) {
    return run.options.copy_to.empty() ? directory_of(run) : run.content;
}

inline std::vector<const server::LoadedSnapshot*> stores_of(const Restored& restored) {
    std::vector<const server::LoadedSnapshot*> stores{&restored.cluster.backup};
    for (const auto& [id, store] : restored.cluster.stores) {
        stores.push_back(&store);
    }
    return stores;
}

inline bool is_right(const Expected<Restored>& restored, const Request& request) {
    if (!restored) {
        return false;
    }
    std::map<std::uint64_t, std::uint64_t> digests;
    for (const server::LoadedSnapshot* const store : stores_of(*restored)) {
        digests[store->meta.configuration.founding_id] = digest_of_values(store->state);
    }
    return digests == request.digests;
}

}  // namespace cairn::sim::backup_sweep
