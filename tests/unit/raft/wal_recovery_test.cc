#include "raft/disk/wal_recovery.h"

#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "raft/disk/wal_reader.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/wal_model.h"
#include "tests/unit/raft/wal_steps.h"

namespace cairn::raft::test {
namespace {

using Crash = MemoryFileSystem::Crash;
using wal_steps::apply;
using wal_steps::entries_of;
using wal_steps::perform;
using wal_steps::small_log;
using wal_steps::SmallLog;
using wal_steps::Step;

// Rolls, recycles, replaces entries, splits an append, begins a log again; two groups.
std::vector<Step> workload() {
    std::vector<Step> steps;
    const auto append = [&](std::vector<Part> parts) { steps.push_back({std::move(parts)}); };
    const auto release = [&](GroupId group, Index index) { steps.push_back({{}, group, index}); };
    append({{.group = 1, .hard_state = HardState{.term = 1, .voted_for = 2}}});
    append({{.group = 1, .entries = entries_of(1, 3, 1, 100)},
            {.group = 2, .hard_state = HardState{.term = 8}, .entries = entries_of(1, 1, 8, 0)}});
    append({{.group = 1, .entries = entries_of(4, 2, 1, 900)}});
    append({{.group = 1, .hard_state = HardState{.term = 2}, .entries = entries_of(5, 3, 2, 700)}});
    steps.push_back({.parts = {}, .prepare = true});
    append({{.group = 2, .entries = entries_of(2, 2, 8, 600)}});
    release(1, 6);
    append({{.group = 1, .entries = entries_of(8, 2, 2, 1500)}});
    release(2, 3);
    append({{.group = 1, .entries = entries_of(10, 8, 2, 1400)}});  // larger than a segment
    release(1, 17);
    release(2, 4);
    append({{.group = 2, .log_start = 50, .entries = entries_of(50, 2, 9, 100)}});
    append({{.group = 1, .hard_state = HardState{.term = 3, .voted_for = 1}},
            {.group = 1, .entries = entries_of(18, 3, 3, 1000)}});
    release(1, 20);
    for (Index index = 21; index < 33; ++index) {
        append({{.group = 1, .entries = entries_of(index, 1, 3, 1100)}});
        release(1, index);
    }
    return steps;
}

// The model's states that a crash within `step` may leave: none of it, all of it, or, when it is
// split over segments, any number of its records.
std::vector<WalModel> possible_states(const WalModel& before, const Step& step) {
    std::vector<WalModel> states{before};
    if (step.parts.size() == 1) {
        for (std::size_t count = 1; count < step.parts[0].entries.size(); ++count) {
            Step some = step;
            some.parts[0].entries.resize(count);
            states.push_back(before);
            apply(states.back(), some);
        }
    }
    states.push_back(before);
    apply(states.back(), step);
    return states;
}

// Whether one of `states` was recovered; the differences otherwise.
std::string matching_state(const std::vector<WalModel>& states, const Opened& opened,
                           WalModel& match) {
    std::string differences;
    for (const WalModel& state : states) {
        const std::string difference = state.difference(opened.recovered);
        if (difference.empty()) {
            match = state;
            return {};
        }
        differences += difference + "; ";
    }
    return differences;
}

// Runs the workload until it fails. Returns the states that are possible then.
std::vector<WalModel> run_until_failure(MemoryFileSystem& files, const std::vector<Step>& steps) {
    WalModel model;
    const Opened opened = open_wal(files);
    if (opened.wal == nullptr) {
        return {model};
    }
    for (const Step& step : steps) {
        if (!perform(*opened.wal, step)) {
            return possible_states(model, step);
        }
        apply(model, step);
    }
    return {model};
}

// The log must open, hold one of `states`, go on working, and be whole after another restart.
std::string check_recovery(MemoryFileSystem& files, const std::vector<WalModel>& states) {
    WalModel model;
    {
        const Opened opened = open_wal(files);
        if (opened.wal == nullptr) {
            return "not opened: " + opened.failure.detail;
        }
        const std::string wrong = matching_state(states, opened, model);
        if (!wrong.empty()) {
            return wrong;
        }
        const ModelGroup& group = model.groups[1];
        const Index next = group.entries.empty() ? 1 : group.entries.rbegin()->first + 1;
        for (Index index = next; index < next + 5; ++index) {
            const Step step{.parts = {{.group = 1, .entries = entries_of(index, 1, 100, 1300)}}};
            if (!perform(*opened.wal, step)) {
                return "append failed after recovery";
            }
            apply(model, step);
        }
    }
    files.crash(Crash::drop, 0);
    const Opened again = open_wal(files);
    return again.wal == nullptr ? "not opened again: " + again.failure.detail
                                : model.difference(again.recovered);
}

}  // namespace

TEST_CASE("wal recovery: the power goes at every operation, whatever becomes of unsynced data") {
    const std::vector<Step> steps = workload();
    MemoryFileSystem whole;
    REQUIRE(run_until_failure(whole, steps).size() == 1);
    const std::uint64_t operations = whole.operations();
    REQUIRE(operations > 100);
    for (std::uint64_t operation = 1; operation <= operations; ++operation) {
        for (std::uint64_t seed = 0; seed < 14; ++seed) {
            const Crash crash = seed == 0 ? Crash::drop : seed == 1 ? Crash::keep : Crash::tear;
            MemoryFileSystem files;
            files.power_off_at(operation);
            const std::vector<WalModel> states = run_until_failure(files, steps);
            files.crash(crash, operation * 100 + seed);
            const std::string wrong = check_recovery(files, states);
            REQUIRE_MESSAGE(wrong.empty(),
                            "operation " << operation << " seed " << seed << ": " << wrong);
        }
    }
}

TEST_CASE("wal recovery: the power goes again at every operation of the recovery") {
    const std::vector<Step> steps = workload();
    MemoryFileSystem whole;
    run_until_failure(whole, steps);
    const std::uint64_t operations = whole.operations();
    std::uint64_t second_crashes = 0;
    for (std::uint64_t operation = 1; operation <= operations; ++operation) {
        for (std::uint64_t again = 1; again <= 12; ++again) {
            MemoryFileSystem files;
            files.power_off_at(operation);
            const std::vector<WalModel> states = run_until_failure(files, steps);
            files.crash(Crash::tear, operation * 31 + again);
            files.power_off_at(files.operations() + again);
            const bool opened = open_wal(files).wal != nullptr;
            files.crash(Crash::tear, operation * 37 + again);
            const std::string wrong = check_recovery(files, states);
            REQUIRE_MESSAGE(wrong.empty(),
                            "operation " << operation << " then " << again << ": " << wrong);
            second_crashes += opened ? 0 : 1;
        }
    }
    CHECK(second_crashes > operations);
}

TEST_CASE("wal recovery: the process ends at every operation, the machine later") {
    // kill -9 keeps the page cache. What the restart reads from it and counts must then be durable.
    const std::vector<Step> steps = workload();
    MemoryFileSystem whole;
    run_until_failure(whole, steps);
    for (std::uint64_t operation = 1; operation <= whole.operations(); ++operation) {
        MemoryFileSystem files;
        files.fail_at(operation, boost::system::errc::io_error);
        const std::vector<WalModel> states = run_until_failure(files, steps);
        WalModel counted;
        {
            const Opened opened = open_wal(files);
            REQUIRE_MESSAGE(opened.wal != nullptr, opened.failure.detail);
            const std::string wrong = matching_state(states, opened, counted);
            REQUIRE_MESSAGE(wrong.empty(), "operation " << operation << ": " << wrong);
        }
        files.crash(Crash::drop, operation);
        const std::string wrong = check_recovery(files, {counted});
        REQUIRE_MESSAGE(wrong.empty(), "operation " << operation << ": " << wrong);
    }
}

TEST_CASE("wal recovery: zeros from any byte on leave the whole appends before it") {
    const SmallLog log = small_log();
    const std::string content = log.files->content(log.path);
    for (std::uint64_t cut = wal_segment_header_bytes; cut <= log.ends.back(); ++cut) {
        const auto files = log.files->clone();
        std::string damaged = content;
        damaged.replace(cut, damaged.size() - cut, damaged.size() - cut, '\0');
        files->set_content(log.path, damaged);
        // Bytes that were zero anyway may complete a record.
        std::size_t whole = 0;
        while (whole + 1 < log.ends.size() &&
               damaged.compare(0, log.ends[whole + 1], content, 0, log.ends[whole + 1]) == 0) {
            ++whole;
        }
        const std::string wrong = check_recovery(*files, {log.models[whole]});
        REQUIRE_MESSAGE(wrong.empty(), "cut at " << cut << ": " << wrong);
    }
}

TEST_CASE("wal recovery: what was whole in a torn append does not come back behind a new one") {
    MemoryFileSystem files;
    WalModel model;
    const std::string path = wal_directory + "/" + wal_segment_name(1);
    {
        const Opened opened = open_wal(files);
        const Step first{.parts = {{.group = 1, .entries = entries_of(1, 1, 1, 100)}}};
        REQUIRE(perform(*opened.wal, first));
        apply(model, first);
        REQUIRE(
            perform(*opened.wal, {.parts = {{.group = 1, .entries = entries_of(2, 3, 1, 100)}}}));
    }
    // The first of three records is torn. A new append ends exactly where the second one began.
    files.flip_bit(path, 8 * (wal_segment_header_bytes + wal_record_bytes(100)));
    {
        const Opened opened = open_wal(files);
        REQUIRE(opened.wal != nullptr);
        CHECK(model.difference(opened.recovered) == "");
        const Step step{.parts = {{.group = 1, .entries = entries_of(2, 1, 7, 100)}}};
        REQUIRE(perform(*opened.wal, step));
        apply(model, step);
    }
    const std::string content = files.content(path);
    CHECK(content.find_first_not_of('\0', wal_segment_header_bytes + 2 * wal_record_bytes(100)) ==
          std::string::npos);
    CHECK(check_recovery(files, {model}) == "");
}

TEST_CASE("wal recovery: nothing is recycled while the newest segment lacks term and vote") {
    const HardState hard_state{.term = 6, .voted_for = 2};
    std::uint64_t without_append = 0;
    for (std::uint64_t operation = 1; operation <= 30; ++operation) {
        MemoryFileSystem files;
        files.power_off_at(operation);
        run_until_failure(files, {{.parts = {{.group = 1, .hard_state = hard_state}}},
                                  {.parts = {{.group = 1, .entries = entries_of(1, 3, 1, 1100)}}},
                                  {.parts = {{.group = 1, .entries = entries_of(4, 3, 1, 1100)}}}});
        files.crash(Crash::drop, 0);
        if (!*files.exists(wal_directory + "/" + wal_segment_name(2))) {
            continue;
        }
        {
            const Opened opened = open_wal(files);
            REQUIRE(opened.wal != nullptr);
            without_append += opened.recovered.at(1).entries.size() == 3 ? 1 : 0;
            REQUIRE(opened.wal->release(1, 100).has_value());
        }
        const Opened again = open_wal(files);
        REQUIRE_MESSAGE(again.wal != nullptr, again.failure.detail);
        CHECK(again.recovered.at(1).hard_state == hard_state);
    }
    CHECK(without_append > 0);
}

TEST_CASE("wal recovery: a value that holds a piece of the log is no record") {
    MemoryFileSystem files;
    WalModel model;
    {
        const Opened opened = open_wal(files);
        const Step first{.parts = {{.group = 1, .entries = entries_of(1, 2, 1, 100)}}};
        REQUIRE(perform(*opened.wal, first));
        apply(model, first);
        const std::string records =
            files.content(wal_directory + "/" + wal_segment_name(1)).substr(4096, 312);
        REQUIRE(perform(*opened.wal,
                        {.parts = {{.group = 1, .entries = {make_entry(3, 1, records)}}}}));
    }
    // The append that holds it is torn at its head.
    files.flip_bit(wal_directory + "/" + wal_segment_name(1),
                   8 * (4096 + 2 * wal_record_bytes(100)));
    CHECK(check_recovery(files, {model}) == "");
}

TEST_CASE("wal recovery: replay refuses a gap and takes a new beginning") {
    WalReplay replay;
    const auto entry = [](Index index, Term term) {
        WalRecord record;
        record.header = {.type = WalRecordType::entry, .group = 1, .term = term, .index = index};
        return record;
    };
    CHECK(replay.apply(entry(7, 1)) == "");  // what precedes it was released
    CHECK(replay.apply(entry(8, 1)) == "");
    CHECK(replay.apply(entry(10, 1)) == "log entries are missing before entry 10 of group 1");
    CHECK(replay.apply(entry(0, 1)) != "");
    CHECK(replay.apply(entry(8, 2)) == "");
    REQUIRE(replay.groups[1].entries.size() == 2);
    CHECK(replay.groups[1].entries[1].term == 2);
    CHECK(replay.apply(entry(6, 3)) == "");
    REQUIRE(replay.groups[1].entries.size() == 1);
    const WalRecord start{{.type = WalRecordType::log_start, .group = 1, .index = 20}, {}, 0};
    CHECK(replay.apply(start) == "");
    CHECK(replay.groups[1].entries.empty());
    CHECK(replay.apply(entry(21, 3)) != "");
    CHECK(replay.apply(entry(20, 3)) == "");
}

}  // namespace cairn::raft::test
