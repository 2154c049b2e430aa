// The stored values, found by name and iterated in the order of their names (by byte).
//
// The order is kept in blocks of pointers, which need a fifth of the memory of a tree. Pointers to
// values stay valid until the value is extracted; any change invalidates iterators.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "fsm/values/name_table.h"
#include "fsm/values/stored.h"

namespace cairn::fsm {

class StoredValues {
    // Never empty. The pointers own the values; unlike unique_ptr, they are fast to shift.
    struct Block : std::vector<Stored*> {
        std::uint64_t data_bytes = 0;
    };

 public:
    class Iterator {
     public:
        Iterator(const Block* block, std::size_t at) : block_(block), at_(at) {}
        const Stored& operator*() const { return *(*block_)[at_]; }
        const Stored* operator->() const { return (*block_)[at_]; }
        Iterator& operator++() {
            if (++at_ == block_->size()) {
                ++block_;
                at_ = 0;
            } else if (at_ + 2 * prefetch_distance < block_->size()) {
                (*block_)[at_ + 2 * prefetch_distance]->prefetch(0);
                (*block_)[at_ + prefetch_distance]->prefetch(1);
            }
            return *this;
        }
        friend bool operator==(const Iterator&, const Iterator&) = default;

     private:
        // Neighbors by name are rarely neighbors in memory.
        static constexpr std::size_t prefetch_distance = 8;
        const Block* block_;
        std::size_t at_;
    };

    StoredValues() = default;
    StoredValues(StoredValues&&) = default;
    StoredValues& operator=(StoredValues&& other) noexcept;
    ~StoredValues();

    // Null if there is none.
    Stored* find(std::string_view name) { return by_name_.find(name); }
    const Stored* find(std::string_view name) const { return by_name_.find(name); }
    // Starts to load what find() or extract() needs first.
    void prefetch(std::string_view name) const { by_name_.key_of(name); }

    // The name must be new.
    Stored& insert(std::string_view name, StoredValue&& value);
    // Fills an empty container faster. Nothing else may be called before finish_loading().
    Stored& load(std::string_view name, StoredValue&& value);
    void finish_loading() { by_name_.finish_loading(); }
    // `stored` must be in this container.
    std::unique_ptr<Stored> extract(const Stored& stored);
    // After `stored` was changed; its data_bytes() were `old_bytes`.
    void note_change(const Stored& stored, std::uint64_t old_bytes);

    Iterator begin() const { return {blocks_.data(), 0}; }
    Iterator end() const { return {blocks_.data() + blocks_.size(), 0}; }
    // The first whose name isn't before `name`; the first whose name is after it.
    Iterator lower_bound(std::string_view name) const;
    Iterator upper_bound(std::string_view name) const;

    std::size_t size() const { return by_name_.size(); }
    Usage usage() const { return {size(), data_bytes_}; }
    // Of the names from `first` up to `end`, which isn't included; none: up to the last. These read
    // two numbers of each block and the values of at most one.
    Usage usage(std::string_view first, std::optional<std::string_view> end) const;
    Usage usage_of_prefix(std::string_view prefix) const;

 private:
    static constexpr std::size_t block_size_max = 512;

    struct NameOf {
        std::string_view operator()(const Stored& stored) const { return stored.name(); }
    };
    using Table = NameTable<Stored, NameOf>;

    // The first block whose last name isn't before `name`, or the number of blocks.
    std::size_t block_of(std::string_view name) const;
    // The number of names in the block that are before `name`.
    static std::size_t place_in(const Block& block, std::string_view name);
    // Of the names in the block that are before `name`; nothing for the block after the last.
    Usage usage_before(std::size_t block, std::string_view name) const;
    Stored& create(std::string_view name, StoredValue&& value);
    void put_in_order(Stored* stored);

    Table by_name_;
    std::vector<Block> blocks_;
    std::uint64_t data_bytes_ = 0;
    std::size_t changed_block_ = 0;  // a guess for block_of(): changes often come in name order
};

}  // namespace cairn::fsm
