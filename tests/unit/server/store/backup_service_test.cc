#include "server/store/snapshot/backup_service.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "raft/base/crc32c.h"
#include "tests/support/snapshot_testing.h"
#include "tests/unit/server/support/replica_testing.h"

namespace {

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

SnapshotLimits small_slices() {
    SnapshotLimits limits;
    limits.entries_between = 1'000'000;
    limits.slice_bytes = 256;
    return limits;
}

// The service behind a snapshot service, a state machine that applies what a leader commits, and a
// store whose jobs run when the test says so.
struct Rig {
    Rig()
        : store(raft::test::open_snapshots(files)),
          node({1}),
          snapshots(node.node, node.storage, state, dependencies, small_slices(), 77,
                    [](auto&&...) {}),
          service(snapshots, dependencies, 77) {
        node.committed_hook = [this](const raft::Entry& entry) {
            std::vector<fsm::Event> events;
            state.data()->apply(entry.index, entry.stamp_ns, entry.payload.view(), events);
        };
        node.lead();
        std::string version;
        fsm::encode_version(fsm::latest_version, version);
        commit(version);
    }
    raft::Index write(const std::string& name) {
        return commit(set_command(name, std::string(500, 'v')));
    }
    raft::Index commit(const std::string& command) {
        const std::vector<raft::Payload> payloads{raft::Payload::copy_of(command)};
        REQUIRE(node.node.propose(payloads, now).error == raft::ProposeError::none);
        node.settle();
        return state.summary().applied_index();
    }
    void turn() {
        turn_wanted = false;
        snapshots.turn(now);
        procedures.turn(now);
        service.turn();
    }
    // Turns and jobs until there are none.
    void settle() {
        turn_wanted = true;
        for (int i = 0; i < 100'000 && (turn_wanted || !runner.jobs.empty()); ++i) {
            turn();
            runner.run_all();
        }
    }
    AskedPointer<CreateBackup> open() {
        auto asked = make_asked(CreateBackup{});
        asked->accept(port, now);
        service.open(asked);
        return asked;
    }
    AskedPointer<ReadPiece> ask(const std::shared_ptr<const Download>& download,
                                std::uint64_t number) {
        auto asked = make_asked(ReadPiece{download, number});
        asked->accept(port, now);
        service.read(asked, now);
        return asked;
    }
    void run_one_job() {
        if (!runner.jobs.empty()) {
            const auto job = std::move(runner.jobs.front());
            runner.jobs.pop_front();
            job.first();
            job.second();
        }
    }
    bool is_done(const std::shared_ptr<Request>& asked) const {
        return std::ranges::find(port.done, asked) != port.done.end();
    }
    std::string all_of(const std::shared_ptr<const Download>& download) {
        std::string bytes;
        for (std::uint64_t number = 0; number < download->piece_count; ++number) {
            const auto asked = ask(download, number);
            settle();
            REQUIRE(is_done(asked));
            REQUIRE(asked->failure == Failure::none);
            REQUIRE(asked->error == "");
            bytes += asked->answer;
            port.done.clear();
        }
        return bytes;
    }

