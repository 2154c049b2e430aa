#include "server/tools/restore.h"

#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <vector>

#include <doctest/doctest.h>
#include <stdlib.h>

#include "fsm/command.h"
#include "raft/disk/recovered_log.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/restore_command.h"
#include "server/tools/restore_target.h"
#include "server/tools/verify.h"
#include "tests/support/sample_data.h"

namespace cairn::server {
namespace {

using raft::test::MemoryFileSystem;
using raft::test::sample_data;
using raft::test::sample_snapshot;
using raft::test::SampleData;
using raft::test::small_wal_options;

const std::string target = "/restored";
constexpr RestoreNumbers numbers{5, 6, 7};

InitialCluster founders_of(std::string_view text) {
    return *parse_initial_cluster(text);
}

const std::string three = "1=10.0.0.1:70,2=10.0.0.2:70,3=10.0.0.3:70";

std::string restore(MemoryFileSystem& files, raft::NodeId id) {
    Expected<LoadedSnapshot> backup = read_backup(files, sample_snapshot(5, 4));
    REQUIRE_MESSAGE(backup.has_value(), backup.error().text);
    return restore_backup(files, target, *std::move(backup), id, founders_of(three), numbers,
                          small_wal_options());
}

TEST_CASE("restore: any flipped bit and any cut of a backup is found") {
    const SampleData data = sample_data();
    const std::string path = sample_snapshot(5, 4);
    const std::uint64_t bytes = data.files->content(path).size();
    for (std::uint64_t byte = 0; byte < bytes; ++byte) {
        for (std::uint64_t bit = byte % 3; bit < 8; bit += 3) {
            const auto files = data.files->clone();
            files->flip_bit(path, byte * 8 + bit);
            REQUIRE(read_backup(*files, path).error().text.find(path) != std::string::npos);
        }
        if (byte % 13 == 0) {
            const auto files = data.files->clone();
            files->truncate(path, byte);
            REQUIRE_FALSE(read_backup(*files, path).has_value());
        }
    }
}

TEST_CASE("restore: every founder begins with the same state, later by the leap") {
    const SampleData data = sample_data();
    std::vector<std::uint64_t> digests;
    for (raft::NodeId id = 1; id <= 3; ++id) {
        const auto files = data.files->clone();
        REQUIRE(restore(*files, id) == "");
        files->crash(MemoryFileSystem::Crash::drop, 1);  // all of it is durable
        const auto result = verify_data_directory(*files, target);
        REQUIRE(result.has_value());
        const VerifyResult& verified = *result;
        REQUIRE_MESSAGE(verified.is_sound(), verified.report["damage"].dump());
        REQUIRE(verified.report["fits"] == true);
        std::optional<raft::Identity> identity;
        CHECK(raft::read_identity(*files, target, identity) == "");
        REQUIRE(identity.has_value());
        CHECK(identity->node_id == id);
        CHECK(identity->has_log);
        CHECK(identity->founders.size() == 3);
        CHECK(verified.hard_state == raft::HardState{4, 0});
        CHECK(verified.last == raft::LogPosition{5, 4, 5004});
        CHECK(verified.state.applied_index() == 5);
        CHECK(verified.state.time_ns() == 5004);
        CHECK(verified.state.size() == 4);
        CHECK(verified.state.get("name/1")->index == 5);
        CHECK(verified.configuration.voters == std::vector<raft::NodeId>{1, 2, 3});
        CHECK(verified.configuration.detail(3)->address == "10.0.0.3:70");
        CHECK(verified.configuration.removed.empty());
        digests.push_back(verified.state.digest());
    }
    CHECK(digests[0] == digests[1]);
    CHECK(digests[1] == digests[2]);
}

TEST_CASE("restore: the cluster's id depends only on the file, the list and the version") {
    raft::SnapshotMeta meta;
    meta.cluster_id = 77;
    meta.last_included_index = 5;
    meta.last_included_term = 4;
    const raft::SnapshotContent content{1000, 17};
    const std::uint64_t id = restored_cluster_id(founders_of(three), meta, content, false);
    // All builds of one cluster version must agree, because each node is restored separately.
    CHECK(id == 0x9986653cc56a6f4fU);
    CHECK(id != cluster_id_of(founders_of(three)));
    CHECK(id == restored_cluster_id(founders_of("3=10.0.0.3:70,2=10.0.0.2:70,1=10.0.0.1:70"), meta,
                                    content, false));
    CHECK(id != restored_cluster_id(founders_of("1=10.0.0.1:70"), meta, content, false));
    CHECK(id != restored_cluster_id(founders_of(three), meta, {1000, 18}, false));
    CHECK(id != restored_cluster_id(founders_of(three), meta, {1001, 17}, false));
    CHECK(id != restored_cluster_id(founders_of(three), meta, content, true));
    for (auto* const number :
         {&meta.cluster_id, &meta.last_included_index, &meta.last_included_term}) {
        ++*number;
        CHECK(id != restored_cluster_id(founders_of(three), meta, content, false));
        --*number;
    }
}

TEST_CASE("restore: access tokens stay behind with --drop-tokens") {
    namespace fs = std::filesystem;
    fsm::Token token;
    token.hash.assign(fsm::token_hash_bytes, 'a');
    token.id = fsm::token_id_of(token.hash);
    token.name = "admin";
    token.grants = {{"", fsm::Access::admin}};
    SampleData data;
    std::vector<fsm::Event> events;
    std::string command;
    fsm::encode_version(fsm::tokens_version, command);
    data.state.apply(1, 1, command, events);
    command.clear();
    fsm::encode_operator_token(token, command);
    data.state.apply(2, 2, command, events);
    data.snapshot(data.command_entry(3, 1, "n", 10));

    std::string directory = (fs::temp_directory_path() / "cairn-restore-XXXXXX").string();
    REQUIRE(::mkdtemp(directory.data()) != nullptr);
    RestoreOptions options{.file = directory + "/backup", .founders = founders_of(three)};
    std::ofstream(options.file, std::ios::binary) << data.files->content(sample_snapshot(3, 1));
    for (const bool keep : {false, true}) {
        options.keep_tokens = keep;
        options.drop_tokens = !keep;
        options.data_dir = directory + (keep ? "/with" : "/without");
        REQUIRE(run_restore(options).value() == 0);
        const auto verified = verify_data_directory(raft::posix_file_system(), options.data_dir);
        REQUIRE(verified.has_value());
        CHECK(verified->is_sound());
        CHECK((verified->state.tokens()->find(token.id) != nullptr) == keep);
        CHECK(verified->state.version() == fsm::latest_version);
    }
    fs::remove_all(directory);
}

TEST_CASE("restore: with the power lost at any operation no start takes what there is for data") {
    const SampleData data = sample_data();
    const auto trial = data.files->clone();
    const std::uint64_t first = trial->operations() + 1;
    REQUIRE(restore(*trial, 1) == "");
    for (std::uint64_t operation = first; operation <= trial->operations(); ++operation) {
        for (const auto kind : {MemoryFileSystem::Crash::drop, MemoryFileSystem::Crash::keep,
                                MemoryFileSystem::Crash::tear}) {
            const auto files = data.files->clone();
            files->power_off_at(operation);
            REQUIRE_FALSE(restore(*files, 1).empty());
            files->crash(kind, operation);
            std::optional<raft::Identity> identity;
            const std::string error = raft::read_identity(*files, target, identity);
            if (identity) {
                // The last step had come so far: all of it is there.
                const auto result = verify_data_directory(*files, target);
                REQUIRE(result->is_sound());
                REQUIRE(result->last.index == 5);
            } else {
                // Nothing at all, or something that a start refuses.
                REQUIRE((!error.empty() || !*files->exists(target + "/snapshot")));
            }
        }
    }
}

TEST_CASE("restore: the folder of an unfinished restore doesn't make it delete a node's data") {
    const auto files = sample_data().files->clone();
    REQUIRE(restore(*files, 1) == "");
    files->set_content(target + "/unfinished-restore/identity", "");
    const std::vector<std::string> before = files->paths();
    const auto opened = open_restore_target(*files, target);
    REQUIRE_FALSE(opened.has_value());
    CHECK(opened.error().text.ends_with("already contains data; restore into a new one"));
    CHECK(files->paths() == before);
}

TEST_CASE("restore: the first index grows with the time, and with a wrong clock too") {
    constexpr std::int64_t now_ns = 1'800'000'000'000'000'000;
    constexpr raft::Index now = now_ns / 1000;  // an earlier release restored it
    CHECK(leap_index(now - 1, now_ns) == now);
    const raft::Index first = leap_index(5, now_ns);
    CHECK(leap_index(first + 100'000, now_ns + 1'000'000'000) == first + 200'000);
    CHECK(leap_index(5, now_ns + 1'000'000'000) == first + 200'000);
    constexpr std::int64_t year_2041_ns = 2'240'611'200'000'000'000;
    for (const std::int64_t time_ns : {std::int64_t{0}, now_ns, year_2041_ns}) {
        CHECK(leap_index(first, time_ns) > first);
        CHECK(leap_index(first, time_ns) < 100'000'000'000'000);
    }
    for (const std::int64_t wrong_ns : {std::int64_t{-1}, std::int64_t{0}, INT64_MAX - 1'000'000}) {
        for (const raft::Index inherited : {raft::Index{5}, now}) {
            CHECK(leap_index(inherited, wrong_ns) >= inherited + index_leap);
            CHECK(leap_index(inherited, wrong_ns) < raft::Index{1} << 53U);
        }
    }
    CHECK(leap_index(now + 5000, now_ns + 1000) > leap_index(now + 5000, now_ns));
}

}  // namespace
}  // namespace cairn::server
