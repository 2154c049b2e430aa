// A log whose files are deleted or corrupted while it is open: it notices, and is rewritten.
#include <array>
#include <atomic>
#include <functional>
#include <string>
#include <thread>
#include <vector>

#include <doctest/doctest.h>

#include "raft/disk/disk_thread.h"
#include "raft/disk/wal_format.h"
#include "tests/sim/failing_file_system.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/wal_model.h"

namespace cairn::raft::test {
namespace {

std::string segment_path(std::uint64_t number) {
    return std::string(wal_directory) + "/" + wal_segment_name(number);
}

// Three segments of entries.
struct WrittenLog {
    WrittenLog() : wal(open_wal(files).wal) {
        for (Index index = 1; index <= 9; ++index) {
            all.entries.push_back(make_entry(index, 3, std::string(1000, 'x')));
            REQUIRE(wal->append(
                std::array{WalAppend{1, all.hard_state, std::nullopt, {&all.entries.back(), 1}}}));
        }
        REQUIRE(wal->figures().segments == 3);
        model.apply({all});
    }

    // In steps that end inside records.
    void check_everything() const {
        for (int step = 0; step < 12; ++step) {
            wal->check(700);
        }
    }
    IoResult<void> rewrite() const {
        return wal->rewrite(std::array{WalAppend{1, all.hard_state, 1, all.entries}});
    }

    sim::FailingFileSystem files;
    std::unique_ptr<Wal> wal;
    Part all{.group = 1, .hard_state = HardState{3, 2}};
    WalModel model;
};

const std::vector<std::function<void(MemoryFileSystem&)>> damages = {
    [](auto& files) { files.remove_all(wal_directory); },
    [](auto& files) { files.remove_all(segment_path(2)); },
    [](auto& files) { files.truncate(segment_path(3), 4096); },
    [](auto& files) { files.flip_bit(segment_path(1), 100); },
    [](auto& files) { files.flip_bit(segment_path(2), 8 * 7000); },
    [](auto& files) { files.flip_bit(segment_path(3), 8 * 4500); },
    [](auto& files) { files.set_content(segment_path(3), files.content(segment_path(2))); },
    [](auto& files) { files.set_content(segment_path(7), files.content(segment_path(1))); },
};

TEST_CASE("wal repair: one failed read is no damage") {
    std::uint64_t number = 0;
    for (bool has_struck = true; has_struck;) {
        WrittenLog log;
        log.files.arm(++number, sim::FailingFileSystem::Fault::error);
        log.check_everything();
        has_struck = log.files.strike().has_value();
        CHECK_MESSAGE(log.wal->damage() == "", "operation ", number);
    }
    CHECK(number > 40);
}

TEST_CASE("wal repair: damage is found, stops appends, and ends with a rewrite") {
    for (std::size_t kind = 0; kind < damages.size(); ++kind) {
        CAPTURE(kind);
        WrittenLog log;
        log.check_everything();
        CHECK(log.wal->damage() == "");
        damages[kind](log.files);
        log.check_everything();
        CHECK(log.wal->damage().starts_with(wal_directory));
        const std::vector<Part> next{{.group = 1, .entries = {make_entry(10, 3, "next")}}};
        CHECK_FALSE(append_parts(*log.wal, next));
        CHECK_FALSE(log.wal->failed());

        REQUIRE(log.rewrite());
        REQUIRE(append_parts(*log.wal, next));
        log.model.apply(next);
        log.check_everything();
        CHECK(log.wal->damage() == "");
        log.files.crash(MemoryFileSystem::Crash::drop, 0);
        const Opened opened = open_wal(log.files);
        REQUIRE_MESSAGE(opened.wal != nullptr, opened.failure.detail);
        CHECK(log.model.difference(opened.recovered) == "");
    }
}

// A log that lacks its first entries is refused later, by recover_log().
TEST_CASE("wal repair: a crash during a rewrite never leaves a log without its end") {
    for (std::size_t kind = 0; kind < damages.size(); ++kind) {
        bool is_done = false;
        for (std::uint64_t operation = 1; !is_done; ++operation) {
            CAPTURE(kind);
            CAPTURE(operation);
            WrittenLog log;
            damages[kind](log.files);
            log.files.power_off_at(log.files.operations() + operation);
            is_done = log.rewrite().has_value();
            log.files.crash(MemoryFileSystem::Crash::tear, operation);
            Opened opened = open_wal(log.files);
            const WalGroupState& found = opened.recovered[1];
            CHECK((!is_done || log.model.difference(opened.recovered).empty()));
            if (!found.entries.empty()) {
                CHECK(found.entries.back().index == 9);
                CHECK(found.hard_state == HardState{3, 2});
            }
        }
    }
}

TEST_CASE("wal repair: a rewrite without room leaves the log damaged, and can be repeated") {
    WrittenLog log;
    log.files.remove_all(segment_path(2));
    log.files.set_capacity_bytes(std::uint64_t{3} * 8192);
    CHECK(is_disk_full(log.rewrite().error()));
    CHECK(log.wal->damage() != "");
    CHECK(log.files.paths().size() == 2);
    log.files.set_capacity_bytes(1U << 20);
    REQUIRE(log.rewrite());
    CHECK(log.model.difference(open_wal(log.files).recovered) == "");
}

TEST_CASE("wal repair: a deleted reserve is no damage") {
    WrittenLog log;
    REQUIRE(log.wal->prepare_reserve(1U << 20));
    REQUIRE(log.files.paths().front().find("reserve") != std::string::npos);
    log.files.remove_all(log.files.paths().front());
    CHECK(append_parts(*log.wal,
                       {{.group = 1, .entries = {make_entry(10, 3, std::string(2000, 'y'))}}}));
    log.check_everything();
    CHECK(log.wal->figures().segments == 4);
    CHECK(log.wal->damage() == "");
}

TEST_CASE("wal repair: a batch that waits for a damaged log is durable with the rewrite") {
    WrittenLog log;
    log.files.remove_all(wal_directory);
    std::atomic<Sequence> persisted = 0;
    DiskThread disk(std::move(log.wal), [&](const std::vector<Persisted>& reported) {
        persisted = reported.back().sequence;
    });
    disk.check_log();
    while (disk.log_state() != LogState::damaged) {
        std::this_thread::yield();
    }
    log.all.entries.push_back(make_entry(10, 3, "next"));
    disk.submit({.group = 1, .sequence = 5, .entries = {log.all.entries.back()}});
    CHECK(persisted == 0);
    disk.rewrite_log({GroupLog{1, log.all.hard_state.value(), 1, log.all.entries}});
    while (disk.log_state() != LogState::intact) {
        std::this_thread::yield();
    }
    CHECK(persisted == 5);
    CHECK_FALSE(disk.is_full());
    disk.stop();
    log.model.apply({log.all});
    CHECK(log.model.difference(open_wal(log.files).recovered) == "");
}

}  // namespace
}  // namespace cairn::raft::test
