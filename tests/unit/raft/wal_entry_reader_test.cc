// Reading entries back from the log, for members that are behind.
#include "raft/disk/wal_entry_reader.h"

#include <doctest/doctest.h>

#include "raft/disk/wal.h"
#include "tests/support/memory_file_system.h"

namespace {

using namespace cairn::raft;

struct StoredLog {
    static std::string payload_of(GroupId group, Index index, Term term) {
        const std::size_t bytes = index % 10 == 0 ? WalEntryReader::step_bytes + 1 : 5000;
        return std::to_string(1000 * index + 10 * term + group) + std::string(bytes, 'x');
    }
    void append(GroupId group, const EntryRange& range) const {
        for (Index index = range.first; index <= range.last; ++index) {
            const Entry entry{index, range.term, 0, EntryKind::command,
                              Payload::copy_of(payload_of(group, index, range.term))};
            const WalAppend part{group, HardState{range.term, 0}, std::nullopt, {&entry, 1}};
            REQUIRE(wal->append({&part, 1}));
        }
    }
    bool reads(EntryRange range) {
        while (range.first <= range.last) {
            const IoResult<std::vector<Entry>> entries = reader->read(1, range, 20'000);
            if (!entries) {
                return false;
            }
            CHECK(entries->size() <= 3);
            for (const Entry& entry : *entries) {
                CHECK(entry.index == range.first++);
                CHECK((entry.payload.view() == payload_of(1, entry.index, range.term)));
            }
        }
        return range.first == range.last + 1;
    }

    cairn::raft::test::MemoryFileSystem files;
    std::map<GroupId, WalGroupState> recovered;
    WalOpenFailure failure;
    std::unique_ptr<Wal> wal =
        Wal::open(files, "/wal", {.segment_bytes = 1U << 20, .node_id = 1}, recovered, failure);
    std::unique_ptr<WalEntryReader> reader = std::make_unique<WalEntryReader>(files, "/wal");
};

TEST_CASE_FIXTURE(StoredLog, "wal entries: other groups and replaced entries are skipped") {
    SUBCASE("with exact positions") {}
    SUBCASE("with rough positions") {
        reader = std::make_unique<WalEntryReader>(files, "/wal", 0);
    }
    append(1, {1, 40, 1});
    append(2, {1, 60, 2});
    append(1, {25, 70, 2});
    CHECK(reads({3, 24, 1}));
    CHECK(reads({25, 70, 2}));
    CHECK(reads({30, 45, 2}));
    CHECK_FALSE(reads({71, 71, 2}));
    append(1, {71, 120, 2});
    CHECK(reads({71, 120, 2}));
}

TEST_CASE_FIXTURE(StoredLog, "wal entries: a recycled or corrupt one is an error") {
    append(1, {1, 100, 1});
    CHECK(reads({1, 2, 1}));
    SUBCASE("recycled") {
        REQUIRE(wal->release(1, 60));
        append(1, {101, 150, 1});
    }
    SUBCASE("corrupt") {
        const std::string path = "/wal/" + wal_segment_name(1);
        std::string bytes = files.content(path);
        bytes[30'000] ^= 1;
        files.set_content(path, bytes);
    }
    CHECK_FALSE(reads({3, 20, 1}));
    CHECK(reads({60, 100, 1}));
}

TEST_CASE_FIXTURE(StoredLog, "wal entries: one search serves all groups, and each reads its own") {
    for (Index index = 1; index <= 9; ++index) {
        for (GroupId group = 1; group <= 50; ++group) {
            append(group, {index, index, 1});
        }
    }
    CHECK(reads({1, 9, 1}));
    const auto entries = reader->read(2, {1, 3, 1}, SIZE_MAX);
    REQUIRE(entries.has_value());
    CHECK(entries->size() == 3);
}

TEST_CASE_FIXTURE(StoredLog, "wal entries: a start leaves those before a checkpoint on the disk") {
    append(1, {1, 40, 1});
    append(1, {25, 70, 2});
    for (const Index index : {30, 60}) {
        const WalAppend part{.group = 1, .hard_state = HardState{2, 0}, .checkpoint = index};
        REQUIRE(wal->append({&part, 1}));
    }
    append(1, {61, 65, 3});
    wal = Wal::open(files, "/wal", {.segment_bytes = 1U << 20, .node_id = 1}, recovered, failure);
    const WalGroupState& log = recovered.at(1);
    CHECK(log.entries.front().index == 60);
    CHECK(log.entries.size() == 6);
    REQUIRE(log.stored.size() == 2);
    CHECK(log.stored[0].first == 1);
    CHECK(log.stored[1].first == 25);
    CHECK(log.stored[1].last == 60);
    CHECK(reads(log.stored[0]));
    CHECK(reads(log.stored[1]));
}

}  // namespace