    std::int64_t now = 1000 * ms;
    raft::test::MemoryFileSystem files;
    std::shared_ptr<raft::SnapshotStore> store;
    TestNode node;
    StoreState state;
    HeldRunner runner;
    FakePort port;
    bool turn_wanted = false;
    Procedures procedures{[this] { turn_wanted = true; }};
    SnapshotDependencies dependencies{procedures, runner, store, [this] { turn_wanted = true; }};
    SnapshotService snapshots;
    BackupService service;
};

// Takes what was opened away from the port and the request, as a session does.
std::shared_ptr<const Download> take(Rig& rig, const AskedPointer<CreateBackup>& asked) {
    REQUIRE(rig.is_done(asked));
    REQUIRE(asked->failure == Failure::none);
    REQUIRE_MESSAGE(asked->answer != nullptr, asked->error);
    rig.port.done.clear();
    return asked->answer;
}

TEST_CASE("backup: the bytes are a snapshot of all that was applied, whatever happens meanwhile") {
    Rig rig;
    for (int i = 0; i < 30; ++i) {
        rig.write("name" + std::to_string(i));
    }
    const raft::Index index = rig.state.summary().applied_index();
    const auto asked = rig.open();
    rig.settle();
    const auto download = take(rig, asked);
    CHECK(download->index == index);
    CHECK(download->cluster_id == 77);
    CHECK(asked->served.index == index);
    // Two newer snapshots remove the file.
    for (int i = 0; i < 3; ++i) {
        rig.write("later");
        rig.snapshots.take([](raft::Index, const std::string&) {});
        rig.settle();
    }
    const std::string bytes = rig.all_of(download);
    CHECK(bytes.size() == download->bytes);
    CHECK(raft::crc32c(bytes) == download->crc);
    raft::test::MemoryFileSystem elsewhere;
    elsewhere.set_content("/x/file", bytes);
    raft::SnapshotFailure failure;
    const auto reader = raft::SnapshotReader::open(elsewhere, "/x/file", failure);
    REQUIRE_MESSAGE(reader != nullptr, failure.detail);
    REQUIRE(reader->verify().has_value());
    CHECK(reader->meta().last_included_index == index);
    const auto state = load_state_machine(*reader);
    REQUIRE_MESSAGE(state.has_value(), state.error().text);
    CHECK(state->get("name29") != std::nullopt);
    CHECK(state->get("later") == std::nullopt);
}

TEST_CASE("backup: a snapshot that had begun before is too old") {
    Rig rig;
    rig.write("before");
    raft::Index taken = 0;
    rig.snapshots.take([&](raft::Index index, const std::string&) { taken = index; });
    rig.turn();  // it has begun
    const raft::Index needed = rig.write("acknowledged");
    const auto asked = rig.open();
    rig.settle();
    CHECK(taken < needed);
    CHECK(take(rig, asked)->index >= needed);
}

TEST_CASE("backup: only so many at a time; one that nobody has any more makes room") {
    Rig rig;
    rig.write("name");
    auto first = rig.open();
    auto second = rig.open();
    rig.settle();
    const auto third = rig.open();
    CHECK(third->failure == Failure::overloaded);
    CHECK(rig.service.size() == 2);
    rig.port.done.clear();
    auto piece = rig.ask(first->answer, 0);
    first.reset();
    rig.turn();
    CHECK(rig.service.size() == 2);  // one is being read
    rig.settle();
    rig.port.done.clear();
    piece.reset();
    rig.settle();
    CHECK(rig.service.size() == 1);
    const auto fourth = rig.open();
    rig.settle();
    CHECK(take(rig, fourth) != nullptr);
    second.reset();
}

TEST_CASE("backup: a client that is gone before it was opened leaves nothing") {
    Rig rig;
    rig.write("name");
    rig.open();
    rig.settle();
    rig.port.done.clear();
    rig.settle();
    CHECK(rig.service.size() == 0);
}

TEST_CASE("backup: a damaged snapshot is replaced before it is sent, and an error while it is") {
    Rig rig;
    for (int i = 0; i < 30; ++i) {
        rig.write("name" + std::to_string(i));
    }
    rig.snapshots.take([](raft::Index, const std::string&) {});
    rig.settle();
    std::string path;
    for (const std::string& one : rig.files.paths()) {
        path = one.find("/snapshot-") == std::string::npos ? path : one;
    }
    const auto good = rig.open();
    rig.settle();
    const auto download = take(rig, good);
    rig.files.flip_bit(path, rig.files.content(path).size() * 2);  // among the values
    const auto repaired = rig.open();
    rig.settle();
    const auto fresh = take(rig, repaired);
    CHECK(raft::crc32c(rig.all_of(fresh)) == fresh->crc);
    CHECK(fresh->index == download->index);
    const std::size_t downloads = rig.service.size();
    bool seen = false;
    for (std::uint64_t number = 0; number < download->piece_count && !seen; ++number) {
        const auto piece = rig.ask(download, number);
        rig.settle();
        REQUIRE(rig.is_done(piece));
        seen = piece->failure == Failure::disk_error && !piece->error.empty();
    }
    CHECK(seen);
    CHECK(rig.service.size() == downloads - 1);
    const auto after = rig.ask(download, 0);
    CHECK(after->failure == Failure::interrupted);
}

TEST_CASE("backup: a full queue delays, and nothing getting on is late in the end") {
    Rig rig;
    rig.write("name");
    rig.runner.jobs_max = 0;
    const auto asked = rig.open();
    rig.turn();
    rig.now += 4000 * ms;
    rig.turn();
    CHECK_FALSE(rig.is_done(asked));
    rig.runner.jobs_max = 1024;
    rig.settle();
    const auto download = take(rig, asked);
    rig.runner.jobs_max = 0;
    const auto piece = rig.ask(download, 0);
    rig.turn();
    CHECK_FALSE(rig.is_done(piece));
    rig.now += 61'000 * ms;
    rig.turn();
    REQUIRE(rig.is_done(piece));
    CHECK(piece->failure == Failure::timeout);
    rig.turn();
    CHECK(rig.service.size() == 1);  // its file is not closed yet
    rig.runner.jobs_max = 1024;
    rig.settle();
    CHECK(rig.service.size() == 0);
}

TEST_CASE("backup: it needs a turn at the deadline of a request that waits") {
    Rig rig;
    rig.write("name");
    CHECK(rig.service.next_turn_ns() == next_turn::never);
    const auto asked = rig.open();
    CHECK(rig.service.next_turn_ns() == asked->deadline_ns);
    rig.settle();
    CHECK(rig.service.next_turn_ns() == next_turn::never);
}

TEST_CASE("backup: the deadline counts from the last progress") {
    Rig rig;
    for (int i = 0; i < 200; ++i) {
        rig.write("name" + std::to_string(i));
    }
    const auto asked = rig.open();
    for (int i = 0; i < 20; ++i) {  // longer than the timeout of 5 s, together
        rig.turn();
        rig.run_one_job();
        rig.now += 1000 * ms;
    }
    CHECK_FALSE(rig.is_done(asked));
    rig.now += 6000 * ms;
    rig.turn();
    rig.now += 6000 * ms;
    rig.turn();
    REQUIRE(rig.is_done(asked));
    CHECK(asked->failure == Failure::timeout);
    rig.settle();
    CHECK(rig.service.size() == 0);
}

TEST_CASE("backup: a node that stops answers what waits") {
    Rig rig;
    rig.write("name");
    const auto waiting = rig.open();
    rig.procedures.stop();
    CHECK(waiting->failure == Failure::draining);
    CHECK(rig.is_done(waiting));
}

}  // namespace
