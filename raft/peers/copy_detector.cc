#include "raft/peers/copy_detector.h"

#include <algorithm>

namespace cairn::raft {

namespace {

// A running member sends something to every other one more often than this.
constexpr std::chrono::milliseconds running_silence_max{2500};
constexpr std::size_t copies_max = 256;

}  // namespace

std::optional<std::string> CopyDetector::check(const Hello& hello, const Hello* connected,
                                               Time heard_at, bool remembers) {
    const bool is_known =
        remembers && std::ranges::any_of(copies_, [&](const DetectedCopy& copy) {
            return copy.disk_id == hello.disk_id && copy.address == hello.raft_address;
        });
    // The count of rejoins also refuses a node's old directory while its replacement is running.
    const bool runs_twice =
        connected != nullptr &&
        (connected->disk_id == hello.disk_id || connected->rejoins > hello.rejoins) &&
        connected->raft_address != hello.raft_address &&
        Time::clock::now() - heard_at < running_silence_max;
    const std::string node = "node " + std::to_string(hello.from);
    if (!runs_twice) {
        if (!is_known) {
            return std::nullopt;
        }
        return "this is a copy of the data directory of " + node +
               "; to replace that node, start with --rejoin and an empty data directory";
    }
    if (remembers && !is_known) {
        if (copies_.size() == copies_max) {
            copies_.erase(copies_.begin());
        }
        copies_.push_back({hello.disk_id, hello.raft_address});
    }
    return node +
           " already runs at another address; never run two nodes on copies of one data directory";
}

}  // namespace cairn::raft
