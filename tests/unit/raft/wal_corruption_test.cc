// Recovery reports damage that no crash can cause, and a log that belongs to another node.

#include <cstdint>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "raft/disk/wal_reader.h"
#include "raft/disk/wal_recovery.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/wal_model.h"
#include "tests/unit/raft/wal_steps.h"

namespace cairn::raft::test {

using wal_steps::entries_of;
using wal_steps::perform;
using wal_steps::small_log;
using wal_steps::SmallLog;

TEST_CASE("wal recovery: no crash shortens a segment, so a short one is corruption") {
    const SmallLog log = small_log();
    const std::uint64_t size = log.files->content(log.path).size();
    for (std::uint64_t cut = 0; cut < size; ++cut) {
        const auto files = log.files->clone();
        files->truncate(log.path, cut);
        const Opened opened = open_wal(*files);
        REQUIRE(opened.wal == nullptr);
        REQUIRE(opened.failure.error == WalOpenError::corruption);
        REQUIRE(opened.recovered.empty());
    }
}

TEST_CASE("wal recovery: any flipped bit costs at most the last append, or is reported") {
    const SmallLog log = small_log();
    const std::size_t last = log.models.size() - 1;
    const std::string content = log.files->content(log.path);
    for (std::uint64_t bit = 0; bit < content.size() * 8; ++bit) {
        // The header's blank and the zeros at the end are all alike: a sample of them will do.
        const std::uint64_t byte = bit / 8;
        const bool blank =
            (byte >= 128 && byte < wal_segment_header_bytes) || byte > log.ends.back() + 128;
        if (blank && byte % 61 != 0) {
            continue;
        }
        const auto files = log.files->clone();
        files->flip_bit(log.path, bit);
        const std::string damaged = files->content(log.path);
        const Opened opened = open_wal(*files);
        if (byte < log.ends[last - 1]) {
            REQUIRE_MESSAGE(opened.wal == nullptr, "bit " << bit);
            REQUIRE(opened.failure.error == WalOpenError::corruption);
            REQUIRE(opened.failure.detail.find(log.path) == 0);
            REQUIRE(files->content(log.path) == damaged);
            continue;
        }
        REQUIRE_MESSAGE(opened.wal != nullptr, "bit " << bit << ": " << opened.failure.detail);
        const std::size_t left = byte < log.ends[last] ? last - 1 : last;
        const std::string wrong = log.models[left].difference(opened.recovered);
        REQUIRE_MESSAGE(wrong.empty(), "bit " << bit << ": " << wrong);
    }
}

TEST_CASE("wal recovery: damage in a segment that others follow is corruption") {
    MemoryFileSystem files;
    {
        const Opened opened = open_wal(files);
        for (Index index = 1; index <= 12; ++index) {
            REQUIRE(perform(*opened.wal,
                            {.parts = {{.group = 1, .entries = entries_of(index, 1, 1, 1000)}}}));
        }
    }
    const std::string first = wal_directory + "/" + wal_segment_name(1);
    const std::string second = wal_directory + "/" + wal_segment_name(2);
    std::string expected = first;
    SUBCASE("a record") {
        files.flip_bit(first, 8 * 4200);
    }
    SUBCASE("its end, though it is the last thing in it") {
        const std::uint64_t end = wal_segment_header_bytes + 3 * wal_record_bytes(1000);
        files.flip_bit(first, 8 * end);
    }
    SUBCASE("its header") {
        files.flip_bit(first, 8 * 40);
    }
    SUBCASE("a header in the middle") {
        files.flip_bit(second, 8 * 40);
        expected = second;
    }
    SUBCASE("missing in the middle") {
        REQUIRE(files.remove(second).has_value());
        expected = second;
    }
    SUBCASE("under another name") {
        REQUIRE(files.remove(first).has_value());
        REQUIRE(files.rename(second, first).has_value());
        REQUIRE(files.remove(wal_directory + "/" + wal_segment_name(3)).has_value());
        REQUIRE(files.remove(wal_directory + "/" + wal_segment_name(4)).has_value());
    }
    const std::vector<std::string> paths = files.paths();
    const Opened opened = open_wal(files);
    REQUIRE(opened.wal == nullptr);
    CHECK(opened.failure.error == WalOpenError::corruption);
    CHECK_MESSAGE(opened.failure.detail.find(expected) == 0, opened.failure.detail);
    CHECK(files.paths() == paths);
}

TEST_CASE("wal recovery: the first append of the only segment left can't be a torn one") {
    MemoryFileSystem files;
    {
        const Opened opened = open_wal(files);
        REQUIRE(
            perform(*opened.wal, {.parts = {{.group = 1, .hard_state = HardState{.term = 6}}}}));
        for (Index index = 1; index <= 4; ++index) {
            REQUIRE(perform(*opened.wal,
                            {.parts = {{.group = 1, .entries = entries_of(index, 1, 1, 1000)}}}));
        }
        REQUIRE(opened.wal->release(1, 4).has_value());
    }
    const std::string path = wal_directory + "/" + wal_segment_name(2);
    REQUIRE_FALSE(*files.exists(wal_directory + "/" + wal_segment_name(1)));
    files.flip_bit(path, 8 * wal_segment_header_bytes);
    const Opened opened = open_wal(files);
    REQUIRE(opened.wal == nullptr);
    CHECK(opened.failure.error == WalOpenError::corruption);
}

// No crash leaves that: a header is synced before its file becomes a segment.
TEST_CASE("wal recovery: a newest segment without a header isn't taken for one never used") {
    MemoryFileSystem files;
    {
        const Opened opened = open_wal(files);
        REQUIRE(
            perform(*opened.wal, {.parts = {{.group = 1, .entries = entries_of(1, 3, 1, 1000)}}}));
        // Rolls.
        REQUIRE(
            perform(*opened.wal, {.parts = {{.group = 1, .entries = entries_of(4, 1, 1, 1000)}}}));
    }
    const std::string path = wal_directory + "/" + wal_segment_name(2);
    std::string content = files.content(path);
    content.replace(50, content.size() - 50, content.size() - 50, '\0');
    SUBCASE("half a header") {
        files.set_content(path, content);
    }
    SUBCASE("no header") {
        files.set_content(path, std::string(content.size(), '\0'));
    }
    SUBCASE("half a header, but something behind it") {
        content.back() = 'x';
        files.set_content(path, content);
    }
    const Opened opened = open_wal(files);
    REQUIRE(opened.wal == nullptr);
    CHECK(opened.failure.error == WalOpenError::corruption);
    CHECK(opened.failure.detail.find("corrupt header") != std::string::npos);
}

TEST_CASE("wal recovery: a segment that does not continue the one before it is corruption") {
    MemoryFileSystem files;
    {
        const Opened opened = open_wal(files);
        for (Index index = 1; index <= 4; ++index) {
            REQUIRE(perform(*opened.wal,
                            {.parts = {{.group = 1, .entries = entries_of(index, 1, 1, 1000)}}}));
        }
    }
    const std::string path = wal_directory + "/" + wal_segment_name(2);
    WalSegmentHeader header;
    REQUIRE(decode_wal_segment_header(files.content(path), header) == WalHeaderVerdict::valid);
    SUBCASE("append numbers") {
        header.append_sequence_base += 1;
    }
    SUBCASE("epoch") {
        header.epoch = 1;
    }
    SUBCASE("number") {
        header.number = 3;
    }
    files.set_content(path, encode_wal_segment_header(header) +
                                std::string(8192 - wal_segment_header_bytes, '\0'));
    const Opened opened = open_wal(files);
    REQUIRE(opened.wal == nullptr);
    CHECK(opened.failure.error == WalOpenError::corruption);
}

// Found by fuzzing: nothing made such a header, but one with a right checksum ended the program.
TEST_CASE("wal recovery: a segment of a size that none can have is corruption") {
    const SmallLog log = small_log();
    const std::string whole = log.files->content(log.path);
    WalSegmentHeader header;
    REQUIRE(decode_wal_segment_header(whole.substr(0, wal_segment_header_bytes), header) ==
            WalHeaderVerdict::valid);
    for (const std::uint64_t bytes :
         {std::uint64_t{0}, std::uint64_t{8}, wal_segment_header_bytes - 8,
          std::uint64_t{wal_segment_header_bytes}, header.segment_bytes - 8, ~std::uint64_t{0}}) {
        CAPTURE(bytes);
        header.segment_bytes = bytes;
        log.files->set_content(
            log.path, encode_wal_segment_header(header) + whole.substr(wal_segment_header_bytes));
        const Opened opened = open_wal(*log.files);
        REQUIRE(opened.wal == nullptr);
        CHECK(opened.failure.error == WalOpenError::corruption);
    }
}

TEST_CASE("wal recovery: a segment with numbers that nothing is counted up to is corruption") {
    const SmallLog log = small_log();
    const std::string whole = log.files->content(log.path);
    for (std::uint64_t WalSegmentHeader::* number :
         {&WalSegmentHeader::epoch, &WalSegmentHeader::append_sequence_base}) {
        WalSegmentHeader header;
        REQUIRE(decode_wal_segment_header(whole.substr(0, wal_segment_header_bytes), header) ==
                WalHeaderVerdict::valid);
        header.*number = ~std::uint64_t{1};
        log.files->set_content(
            log.path, encode_wal_segment_header(header) + whole.substr(wal_segment_header_bytes));
        CHECK(open_wal(*log.files).failure.error == WalOpenError::corruption);
    }
}

TEST_CASE("wal recovery: another cluster's or node's log, or another version's, is foreign") {
    const SmallLog log = small_log();
    WalOptions options = small_wal_options();
    std::string expected;
    SUBCASE("cluster") {
        options.cluster_id = 78;
        expected = "not to node 2 of cluster 000000000000004e";
    }
    SUBCASE("node") {
        options.node_id = 3;
        expected = "not to node 3 of cluster 000000000000004d";
    }
    const Opened opened = open_wal(*log.files, options);
    REQUIRE(opened.wal == nullptr);
    CHECK(opened.failure.error == WalOpenError::foreign);
    CHECK(opened.failure.detail ==
          log.path + ": belongs to node 2 of cluster 000000000000004d, " + expected);
}

}  // namespace cairn::raft::test
