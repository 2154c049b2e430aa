// Holds back a store's reads or writes while they make other stores wait.
//
// The event loops, the log and the connections between nodes all serve in order of arrival. So the
// queue that a flood builds up there delays each request of a neighbor as much as the flood's own.
// A window measures that delay as TCP Vegas does: it is the latency beyond the one without a queue.
// Time for the network or a disk is in both, and counts against nobody. The more requests the
// neighbors make, the less delay is allowed. The rest of the flood waits here, where its users take
// turns.
//
// For one gateway thread. The charges of their calls bound the waiting requests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "server/base/clock.h"
#include "server/base/duration.h"
#include "server/budget/fair_queue.h"
#include "server/store/backend.h"

namespace cairn::server {

class StoreWindows {
 public:
    // The smallest window. This many requests cause no noticeable queueing delay.
    static constexpr std::size_t slots_min = 16;
    // A window gets its size from the mean latency in this time.
    static constexpr std::int64_t interval_ns = 20 * ns_per_ms;
    // The latency without a queue is measured anew this often, on all nodes at the same time.
    static constexpr std::int64_t probe_interval_ns = 5 * ns_per_s;

    // `start` passes a request to the node, and must not call this object.
    StoreWindows(Clock& clock, std::function<void(AnyRequest)> start)
        : clock_(clock), start_(std::move(start)) {}

    // Starts the request now or later. One user's writes in a store keep their order, and
    // so do its reads.
    void submit(AnyRequest request);
    // Call this for every response of the node.
    void finish(const Request& request);
    // To be called in each interval while has_waiting().
    void tick();
    bool has_waiting() const { return waiting_count_ > 0; }

 private:
    struct QueuedRequest {
        AnyRequest request;
        std::int64_t since_ns;
    };
    // All times are steady.
    struct Window {
        void resize(double neighbors_per_s, std::int64_t now_ns, std::int64_t probe_number);

        std::size_t slots = SIZE_MAX;
        std::size_t used = 0;
        std::int64_t counts_since_ns = 0;  // requests that started earlier hold no slot
        std::int64_t last_start_ns = 0;
        FairQueue<UserId, QueuedRequest> waiting;
        double base_ns = 0;  // the lowest mean latency since the last probe; 0: none yet
        std::int64_t last_probe_number = -1;
        std::int64_t shrunk_ns = 0;  // requests that started earlier say nothing about this size
        // The current interval.
        std::int64_t began_ns = 0;
        std::int64_t latency_sum_ns = 0;
        std::size_t sample_count = 0;
        std::size_t used_max = 0;
    };

    void begin(Window& window, AnyRequest request, std::int64_t now_ns);
    void fill(Window& window, std::int64_t now_ns);

    Clock& clock_;
    const std::function<void(AnyRequest)> start_;
    std::map<std::pair<fsm::StoreId, bool>, Window> windows_;  // by store and Request::is_write
    std::size_t waiting_count_ = 0;
    std::int64_t next_sweep_ns_ = 0;
};

}  // namespace cairn::server
