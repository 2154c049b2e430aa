// Fails every disk operation of a node once: with an error, and with a loss of power.
//
// A sweep prepares a cluster, and counts the operations that its act causes on one node's disk. It
// then repeats the act for each of them, in a copy of this process. A new act is a row of sweeps().
#include <array>
#include <csignal>
#include <cstdint>
#include <functional>
#include <memory>
#include <new>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <doctest/doctest.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "server/backup/full_backup.h"
#include "tests/sim/failing_io_bench.h"

namespace cairn::sim::failing_io {
namespace {

// ---- the acts. Each returns false if the node refuses it.

bool start(Bench& bench) {
    bench.node().start();
    const bool is_running = bench.node().is_running();
    bench.settle();
    require(bench.has_seen("started from a checkpoint") || bench.is_damaged, "nothing is replayed");
    return is_running;
}

bool take_snapshots(Bench& bench) {
    return bench.take_snapshots(bench.node());
}

void fall_behind(Bench& bench) {
    bench.stop();
    bench.pass(4 * second);
    bench.fill(*bench.cluster.nodes.front(), 40);
    for (const auto& other : std::span(bench.cluster.nodes).first(2)) {
        require(bench.take_snapshots(*other), "a snapshot fails");
    }
    bench.pass(10 * second);
    bench.keeps_history = false;
    bench.node().start();
}

bool install(Bench& bench) {
    bench.settle();
    require(bench.has_seen("snapshot installed"), "the node needs no snapshot");
    return true;
}

// The node needs peers: until its repair has ended, a start finds the log damaged.
void damage_log(Bench& bench) {
    std::string newest;
    for (const std::string& path : bench.disk->paths()) {
        newest = path.starts_with("/data/wal/segment-") ? path : newest;
    }
    bench.disk->flip_bit(newest, 100);
    bench.wait_until([&] { return bench.is_disk_failing(); }, "the node doesn't see the damage");
    bench.is_damaged = true;
    bench.keeps_history = false;
    bench.node().excuse_damage();
    bench.node().excuse_history();
}

bool repair_log(Bench& bench) {
    bench.settle();
    // settle() has waited for a sound disk. After a fault, the peers may have replaced the log.
    require(bench.has_seen("log rewritten") || bench.disk->strike(), "the log isn't repaired");
    return true;
}

void check_secret_is_everywhere(Bench& bench) {
    for (const char* const folder :
         {"/data/wal/", "/data/snapshot/", "/data/history/", "/stores/"}) {
        require(!bench.find_secret(folder).empty(), "the secret isn't in ", folder);
    }
    bench.keeps_history = false;
}

void await_erasure(Bench& bench) {
    if (bench.forgotten.size() == bench.cluster.stores.size()) {
        bench.poll_until([&] {
            const std::string path = bench.find_secret();
            return path.empty() ? path : "the forgotten value stays in " + path;
        });
    }
}

// Nobody repeats a forget that was acknowledged, so the node must finish it by itself.
bool forget(Bench& bench) {
    for (const fsm::StoreId store : bench.cluster.stores) {
        if (!bench.forgotten.contains(store)) {
            server::Write change;
            fsm::encode_forget(bench.last_write[store], change.command);
            if (!bench.ask(bench.node(), std::move(change), store)) {
                return false;
            }
            bench.forgotten[store] = bench.last_write[store];
        }
    }
    await_erasure(bench);
    return true;
}

bool back_up(Bench& bench) {
    const fsm::StoreId store = bench.cluster.stores.back();
    const auto created = bench.ask(bench.node(), server::CreateBackup{}, store);
    bench.backup.clear();
    for (std::uint64_t number = 0; created && number < created->answer->piece_count; ++number) {
        const auto piece =
            bench.ask(bench.node(), server::ReadPiece{created->answer, number}, store);
        if (!piece) {
            return false;
        }
        bench.backup += piece->answer;
    }
    if (!created) {
        return false;
    }
    raft::test::MemoryFileSystem files;
    files.set_content("/backup", bench.backup);
    const auto loaded = server::read_backup(files, "/backup");
    require(loaded && loaded->state.applied_index() >= bench.last_write[store] &&
                loaded->state.values().usage().values == bench.acknowledged[store].size(),
            "the backup lacks acknowledged writes");
    bench.backed_up = bench.acknowledged[store];
    bench.cluster.observers.add_backup(store, loaded->state.applied_index());
    return true;
}

// A restore that was refused or cut short may have happened, but never in part.
void check_copy(Bench& bench) {
    const fsm::StoreEntry* const copy = bench.cluster.observers.catalog().find("copy");
    if (copy != nullptr && copy->is_published()) {
        bench.check_values(copy->id, bench.backed_up);
    }
}

bool restore(Bench& bench) {
    const std::uint64_t upload = bench.cluster.random.next() | 1U;
    const auto is_done = [&bench](auto query) {
        const auto done = bench.ask(bench.node(), std::move(query), fsm::default_store_id);
        if (done && done->answer.refusal != server::StoreOutcome::Refusal::none) {
            bench.refusal = done->answer.text;
            require(!bench.refusal.empty(), "a restore is refused without a reason");
            return false;
        }
        return done != nullptr;
    };
    constexpr std::size_t piece_bytes = 4096;
    for (std::size_t at = 0; at < bench.backup.size(); at += piece_bytes) {
        if (!is_done(server::UploadPiece{upload, at, bench.backup.substr(at, piece_bytes)})) {
            return false;
        }
    }
    if (!is_done(server::CreateStore{.name = "copy", .upload = upload, .replaces = true})) {
        return false;
    }
    const fsm::StoreEntry* const copy = bench.cluster.observers.catalog().find("copy");
    require(copy != nullptr && copy->is_published(), "the store isn't restored");
    return true;
}

// ---- the sweeps

struct Sweep {
    std::string name;
    int nodes = 1;
    std::function<void(Bench&)> prepare = [](Bench&) {};
    std::function<bool(Bench&)> act;
    // Besides the values and the history. It runs after each attempt, and after a last restart.
    std::function<void(Bench&)> check = [](Bench&) {};
    // So that a sweep can't become empty unnoticed.
    std::uint64_t operations_min = 0;
    std::vector<std::string> reaches;  // beginnings of "operation path"
};

std::vector<Sweep> sweeps() {
    return {
        {.name = "start",
         .nodes = 1,
         .prepare = &Bench::stop,
         .act = start,
         .operations_min = 100,
         .reaches = {"read /data/snapshot/", "read /data/wal/segment-", "read /data/history/",
                     "read /data/stores/"}},
        {.name = "start before a forget",
         .nodes = 3,
         .prepare =
             [](Bench& bench) {
                 check_secret_is_everywhere(bench);
                 bench.stop();
             },
         .act = start,
         .check = [](Bench& bench) { require(forget(bench), "a forget fails: ", bench.refusal); },
         .operations_min = 90,
         .reaches = {"list /data/history", "read /data/history/"}},
        {.name = "snapshot",
         .nodes = 1,
         .act = take_snapshots,
         .operations_min = 60,
         .reaches = {"rename /data/snapshot/", "rename /data/stores/"}},
        {.name = "installation",
         .nodes = 3,
         .prepare = fall_behind,
         .act = install,
         .operations_min = 40,
         .reaches = {"rename /data/snapshot/", "read /data/snapshot/", "rename /data/stores/"}},
        {.name = "log repair",
         .nodes = 3,
         .prepare = damage_log,
         .act = repair_log,
         .operations_min = 100,
         .reaches = {"write /data/wal/", "remove /data/wal/"}},
        {.name = "forget",
         .nodes = 1,
         .prepare = check_secret_is_everywhere,
         .act = forget,
         .check = await_erasure,
         .operations_min = 100,
         .reaches = {"remove /data/snapshot/", "remove /data/history/", "write /data/wal/"}},
        {.name = "backup",
         .nodes = 1,
         .act = back_up,
         .operations_min = 50,
         .reaches = {"read /data/stores/"}},
        {.name = "restore",
         .nodes = 1,
         .prepare = [](Bench& bench) { require(back_up(bench), "a backup fails"); },
         .act = restore,
         .check = check_copy,
         .operations_min = 50,
         .reaches = {"write /data/stores/upload-", "read /data/stores/upload-"}},
    };
}

// What a run tells the process that began it, also if an assertion ends it.
struct Outcome {
    using Text = std::array<char, 512>;

