// How many connections the clients of a node have, over all its gateways.
//
// For any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <mutex>
#include <unordered_map>

namespace cairn::server {

class ConnectionCount {
 public:
    using Address = std::uint64_t;  // see address_key()
    struct Counts {
        std::size_t all = 0;
        std::size_t from_address = 0;
    };

    void add(const Address& address) {
        const std::lock_guard lock(mutex_);
        ++all_;
        ++by_address_[address];
    }

    void remove(const Address& address) {
        const std::lock_guard lock(mutex_);
        --all_;
        if (--by_address_[address] == 0) {
            by_address_.erase(address);
        }
    }

    Counts get(const Address& address) const {
        const std::lock_guard lock(mutex_);
        const auto found = by_address_.find(address);
        return {all_, found == by_address_.end() ? 0 : found->second};
    }

 private:
    mutable std::mutex mutex_;
    std::size_t all_ = 0;
    std::unordered_map<std::uint64_t, std::size_t> by_address_;  // order-free: never iterated
};

}  // namespace cairn::server
