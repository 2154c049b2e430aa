// A large value is stored once, and survives the deletion of the file that has it.
#include <algorithm>
#include <memory>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include <doctest/doctest.h>

#include "fsm/command.h"
#include "server/history/archive_reads.h"
#include "tests/support/memory_file_system.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::history {
namespace {

using fsm::test::second_ns;

class LargeValues {
 public:
    static constexpr std::size_t value_bytes = 2'000;

    explicit LargeValues(std::int64_t keep_ns = 86'400 * second_ns,
                         std::uint64_t bytes_max = UINT64_MAX,
                         fsm::Version version = fsm::latest_version)
        : options{.file = {&files, "/history", 7, true, 20'000},
                  .keep_ns = keep_ns,
                  .readable_ns = keep_ns,
                  .bytes_max = bytes_max} {
        std::string command;
        fsm::encode_clock(1'800'000'000 * second_ns, command);
        restart();
        apply(std::exchange(command, {}), 1);
        fsm::encode_version(version, {}, machine_, command);
        apply(command, 1);
    }

    void restart() {
        const fsm::TimedCursor end{{machine_.applied_index()}, machine_.utc_ns()};
        if (archive) {
            archive->append({.after = end, .last = end, .seals = true});
        }
        archive = std::make_unique<Archive>(options);
        archive->open(end);
    }
    void put(std::uint64_t name, std::int64_t pause_ns = 1'000'000) {
        std::string command;
        fsm::encode_set("v/" + std::to_string(name), next_value(), std::nullopt, false, command);
        apply(command, pause_ns);
    }
    // One entry, which fills several files.
    void put_many(std::uint64_t count) {
        fsm::test::Operations operations;
        for (std::uint64_t number = 0; number < count; ++number) {
            operations.put("v/" + std::to_string(number), 0, "");
            operations.transaction.mutable_operations()->rbegin()->mutable_put()->set_value(
                next_value());
        }
        const std::size_t before = events.size();
        apply(fsm::test::command_of(operations, 0), 1'000'000);
        REQUIRE(events.size() == before + count);
    }
    void delete_all() {
        fsm::test::Operations operations;
        operations.remove_prefix("v/");
        apply(fsm::test::command_of(operations, 0), 1'000'000);
    }
    void retain() {
        archive->retain(
            {.utc_ns = machine_.utc_ns(), .erased_index = erased_index, .allowance = allowance});
        archive->expire(machine_.utc_ns());
    }

    // The records of all changes that the archive calls readable are those of the events.
    void check_readable() {
        const fsm::Cursor oldest = archive->oldest_readable().place;
        std::string expected;
        for (const fsm::Event& event : events) {
            if (fsm::Cursor::before(event) >= oldest) {
                append_record(event, expected);
            }
        }
        Replay all{.names = fsm::NameBounds::of_prefix(""),
                   .events_max = SIZE_MAX,
                   .bytes_max = SIZE_MAX,
                   .place = oldest};
        while (all.place < archive->end().place) {
            REQUIRE(replay(*archive, all) <= Progress::done);
        }
        std::string replayed;
        for (const fsm::Event& event : all.events) {
            append_record(event, replayed);
        }
        REQUIRE((replayed == expected));
        std::string copied;
        server::v1::HistoryPart part;
        for (fsm::Cursor after = oldest; after < archive->end().place;
             after = decode_place(part.last()).place) {
            REQUIRE(read_part(*archive, after, archive->end().place, 5'000, part) ==
                    Progress::done);
            REQUIRE(part.records().size() < 5'000 + 8 * value_bytes);
            copied += part.records();
        }
        REQUIRE((copied == expected));
    }
    // No file has a value that one of these events has ended.
    void check_erased(const auto& is_erased) {
        std::string disk;
        for (const std::string& path : files.paths()) {
            disk += files.content(path);
        }
        for (const fsm::Event& event : events) {
            if (event.ended() != nullptr && is_erased(event)) {
                REQUIRE(disk.find(event.ended()->bytes.or_empty().substr(0, 8)) == disk.npos);
            }
        }
    }
    std::uint64_t readable_changes() const {
        return archive->end().place.index - archive->oldest_readable().place.index;
    }
    std::int64_t utc_ns() const { return machine_.utc_ns(); }

    raft::test::MemoryFileSystem files;
    ArchiveOptions options;
    std::unique_ptr<Archive> archive;
    std::vector<fsm::Event> events;
    fsm::Index erased_index = 0;
    Allowance allowance;

 private:
    std::string next_value() {
        std::string value = "<" + std::to_string(100'000 + ++values_) + ">";
        value.resize(value_bytes, 'x');
        return value;
    }
    void apply(const std::string& command, std::int64_t pause_ns) {
        const auto added = std::make_shared<std::vector<fsm::Event>>();
        machine_.apply(machine_.applied_index() + 1, machine_.time_ns() + pause_ns, command,
                       *added);
        const fsm::TimedCursor last{{machine_.applied_index()}, machine_.utc_ns()};
        const fsm::TimedCursor after =
            last.place.index == 1 ? fsm::TimedCursor{{0}, last.time_ns} : archive->end();
        archive->append({.after = after, .last = last, .events = {added}});
        events.insert(events.end(), added->begin(), added->end());
        retain();
    }

    fsm::StateMachine machine_;
    int values_ = 0;
};

}  // namespace

TEST_CASE("history sources: overwrites and deletions store each value once, from version 26 on") {
    for (const fsm::Version version : {fsm::moves_version - 1, fsm::moves_version}) {
        LargeValues past(86'400 * second_ns, UINT64_MAX, version);
        for (std::uint64_t number = 0; number < 200; ++number) {
            past.put(number % 50);
        }
        past.delete_all();
        REQUIRE(past.events.size() == 250);
        const std::uint64_t copies = version == fsm::moves_version ? 1 : 2;
        CHECK(past.archive->status().bytes / (200 * LargeValues::value_bytes) == copies);
        past.check_readable();
    }
}

TEST_CASE("history sources: a forget erases the old values, and leaves all later changes") {
    for (unsigned seed = 1; seed <= 4; ++seed) {
        CAPTURE(seed);
        std::mt19937_64 random(seed);
        LargeValues past;
        for (int step = 1; step <= 90; ++step) {
            const std::uint64_t kind = random() % 20;
            kind == 0   ? past.put_many(25)
            : kind == 1 ? past.delete_all()
            : kind == 2 ? past.restart()
                        : past.put(random() % 25);
            if (step % 30 == 0) {
                past.erased_index = past.archive->end().place.index - random() % 20;
                past.retain();
                past.check_erased(
                    [&](const auto& event) { return event.at_index <= past.erased_index; });
                REQUIRE(past.archive->oldest_readable().place == fsm::Cursor{past.erased_index});
                past.check_readable();
                past.restart();
                REQUIRE(past.archive->oldest_readable().place == fsm::Cursor{past.erased_index});
            }
        }
    }
}

TEST_CASE("history sources: the time limit deletes no change early, and no value late") {
    constexpr std::int64_t keep_ns = 48 * second_ns;
    LargeValues past(keep_ns);
    past.options.file.file_bytes = 5'000;
    past.restart();
    std::mt19937_64 random(1);
    for (int step = 1; step <= 500; ++step) {
        past.put(random() % 4, static_cast<std::int64_t>(1 + random() % 400) * 1'000'000);
        const auto age_ns = [&](const fsm::Event& event) { return past.utc_ns() - event.time_ns; };
        const auto first_young = std::ranges::find_if(
            past.events, [&](const auto& each) { return age_ns(each) <= keep_ns; });
        REQUIRE(past.archive->oldest_readable().place <= fsm::Cursor::before(*first_young));
        if (step % 25 == 0) {
            past.check_erased(
                [&](const auto& event) { return age_ns(event) > keep_ns + keep_ns / 24; });
        }
    }
    CHECK(past.archive->oldest().place < past.archive->oldest_readable().place);
    past.check_readable();
}

TEST_CASE("history sources: a full history reaches at least as far as with two copies") {
    constexpr std::uint64_t bytes_max = 600'000;
    // Every `period`th write goes to one of a few names, and the others to one of 200.
    for (const auto& [names, period] :
         {std::pair(1U, 1U), {15U, 1U}, {30U, 1U}, {200U, 1U}, {2U, 20U}, {4U, 6U}, {8U, 2U}}) {
        CAPTURE(names);
        CAPTURE(period);
        LargeValues past(86'400 * second_ns, bytes_max);
        LargeValues twice(86'400 * second_ns, bytes_max, fsm::moves_version - 1);
        for (std::uint64_t number = 0; number < 700; ++number) {
            const std::uint64_t name =
                number % period == 0 ? number / period % names : 1000 + number % 200;
            past.put(name);
            twice.put(name);
        }
        CHECK(past.archive->status().bytes <= bytes_max);
        const std::uint64_t file_changes = 6;  // the two histories delete files at other times
        CHECK(past.readable_changes() + file_changes >=
              twice.readable_changes() * (names <= 30 && period == 1 ? 3 : 2) / 2);
        past.check_readable();
    }
}

TEST_CASE("history sources: after a limit has fallen, the newest changes stay readable") {
    constexpr std::uint64_t lower_bytes = 200'000;
    for (const int way : {0, 1, 2}) {
        CAPTURE(way);
        LargeValues past(86'400 * second_ns, 2'000'000);
        for (std::uint64_t number = 0; number < 600; ++number) {
            past.put(number % 150);
        }
        REQUIRE(past.archive->status().bytes < 700 * LargeValues::value_bytes);
        if (way == 0) {
            past.options.bytes_max = lower_bytes;
            past.restart();
        }
        for (std::uint64_t bytes = way == 2 ? 1'200'000 : lower_bytes; bytes >= lower_bytes;
             bytes -= 20'000) {
            past.allowance.disk_bytes = way == 0 ? UINT64_MAX : bytes;
            past.retain();
            REQUIRE(past.readable_changes() * 2 * LargeValues::value_bytes > lower_bytes / 3);
        }
        CHECK(past.archive->status().bytes <= lower_bytes);
        past.check_readable();
    }
}

TEST_CASE("history sources: a forget on a nearly full disk needs only the space of a few files") {
    for (const bool is_in_turn : {true, false}) {
        CAPTURE(is_in_turn);
        LargeValues past;
        std::mt19937_64 random(1);
        for (std::uint64_t number = 0; number < 420; ++number) {
            past.put(is_in_turn || number < 200 ? number % 200 : random() % 200);
        }
        past.restart();
        past.allowance.disk_bytes = past.archive->status().bytes + 3 * past.options.file.file_bytes;
        past.files.set_capacity_bytes(past.allowance.disk_bytes + 30'000);
        past.erased_index = 202;
        past.retain();
        CHECK(past.archive->status().refused_writes == 0);
        past.check_erased([&](const auto& event) { return event.at_index <= past.erased_index; });
        CHECK(past.readable_changes() >= (is_in_turn ? 220 : 10));
        past.check_readable();
    }
}

TEST_CASE("history sources: a forget rewrites no file for a few old values") {
    LargeValues past;
    for (std::uint64_t number = 0; number < 300; ++number) {
        past.put(number < 30 ? number : number % 10 == 0 ? number / 10 : 1000 + number);
    }
    past.restart();
    const FileSpan later = past.archive->span_after({100}).value();
    past.erased_index = 35;
    past.retain();
    CHECK(past.archive->span_after({100}).value().file_id == later.file_id);
    CHECK(past.readable_changes() == 267);
}

TEST_CASE("history sources: a forget that a power failure interrupts ends after the start") {
    bool was_interrupted = true;
    for (std::uint64_t operation = 1; was_interrupted; operation += 3) {
        CAPTURE(operation);
        LargeValues past;
        for (std::uint64_t number = 0; number < 70; ++number) {
            past.put(number % 25);
        }
        past.restart();
        const std::uint64_t last_operation = past.files.operations() + operation;
        past.files.power_off_at(last_operation);
        past.erased_index = 40;
        past.retain();
        was_interrupted = past.files.operations() >= last_operation;
        past.archive.reset();
        past.files.crash(raft::test::MemoryFileSystem::Crash::tear, operation);
        past.restart();
        past.retain();
        past.check_erased([&](const auto& event) { return event.at_index <= past.erased_index; });
        REQUIRE(past.archive->oldest_readable().place == fsm::Cursor{past.erased_index});
        past.check_readable();
    }
}

TEST_CASE("history sources: a forget that finds a source damaged asks for a copy") {
    LargeValues past;
    LargeValues peer;
    for (std::uint64_t number = 0; number < 90; ++number) {
        past.put(number % 30);
        peer.put(number % 30);
    }
    past.restart();
    past.files.damage(past.files.paths().at(1), 3'000);
    past.erased_index = 32;
    past.retain();
    for (int part = 0; part < 9 && past.archive->status().missing_after; ++part) {
        const ArchiveStatus status = past.archive->status();
        server::v1::HistoryPart copy;
        fsm::Cursor after = status.missing_after.value_or(fsm::Cursor());
        for (; after < status.oldest.place; after = decode_place(copy.last()).place) {
            REQUIRE(read_part(*peer.archive, after, status.oldest.place, SIZE_MAX, copy) ==
                    Progress::done);
            REQUIRE(past.archive->fill(copy, status.oldest.place));
        }
    }
    CHECK(past.archive->oldest_readable().place == fsm::Cursor{32});
    past.check_readable();
}

TEST_CASE(
    "history sources: after a file is lost, a copy of it makes its referrers readable again") {
    LargeValues past;
    LargeValues peer;
    for (std::uint64_t number = 0; number < 90; ++number) {
        past.put(number % (number < 60 ? 30 : 2));
        peer.put(number % (number < 60 ? 30 : 2));
    }
    const FileSpan lost = past.archive->span_after({15}).value();
    REQUIRE(past.files.remove(past.files.paths().at(1)));
    Replay part{.names = {"v/12", ""}, .place = {40}};
    CHECK(replay(*past.archive, part) == Progress::too_old);
    CHECK(past.archive->oldest().place == lost.last.place);
    CHECK(past.archive->oldest_readable().place > fsm::Cursor{45});
    past.check_readable();
    part = {.names = {"v/25", ""}, .place = lost.last.place};
    CHECK(replay(*past.archive, part) == Progress::done);

    server::v1::HistoryPart copy;
    REQUIRE(read_part(*peer.archive, lost.after.place, lost.last.place, SIZE_MAX, copy) ==
            Progress::done);
    REQUIRE(past.archive->fill(copy, lost.last.place));
    CHECK(past.archive->oldest_readable().place == fsm::Cursor{0});
    past.check_readable();
}

}  // namespace cairn::history
