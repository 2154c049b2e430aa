// Notices that linearizable reads get no result on a node with a bad disk. Such a node may lack the
// leader's entries, or can't even ask for the read index, because it can't store the leader's term.
//
// Owned by the read service, on the Raft thread; all times are steady.
#pragma once

#include <cstdint>
#include <optional>

namespace cairn::server {

class ReadProgress {
 public:
    // A node that keeps up serves a read within a round trip or two.
    static constexpr std::int64_t stuck_ns = 250'000'000;

    // Call this regularly while the disk is bad.
    void advance(bool has_waiting_reads, std::int64_t now_ns) {
        if (!is_stuck_) {
            waiting_since_ns_ = has_waiting_reads
                                    ? std::optional(waiting_since_ns_.value_or(now_ns))
                                    : std::nullopt;
            is_stuck_ = now_ns - waiting_since_ns_.value_or(now_ns) >= stuck_ns;
        }
    }
    // A linearizable read was served, or the disk is good.
    void reset() { *this = {}; }

    bool is_stuck() const { return is_stuck_; }

 private:
    std::optional<std::int64_t> waiting_since_ns_;
    bool is_stuck_ = false;
};

}  // namespace cairn::server
