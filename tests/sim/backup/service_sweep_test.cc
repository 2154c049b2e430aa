// Fails every operation of the backup service once. What it has reported as saved must stay, and
// its next start must succeed.
#include <algorithm>
#include <functional>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <spdlog/fmt/fmt.h>

#include "tests/sim/backup/sweep_scene.h"

namespace cairn::sim::backup_sweep {
namespace {

// The first and the last moment that were reported as saved, as far as --keep covers them, must be
// there. The newest moment must not be older than the last of those.
void check_reported(BackupRun& run) {
    Restorer machine(backup_of(run), run.clock, !run.options.copy_to.empty());
    const Expected<Restored> newest =
        machine.read({.store = run.options.all_stores ? "" : "default"});
    require(newest.has_value(), "the newest moment is lost: ", newest.error().text);
    const std::vector<const server::LoadedSnapshot*> stores = stores_of(*newest);
    for (const auto& [id, period] : run.reported()) {
        const Store& store = run.cluster.with_founding_id(id);
        // A first full backup is a little later than its request.
        const std::int64_t first_ns =
            std::max(period.first_ns + second, run.clock.now_ns - run.options.keep_ns.value_or(0));
        for (const std::int64_t utc_ns : {first_ns, period.last_ns}) {
            const Request request{.store = store.name,
                                  .to = Moment{.utc_ns = utc_ns},
                                  .digests = {{id, store.entry_at(utc_ns).digest}}};
            if (first_ns <= period.last_ns) {
                const Expected<Restored> restored = machine.read(request);
                require(is_right(restored, request), "a saved moment of ", store.name, " is lost. ",
                        restored.error().text);
            }
        }
        const auto is_recent = [&, saved_id = id, saved_ns = period.last_ns](const auto* backup) {
            return backup->meta.configuration.founding_id == saved_id &&
                   std::ranges::none_of(store.log, [&](const ModelCluster::Entry& entry) {
                       return entry.index > backup->state.applied_index() &&
                              entry.utc_ns <= saved_ns && !entry.records.empty();
                   });
        };
        require(run.cluster.current().at(store.name) != &store ||
                    std::ranges::any_of(stores, is_recent),
                "the newest moment lacks a saved change of ", store.name);
    }
}

struct PowerLoss {};

void follow_until_fault(BackupRun& run, int rounds) {
    run.before_request = run.disk.before_change = [&run] {
        if (!run.disk.files().has_power()) {
            throw PowerLoss();
        }
    };
    try {
        follow_rounds(run, rounds);  // it may end with an error; its reports must hold anyway
    } catch (const PowerLoss&) {
        run.log += "the power is lost\n";
    }
}

// Covers what the checks and the next start depend on.
std::string fingerprint_of(BackupRun& run) {
    std::string text = std::to_string(run.clock.now_ns);
    for (const SimBucket::Content& content : {directory_of(run), run.content}) {
        for (const auto& [name, object] : content.objects) {
            text += fmt::format("{} {};", name, hash_of(object.bytes));
        }
        text += '\n';
    }
    for (const auto& [id, period] : run.reported()) {
        text += fmt::format("{} {} {};", id, period.first_ns, period.last_ns);
    }
    return std::to_string(hash_of(text));
}

void check_and_resume(BackupRun& run) {
    check_reported(run);
    const std::string error = run.follow(0);
    require(error.empty() && run.has_stopped_cleanly, "the next backup fails: ", error);
    check_reported(run);
}

// `check_plain` shows that a run without a fault does what the sweep is about.
void sweep_service(const std::string& name, BackupRun& run, int rounds,
                   std::uint64_t operations_min, const std::function<void()>& check_plain) {
    FailingFileSystem& files = run.disk.files();
    count_with_disk(run.bucket, files);
    std::string note;
    const auto count = [&] {
        files.arm(0, Fault::error);
        follow_cleanly(run, rounds);
        note = std::to_string(files.counted());
        check_plain();
    };
    REQUIRE(failure_in_child(count, note) == "");
    std::set<std::string> checked;  // many faults leave the same state
    const auto check = [&] {
        const std::string& operation = files.strike().value().operation;
        const bool only_reads = operation == "open" || operation == "read" || operation == "size" ||
                                operation == "list";
        note = (only_reads ? "r" : "w") + fingerprint_of(run);
        if (!checked.contains(note.substr(1))) {
            check_and_resume(run);
        }
    };
    const auto attempt = [&](std::uint64_t number, Fault fault) {
        // A power loss in a read leaves nothing that one in the next change can't leave.
        if (fault == Fault::power_loss && note.starts_with('r')) {
            return std::string();
        }
        std::string failure = failure_in_child(
            [&] { strike(files, number, fault, [&] { follow_until_fault(run, rounds); }, check); },
            note);
        if (failure.empty()) {
            checked.insert(note.substr(1));
        }
        return failure;
    };
    sweep(name, std::stoull(note), operations_min, attempt);
}

// Requires that a full backup has been added since `before`, and that another has expired.
void check_renewed(BackupRun& run, const SimBucket::Content& before) {
    const auto has_other_base = [](const SimBucket::Content& one, const SimBucket::Content& other) {
        return std::ranges::any_of(one.objects, [&](const auto& each) {
            return each.first.ends_with(".backup") && !other.objects.contains(each.first);
        });
    };
    const SimBucket::Content after = backup_of(run);
    require(has_other_base(after, before), "there is no new full backup\n", run.log);
    require(has_other_base(before, after), "nothing has expired\n", run.log);
}

TEST_CASE("backup: whichever operation fails, what was reported as saved stays") {
    for (const bool has_all_stores : {true, false}) {
        Scene scene(has_all_stores);
        BackupRun& run = scene.run;
        run.options.keep_ns = 6 * hour_ns;
        if (has_all_stores) {
            run.cluster.create("red");
        }
        const SimBucket::Content before = backup_of(run);
        sweep_service(has_all_stores ? "all stores" : "one store", run, has_all_stores ? 1 : 4,
                      has_all_stores ? 500 : 80, [&] { check_renewed(run, before); });
    }
}

TEST_CASE("backup: the same holds while a new disk is filled from the bucket") {
    Scene scene(true);
    BackupRun& run = scene.run;
    run.lose_disk();
    write_to_all(run);
    sweep_service("a new disk", run, 0, 300,
                  [&run] { require(run.has_logged("fetching"), run.log); });
}

}  // namespace
}  // namespace cairn::sim::backup_sweep
