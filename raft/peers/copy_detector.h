// Recognizes a node that runs on a copy of a member's data directory. A copy has the member's ids,
// like a member that has moved. The difference is that the original of a copy is still running.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "raft/peers/handshake.h"

namespace cairn::raft {

class CopyDetector {
 public:
    using Time = std::chrono::steady_clock::time_point;

    // Returns why `hello` is refused, if it is. `connected` is the current connection
    // with the same id, or null; it last sent at `heard_at`. With `remembers`, a copy that has run
    // beside the original stays out while the original is down.
    std::optional<std::string> check(const Hello& hello, const Hello* connected, Time heard_at,
                                     bool remembers);

 private:
    struct DetectedCopy {
        std::uint64_t disk_id = 0;
        std::string address;
    };
    std::vector<DetectedCopy> copies_;  // the oldest first
};

}  // namespace cairn::raft
