// A hash table that finds objects by name. The objects live elsewhere. `NameOf` returns the name of
// an `Item`; neither the name nor the address may change while it is in the table.
//
// It grows without a pause: it consists of many small tables, which grow separately. They use
// linear probing and keep a part of each hash, so a lookup reads one place in memory, and growing
// doesn't read the objects at all.
//
// Not thread-safe. Iterated nowhere: the order differs between nodes (name_hash.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "fsm/invariant.h"
#include "fsm/values/name_hash.h"

namespace cairn::fsm {

template <class Item, class NameOf>
class NameTable {
 public:
    // A name with its hash.
    struct Key {
        std::string_view name;
        std::uint32_t part = 0;
        std::uint32_t tag = 0;  // never 0
    };
    // Also starts to load its place into the CPU's cache. Making several keys before using them is
    // therefore faster than one lookup after the other.
    Key key_of(std::string_view name) const {
        const std::uint64_t hash = hash_(name);
        const Key key{name, static_cast<std::uint32_t>((hash >> 32U) % part_count),
                      static_cast<std::uint32_t>(hash) | 1U};
        const Part& part = parts_[key.part];
        __builtin_prefetch(part.slots.data() + part.home_of(key.tag));
        return key;
    }

    // Null if there is none.
    Item* find(std::string_view name) const {
        const Key key = key_of(name);
        const Part& part = parts_[key.part];
        const auto has_name = [name](const Item* item) { return NameOf()(*item) == name; };
        return part.size == 0 ? nullptr : part.slots[part.search(key.tag, has_name)].item;
    }

    // The name must be new.
    void insert(Item& item) {
        const Key key = key_of(NameOf()(item));
        Part& part = parts_[key.part];
        if (slots_for(++part.size) > part.slots.size()) {
            part.resize(slots_for(part.size + part.size / 2));
        }
        Slot& slot = part.slots[part.search(
            key.tag, [&key](const Item* other) { return NameOf()(*other) == key.name; })];
        FSM_INVARIANT(slot.tag == 0);
        slot = {&item, key.tag};
        ++size_;
    }
    // It must be in the table.
    void erase(const Item& item) { erase(key_of(NameOf()(item)), item); }
    void erase(const Key& key, const Item& item) {
        Part& part = parts_[key.part];
        FSM_INVARIANT(part.size > 0);
        part.erase(part.search(key.tag, [&item](const Item* other) { return other == &item; }));
        --size_;
    }

    std::size_t size() const { return size_; }

    // Fills an empty table faster: items are only collected, and then arranged one part at a time,
    // within the CPU's cache. The names must differ. No lookups before finish_loading().
    void load(Item& item) {
        const Key key = key_of(NameOf()(item));
        parts_[key.part].slots.push_back({&item, key.tag});
        ++size_;
    }
    void finish_loading() {
        // With room to spare, or the next few names would make all parts grow at once.
        const std::size_t share = (size_ + size_ / 10) / part_count;
        for (Part& part : parts_) {
            part.size = part.slots.size();
            part.resize(slots_for(std::max(part.size, share)));
        }
    }

 private:
    static constexpr std::size_t part_count = 256;

    struct [[gnu::packed]] Slot {
        Item* item = nullptr;
        std::uint32_t tag = 0;  // 0: free
    };
    struct Part {
        std::vector<Slot> slots;  // none, or at least one is free
        std::size_t size = 0;

        std::size_t home_of(std::uint32_t tag) const {
            return static_cast<std::size_t>(std::uint64_t{tag} * slots.size() >> 32U);
        }
        std::size_t after(std::size_t at) const { return at + 1 == slots.size() ? 0 : at + 1; }

        // The slot that matches, or the free one where the search ends.
        std::size_t search(std::uint32_t tag, auto matches) const {
            std::size_t at = home_of(tag);
            while (slots[at].tag != 0 && (slots[at].tag != tag || !matches(slots[at].item))) {
                at = after(at);
            }
            return at;
        }
        void resize(std::size_t count) {
            for (const Slot& slot : std::exchange(slots, std::vector<Slot>(count))) {
                if (slot.tag != 0) {
                    slots[search(slot.tag, [](const Item*) { return false; })] = slot;
                }
            }
        }
        // Later items move into the gap if a search for them would end there (Knuth, 6.4 R).
        void erase(std::size_t gap) {
            FSM_INVARIANT(slots[gap].tag != 0);
            for (std::size_t at = after(gap); slots[at].tag != 0; at = after(at)) {
                const std::size_t home = home_of(slots[at].tag);
                const bool stays = gap < at ? gap < home && home <= at : gap < home || home <= at;
                if (!stays) {
                    slots[std::exchange(gap, at)] = slots[at];
                }
            }
            slots[gap] = {};
            --size;
        }
    };

    // A fifth stays free.
    static std::size_t slots_for(std::size_t items) { return items + items / 4 + 1; }

    NameHash hash_;
    std::vector<Part> parts_{part_count};
    std::size_t size_ = 0;
};

}  // namespace cairn::fsm
