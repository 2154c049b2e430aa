#include "tests/sim/backup/run.h"

#include <algorithm>

#include <spdlog/fmt/fmt.h>

#include "server/backup/follower.h"
#include "tests/sim/backup/restore_ways.h"
#include "tests/sim/trace.h"

namespace cairn::sim {

using server::BackupAttempt;

BackupRun::BackupRun(std::uint64_t seed)
    : bucket(content, disk, clock, Random(seed).stream("bucket")),
      cluster(clock, Random(seed).stream("cluster")),
      random_(seed) {
    disk.before_change = [this] {
        if (has_faults_ && random_.chance(10)) {
            throw Killed();
        }
    };
    for (const char* const name : {"idle", "red"}) {
        cluster.create(name);
        cluster.write(name);
    }
}

std::string BackupRun::follow(std::int64_t duration_ns, std::function<void()> act) {
    act_ = std::move(act);
    end_ns_ = clock.now_ns + duration_ns;
    stop_ = {};
    stopped_ns_.reset();
    result_.reset();
    if (const server::Expected<> made = disk.create_folder(options.directory); !made) {
        has_stopped_cleanly = false;
        return made.error().text;
    }
    const auto no_progress = [](const char*, std::size_t, std::size_t) {
        return std::shared_ptr<void>();
    };
    const server::Expected<server::FollowResult> result =
        server::run_follower(options, {disk, clock, *this, *this, *this, bucket, {}, no_progress});
    has_stopped_cleanly = result && result->failures.empty();
    if (has_stopped_cleanly) {
        check_stop();
    }
    return result.error().text;
}

// ---- the follower's dependencies

ModelCluster::Store* BackupRun::reach_store() {
    if (has_faults_ && random_.chance(200)) {
        change_cluster();
    }
    before_request();
    clock.now_ns += request_ns;
    if (clock.now_ns >= end_ns_) {  // a signal can arrive in the middle of a round
        stop_.request_stop();
    }
    const bool fails = (is_node_down && node_ == 1) || store_ == unreachable_store ||
                       (has_faults_ && random_.chance(200));
    return fails || !cluster.current().contains(store_) ? nullptr : cluster.current().at(store_);
}

BackupAttempt BackupRun::list_stores(server::ListedPositions& positions) {
    if (reach_store() == nullptr) {
        next_node();
        if (reach_store() == nullptr) {
            return {BackupAttempt::Kind::unavailable, "no response"};
        }
    }
    for (const auto& [name, store] : cluster.current()) {
        const std::uint64_t id = store->meta.configuration.founding_id;
        const fsm::Index index = store->state.applied_index();
        positions[name] = {fmt::format("{}-{}", id, index), clock.now_ns, clock.now_ns, id, index};
    }
    if (positions.contains(leaderless_store)) {
        positions[leaderless_store] = {};
    }
    return {};
}

BackupRun::Changes BackupRun::read_changes(const fsm::Cursor& after) {
    const ModelCluster::Store* const store = reach_store();
    if (store == nullptr) {
        return {{BackupAttempt::Kind::unavailable, "no response"}};
    }
    const std::optional<std::string> part = store->changes(after, clock.now_ns);
    return part ? Changes{{}, *part} : Changes{{BackupAttempt::Kind::gone, "no such index"}};
}

server::Expected<BackupAttempt> BackupRun::download(const std::string& path) {
    ModelCluster::Store* const store = reach_store();
    if (store == nullptr) {
        return BackupAttempt{BackupAttempt::Kind::unavailable, "no response"};
    }
    RAFT_RETURN_IF_FAILED(disk.remove(path));
    RAFT_RETURN_IF_FAILED(disk.publish(path, store->snapshot()));
    return BackupAttempt();
}

BackupAttempt BackupRun::read_catalog(std::optional<fsm::Catalog>& catalog) {
    catalog = *cluster.current().at(store_)->state.catalog();
    return {};
}

std::optional<std::string> BackupRun::confirm(const server::SavedTimes& saved) {
    for (const auto& [id, time_ns] : saved) {
        reported_.try_emplace(id, server::BackupPeriod{time_ns}).first->second.last_ns = time_ns;
    }
    cluster.confirm();
    return {};
}

void BackupRun::pause(std::chrono::nanoseconds time) {
    if (stopped_ns_) {
        clock.now_ns += time.count();
        return;
    }
    clock.now_ns += std::max(time.count(), random_.between(step_ns / 2, step_ns / 2 * 3));
    act_();
    if (clock.now_ns >= end_ns_) {
        stop_.request_stop();
    }
}

void BackupRun::allow_last_requests(std::chrono::milliseconds /*timeout*/,
                                    std::optional<std::chrono::nanoseconds> time_max) {
    stop_ = {};
    end_ns_ = time_max ? clock.now_ns + time_max->count() : INT64_MAX;
    stopped_ns_ = stopped_ns_.value_or(clock.now_ns);
}

std::optional<server::CopyResult> BackupRun::poll() {
    if (!has_faults_ || random_.chance(8000)) {
        finish(std::chrono::hours(1), {});
    }
    return std::exchange(result_, std::nullopt);
}

void BackupRun::finish(std::chrono::nanoseconds time, const std::stop_token& /*stop*/) {
    if (const Job job = std::exchange(job_, nullptr)) {
        const server::CopyResult result =
            time.count() > 0 ? job({}) : server::Error::unavailable("aborted");
        is_bucket_harmed_ = is_bucket_harmed_ && !result;
        result_ = result;
    }
}

void BackupRun::write(const std::string& line) {
    log += fmt::format("{} {}\n", clock.now_ns / ms, line);
}

// ---- faults

void BackupRun::change_cluster() {
    const std::string name = random_.pick<std::string>({"default", "red", "red", "blue"});
    const bool exists = cluster.current().contains(name);
    if (name != "default" && random_.chance(exists ? 300 : 1000)) {
        write("the store changes: " + name);
        exists&& random_.chance(5000) ? cluster.remove(name) : cluster.create(name);
    } else if (exists) {
        cluster.write(name);
    }
}

void BackupRun::inject_fault() {
    const std::uint64_t drawn = random_.below(300);
    if (drawn < 10) {
        is_node_down = !is_node_down;
    } else if (drawn < 13) {
        bucket.down_until_ns = clock.now_ns + random_.between(0, 6 * hour_ns);
    } else if (drawn < 16 && !content.objects.empty()) {
        auto& [name, object] = *std::next(content.objects.begin(),
                                          random_.between(0, std::ssize(content.objects) - 1));
        // Nothing can mend an object of which the service has no copy.
        const auto copy = disk.status(options.directory + "/" + name);
        if (copy && copy->bytes > 0) {
            write("fault: cut " + name);
            object.cut();
            is_bucket_harmed_ = true;
        }
    } else if (drawn == 16 && !is_bucket_harmed_ && !reported_.empty()) {
        write("fault: the cluster is restored");
        cluster.restore(restore(), random_.chance(5000));
    } else if (drawn >= 270) {
        check();
    }
}

void BackupRun::harm_disk() {
    if (random_.chance(5000)) {
        write("fault: the disk is lost");
        return lose_disk();
    }
    write("fault: files are harmed");
    for (const std::string& path : disk.files().paths()) {
        if (random_.chance(1000)) {
            random_.chance(5000) ? disk.files().remove_all(path) : disk.files().truncate(path, 0);
        }
    }
}

void BackupRun::follow_with_faults(std::int64_t duration_ns) {
    has_faults_ = true;
    bucket.failures_of_10000 = 50;
    for (const std::int64_t end_ns = clock.now_ns + duration_ns; clock.now_ns < end_ns;) {
        bucket.may_delete = random_.chance(7000);
        request_ns = random_.pick<std::int64_t>({2 * ms, 5 * ms, 80 * ms});
        try {
            const std::string error = follow(random_.between(0, 5 * day_ns), [this] {
                change_cluster();
                inject_fault();
            });
            require(error.empty() || error.starts_with("the last changes") ||
                        error.ends_with("the remote can't be read"),
                    error);
            write("stopped " + error);
        } catch (const Killed&) {
            write("fault: killed");
        }
        disk.files().crash(random_.chance(5000) ? raft::test::MemoryFileSystem::Crash::keep
                                                : raft::test::MemoryFileSystem::Crash::tear,
                           random_.next());
        check();
        if (!is_bucket_harmed_ && random_.chance(4000)) {
            harm_disk();
        }
    }
    has_faults_ = false;
    bucket.failures_of_10000 = 0;
    bucket.down_until_ns = 0;
    const std::string error = follow(6 * step_ns);
    require(error.empty() && is_all_reported(), "the backup doesn't catch up after the faults. ",
            error);
    check();
}

// ---- checks

bool BackupRun::is_all_reported() const {
    return std::ranges::all_of(cluster.current(), [this](const auto& each) {
        const ModelCluster::Store& store = *each.second;
        const auto found = reported_.find(store.meta.configuration.founding_id);
        return found != reported_.end() && found->second.last_ns > clock.now_ns - 3 * step_ns;
    });
}

server::RestoredCluster BackupRun::restore() {
    RemoteView view(content, clock);
    auto restored = server::BackupReader(view.open()).read_cluster({});
    require(restored.has_value(), restored.error().text);
    return *std::move(restored);
}

std::set<std::string> BackupRun::stale_stores() {
    RemoteView view(content, clock);
    server::BackupReader reader(view.open());
    const auto restored = reader.read_cluster({}, false);
    require(restored.has_value(), restored.error().text);
    std::set<std::string> names;
    for (const auto& [name, plan] : reader.plans()) {
        if (plan.verdict != server::StorePlan::Verdict::current) {
            names.insert(name);
        }
    }
    return names;
}

// check_newest() then shows that the bucket has what was reported.
void BackupRun::check_stop() const {
    for (const auto& [name, store] : cluster.current()) {
        const auto saved = reported_.find(store->meta.configuration.founding_id);
        require(store->log.front().utc_ns >= stopped_ns_ ||
                    (saved != reported_.end() && saved->second.last_ns >= stopped_ns_),
                "the stop has succeeded without the last changes of ", name);
    }
}

void BackupRun::check_newest() {
    server::RestoredCluster restored = restore();
    restored.stores.emplace(fsm::default_store_id, std::move(restored.backup));
    std::map<std::uint64_t, fsm::Index> indexes;
    for (const auto& [group, backup] : restored.stores) {
        const ModelCluster::Store& store =
            cluster.with_founding_id(backup.meta.configuration.founding_id);
        const ModelCluster::Entry& entry = store.entry_at(backup.state.utc_ns());
        require(entry.digest == digest_of_values(backup.state), store.name, " has wrong values");
        indexes[backup.meta.configuration.founding_id] = entry.index;
    }
    for (const auto& [id, period] : reported_) {
        const ModelCluster::Store& store = cluster.with_founding_id(id);
        if (!indexes.contains(id)) {
            require(!cluster.current().contains(store.name) ||
                        cluster.current().at(store.name) != &store,
                    "the restore lacks ", store.name);
            continue;
        }
        for (const ModelCluster::Entry& entry : store.log) {
            require(entry.index <= indexes.at(id) || entry.utc_ns > period.last_ns ||
                        entry.records.empty(),
                    "the restore lacks a saved change of ", store.name);
        }
    }
}

void BackupRun::check() {
    if (is_bucket_harmed_ || reported_.empty()) {
        return;
    }
    check_newest();
    compare_ways_to_restore(content, cluster, clock, Random(random_.next()));
    for (const auto& [id, period] : reported_) {
        const ModelCluster::Store& store = cluster.with_founding_id(id);
        // A first full backup is a little later than its request.
        const std::int64_t first_ns = std::max(
            period.first_ns + second, clock.now_ns - options.keep_ns.value_or(clock.now_ns));
        if (first_ns > period.last_ns) {
            continue;
        }
        const std::int64_t utc_ns = random_.pick<std::int64_t>(
            {first_ns, period.last_ns, random_.between(first_ns, period.last_ns)});
        RemoteView view(content, clock);
        const auto read = server::BackupReader(view.open())
                              .read_store(store.name, server::Moment{.utc_ns = utc_ns});
        require(read && digest_of_values(read->state) == store.entry_at(utc_ns).digest,
                "can't restore ", store.name, " to ", utc_ns, ". ", read.error().text);
        ++checked_moments;
    }
}

}  // namespace cairn::sim
