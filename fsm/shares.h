// Who has how much of a common budget. When it runs out, the oldest item of the largest share goes,
// so that a heavy user can't push out the items of a light one.
//
// Deterministic: it depends only on what is in it. Not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <utility>

#include "fsm/invariant.h"

namespace cairn::fsm {

// A user's large items are a share of their own. That protects the small ones also where users
// can't be told apart, as in a cluster without tokens.
constexpr std::uint64_t large_item_bytes_min = 4096;

// Items are ordered from the oldest, and unique within a share.
template <class Item>
class Shares {
 public:
    using Key = std::uint64_t;

    void add(Key key, const Item& item, std::uint64_t bytes) {
        const auto [share, is_new] = shares_.try_emplace(key);
        if (is_new) {
            by_bytes_.emplace(0, key);
        }
        share->second.items.insert(share->second.items.end(), item);
        set_bytes(*share, share->second.bytes + bytes);
    }
    void remove(Key key, const Item& item, std::uint64_t bytes) {
        const auto share = find(key);
        std::set<Item>& items = share->second.items;
        items.erase(place_of(item, items));
        if (items.empty()) {
            FSM_INVARIANT(share->second.bytes == bytes);
            by_bytes_.erase({bytes, key});
            shares_.erase(share);
        } else {
            set_bytes(*share, share->second.bytes - bytes);
        }
    }
    // One of its items has grown or shrunk.
    void resize(Key key, std::int64_t by_bytes) {
        if (by_bytes != 0) {
            const auto share = find(key);
            set_bytes(*share, share->second.bytes + static_cast<std::uint64_t>(by_bytes));
        }
    }
    void replace(Key key, const Item& item, const Item& younger) {
        std::set<Item>& items = find(key)->second.items;
        auto node = items.extract(place_of(item, items));
        node.value() = younger;
        items.insert(std::move(node));
    }

    // The oldest item of the largest share. There is one.
    std::pair<Key, Item> first_to_go() const {
        const Key key = by_bytes_.rbegin()->second;
        return {key, *shares_.at(key).items.begin()};
    }

 private:
    struct Share {
        std::uint64_t bytes = 0;
        std::set<Item> items;  // never empty
    };

    auto find(Key key) {
        const auto share = shares_.find(key);
        FSM_INVARIANT(share != shares_.end());
        return share;
    }
    static auto place_of(const Item& item, const std::set<Item>& items) {
        const auto place = *items.begin() == item ? items.begin() : items.find(item);
        FSM_INVARIANT(place != items.end());
        return place;
    }
    void set_bytes(std::pair<const Key, Share>& share, std::uint64_t bytes) {
        auto node = by_bytes_.extract({share.second.bytes, share.first});
        node.value().first = share.second.bytes = bytes;
        by_bytes_.insert(std::move(node));
    }

    std::map<Key, Share> shares_;
    std::set<std::pair<std::uint64_t, Key>> by_bytes_;
};

}  // namespace cairn::fsm
