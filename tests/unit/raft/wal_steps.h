// Steps that change a log and its model alike, and a small log for tests to damage.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "raft/disk/wal_format.h"
#include "tests/support/memory_file_system.h"
#include "tests/support/wal_model.h"

namespace cairn::raft::test::wal_steps {

// An append or a release.
struct Step {
    std::vector<Part> parts;  // empty: a release
    GroupId released_group = 0;
    Index first_needed = 0;
    bool prepare = false;
};

inline std::vector<Entry> entries_of(Index first, std::size_t count, Term term, std::size_t bytes) {
    std::vector<Entry> entries;
    entries.reserve(count);
    for (std::size_t i = 0; i < count; ++i) {
        entries.push_back(make_entry(
            first + i, term, std::string(bytes, static_cast<char>('a' + (first + i + term) % 26))));
    }
    return entries;
}

// Does the step on the log. Returns whether it succeeded.
inline bool perform(Wal& wal, const Step& step) {
    if (step.prepare) {
        return wal.prepare_reserve(~std::uint64_t{0}).has_value();
    }
    if (step.parts.empty()) {
        return wal.release(step.released_group, step.first_needed).has_value();
    }
    return append_parts(wal, step.parts).has_value();
}

inline void apply(WalModel& model, const Step& step) {
    if (!step.parts.empty()) {
        model.apply(step.parts);
    } else if (!step.prepare) {
        model.groups[step.released_group].first_needed = step.first_needed;
    }
}

// A small log of one segment: offsets where its appends end, and the model after each.
struct SmallLog {
    std::unique_ptr<MemoryFileSystem> files = std::make_unique<MemoryFileSystem>();
    std::vector<WalModel> models;
    std::vector<std::uint64_t> ends;
    std::string path = wal_directory + "/" + wal_segment_name(1);
};

inline SmallLog small_log() {
    SmallLog log;
    {
        const Opened opened = open_wal(*log.files);
        REQUIRE(opened.wal != nullptr);
        log.models.emplace_back();
        log.ends.push_back(wal_segment_header_bytes);
        const std::vector<Step> steps{
            {.parts = {{.group = 1, .hard_state = HardState{.term = 3, .voted_for = 1}}}},
            {.parts = {{.group = 1, .entries = entries_of(1, 3, 3, 20)}}},
            {.parts = {{.group = 2, .hard_state = HardState{.term = 4}},
                       {.group = 1, .entries = entries_of(3, 1, 4, 600)}}},
            {.parts = {{.group = 1, .entries = entries_of(4, 2, 4, 9)}}}};
        for (const Step& step : steps) {
            REQUIRE(perform(*opened.wal, step));
            WalModel model = log.models.back();
            apply(model, step);
            log.models.push_back(model);
            std::uint64_t end = log.ends.back();
            for (const Part& part : step.parts) {
                end += part.hard_state ? wal_record_bytes(0) : 0;
                for (const Entry& entry : part.entries) {
                    end += wal_record_bytes(entry.payload.size());
                }
            }
            log.ends.push_back(end);
        }
    }
    log.files->crash(MemoryFileSystem::Crash::drop, 0);
    return log;
}

}  // namespace cairn::raft::test::wal_steps
