// Gives back the memory that is lost in holes between values.
//
// jemalloc keeps objects of one size on common pages. When most values of a size are deleted, the
// rest still holds those pages, and values of other sizes can't use them. No limit on the data
// would then limit the memory. So when the holes get large, all values are copied once, a few in
// each turn, which packs them again.
//
// Lives on the Raft thread. Does nothing with another allocator.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include "server/node/node_host.h"

namespace cairn::server {

class HeapCompactor {
 public:
    // Works until it is destroyed. Begins whenever the holes have grown by `holes_bytes_max`.
    HeapCompactor(boost::asio::io_context& context, const NodeHost& node,
                  std::uint64_t holes_bytes_max);

 private:
    void check();
    void relocate_some();
    void continue_with(void (HeapCompactor::*step)(), std::chrono::milliseconds pause);

    boost::asio::steady_timer timer_;
    const StoreSet& stores_;
    const NodeState& state_;
    const std::uint64_t holes_bytes_max_;
    std::uint64_t lasting_holes_bytes_ = 0;  // the least since the last pass
    std::uint64_t checked_bytes_ = 0;        // Replica::Statistics::changed_bytes
    fsm::StoreId relocated_store_ = 0;       // 0: before the first
    std::string relocated_up_to_;
    bool has_skipped_ = false;  // a store in this pass, so the holes that are left may not last
};

}  // namespace cairn::server
