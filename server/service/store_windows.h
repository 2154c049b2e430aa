// Limits the reads and writes that each store has in progress while several stores are active.
//
// The event loops, the log and the connections between nodes all serve in order of arrival. With a
// window, a flood waits here instead, and a neighbor finds those queues short. So are the ready
// sockets, since a client that waits for its response sends nothing. A store's users take turns.
//
// For one gateway thread. The charges of their calls bound the waiting requests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "server/base/clock.h"
#include "server/budget/fair_queue.h"
#include "server/store/backend.h"

namespace cairn::server {

class StoreWindows {
 public:
    static constexpr std::size_t slots_max = 16;  // of each store
    // A request loses its slot after this time. It probably waits for a leader, a disk or a distant
    // node then, which costs the neighbors nothing.
    static constexpr std::int64_t slot_ns_max = 5'000'000;

    // `start` passes a request to the node, and must not call this object.
    StoreWindows(Clock& clock, std::function<void(AnyRequest)> start)
        : clock_(clock), start_(std::move(start)) {}

    // Starts it now or later. One user's reads and writes in a store keep their order.
    void submit(AnyRequest request, bool is_contended);
    // For every response of the node.
    void finish(const Request& request);
    // To be called a few times in each slot_ns_max while has_waiting().
    void tick(bool is_contended);
    bool has_waiting() const { return waiting_count_ > 0; }

 private:
    struct Slot {
        const Request* request;
        std::int64_t since_ns;
    };
    struct Waiting {
        AnyRequest request;
        std::int64_t since_ns;
    };
    struct Window {
        std::vector<Slot> slots;
        FairQueue<User, Waiting> waiting;
    };

    void fill(Window& window);

    Clock& clock_;
    const std::function<void(AnyRequest)> start_;
    std::map<fsm::StoreId, Window> windows_;  // of the stores with requests
    std::size_t waiting_count_ = 0;
};

}  // namespace cairn::server
