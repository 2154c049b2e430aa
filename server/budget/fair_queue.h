// A queue in which users or stores take turns. For one thread.
#pragma once

#include <cstddef>
#include <deque>
#include <list>
#include <map>
#include <utility>

namespace cairn::server {

// Items that wait in one line for each key. The lines take turns.
template <class Key, class Item>
class FairQueue {
 public:
    void push(const Key& key, Item item) {
        const auto [found, is_new] = by_key_.try_emplace(key);
        if (is_new) {
            found->second = lines_.insert(lines_.end(), Line{key, {}});
        }
        found->second->items.push_back(std::move(item));
        ++size_;
    }

    // Offers the first item of each line to `take(key, item)`, round after round, until it has
    // refused one of every line. A line that was refused first comes first next time. `take` may
    // push to other lines.
    template <class Take>
    void serve(Take take) {
        std::list<Line> refused;
        while (!lines_.empty()) {
            const auto line = lines_.begin();
            if (!take(line->key, line->items.front())) {
                refused.splice(refused.end(), lines_, line);
                continue;
            }
            line->items.pop_front();
            --size_;
            lines_.splice(lines_.end(), lines_, line);
            drop_if_empty(line);
        }
        lines_.swap(refused);
    }

    template <class Predicate>
    void erase_if(Predicate is_gone) {
        for (auto line = lines_.begin(); line != lines_.end();) {
            size_ -= std::erase_if(line->items, is_gone);
            drop_if_empty(line++);
        }
    }

    bool empty() const { return size_ == 0; }
    std::size_t size() const { return size_; }

 private:
    struct Line {
        Key key;
        std::deque<Item> items;  // never empty
    };
    using LineIterator = typename std::list<Line>::iterator;

    void drop_if_empty(LineIterator line) {
        if (line->items.empty()) {
            by_key_.erase(line->key);
            lines_.erase(line);
        }
    }

    std::list<Line> lines_;
    std::map<Key, LineIterator> by_key_;
    std::size_t size_ = 0;
};

}  // namespace cairn::server
