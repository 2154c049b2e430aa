// The node on which the tests of the history on disk run.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "fsm/values/list.h"
#include "fsm/work_limit.h"
#include "server/history/archive_reads.h"
#include "server/history/record.h"
#include "server/store/history/history_keeper.h"
#include "tests/support/memory_file_system.h"
#include "tests/unit/fsm/teams.h"

namespace cairn::server::history_test {

using fsm::Cursor;
using fsm::ScanProgress;
using history::Archive;
using history::Progress;

// While it lives, limits of work are tiny: nearly every ended value is omitted, and a digest has
// only a few files.
struct SmallLimits {
    explicit SmallLimits(std::size_t factor = 1) { fsm::WorkLimit::shrink_all(factor); }
    ~SmallLimits() { fsm::WorkLimit::shrink_all(0); }
    SmallLimits(const SmallLimits&) = delete;
    SmallLimits& operator=(const SmallLimits&) = delete;
};

inline constexpr std::int64_t offset_ns = 1'800'000'000 * fsm::test::second_ns;

struct Noted {
    std::int64_t stamp_ns = 0;
    std::string command;
    // After the entry.
    std::vector<fsm::ListItem> listed;
    std::vector<fsm::ListItem> stored;  // with overdue values
    std::string state;
};

// A state machine with its history, whose thread runs whenever the test waits for it.
class HistoryNode final : public Clock {
 public:
    explicit HistoryNode(std::uint64_t file_bytes, std::uint64_t bytes_max = UINT64_MAX)
        : file_bytes_(file_bytes), bytes_max_(bytes_max) {
        start({});
    }

    std::int64_t steady_ns() override { return machine.time_ns(); }
    std::int64_t utc_ns() override { return offset_ns + machine.time_ns(); }

    void start(const std::string& snapshot) {
        machine = snapshot.empty() ? fsm::StateMachine() : fsm::test::loaded_from(snapshot);
        machine.limit_history({.events_max = 150, .bytes_max = 50'000});
        DiskHistoryOptions options;
        options.archive.file = {&files, "/data/history", 7, true, file_bytes_};
        options.archive.keep_ns = 86'400 * fsm::test::second_ns;
        options.archive.bytes_max = bytes_max_;
        options.runner.run = [this](std::function<void()> work, std::function<void()> done) {
            jobs_.push_back(std::move(work));
            jobs_.push_back(std::move(done));
            return true;
        };
        keeper_ = std::make_unique<HistoryKeeper>(state, std::move(options), *this, [] {});
        run_jobs();
    }
    void crash(std::uint64_t seed) {
        files.power_off_at(files.operations() + 1);
        keeper_.reset();
        files.crash(raft::test::MemoryFileSystem::Crash::tear, seed);
    }
    std::vector<fsm::Event> apply(const Noted& entry) {
        std::vector<fsm::Event> events;
        machine.apply(machine.applied_index() + 1, entry.stamp_ns, entry.command, events);
        keeper_->on_applied(machine, entry.command);
        std::size_t bytes = 0;
        for (const fsm::Event& event : events) {
            bytes += event.memory_bytes();
        }
        keeper_->append(std::make_shared<const std::vector<fsm::Event>>(events), bytes);
        keeper_->turn(steady_ns(), 0);
        run_jobs();
        return events;
    }
    std::string take_snapshot() {
        keeper_->seal();
        run_jobs();
        std::string snapshot;
        machine.begin_snapshot();
        CHECK_FALSE(machine.read_snapshot(SIZE_MAX, snapshot));
        machine.end_snapshot();
        return snapshot;
    }
    // Repeats `read` while it says Progress::more. Returns whether the disk had what it needs.
    bool on_disk(const std::function<Progress(Archive&)>& read) {
        Progress progress = Progress::more;
        while (progress == Progress::more) {
            keeper_->run([&](Archive& archive) { progress = read(archive); }, [] {});
            run_jobs();
        }
        REQUIRE(progress != Progress::failed);
        return progress == Progress::done;
    }
    // For a PastList or a RangeScan. False: the moment is too old.
    bool finish(auto& scan, std::size_t step_work) {
        for (ScanProgress progress = ScanProgress::more; progress != ScanProgress::done;) {
            std::size_t work_left = step_work;
            progress = scan.step(machine, work_left);
            if (progress == ScanProgress::needs_disk &&
                !on_disk([&](Archive& disk) { return history::follow(disk, scan.ended()); })) {
                return false;
            }
        }
        return true;
    }
    // As HistoryCopier does, but from the beginning of the hole.
    void fill_from(HistoryNode& peer) {
        while (const std::optional<Cursor> hole = keeper_->status().missing_after) {
            const Cursor until = keeper_->status().oldest.place;
            v1::HistoryPart part;
            for (Cursor after = *hole; after < until;
                 after = history::decode_place(part.last()).place) {
                REQUIRE(peer.on_disk(
                    [&](Archive& disk) { return read_part(disk, after, until, 1, part); }));
                REQUIRE(on_disk([&](Archive& disk) {
                    return disk.fill(part, until) ? Progress::done : Progress::too_old;
                }));
            }
        }
    }

    raft::test::MemoryFileSystem files;
    StoreState state;
    fsm::StateMachine& machine = *state.data();  // nothing borrows it here

 private:
    void run_jobs() {
        for (; !jobs_.empty(); jobs_.pop_front()) {
            jobs_.front()();
        }
    }

    const std::uint64_t file_bytes_;
    const std::uint64_t bytes_max_;
    std::deque<std::function<void()>> jobs_;
    std::unique_ptr<HistoryKeeper> keeper_;
};

}  // namespace cairn::server::history_test
