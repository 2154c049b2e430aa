// Measures how many requests the other stores get. For the Raft thread.
#pragma once

#include <cmath>
#include <cstdint>
#include <map>
#include <utility>

#include "fsm/stores/catalog.h"
#include "server/base/duration.h"

namespace cairn::server {

class NeighborRate {
 public:
    // A client of this node or of another has read or written in the store. Returns the recent
    // requests per second in all other stores.
    double record(fsm::StoreId store) { return (++sum_ - ++counts_[store]) / decay_s; }

    void tick(std::int64_t steady_ns) {
        const auto passed_ns =
            static_cast<double>(steady_ns - std::exchange(decayed_ns_, steady_ns));
        const double factor = std::exp(-passed_ns / ns_per_s / decay_s);
        std::erase_if(counts_, [](const auto& each) { return each.second < 0.01; });
        sum_ = 0;
        for (auto& [store, count] : counts_) {
            count *= factor;
            sum_ += count;
        }
    }

 private:
    static constexpr double decay_s = 0.5;

    std::map<fsm::StoreId, double> counts_;
    double sum_ = 0;
    std::int64_t decayed_ns_ = 0;
};

}  // namespace cairn::server
