// The continuous backup in the simulation. BACKUP_SEED=N runs only that seed, and prints its log.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <deque>

#include <doctest/doctest.h>

#include "server/backup/backup_reader.h"
#include "server/backup/backup_report.h"
#include "server/backup/file_remover.h"
#include "tests/sim/backup/restore_ways.h"
#include "tests/sim/backup/run.h"

namespace cairn::sim {
namespace {

void check_seeds(std::uint64_t first, std::uint64_t last) {
    const char* const only = std::getenv("BACKUP_SEED");
    if (only != nullptr) {
        first = last = std::stoull(only);
    }
    for (std::uint64_t seed = first; seed <= last; ++seed) {
        INFO("BACKUP_SEED=", seed);
        BackupRun run(seed);
        run.step_ns = seed % 5 == 0 ? hour_ns : 2 * hour_ns;
        run.content.archive_after_ns = seed % 2 == 0 ? 6 * day_ns : INT64_MAX;
        CHECK_NOTHROW(run.follow_with_faults(21 * day_ns));
        CHECK(run.checked_moments > 0);
        std::fputs(only != nullptr ? run.log.c_str() : "", stdout);
    }
}

void follow_writes(BackupRun& run, std::int64_t duration_ns) {
    const std::string error = run.follow(duration_ns, [&run] { run.cluster.write("red"); });
    INFO(run.log);
    REQUIRE(error == "");
    REQUIRE(run.is_all_reported());
    run.check();
}

TEST_CASE("backup: whatever was reported as saved can be restored from the remote") {
    check_seeds(1, 2);
}

TEST_CASE("backup: the same holds for more seeds" * doctest::test_suite("long")) {
    check_seeds(3, 60);
}

// Whether the directory has the store "red" as it was at each of these moments.
bool has_moments(BackupRun& run, const std::deque<std::int64_t>& moments_ns) {
    server::BackupListing listing(run.disk.files());
    return listing.open(run.options.directory, {}) &&
           std::ranges::all_of(moments_ns, [&](std::int64_t utc_ns) {
               const auto read = server::BackupReader(listing).read_store(
                   "red", server::Moment{.utc_ns = utc_ns});
               return read && digest_of_values(read->state) ==
                                  run.cluster.current().at("red")->entry_at(utc_ns).digest;
           });
}

TEST_CASE("backup: a running follower deletes no substitute for a file that was damaged since") {
    constexpr std::size_t unsaved_rounds = 3;
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        INFO("seed ", seed);
        BackupRun run(seed);
        run.step_ns = 4 * hour_ns;
        Random random(seed);
        std::deque<std::int64_t> unsaved_ns;
        std::deque<std::int64_t> kept_ns;
        std::size_t damaged_count = 0;
        const auto act = [&] {
            std::erase_if(kept_ns, [&](std::int64_t utc_ns) {
                return utc_ns < run.clock.now_ns - *run.options.keep_ns;
            });
            REQUIRE_MESSAGE((kept_ns.empty() || has_moments(run, kept_ns)), run.log);
            unsaved_ns.push_back(run.clock.now_ns);
            if (unsaved_ns.size() > unsaved_rounds) {
                kept_ns.push_back(unsaved_ns.front());
                unsaved_ns.pop_front();
            }
            std::vector<std::string> paths = run.disk.files().paths();
            std::erase_if(paths, [](const std::string& path) {
                return path.find("/red/") == std::string::npos || !path.ends_with(".backup");
            });
            // The changes after an older full backup stand in for a damaged one.
            if (paths.size() > 1 && random.chance(1500)) {
                const std::string& path = paths.back();
                run.disk.files().damage(path, run.disk.files().content(path).size() / 2);
                ++damaged_count;
            }
            run.cluster.write("red");
        };
        CHECK(run.follow(14 * day_ns, act) == "");
        CHECK(damaged_count > 0);
    }
}

TEST_CASE("backup: no restore needs an object older than about twice --keep") {
    BackupRun run(1);
    run.options.keep_ns = 7 * day_ns;
    run.content.archive_after_ns = 15 * day_ns;
    run.step_ns = 4 * hour_ns;
    CHECK(run.follow(40 * day_ns, [&run] { run.check(); }) == "");
    CHECK(run.is_all_reported());
    CHECK(run.content.objects.size() < 30);
}

TEST_CASE("backup: an unreadable object doesn't keep the next cluster from being saved") {
    for (const char* const suffix : {".backup", ".changes", ".checkpoint"}) {
        BackupRun run(1);
        run.bucket.may_delete = false;
        follow_writes(run, 30 * hour_ns);
        run.cluster.restore(run.restore(), true);
        std::ranges::find_if(run.content.objects, [&](const auto& each) {
            return each.first.ends_with(suffix);
        })->second.cut();
        run.lose_disk();
        CHECK(run.follow(4 * hour_ns) == "");
        CHECK(run.is_all_reported());
        CHECK(run.has_logged("archived or cut short"));
        CHECK_NOTHROW(run.restore());
    }
}

TEST_CASE("backup: unreadable objects let no other cluster take over") {
    BackupRun run(1);
    follow_writes(run, 4 * hour_ns);
    for (auto& [name, object] : run.content.objects) {
        object.is_cut = name.starts_with("stores/default");
    }
    run.lose_disk();
    run.cluster.bootstrap();
    run.bucket.may_read = false;
    CHECK(run.follow(day_ns).ends_with("the remote can't be read"));
    run.bucket.may_read = true;
    CHECK(run.follow(day_ns).find("neither restored nor recovered") != std::string::npos);
}

TEST_CASE("backup: the files of another backup's cluster stay, even if its id can't be read") {
    BackupRun run(1);
    run.bucket.may_delete = false;
    run.step_ns = 4 * hour_ns;
    follow_writes(run, 6 * day_ns);
    run.cluster.restore(run.restore(), true);
    for (auto& [name, object] : run.content.objects) {
        object.is_cut = name.starts_with("stores/default");
    }
    const auto before = run.content.objects;
    run.lose_disk();
    run.bucket.may_delete = true;
    follow_writes(run, 6 * day_ns);
    for (const auto& [name, object] : before) {
        CHECK_MESSAGE(run.content.objects.contains(name), name);
    }
}

TEST_CASE("backup: a new disk gets about what --keep covers, and the rest is deleted later") {
    BackupRun run(1);
    run.bucket.may_delete = false;
    run.step_ns = 4 * hour_ns;
    follow_writes(run, 30 * day_ns);
    const std::size_t uploaded = run.content.objects.size();
    run.lose_disk();
    follow_writes(run, day_ns);
    CHECK(run.bucket.downloads < uploaded / 6);
    run.bucket.may_delete = true;
    follow_writes(run, 5 * day_ns);
    CHECK(run.content.objects.size() < uploaded / 6);
}

TEST_CASE("backup: a replaced store doesn't wait for a node that is down") {
    BackupRun run(1);
    run.step_ns = second;
    run.is_node_down = true;
    follow_writes(run, 3 * second);
    run.cluster.create("red");
    follow_writes(run, second);
}

TEST_CASE(
    "backup: a restore that records no ancestor is followed, but not that of another cluster") {
    BackupRun run(1);
    BackupRun other(2);
    follow_writes(run, 4 * hour_ns);
    follow_writes(other, 4 * hour_ns);
    run.cluster.restore(run.restore(), false);
    follow_writes(run, 4 * hour_ns);
    run.cluster.restore(other.restore(), false);
    CHECK(run.follow(day_ns).find("neither restored nor recovered") != std::string::npos);
}

TEST_CASE("backup: a .since file that somebody deleted is written again, and stays") {
    const BackupClock clock;
    SimBackupDisk disk(clock);
    const server::FollowOptions options{
        .directory = "/backup", .all_stores = true, .copy_to = "remote:"};
    disk.files().create_directories(options.directory).value();
    server::FileRemover remover(options, disk);
    REQUIRE(remover.give_up_before(hour_ns).has_value());
    const std::string path = remover.since_path();
    REQUIRE(disk.remove(path).has_value());

    REQUIRE(remover.give_up_before(hour_ns).has_value());
    CHECK(disk.status(path).has_value());
    CHECK(!remover.has_retired());
}

// All of them change between any two rounds.
void add_busy_stores(BackupRun& run, int count, std::int64_t request_ns) {
    for (int number = 0; number < count; ++number) {
        run.cluster.create(std::to_string(number));
    }
    run.step_ns = second;
    run.request_ns = request_ns;
    run.before_request = [&run, count, next = 0]() mutable {
        run.cluster.write(std::to_string(next++ % count));
    };
}

TEST_CASE("backup: a stop saves every store, however many and however far away") {
    for (const auto& [count, request_ns] : {std::pair(200, 20 * ms), {60, 80 * ms}}) {
        BackupRun run(1);
        add_busy_stores(run, count, request_ns);
        CHECK(run.follow(25 * second) == "");
        CHECK(run.has_stopped_cleanly);
        CHECK(run.stale_stores().empty());
        run.before_request = [] {};
        CHECK(run.follow(5 * second) == "");
        CHECK(run.stale_stores().empty());
    }
}

TEST_CASE("backup: a stop that runs out of time names the stores, and so does the restore") {
    BackupRun run(1);
    add_busy_stores(run, 60, 2 * ms);
    REQUIRE(run.follow(5 * second) == "");
    for (int number = 0; number < 60; ++number) {
        run.cluster.write(std::to_string(number));
    }
    run.request_ns = 2 * second;
    const std::int64_t began_ns = run.clock.now_ns;
    CHECK(run.follow(0) == "");
    CHECK(!run.has_stopped_cleanly);
    CHECK(run.clock.now_ns - began_ns < 60 * second);
    const std::set<std::string> stale = run.stale_stores();
    CHECK((stale.contains("9") && !stale.contains("0") && !stale.contains("idle")));
    CHECK(run.has_logged(", 9, "));
    CHECK(!run.has_logged("the stores 0"));
}

// When the stop begins, all stores have a new change, and requests become slow.
void stop_slowly(BackupRun& run, std::int64_t request_ns) {
    constexpr int count = 60;
    add_busy_stores(run, count, 2 * ms);
    run.before_request = [&run, request_ns, stop_ns = run.clock.now_ns + 20 * second] {
        if (run.clock.now_ns >= stop_ns && run.request_ns != request_ns) {
            run.request_ns = request_ns;
            for (int number = 0; number < count; ++number) {
                run.cluster.write(std::to_string(number));
            }
        }
    };
    REQUIRE(run.follow(20 * second) == "");
}

TEST_CASE("backup: a stop goes on while it makes progress") {
    BackupRun run(1);
    stop_slowly(run, 250 * ms);
    CHECK(run.has_stopped_cleanly);
    CHECK(run.stale_stores().empty());
}

TEST_CASE("backup: a store that was complete is stale if the stop has no time for it") {
    BackupRun run(1);
    stop_slowly(run, 2 * second);
    CHECK(!run.has_stopped_cleanly);
    CHECK(run.stale_stores().contains("9"));
}

TEST_CASE("backup: one store that fails doesn't use up the stop of busy ones") {
    BackupRun run(1);
    add_busy_stores(run, 60, 80 * ms);
    REQUIRE(run.follow(20 * second) == "");
    run.cluster.write("red");
    run.unreachable_store = "red";
    const std::int64_t began_ns = run.clock.now_ns;
    CHECK(run.follow(second) == "");
    CHECK(run.clock.now_ns - began_ns < 25 * second);
    CHECK(run.has_logged("the last changes of the stores red may"));
    CHECK(run.stale_stores() == std::set<std::string>{"red"});
}

TEST_CASE("backup: a store that comes or goes during a long round is no problem") {
    BackupRun run(1);
    add_busy_stores(run, 60, 200 * ms);
    run.before_request = [&run, write = run.before_request, requests = 0]() mutable {
        write();
        if (++requests == 190) {
            run.cluster.create("brief");
        } else if (requests == 400) {
            run.cluster.remove("brief");
        }
    };
    REQUIRE(run.follow(120 * second) == "");
    REQUIRE(!run.cluster.current().contains("brief"));
    RemoteView view(run.content, run.clock);
    server::BackupListing& listing = view.open();
    CHECK(!listing.transitions().empty());
    const server::BackupReport report = server::verify_all_files(listing);
    CHECK_MESSAGE(report.result.has_value(), report.text);
}

TEST_CASE("backup: an emptied remote is filled again, with a warning") {
    BackupRun run(1);
    follow_writes(run, 4 * hour_ns);
    CHECK(!run.has_logged("is empty now"));
    run.content.objects.clear();
    follow_writes(run, 4 * hour_ns);
    CHECK(run.has_logged("is empty now"));
}

}  // namespace
}  // namespace cairn::sim
