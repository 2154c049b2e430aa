#include "server/program/heap_compactor.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include <spdlog/spdlog.h>

#include "server/base/byte_size.h"
#include "server/program/allocator.h"

namespace cairn::server {
namespace {

constexpr std::chrono::milliseconds holes_check_interval{100};
constexpr std::chrono::milliseconds relocation_pause{1};
constexpr std::size_t relocated_per_turn = 250;  // about a millisecond

}  // namespace

HeapCompactor::HeapCompactor(boost::asio::io_context& context, const NodeHost& node,
                             std::uint64_t holes_bytes_max)
    : timer_(context),
      stores_(node.stores()),
      state_(node.state()),
      holes_bytes_max_(holes_bytes_max) {
    if (has_jemalloc()) {
        continue_with(&HeapCompactor::check, holes_check_interval);
    }
}

void HeapCompactor::check() {
    // jemalloc's statistics are expensive, and the holes grow only by what is replaced or deleted.
    // The sum shrinks with a deleted store, which also leaves holes.
    const std::uint64_t changed_bytes = state_.used.changed_bytes;
    if (changed_bytes - checked_bytes_ >= holes_bytes_max_ / 8) {
        checked_bytes_ = changed_bytes;
        const std::uint64_t holes = heap_holes_bytes();
        lasting_holes_bytes_ = std::min(lasting_holes_bytes_, holes);
        if (holes - lasting_holes_bytes_ > holes_bytes_max_) {
            spdlog::debug("compacting the memory, which has {} of holes", byte_size_text(holes));
            relocate_some();
            return;
        }
    }
    continue_with(&HeapCompactor::check, holes_check_interval);
}

void HeapCompactor::relocate_some() {
    Replica* const replica = stores_.replica_of(relocated_store_);
    // The cache would put each value into the hole that the one before it has left.
    const bool had_cache = use_thread_cache(false);
    const std::optional<std::string> reached =
        replica != nullptr
            ? replica->relocate_values(relocated_up_to_, relocated_per_turn, slab_item_bytes_max())
            : "";
    use_thread_cache(had_cache);
    // Waiting for data that is away would let one store keep the holes of all others.
    has_skipped_ = has_skipped_ || !reached;
    relocated_up_to_ = reached.value_or("");
    if (relocated_up_to_.empty()) {
        const auto next = stores_.all().upper_bound(relocated_store_);
        relocated_store_ = next == stores_.all().end() ? 0 : next->first;
    }
    if (!relocated_up_to_.empty() || relocated_store_ != 0) {
        continue_with(&HeapCompactor::relocate_some, relocation_pause);
        return;
    }
    if (!std::exchange(has_skipped_, false)) {
        lasting_holes_bytes_ = heap_holes_bytes();
    }
    continue_with(&HeapCompactor::check, holes_check_interval);
}

void HeapCompactor::continue_with(void (HeapCompactor::*step)(), std::chrono::milliseconds pause) {
    timer_.expires_after(pause);
    timer_.async_wait([this, step](const boost::system::error_code& error) {
        if (!error) {
            (this->*step)();
        }
    });
}

}  // namespace cairn::server
