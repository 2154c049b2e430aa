// Passes items between threads with one wake-up for many.
//
// It has no limit: senders limit what they have in progress.
#pragma once

#include <algorithm>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

namespace cairn::server {

template <class Item>
class Mailbox {
 public:
    // Returns whether the receiver must be woken: the box was empty.
    bool put(Item item) {
        const std::lock_guard lock(mutex_);
        items_.push_back(std::move(item));
        return items_.size() == 1;
    }

    // Like put().
    bool put_all(std::vector<Item> items) {
        const std::lock_guard lock(mutex_);
        const bool was_empty = items_.empty();
        std::ranges::move(items, std::back_inserter(items_));
        return was_empty;
    }

    std::vector<Item> take_all() {
        const std::lock_guard lock(mutex_);
        return std::exchange(items_, {});
    }

 private:
    std::mutex mutex_;
    std::vector<Item> items_;
};

}  // namespace cairn::server
