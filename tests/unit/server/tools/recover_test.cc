#include "server/tools/recover.h"

#include <map>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/state_editor.h"
#include "raft/disk/recovered_log.h"
#include "server/base/printable.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/store/snapshot/snapshot_service.h"
#include "server/tools/verify.h"
#include "tests/support/sample_data.h"

namespace cairn::server {
namespace {

using raft::test::MemoryFileSystem;
using raft::test::sample_data;
using raft::test::sample_directory;
using raft::test::SampleData;
using raft::test::small_wal_options;

constexpr RecoverNumbers numbers{900, 901, 902, 903};
const std::string aside = sample_directory + "/before-recovery-1";

RecoverResult recover(MemoryFileSystem& files, bool confirmed = true,
                      const RecoverNumbers& drawn = numbers) {
    RecoverOptions options;
    options.data_dir = sample_directory;
    options.confirmed = confirmed;
    return recover_data_directory(files, options, drawn, small_wal_options());
}

std::map<std::string, std::string> contents_of(const MemoryFileSystem& files,
                                               const std::string& below) {
    std::map<std::string, std::string> contents;
    for (const std::string& path : files.paths()) {
        // What a write of the identity that was cut leaves is of no meaning.
        if (path.starts_with(below) && !path.ends_with("/lock") && !path.ends_with(".tmp") &&
            !path.starts_with(sample_directory + "/before-")) {
            contents[path.substr(below.size())] = files.content(path);
        }
    }
    return contents;
}

raft::Identity identity_of(MemoryFileSystem& files) {
    std::optional<raft::Identity> identity;
    REQUIRE(raft::read_identity(files, sample_directory, identity) == "");
    REQUIRE(identity.has_value());
    return *identity;
}

// What a node does at its start with log and snapshots, or why it refuses.
std::string start(MemoryFileSystem& files) {
    const raft::Identity identity = identity_of(files);
    if (identity.has_log) {
        const auto log = files.list(sample_directory + "/wal");
        if (!log || log->empty()) {
            return "the log is missing";
        }
    }
    raft::SnapshotOptions options;
    options.cluster_id = identity.cluster_id;
    options.group = 1;
    raft::SnapshotFailure failure;
    const auto store =
        raft::SnapshotStore::open(files, sample_directory + "/snapshot", options, failure);
    if (!store) {
        return failure.detail;
    }
    raft::WalOptions log_options = small_wal_options();
    log_options.cluster_id = identity.cluster_id;
    log_options.node_id = identity.node_id;
    std::map<raft::GroupId, raft::WalGroupState> recovered;
    raft::WalOpenFailure log_failure;
    const auto log =
        raft::Wal::open(files, sample_directory + "/wal", log_options, recovered, log_failure);
    return log ? "" : log_failure.detail;
}

// The directory is the new one, whole.
void check_recovered(MemoryFileSystem& files, const SampleData& data, std::uint64_t cluster_id) {
    const raft::Identity identity = identity_of(files);
    CHECK(identity.cluster_id == cluster_id);
    CHECK(identity.disk_id == cluster_id + 1);
    CHECK(identity.node_id == 2);
    CHECK_FALSE(identity.joined);
    using Addresses = std::vector<std::pair<raft::NodeId, std::string>>;
    CHECK(identity.founders == Addresses{{2, "127.0.0.1:7080"}});
    CHECK(identity.members == identity.founders);
    const auto result = verify_data_directory(files, sample_directory);
    REQUIRE(result.has_value());
    const VerifyResult& verified = *result;
    REQUIRE_MESSAGE(verified.is_sound(), verified.report["damage"].dump());
    REQUIRE(verified.report["fits"] == true);
    CHECK(verified.last == raft::LogPosition{9, 4, 9 * 1000 + 4});
    CHECK(verified.hard_state == raft::HardState{5, 0});
    CHECK(verified.configuration.voters == std::vector<raft::NodeId>{2});
    CHECK(verified.configuration.removed.empty());
    CHECK(verified.configuration.details.front().disk_id == identity.disk_id);
    CHECK(verified.state.size() == data.state.size());
    for (int i = 0; i < 4; ++i) {
        const std::string name = "name/" + std::to_string(i);
        REQUIRE(verified.state.get(name) != std::nullopt);
        CHECK(*verified.state.get(name)->bytes == *data.state.get(name)->bytes);
        CHECK(verified.state.get(name)->index == data.state.get(name)->index);
    }
    CHECK(start(files).empty());
}

TEST_CASE("recover: only says what it would do until it is confirmed") {
    SampleData data = sample_data();
    data.wal.reset();
    const std::uint64_t operations = data.files->operations();
    const RecoverResult result = recover(*data.files, false);
    CHECK(result.outcome == RecoverOutcome::planned);
    CHECK(result.text.find("Lost: ") != std::string::npos);
    CHECK(data.files->operations() == operations);
}

TEST_CASE("recover: the new cluster has everything, the old data is kept, and both ids differ") {
    SampleData data = sample_data();
    data.wal.reset();
    const auto before = contents_of(*data.files, sample_directory);
    const RecoverResult result = recover(*data.files);
    REQUIRE_MESSAGE(result.outcome == RecoverOutcome::done, result.reason);
    data.files->crash(MemoryFileSystem::Crash::drop, 1);  // all of it is durable
    check_recovered(*data.files, data, 900);
    std::map<std::string, std::string> kept;
    for (const std::string& path : data.files->paths()) {
        if (path.starts_with(aside)) {
            kept[path.substr(aside.size())] = data.files->content(path);
        }
    }
    CHECK(kept == before);
    // Again: beside the first.
    const RecoverResult again = recover(*data.files, true, {1900, 1901, 1902, 1903});
    REQUIRE_MESSAGE(again.outcome == RecoverOutcome::done, again.reason);
    CHECK(identity_of(*data.files).cluster_id == 1900);
    CHECK(*data.files->exists(sample_directory + "/before-recovery-2/wal"));
    CHECK(start(*data.files).empty());
}

TEST_CASE(
    "recover: with the power lost at any operation nothing is lost, and another finishes it") {
    SampleData data = sample_data();
    data.wal.reset();
    const auto before = contents_of(*data.files, sample_directory);
    const auto trial = data.files->clone();
    const std::uint64_t first = trial->operations() + 1;
    REQUIRE(recover(*trial).outcome == RecoverOutcome::done);
    const std::uint64_t last = trial->operations();
    REQUIRE(last - first > 20);
    int old_whole = 0;
    int unfinished = 0;
    int all_done = 0;
    for (const auto kind : {MemoryFileSystem::Crash::drop, MemoryFileSystem::Crash::keep,
                            MemoryFileSystem::Crash::tear}) {
        for (std::uint64_t operation = first; operation <= last; ++operation) {
            const auto files = data.files->clone();
            files->power_off_at(operation);
            const RecoverResult cut = recover(*files);
            REQUIRE(cut.outcome == RecoverOutcome::refused);
            REQUIRE_FALSE(cut.reason.empty());
            files->crash(kind, operation);
            const bool is_new = identity_of(*files).cluster_id == 900;
            if (!is_new) {
                // The old directory, byte for byte.
                ++old_whole;
                REQUIRE(contents_of(*files, sample_directory) == before);
                REQUIRE(start(*files->clone()) == "");
            } else if (start(*files).empty()) {
                ++all_done;
                check_recovered(*files, data, 900);
                if (!*files->exists(aside + "/new-identity")) {
                    continue;  // only the last sync was missing: there is nothing to finish
                }
            } else {
                ++unfinished;  // and nothing that the attempt to start did stands in the way
            }
            const RecoverResult next = recover(*files, true, {900, 901, 904, 905});
            REQUIRE_MESSAGE(
                next.outcome == (is_new ? RecoverOutcome::finished : RecoverOutcome::done),
                next.reason << " after operation " << operation);
            check_recovered(*files, data, 900);
            REQUIRE(*files->exists(aside + "/wal"));
            REQUIRE_FALSE(*files->exists(aside + "/new-identity"));
            REQUIRE_FALSE(*files->exists(sample_directory + "/before-recovery-2"));
            for (const std::string name : {"/wal", "/snapshot"}) {
                for (const std::string& file : *files->list(aside + name)) {
                    REQUIRE(files->content(aside + name + "/" + file) ==
                            before.at(name + "/" + file));
                }
            }
        }
    }
    CHECK(old_whole > 0);
    CHECK(unfinished > 0);
    CHECK(all_done > 0);
}

// Store 11 has a snapshot and an entry, 13 has only its directory, and 15 isn't published.
SampleData sample_with_stores() {
    SampleData data = sample_data();
    std::vector<fsm::Event> events;
    std::string version;
    fsm::encode_version(fsm::stores_version, {}, fsm::StateMachine(), version);
    raft::test::Part part{.group = 1};
    part.entries = {raft::test::make_entry(10, 4, version)};
    for (const char* const name : {"kept", "lost", "unfinished"}) {
        const raft::Index id = part.entries.back().index + 1;
        v1::Command command;
        command.mutable_store()->mutable_create()->set_name(name);
        command.mutable_store()->mutable_create()->set_founder(2);
        part.entries.push_back(raft::test::make_entry(id, 4, command.SerializeAsString()));
        command.mutable_store()->set_publish(id);
        part.entries.push_back(raft::test::make_entry(id + 1, 4, command.SerializeAsString()));
    }
    part.entries.pop_back();
    data.append(part);

    fsm::StateMachine state;
    state.apply(1, 0, version, events);
    fsm::StateEditor(state).set_tokens(fsm::TokenTable().for_store(1, 0, 0));
    REQUIRE(write_first_snapshot(*data.files, sample_directory + "/stores/11/snapshot",
                                 {.cluster_id = 77,
                                  .last = {1, 1, 0},
                                  .configuration = raft::configuration_of({2}),
                                  .store = 11},
                                 state) == "");
    data.append(
        {.group = 11,
         .hard_state = raft::HardState{2, 2},
         .entries = {raft::test::make_entry(2, 2, raft::test::set_command("name", "value"))}});
    REQUIRE(data.files->create_directories(sample_directory + "/stores/13/snapshot").has_value());
    data.wal.reset();
    return data;
}

void check_recovered_stores(MemoryFileSystem& files) {
    const auto result = verify_data_directory(files, sample_directory);
    REQUIRE(result.has_value());
    REQUIRE_MESSAGE(result->is_sound(), result->report["damage"].dump());
    CHECK(result->report["cluster_id"] == hexadecimal(900));
    CHECK(result->state.catalog()->stores().size() == 1);
    CHECK(result->state.catalog()->was_name_used("lost"));
    REQUIRE(result->stores.size() == 1);
    const VerifiedStore& store = result->stores.at(11);
    CHECK(store.state.get("name") != std::nullopt);
    CHECK(store.hard_state == raft::HardState{3, 0});
    CHECK(store.configuration.inherited_index == 2);
    CHECK(store.configuration.details == std::vector<raft::Member>{{2, "", 901, false}});
    CHECK(*files.list(aside + "/stores") == std::vector<std::string>{"11", "13"});
}

TEST_CASE("recover: the stores with data are kept, whenever the power is lost") {
    const SampleData data = sample_with_stores();
    const auto trial = data.files->clone();
    const std::uint64_t first = trial->operations() + 1;
    const RecoverResult whole = recover(*trial);
    REQUIRE_MESSAGE(whole.outcome == RecoverOutcome::done, whole.reason << whole.text);
    for (const char* const line :
         {"Store kept has 1 value", "Lost: store lost", "of store unfinished"}) {
        CHECK_MESSAGE(whole.text.find(line) != std::string::npos, whole.text);
    }
    const std::uint64_t last = trial->operations();
    check_recovered_stores(*trial);
    for (const auto kind : {MemoryFileSystem::Crash::drop, MemoryFileSystem::Crash::keep}) {
        for (std::uint64_t operation = first; operation <= last; ++operation) {
            CAPTURE(operation);
            const auto files = data.files->clone();
            files->power_off_at(operation);
            recover(*files);
            files->crash(kind, operation);
            const bool is_new = identity_of(*files).cluster_id == 900;
            if (is_new && start(*files).empty()) {
                check_recovered_stores(*files);
                continue;
            }
            const RecoverResult next = recover(*files);
            REQUIRE_MESSAGE(next.reason.empty(), next.reason);
            check_recovered_stores(*files);
        }
    }
}

TEST_CASE("recover: what an attempt left doesn't outlive writes that came after it") {
    SampleData data = sample_data();
    data.wal.reset();
    const auto trial = data.files->clone();
    REQUIRE(recover(*trial).outcome == RecoverOutcome::done);
    // Just before the identity is replaced: everything else is there.
    for (std::uint64_t operation = trial->operations();; --operation) {
        const auto files = data.files->clone();
        files->power_off_at(operation);
        recover(*files);
        files->crash(MemoryFileSystem::Crash::keep, 1);
        if (identity_of(*files).cluster_id == 900) {
            continue;
        }
        REQUIRE(*files->exists(aside + "/new-identity"));
        SampleData goes_on = sample_data();
        goes_on.wal.reset();
        goes_on.files = files->clone();
        goes_on.open_log();
        raft::test::Part part{.group = 1};
        part.entries = {goes_on.command_entry(10, 4, "name/0", 33)};
        goes_on.append(part);
        goes_on.wal.reset();
        REQUIRE(recover(*goes_on.files, true, {1900, 1901, 1902, 1903}).outcome ==
                RecoverOutcome::done);
        const auto result = verify_data_directory(*goes_on.files, sample_directory);
        REQUIRE(result.has_value());
        const VerifyResult& verified = *result;
        CHECK(verified.last.index == 10);
        CHECK(verified.state.get("name/0")->bytes.size() == 33);
        CHECK(identity_of(*goes_on.files).cluster_id == 1900);
        break;
    }
}

TEST_CASE("recover: all who were members are barred, and the address may be another") {
    SampleData data = sample_data();
    raft::Configuration configuration = raft::configuration_of({2, 3, 5});
    configuration.learners = {9};
    configuration.removed = {1};
    configuration.details = {{2, "10.0.0.2:70", 0, false}};
    raft::test::Part part{.group = 1};
    part.entries = {{.index = 10,
                     .term = 4,
                     .stamp_ns = 20'000,
                     .kind = raft::EntryKind::configuration,
                     .payload = raft::Payload::copy_of(raft::encode_configuration(configuration))}};
    data.append(part);
    data.wal.reset();
    for (const bool moved : {false, true}) {
        const auto files = data.files->clone();
        RecoverOptions options;
        options.data_dir = sample_directory;
        options.confirmed = true;
        if (moved) {
            options.raft = Address{"10.0.0.7", 71};
        }
        const RecoverResult result =
            recover_data_directory(*files, options, numbers, small_wal_options());
        REQUIRE_MESSAGE(result.outcome == RecoverOutcome::done, result.reason);
        const auto verified_files = verify_data_directory(*files, sample_directory);
        REQUIRE(verified_files.has_value());
        const VerifyResult& verified = *verified_files;
        CHECK(verified.configuration.removed == std::vector<raft::NodeId>{1, 3, 5, 9});
        CHECK(verified.configuration.members() == std::vector<raft::NodeId>{2});
        const std::string address = moved ? "10.0.0.7:71" : "10.0.0.2:70";
        CHECK(verified.configuration.detail(2)->address == address);
        CHECK(identity_of(*files).founders.front().second == address);
    }
}

TEST_CASE("recover: damage is refused, and so is what has nothing to recover") {
    SampleData data = sample_data();
    data.wal.reset();
    for (const std::string& path :
         {raft::test::sample_segment(1), raft::test::sample_snapshot(5, 4)}) {
        const auto files = data.files->clone();
        files->flip_bit(path, files->content(path).size() * 4);
        const auto before = contents_of(*files, sample_directory);
        const std::uint64_t operations = files->operations();
        const RecoverResult result = recover(*files);
        CHECK(result.outcome == RecoverOutcome::damaged);
        CHECK(result.text.find(path) != std::string::npos);
        CHECK(files->operations() == operations);
        CHECK(contents_of(*files, sample_directory) == before);
    }
    // It joined, and has heard of no configuration.
    SampleData joined;
    joined.files->set_content(
        sample_directory + "/identity",
        raft::encode_identity(
            {.cluster_id = 77, .node_id = 2, .joined = true, .members = {{2, "127.0.0.1:7080"}}}));
    joined.open_log();
    joined.append({.group = 1, .hard_state = raft::HardState{.term = 1, .voted_for = 0}});
    joined.wal.reset();
    const RecoverResult result = recover(*joined.files);
    CHECK(result.outcome == RecoverOutcome::refused);
    CHECK(result.reason.find("never received") != std::string::npos);
    SampleData fresh;
    CHECK(recover(*fresh.files).reason.find("no log yet") != std::string::npos);
}

}  // namespace
}  // namespace cairn::server
