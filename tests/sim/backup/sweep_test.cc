// Fails every operation of a backup and of a restore once, and damages every file once. Each run
// must end with the right data or a refusal, and the next attempt must succeed.
#include "tests/sim/backup/sweep.h"

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/backup/backup_report.h"
#include "server/backup/read_only_files.h"
#include "server/backup/upload_plan.h"
#include "server/tools/restore.h"
#include "server/tools/restore_target.h"
#include "tests/sim/backup/run.h"

namespace cairn::sim::backup_sweep {
namespace {

using server::Expected;
using server::Moment;
using Store = ModelCluster::Store;

// ---- scenes

void write_to_all(BackupRun& run) {
    for (const auto& [name, store] : run.cluster.current()) {
        if (name != "idle") {
            run.cluster.write(name);
        }
    }
}

// Starts the service, and stops it after at most that many pauses, each of which has writes.
std::string follow_rounds(BackupRun& run, int rounds) {
    return run.follow(rounds * run.step_ns / 2, [&run] { write_to_all(run); });
}

void follow_cleanly(BackupRun& run, int rounds) {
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

Request request_now(BackupRun& run, const std::string& name, const std::string& store,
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
        run.options.accepts_new_cluster = true;
        follow_cleanly(run, 1);
        follow_abandoned_past("default");
        run.cluster.bootstrap();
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
        Expected<server::FileSizes> listed = bucket_.list(true);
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

SimBucket::Content directory_of(BackupRun& run) {
    SimBucket::Content content;
    for (const std::string& path : run.disk.files().paths()) {
        content.objects[path.substr(run.options.directory.size() + 1)].bytes =
            run.disk.files().content(path);
    }
    return content;
}

// Returns the copy that the service's reports are about.
SimBucket::Content backup_of(BackupRun& run) {
    return run.options.copy_to.empty() ? directory_of(run) : run.content;
}

std::vector<const server::LoadedSnapshot*> stores_of(const Restored& restored) {
    std::vector<const server::LoadedSnapshot*> stores{&restored.cluster.backup};
    for (const auto& [id, store] : restored.cluster.stores) {
        stores.push_back(&store);
    }
    return stores;
}

bool is_right(const Expected<Restored>& restored, const Request& request) {
    if (!restored) {
        return false;
    }
    std::map<std::uint64_t, std::uint64_t> digests;
    for (const server::LoadedSnapshot* const store : stores_of(*restored)) {
        digests[store->meta.configuration.founding_id] = digest_of_values(store->state);
    }
    return digests == request.digests;
}

// Only the newest moment may be replaced by an earlier one, and only with a warning that says so.
void check_right_or_refused(const Expected<Restored>& restored, const Request& request,
                            const ModelCluster& cluster) {
    if (!restored) {
        require(!restored.error().text.empty(), "the refusal has no text");
    } else if (!is_right(restored, request)) {
        const auto says_stale = [](const std::string& warning) {
            return warning.find(" is stale") != std::string::npos;
        };
        require(!request.to && std::ranges::any_of(restored->warnings, says_stale),
                "the restore succeeds with other data. ",
                fmt::format("{}", fmt::join(restored->warnings, ". ")));
        for (const server::LoadedSnapshot* const backup : stores_of(*restored)) {
            const Store& store = cluster.with_founding_id(backup->meta.configuration.founding_id);
            require(
                store.entry_at(backup->state.utc_ns()).digest == digest_of_values(backup->state),
                store.name, " gets values that it never had");
        }
    }
}

void check_restores(Restorer& machine, const Request& request) {
    const Expected<Restored> restored = machine.read(request);
    require(is_right(restored, request) && restored->warnings.empty(), "the restore of ",
            request.name, " fails without a fault. ", restored.error().text,
            restored ? fmt::format("{}", fmt::join(restored->warnings, ". ")) : "");
}

void sweep_reading(Scene& scene, const Request& request, bool uses_bucket) {
    const SimBucket::Content content = backup_of(scene.run);
    Restorer plain(content, scene.run.clock, uses_bucket);
    plain.files().arm(0, Fault::error);
    check_restores(plain, request);
    const auto attempt = [&](std::uint64_t number, Fault fault) {
        Restorer machine(content, scene.run.clock, uses_bucket);
        const auto read = [&] {
            check_right_or_refused(machine.read(request), request, scene.run.cluster);
        };
        return failure_of([&] {
            strike(machine.files(), number, fault, read, [&] { check_restores(machine, request); });
        });
    };
    sweep(request.name + (uses_bucket ? " from the bucket" : " from a directory"),
          plain.files().counted(), 15, attempt);
}

TEST_CASE("restore: whichever read fails, it gives the right data or refuses") {
    for (const bool has_all_stores : {true, false}) {
        INFO("all stores: ", has_all_stores);
        Scene scene(has_all_stores);
        for (const Request& request : scene.requests) {
            sweep_reading(scene, request, false);
            sweep_reading(scene, request, true);
        }
    }
}

// Returns false if that would change nothing.
bool harm(SimBucket::Content& content, const std::string& name, std::string_view kind) {
    SimBucket::Object& object = content.objects.at(name);
    if (kind == "missing") {
        content.objects.erase(name);
        return true;
    }
    if (object.bytes.empty()) {
        return false;
    }
    if (kind == "cut") {
        object.cut();
    } else {
        char& byte = kind == "flipped at its start" ? object.bytes.front()
                                                    : object.bytes.at(object.bytes.size() * 3 / 4);
        byte = static_cast<char>(static_cast<unsigned char>(byte) ^ 1U);
    }
    return true;
}

// Returns the number of refusals.
int restore_all(Scene& scene, const SimBucket::Content& content) {
    int refusals = 0;
    for (const bool uses_bucket : {false, true}) {
        Restorer machine(content, scene.run.clock, uses_bucket);
        for (const Request& request : scene.requests) {
            INFO(request.name, ", from the bucket: ", uses_bucket);
            const Expected<Restored> restored = machine.read(request);
            CHECK_NOTHROW(check_right_or_refused(restored, request, scene.run.cluster));
            refusals += restored ? 0 : 1;
        }
    }
    return refusals;
}

TEST_CASE("restore: whichever file is damaged, it gives the right data or refuses") {
    for (const bool has_all_stores : {true, false}) {
        Scene scene(has_all_stores);
        const SimBucket::Content intact = backup_of(scene.run);
        int refusals = 0;
        for (const auto& each : intact.objects) {
            for (const std::string_view kind :
                 {"flipped at its start", "flipped inside", "cut", "missing"}) {
                INFO(each.first, " is ", std::string(kind));
                SimBucket::Content content = intact;
                // Without checkpoints, nothing shows that the last file has ever existed.
                if ((has_all_stores || kind != "missing") && harm(content, each.first, kind)) {
                    refusals += restore_all(scene, content);
                }
            }
        }
        MESSAGE(intact.objects.size(), " files, ", refusals, " refusals");
        CHECK(intact.objects.size() >= (has_all_stores ? 15 : 6));
        CHECK(refusals >= 20);
    }
}

// Returns the folder of the store's newest generation.
std::string newest_generation(const SimBucket::Content& content, const std::string& store) {
    // In ASCII, the zero follows the slash.
    return server::folder_of_path(
        std::prev(content.objects.lower_bound("stores/" + store + "0"))->first);
}

TEST_CASE("restore: an index whose files are lost isn't taken from an abandoned generation") {
    Scene scene(true);
    SimBucket::Content content = backup_of(scene.run);
    const Request& request = *std::ranges::find(scene.requests, "an index", &Request::name);
    const std::string newest = newest_generation(content, "red") + "/";
    const auto lose = [&](const auto& is_lost) {
        REQUIRE(std::erase_if(content.objects, [&](const auto& each) {
                    return each.first.starts_with(newest) &&
                           is_lost(
                               server::BackupFile::parse(each.first.substr(newest.size())).value());
                }) > 0);
    };
    SUBCASE("the last ones") {
        lose([&](const server::BackupFile& file) { return file.last.index >= request.to->index; });
        CHECK(restore_all(scene, content) > 0);
    }
    SUBCASE("the first full backup, before a later one") {
        fsm::Index last_base = 0;
        for (int round = 0; round < 20 && last_base <= request.to->index; ++round) {
            follow_cleanly(scene.run, 1);
            for (const auto& [name, object] : backup_of(scene.run).objects) {
                if (name.starts_with(newest) && name.ends_with(".backup")) {
                    last_base = server::BackupFile::parse(name.substr(newest.size()))->last.index;
                }
            }
        }
        REQUIRE(last_base > request.to->index);
        content = backup_of(scene.run);
        lose([&](const server::BackupFile& file) {
            return file.is_base && file.last.index < last_base;
        });
        CHECK(!Restorer(content, scene.run.clock, false).read(request));
    }
    SUBCASE("all, so that it can only warn") {
        lose([](const server::BackupFile&) { return true; });
        const Restored restored = Restorer(content, scene.run.clock, false).read(request).value();
        REQUIRE(!restored.warnings.empty());
        CHECK(restored.warnings.back().find("newest generation is missing") != std::string::npos);
    }
}

// Like a file system in which one folder belongs to another user.
class OneLockedFolder final : public server::ReadOnlyFileSystem {
 public:
    OneLockedFolder(raft::FileSystem& files, std::string folder)
        : files_(files), folder_(std::move(folder)) {}

    raft::IoResult<std::vector<std::string>> list(const std::string& directory) override {
        if ((directory + "/").starts_with(folder_ + "/")) {
            return make_error_code(boost::system::errc::permission_denied);
        }
        return files_.list(directory);
    }
    raft::IoResult<std::unique_ptr<raft::File>> open(const std::string& path,
                                                     OpenMode mode) override {
        return files_.open(path, mode);
    }
    raft::IoResult<bool> exists(const std::string& path) override { return files_.exists(path); }

 private:
    raft::FileSystem& files_;
    const std::string folder_;
};

TEST_CASE("restore: a store's folder that can't be listed leaves the others restorable") {
    Scene scene(true);
    const SimBucket::Content content = backup_of(scene.run);
    Restorer machine(content, scene.run.clock, false);
    const std::string newest = newest_generation(content, "red");
    for (const std::string& folder : {std::string("/copy/stores/red"), "/copy/" + newest}) {
        INFO(folder);
        OneLockedFolder files(machine.files(), folder);
        server::BackupListing listing(files);
        REQUIRE(listing.open("/copy").error().text == "");
        CHECK(listing.complete_checkpoint() != 0);
        server::BackupReader reader(listing);
        CHECK(reader.read_store("idle", {}).has_value());
        CHECK(reader.read_store("red", {}).error().text.find(folder) != std::string::npos);
        const std::string refusal = reader.read_cluster({}).error().text;
        CHECK(refusal.find(folder) != std::string::npos);
        CHECK(refusal.find("add --skip-store red") != std::string::npos);
        const server::BackupReport report = server::verify_all_files(listing);
        CHECK(!report.result);
        CHECK(report.text.find("problem: \"" + folder) != std::string::npos);

        server::BackupListing without(files);
        REQUIRE(without.open("/copy", {"red"}).has_value());
        CHECK(server::BackupReader(without).read_cluster({}).value().stores.size() == 1);
    }
    // Its generations tell the cluster from a fork.
    OneLockedFolder files(machine.files(), "/copy/stores/default");
    CHECK(!server::BackupListing(files).open("/copy"));
}

// Takes the steps of `cairn restore`.
Expected<> write_data_directory(FailingFileSystem& files, server::RestoredCluster cluster) {
    const auto target = server::open_restore_target(files, "/data");
    RAFT_RETURN_IF_FAILED(target);
    raft::WalOptions log_sizes;
    log_sizes.segment_bytes = 8192;
    log_sizes.record_bytes_max = 2048;
    const auto founders = server::parse_initial_cluster("1=one:70,2=two:70,3=three:70");
    return server::fill_restore_target(**target, [&](const std::string& path) {
        const std::string error =
            server::restore_backup(files, path, std::move(cluster.backup), 1, *founders, {5, 6, 7},
                                   log_sizes, std::move(cluster.stores));
        return error.empty() ? Expected<>() : server::Error::unavailable(error);
    });
}

void check_data_directory(FailingFileSystem& files, const Request& request) {
    const Expected<server::VerifyResult> verified = server::verify_data_directory(files, "/data");
    require(verified.has_value(), verified.error().text);
    require(verified->is_sound(), verified->report["damage"].dump());
    std::multiset<std::uint64_t> found{digest_of_values(verified->state)};
    for (const auto& [id, store] : verified->stores) {
        found.insert(digest_of_values(store.state));
    }
    std::multiset<std::uint64_t> wanted;
    for (const auto& [id, digest] : request.digests) {
        wanted.insert(digest);
    }
    require(found == wanted, "the data directory has other data");
}

TEST_CASE("restore: whichever write fails, no node starts with a part of the data") {
    Scene scene(true);
    const Request& request = scene.requests.back();
    Restorer source(backup_of(scene.run), scene.run.clock, false);
    const auto restore = [&](FailingFileSystem& files) {
        return write_data_directory(files, source.read(request).value().cluster);
    };
    const auto attempt = [&](std::uint64_t number, Fault fault) {
        FailingFileSystem files;
        bool has_succeeded = false;
        std::string refusal;
        const auto restore_once = [&] {
            const Expected<> restored = restore(files);
            has_succeeded = restored.has_value();
            refusal = restored.error().text;
        };
        const auto check = [&] {
            if (has_succeeded) {
                files.crash(FailingFileSystem::Crash::drop, number);
            }
            std::optional<raft::Identity> identity;
            const bool starts = raft::read_identity(files, "/data", identity).empty();
            require(identity || !has_succeeded, "the restore has succeeded without an identity");
            require(!identity || has_succeeded || fault == Fault::power_loss ||
                        refusal.find("a new data directory") != std::string::npos,
                    "a second restore would be refused, but the error says: ", refusal);
            if (!identity) {
                require(!starts || files.paths().empty(), "a node would start without the data");
                const Expected<> again = restore(files);
                require(again.has_value(), "the next restore fails: ", again.error().text);
                files.crash(FailingFileSystem::Crash::drop, number);
            }
            check_data_directory(files, request);
        };
        return failure_of([&] { strike(files, number, fault, restore_once, check); });
    };
    FailingFileSystem plain;
    REQUIRE(restore(plain).has_value());
    sweep("the data directory", plain.counted(), 40, attempt);
}

// ---- the backup service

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
