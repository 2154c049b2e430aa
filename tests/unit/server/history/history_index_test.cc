// The searches by name, in memory and on the disk, against plain scans of the same events.
#include <algorithm>
#include <map>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/command.h"
#include "server/history/archive_reads.h"
#include "tests/support/memory_file_system.h"
#include "tests/unit/server/history/history_node.h"

namespace cairn::history {
namespace {

using fsm::Cursor;
using Places = std::vector<Cursor>;

Places places_of(const std::vector<fsm::Event>& events) {
    Places places;
    std::ranges::transform(events, std::back_inserter(places), Cursor::before);
    return places;
}

// Memory has the newest 10,000 events, and the disk has all.
class IndexedPast {
 public:
    IndexedPast(unsigned seed, std::size_t cache_bytes_max)
        : options{.file = {&files, "/history"},
                  .keep_ns = 86'400'000'000'000,
                  .cache_bytes_max = cache_bytes_max},
          random_(seed) {
        machine.limit_history({.events_max = 10'000});
        std::string clock;
        fsm::encode_clock(1'800'000'000'000'000'000, clock);
        apply(clock, events_);
        std::string version;
        fsm::encode_version(fsm::latest_version, {}, machine, version);
        apply(version, events_);
        archive.open({{0}});
    }

    std::uint64_t below(std::uint64_t bound) { return random_() % bound; }

    void write(std::size_t count, bool seals) {
        const auto events = std::make_shared<std::vector<fsm::Event>>();
        while (events->size() < count) {
            server::v1::Command command;
            auto& txn = *command.mutable_etcd()->mutable_txn();
            if (below(20) == 0) {
                auto& deletion = *txn.add_success()->mutable_request_delete_range();
                deletion.set_key(any_name());
                deletion.set_range_end(fsm::end_of_prefix(deletion.key()));
            } else {
                txn.add_success()->mutable_request_put()->set_key(any_name());
            }
            apply(command.SerializeAsString(), *events);
        }
        archive.append({.after = archive.end(),
                        .last = {{machine.applied_index()}, machine.utc_ns()},
                        .events = {events},
                        .seals = seals});
        events_.insert(events_.end(), events->begin(), events->end());
    }

    // Returns the number of digests.
    std::ptrdiff_t write_digests() {
        do {
            archive.retain({.utc_ns = machine.utc_ns(), .may_digest = true});
        } while (archive.status().has_work);
        return std::ranges::count_if(files.paths(), is_digest);
    }
    static bool is_digest(const std::string& path) { return path.ends_with(".names"); }

    void check_searches(int count) {
        for (int search = 0; search < count; ++search) {
            check_replay();
            check_changes();
            const fsm::NameBounds names = any_names();
            check_values(names, any_event().at_index);
        }
    }

    void check_replay() {
        Replay part{.names = any_names(),
                    .events_max = 1 + below(600),
                    .bytes_max = SIZE_MAX,
                    .place = Cursor::before(any_event())};
        const fsm::NameRange names{part.names.first, part.names.end};
        Places expected;
        for (const fsm::Event& event : events_) {
            if (expected.size() < part.events_max && Cursor::before(event) >= part.place &&
                names.contains(event.name)) {
                expected.push_back(Cursor::before(event));
            }
        }
        if (part.place >= machine.history().oldest()) {
            std::vector<fsm::Event> found;
            std::size_t work = 0;
            REQUIRE(machine.history().replay(part.place, names, part.events_max, found, work));
            REQUIRE(places_of(found) == expected);
            REQUIRE(machine.history().has_event_after(part.place, names, work) ==
                    !expected.empty());
        }
        while (part.events.size() < part.events_max && part.place < archive.end().place) {
            REQUIRE(replay(archive, part) <= Progress::done);
        }
        REQUIRE(places_of(part.events) == expected);
    }

    void check_changes() {
        fsm::ChangeScan scan{.ranges = {fsm::NameBounds::of_prefix(any_prefix()),
                                        fsm::NameBounds::of_prefix(any_prefix())},
                             .latest_ns = below(2) == 0 ? INT64_MAX : any_event().time_ns,
                             .since = {any_event().at_index / 2},
                             .limit = 1 + below(300),
                             .place = Cursor::after(any_event())};
        Places expected;
        for (auto event = events_.rbegin(); event != events_.rend() && expected.size() < scan.limit;
             ++event) {
            const Cursor place = Cursor::before(*event);
            if (place < scan.place && place >= scan.since && event->time_ns <= scan.latest_ns &&
                (event->name.starts_with(scan.ranges[0].first) ||
                 event->name.starts_with(scan.ranges[1].first))) {
                expected.push_back(place);
            }
        }
        while (!scan.is_done()) {
            std::size_t work_left = 1 + below(1000);
            if (scan.step(machine.history(), work_left) == fsm::ScanProgress::needs_disk) {
                REQUIRE(scan_changes(archive, scan) <= Progress::done);
            }
            if (scan.has_more && scan.changes.size() < scan.limit) {  // the page is full by size
                scan.has_more = false;
                scan.bytes = 0;
            }
        }
        REQUIRE(places_of(scan.changes) == expected);
    }

    // Returns its work in memory.
    std::size_t check_values(const fsm::NameBounds& bounds, fsm::Index at) {
        const fsm::NameRange names{bounds.first, bounds.end};
        std::map<std::string, fsm::Index> expected;
        for (const fsm::Event& event : events_) {
            if (event.at_index <= at && names.contains(event.name)) {
                expected[event.name] = event.kind == fsm::Event::Kind::deleted ? 0 : event.at_index;
            }
        }
        std::erase_if(expected, [](const auto& each) { return each.second == 0; });
        std::map<std::string, fsm::Index> found;
        const auto use = [&](std::string_view name, const fsm::Value& value,
                             std::size_t /*copied_bytes*/) {
            return found.emplace(name, value.index).second;
        };
        fsm::PastScan scan({.names = names, .at_index = at, .values_max = 1 + expected.size() / 2});
        std::size_t work = 0;
        while (!scan.is_at_end()) {
            std::size_t work_left = 500;
            if (scan.step(machine, work_left, use) == fsm::ScanProgress::needs_disk) {
                REQUIRE(follow(archive, scan.ended()) <= Progress::done);
            }
            work += 500 - work_left;
        }
        REQUIRE(found == expected);
        REQUIRE(scan.count() == expected.size());
        return work;
    }

    const fsm::Event& any_event() { return events_[below(events_.size())]; }
    fsm::NameBounds any_names() {
        const std::uint64_t kind = below(3);
        const std::string first = kind == 0 ? any_prefix() : any_name();
        return {first, kind == 0 ? fsm::end_of_prefix(first) : kind == 1 ? any_name() : ""};
    }

    raft::test::MemoryFileSystem files;
    ArchiveOptions options;
    Archive archive{options};
    fsm::StateMachine machine;

 private:
    void apply(const std::string& command, std::vector<fsm::Event>& events) {
        machine.apply(machine.applied_index() + 1, machine.time_ns() + 1'000'000, command, events);
    }
    std::string any_name() {
        const std::string folder = std::to_string(below(60)) + (below(2) == 0 ? "/" : "\xff");
        return below(4) == 0 ? "hot" : folder + std::to_string(below(20));
    }
    std::string any_prefix() {
        const std::string name = any_name();
        return name.substr(0, below(8));
    }

    std::mt19937_64 random_;
    std::vector<fsm::Event> events_;
};

}  // namespace

TEST_CASE("history index: searches find what a plain scan finds") {
    for (unsigned seed = 1; seed <= 3; ++seed) {
        CAPTURE(seed);
        IndexedPast past(seed, seed == 1 ? 200'000 : SIZE_MAX);
        for (int round = 0; round < 12; ++round) {
            past.write(1 + past.below(round % 2 == 0 ? 6'000 : 200), round % 5 == 2);
            for (int search = 0; search < 15; ++search) {
                past.check_replay();
                past.check_changes();
                const fsm::NameBounds names = past.any_names();
                past.check_values(names, past.any_event().at_index);
                REQUIRE(past.options.cache->memory_bytes() <= past.options.cache_bytes_max);
            }
        }
    }
}

TEST_CASE("history index: a search that stops at its limit of work goes on at the same place") {
    IndexedPast past(1, SIZE_MAX);
    past.write(3'000, true);
    const server::history_test::SmallLimits small_limits;
    past.write(500, false);
    for (int search = 0; search < 30; ++search) {
        past.check_replay();
        const fsm::NameBounds names = past.any_names();
        past.check_values(names, past.any_event().at_index);
    }
}

TEST_CASE("history index: digests change no result, also when they are damaged") {
    for (unsigned seed = 1; seed <= 3; ++seed) {
        CAPTURE(seed);
        IndexedPast past(seed, seed == 1 ? 0 : SIZE_MAX);
        past.machine.limit_history({.events_max = 50});
        // The usual limits need more names than a page of a digest has.
        const server::history_test::SmallLimits limits(seed == 2 ? 4 : 0);
        for (int file = 0; file < (seed == 2 ? 40 : 170); ++file) {
            past.write(1 + past.below(30), true);
        }
        const std::ptrdiff_t count = past.write_digests();
        REQUIRE(count >= 2);
        past.check_searches(25);

        Archive restarted(past.options);
        restarted.open(past.archive.end());
        CHECK(restarted.status().bytes == past.archive.status().bytes);
        CHECK(restarted.digest_before(restarted.end().place).has_value());

        const std::vector<std::string> paths = past.files.paths();
        const std::string path = *std::ranges::find_if(paths, IndexedPast::is_digest);
        past.files.damage(path, past.below(past.files.content(path).size()));
        past.check_searches(10);
        CHECK(past.archive.oldest_readable().place == Cursor{0});
        CHECK(past.write_digests() == count);
    }
}

TEST_CASE("history index: a search for a rare name skips the files of digests") {
    IndexedPast past(1, SIZE_MAX);
    past.machine.limit_history({.events_max = 5});
    for (int file = 0; file < 32 + 5 * 64; ++file) {
        past.write(1, true);
    }
    const auto count_visits = [&] {
        const std::uint64_t before = past.archive.progress();
        past.check_values({"rare", ""}, 3);
        past.check_values(fsm::NameBounds::of_prefix("rare/"), 3);
        fsm::ChangeScan scan{.ranges = {{"rare", ""}}, .place = past.archive.end().place};
        while (!scan.is_done()) {
            REQUIRE(scan_changes(past.archive, scan) <= Progress::done);
        }
        return past.archive.progress() - before;
    };
    const std::uint64_t without = count_visits();
    REQUIRE(past.write_digests() == 5);
    CHECK(count_visits() * 8 < without);

    const Cursor erased = past.archive.span_before(past.archive.end().place).value().after.place;
    past.archive.retain({.utc_ns = past.machine.utc_ns(), .erased_index = erased.index});
    CHECK(std::ranges::none_of(past.files.paths(), IndexedPast::is_digest));
}

TEST_CASE("history index: repeated searches don't pay for the changes of other names") {
    IndexedPast past(1, SIZE_MAX);
    past.write(9'000, true);
    const fsm::NameRange name{"7/7"};
    const Archive::Span span = past.archive.span_after({0}).value_or(Archive::Span());
    std::vector<std::size_t> memory_costs;
    std::vector<std::uint64_t> disk_costs;
    for (int search = 0; search < 10; ++search) {
        memory_costs.push_back(past.check_values({"never written", ""}, 10));
        REQUIRE(past.archive.read(span, [&](ChangeFile& file, RecordIndex& index) {
            for (int number = 0; number < file.section_count(); ++number) {
                REQUIRE(index.read(file, number, {{&name, 1}}).has_value());
            }
            disk_costs.push_back(file.read_cost());
            return IoResult<void>();
        }));
    }
    CHECK(memory_costs.back() * 10 < memory_costs.front());
    CHECK(disk_costs.back() * 10 < disk_costs.front());
    CHECK(past.check_values({"hot", ""}, 10) * 10 < memory_costs.front());
}

TEST_CASE("history index: a repeated search of a sealed file's names needs no disk") {
    IndexedPast past(1, SIZE_MAX);
    past.write(3'000, true);
    const Archive::Span span = past.archive.span_after({0}).value_or(Archive::Span());
    const auto names_from = [&](std::string_view first) {
        std::vector<std::string> names;
        REQUIRE(past.archive.read(span, [&](ChangeFile& file, RecordIndex& /*index*/) {
            return file.visit_names(first, [&](std::string_view name, const NameSummary&) {
                names.emplace_back(name);
                return true;
            });
        }));
        return names;
    };
    names_from("");  // the cache learns its limit
    const std::vector<std::string> all = names_from("");
    REQUIRE(all.size() > 128);
    for (const std::string& path : past.files.paths()) {
        REQUIRE(past.files.remove(path));
    }
    for (auto first = all.begin(); first != all.end(); ++first) {
        REQUIRE(names_from(*first) == std::vector(first, all.end()));
    }
    CHECK_FALSE(past.archive.read(span, [](ChangeFile& file, RecordIndex& /*index*/) {
        return file.read_section(0) ? IoResult<void>() : damage_error();
    }));
}

}  // namespace cairn::history
