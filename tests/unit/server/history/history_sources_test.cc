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
        archive->retain({.utc_ns = machine_.utc_ns(), .erased_index = erased_index});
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
    std::int64_t utc_ns() const { return machine_.utc_ns(); }

    raft::test::MemoryFileSystem files;
    ArchiveOptions options;
    std::unique_ptr<Archive> archive;
    std::vector<fsm::Event> events;
    fsm::Index erased_index = 0;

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
    for (const std::uint64_t names : {1U, 15U, 30U, 200U}) {
        CAPTURE(names);
        LargeValues past(86'400 * second_ns, bytes_max);
        for (std::uint64_t number = 0; number < 500; ++number) {
            past.put(number % names);
        }
        const std::uint64_t changes =
            past.archive->end().place.index - past.archive->oldest_readable().place.index;
        CHECK(past.archive->status().bytes <= bytes_max);
        CHECK(changes * LargeValues::value_bytes > bytes_max / 10 * (names <= 30 ? 7 : 4));
        past.check_readable();
    }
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