    static void set(Text& text, std::string_view to) { to.copy(text.data(), text.size() - 1); }

    std::uint64_t operations = 0;
    Text strike{};
    Text violation{};
};

void check_data(const Sweep& sweep, Bench& bench) {
    bench.settle();
    for (const fsm::StoreId store : bench.cluster.stores) {
        bench.check_values(store, bench.acknowledged[store]);
    }
    sweep.check(bench);
}

// With the number 0, no operation fails.
void run_once(const Sweep& sweep, Bench& bench, std::uint64_t number, Fault fault,
              Outcome& outcome) {
    const std::uint64_t disk_id = bench.node().disk_id();
    bench.on_strike = [&] { Outcome::set(outcome.strike, bench.disk->strike()->text()); };
    bench.disk->arm(number, fault);
    if (fault == Fault::power_loss && !bench.node().is_running()) {
        bench.node().excuse_damage();  // the simulated process outlives its disk by one event
    }
    const bool is_done = sweep.act(bench);
    bench.disk->disarm();
    outcome.operations = bench.disk->counted();
    require(bench.disk->strike().has_value() == (number != 0), "the run doesn't repeat");
    require(is_done || number != 0, "it is refused without a fault: ", bench.refusal);
    bench.pass(1 * ms);
    check_data(sweep, bench);
    const bool is_repeated = sweep.act(bench);
    require(is_repeated, "the next attempt is refused: ", bench.refusal);
    for (const fsm::StoreId store : bench.cluster.stores) {
        bench.write(bench.node(), store, "last", "write");
    }
    // What the node has shown so far may have been only in its memory.
    bench.node().crash(SimNode::End::power_lost);
    bench.node().start();
    check_data(sweep, bench);
    require(bench.is_damaged || bench.node().disk_id() == disk_id, "the node gave up its data");
    for (const auto& [store, index] : bench.first_write) {
        if (bench.keeps_history) {
            bench.check_values(store, {{"secret", std::string(secret)}}, server::Moment{index});
        }
    }
}

// A cluster can't be copied, and preparing one takes longer than a run.
Outcome run_in_child(const Sweep& sweep, Bench& bench, std::uint64_t number, Fault fault) {
    void* const memory =
        mmap(nullptr, sizeof(Outcome), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    REQUIRE(memory != MAP_FAILED);
    Outcome& shared = *new (memory) Outcome;
    const pid_t child = fork();
    if (child == 0) {
        // Otherwise doctest would report a crash as its own, without the operation.
        static_cast<void>(std::signal(SIGABRT, SIG_DFL));
        try {
            run_once(sweep, bench, number, fault, shared);
        } catch (const std::exception& error) {
            Outcome::set(shared.violation, error.what());
        }
        if (const auto& strike = bench.disk->strike()) {
            Outcome::set(shared.strike, strike->text());
        }
        _exit(0);
    }
    int status = 0;
    REQUIRE((child > 0 && waitpid(child, &status, 0) == child));
    Outcome outcome = shared;
    munmap(memory, sizeof(Outcome));
    if (status != 0) {
        Outcome::set(outcome.violation, "the process ends with status " + std::to_string(status));
    }
    return outcome;
}

void run_sweep(const Sweep& sweep) {
    INFO(sweep.name, " in a cluster of ", sweep.nodes);
    const auto bench = std::make_unique<Bench>(sweep.nodes);
    sweep.prepare(*bench);
    const Outcome plain = run_in_child(sweep, *bench, 0, Fault::error);
    REQUIRE(std::string(plain.violation.data()) == "");
    CHECK(plain.operations >= sweep.operations_min);
    std::string strikes;
    for (std::uint64_t number = 1; number <= plain.operations; ++number) {
        for (const Fault fault : {Fault::error, Fault::power_loss}) {
            const Outcome outcome = run_in_child(sweep, *bench, number, fault);
            const std::string strike = outcome.strike.data();
            const std::string violation = outcome.violation.data();
            CHECK_MESSAGE(violation.empty(), "run ", number, ", ", strike, ": ", violation);
            strikes += strike;
        }
    }
    for (const std::string& wanted : sweep.reaches) {
        CHECK_MESSAGE(strikes.find("(" + wanted) != std::string::npos, "it has no ", wanted);
    }
}

TEST_CASE("sim: a node survives the failure of each disk operation") {
    for (const Sweep& sweep : sweeps()) {
        SUBCASE(sweep.name.c_str()) {
            run_sweep(sweep);
        }
    }
}

}  // namespace
}  // namespace cairn::sim::failing_io
