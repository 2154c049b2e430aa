// A queue for each key, such as a store, and whose turn it is. For one thread.
#pragma once

#include <map>

namespace cairn::server {

// Unlike with FairQueue, an item can take several turns, or leave an intrusive queue at any time.
template <class Key, class Queue>
class RoundRobin {
 public:
    // The reference is valid until the next call of empty() or next().
    Queue& operator[](Key key) { return queues_[key]; }

    bool empty() { return find_next() == queues_.end(); }

    // Returns the queue whose turn it is, which has an item. Requires !empty().
    Queue& next() {
        const auto found = find_next();
        last_ = found->first;
        return found->second;
    }

 private:
    typename std::map<Key, Queue>::iterator find_next() {
        for (auto at = queues_.upper_bound(last_); !queues_.empty(); at = queues_.erase(at)) {
            at = at == queues_.end() ? queues_.begin() : at;
            if (!at->second.empty()) {
                return at;
            }
            if (queues_.size() == 1) {
                break;  // it stays, so that a single key causes no allocations
            }
        }
        return queues_.end();
    }

    std::map<Key, Queue> queues_;
    Key last_{};
};

}  // namespace cairn::server
