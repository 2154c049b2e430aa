// The stored values, found by name and iterated in the order of their names (by byte).
//
// The order is kept in blocks of pointers, which need a fifth of the memory of a tree. Pointers to
// values stay valid until the value is extracted; any change invalidates iterators.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "fsm/name_table.h"
#include "fsm/stored.h"

namespace cairn::fsm {

class StoredValues {
    using Block = std::vector<std::unique_ptr<Stored>>;  // never empty

 public:
    class Iterator {
     public:
        Iterator(const Block* block, std::size_t at) : block_(block), at_(at) {}
        const Stored& operator*() const { return *(*block_)[at_]; }
        const Stored* operator->() const { return (*block_)[at_].get(); }
        Iterator& operator++() {
            if (++at_ == block_->size()) {
                ++block_;
                at_ = 0;
            }
            return *this;
        }
        friend bool operator==(const Iterator&, const Iterator&) = default;

     private:
        friend StoredValues;
        const Block* block_;
        std::size_t at_;
    };

    // Null if there is none.
    Stored* find(std::string_view name) { return by_name_.find(name); }
    const Stored* find(std::string_view name) const { return by_name_.find(name); }
    // Loads what writes to these names will change into the CPU's cache, all at the same time.
    static constexpr std::size_t prefetched_max = 16;
    void prefetch(std::span<const std::string_view> names) const;

    // The name must be new.
    Stored& insert(std::string_view name, StoredValue value);
    // Fills an empty container faster. Nothing else may be called before finish_loading().
    Stored& load(std::string_view name, StoredValue value);
    void finish_loading();
    // The name must be there.
    std::unique_ptr<Stored> extract(std::string_view name);

    Iterator begin() const { return {blocks_.data(), 0}; }
    Iterator end() const { return {blocks_.data() + blocks_.size(), 0}; }
    // The first whose name isn't before `name`; the first whose name is after it.
    Iterator lower_bound(std::string_view name) const {
        return first_not([name](const Stored& stored) { return stored.name() < name; });
    }
    Iterator upper_bound(std::string_view name) const {
        return first_not([name](const Stored& stored) { return stored.name() <= name; });
    }

    std::size_t size() const { return by_name_.size(); }

 private:
    static constexpr std::size_t block_size_max = 512;

    struct NameOf {
        std::string_view operator()(const Stored& stored) const { return stored.name(); }
    };
    using Table = NameTable<Stored, NameOf>;

    template <typename Predicate>
    Iterator first_not(Predicate is_before) const {
        const auto block = std::ranges::partition_point(
            blocks_, [&](const Block& each) { return is_before(*each.back()); });
        if (block == blocks_.end()) {
            return end();
        }
        const auto found = std::ranges::partition_point(
            *block, [&](const std::unique_ptr<Stored>& each) { return is_before(*each); });
        return {&*block, static_cast<std::size_t>(found - block->begin())};
    }
    void put_in_order(std::unique_ptr<Stored> stored);

    Table by_name_;
    std::vector<Block> blocks_;
};

}  // namespace cairn::fsm
