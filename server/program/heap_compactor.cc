#include "server/program/heap_compactor.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <optional>
#include <string>

#include <boost/asio/co_spawn.hpp>
#include <spdlog/spdlog.h>

#include "raft/peers/peer_socket.h"
#include "server/base/byte_size.h"
#include "server/base/coroutine.h"
#include "server/program/allocator.h"

namespace cairn::server {
namespace {

constexpr std::chrono::milliseconds holes_check_interval{100};
constexpr std::chrono::milliseconds relocation_pause{1};
constexpr std::size_t relocated_per_turn = 250;  // about a millisecond

// Returns the name to continue after: empty at the end, and nullopt while the data is away.
std::optional<std::string> relocate_some(Replica* replica, const std::string& after,
                                         const fsm::RelocationFilter& filter) {
    // The cache would put each value into the hole that the one before it has left.
    const bool had_cache = use_thread_cache(false);
    std::optional<std::string> reached =
        replica != nullptr
            ? replica->relocate_values(after, relocated_per_turn, filter.allocation_bytes_max,
                                       filter.is_beside_hole)
            : "";
    use_thread_cache(had_cache);
    return reached;
}

// Returns false if it has skipped a store. The holes that are left may then not last.
Awaitable<bool> relocate_all(const StoreSet& stores, Timer& timer, fsm::RelocationFilter filter) {
    bool is_complete = true;
    fsm::StoreId store = 0;  // before the first
    std::string after;
    while (true) {
        const std::optional<std::string> reached =
            relocate_some(stores.replica_of(store), after, filter);
        // Waiting for data that is away would let one store keep the holes of all others.
        is_complete = is_complete && reached;
        after = reached.value_or("");
        if (after.empty()) {
            const auto next = stores.all().upper_bound(store);
            if (next == stores.all().end()) {
                co_return is_complete;
            }
            store = next->first;
        }
        timer.expires_after(relocation_pause);
        co_await timer.async_wait(as_value);
    }
}

Task compact_heap(const NodeHost& node, PageRetention& pages, Timer timer,
                  std::uint64_t holes_bytes_max) {
    std::uint64_t moved_bytes = 0;    // what had been written at the last pass for `pages`
    std::uint64_t lasting_holes = 0;  // the least since the last pass
    std::uint64_t checked_bytes = 0;
    while (true) {
        timer.expires_after(holes_check_interval);
        co_await timer.async_wait(as_value);
        if (pages.awaits_compaction()) {
            // Shortages can come often, and a pass frees at most a fifth of what was written.
            const std::uint64_t written_bytes = node.state().used.changed_bytes;
            if (written_bytes - moved_bytes > 5 * holes_bytes_max) {
                if (co_await relocate_all(node.stores(), timer, {SIZE_MAX, has_own_pages})) {
                    moved_bytes = written_bytes;
                }
            }
            pages.on_compacted();
        }
        // jemalloc's statistics are expensive, and the holes grow only by what is replaced or
        // deleted. The sum shrinks with a deleted store, which also leaves holes.
        const std::uint64_t changed_bytes = node.state().used.changed_bytes;
        if (changed_bytes - checked_bytes < holes_bytes_max / 8) {
            continue;
        }
        checked_bytes = changed_bytes;
        const std::uint64_t holes = heap_holes_bytes();
        lasting_holes = std::min(lasting_holes, holes);
        if (holes - lasting_holes > holes_bytes_max) {
            spdlog::debug("compacting the memory, which has {} of holes", byte_size_text(holes));
            const bool is_complete = co_await relocate_all(node.stores(), timer,
                                                           {slab_item_bytes_max(), is_beside_hole});
            lasting_holes = is_complete ? heap_holes_bytes() : lasting_holes;
        }
    }
}

}  // namespace

void start_heap_compactor(net::io_context& context, const NodeHost& node, PageRetention& pages,
                          std::uint64_t holes_bytes_max) {
    if (has_jemalloc()) {
        net::co_spawn(context, compact_heap(node, pages, Timer(context), holes_bytes_max),
                      raft::TaskEnd{"compacting the memory", nullptr});
    }
}

}  // namespace cairn::server
