// Fails every operation of a restore once, and damages every file once. Each run must end with the
// right data or a refusal, and the next attempt must succeed.
#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "server/backup/backup_report.h"
#include "server/backup/read_only_files.h"
#include "server/tools/restore_target.h"
#include "tests/sim/backup/sweep_scene.h"

namespace cairn::sim::backup_sweep {
namespace {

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
        // The abandoned generation has expired meanwhile. A key that can't delete would leave it.
        SimBucket::Content earlier = std::exchange(content, backup_of(scene.run));
        content.objects.merge(earlier.objects);
        lose([&](const server::BackupFile& file) {
            return file.is_base && file.last.index < last_base;
        });
        Restorer machine(content, scene.run.clock, false);
        Request each = request;
        for (const auto& [name, object] : content.objects) {
            if (name.starts_with(newest) && name.ends_with(".changes")) {
                const auto file = server::BackupFile::parse(name.substr(newest.size())).value();
                each.to->index = std::min(each.to->index, file.after.index + 1);
            }
        }
        for (; each.to->index < last_base; ++each.to->index) {
            CHECK_MESSAGE(!machine.read(each), "index ", each.to->index);
        }
    }
    SUBCASE("all, so that it asks for a time") {
        lose([](const server::BackupFile&) { return true; });
        const auto restored = Restorer(content, scene.run.clock, false).read(request);
        REQUIRE(!restored);
        CHECK(restored.error().text.find("newest generation is missing") != std::string::npos);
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

}  // namespace
}  // namespace cairn::sim::backup_sweep
