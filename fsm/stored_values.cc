#include "fsm/stored_values.h"

#include <array>
#include <iterator>
#include <utility>

namespace cairn::fsm {

void StoredValues::prefetch(std::span<const std::string_view> names) const {
    FSM_INVARIANT(names.size() <= prefetched_max);
    std::array<Table::Key, prefetched_max> keys;
    std::ranges::transform(names, keys.begin(),
                           [this](auto name) { return by_name_.key_of(name); });
    std::array<const Stored*, prefetched_max> found{};
    for (int step = 0; step < Stored::prefetch_steps; ++step) {
        for (std::size_t i = 0; i < names.size(); ++i) {
            found[i] = step == 0 ? by_name_.guess(keys[i]) : found[i];
            if (found[i] != nullptr) {
                found[i]->prefetch(step);
            }
        }
    }
}

Stored& StoredValues::insert(std::string_view name, StoredValue value) {
    Stored& inserted = load(name, std::move(value));
    by_name_.insert(inserted);
    return inserted;
}

Stored& StoredValues::load(std::string_view name, StoredValue value) {
    std::unique_ptr<Stored> stored = Stored::create(name, std::move(value));
    Stored& loaded = *stored;
    put_in_order(std::move(stored));
    return loaded;
}

void StoredValues::finish_loading() {
    if (blocks_.size() > 1) {
        by_name_.reserve(blocks_.size() * block_size_max);
    }
    std::vector<Table::Key> keys;
    for (const Block& block : blocks_) {
        keys.clear();
        for (const std::unique_ptr<Stored>& stored : block) {
            keys.push_back(by_name_.key_of(stored->name()));
        }
        for (std::size_t i = 0; i < block.size(); ++i) {
            by_name_.insert(keys[i], *block[i]);
        }
    }
}

void StoredValues::put_in_order(std::unique_ptr<Stored> stored) {
    const auto is_before = [&stored](const std::unique_ptr<Stored>& other) {
        return other->name() < stored->name();
    };
    // Names often come sorted: then the blocks become full.
    if (blocks_.empty() || is_before(blocks_.back().back())) {
        if (blocks_.empty() || blocks_.back().size() == block_size_max) {
            blocks_.emplace_back();
        }
        blocks_.back().push_back(std::move(stored));
        return;
    }
    auto block = std::ranges::partition_point(
        blocks_, [&](const Block& each) { return is_before(each.back()); });
    if (block->size() == block_size_max) {
        const auto middle = block->begin() + block_size_max / 2;
        Block upper(std::move_iterator(middle), std::move_iterator(block->end()));
        block->erase(middle, block->end());
        const bool is_in_upper = is_before(block->back());
        block = std::prev(blocks_.insert(std::next(block), std::move(upper)));
        block += is_in_upper ? 1 : 0;
    }
    block->insert(std::ranges::partition_point(*block, is_before), std::move(stored));
}

std::unique_ptr<Stored> StoredValues::extract(std::string_view name) {
    const Iterator found = lower_bound(name);
    const auto block = blocks_.begin() + (found.block_ - blocks_.data());
    const auto place = block->begin() + static_cast<std::ptrdiff_t>(found.at_);
    std::unique_ptr<Stored> stored = std::move(*place);
    by_name_.erase(*stored);
    block->erase(place);
    const auto next = std::next(block);
    if (block->empty()) {
        blocks_.erase(block);
    } else if (next != blocks_.end() && block->size() + next->size() <= block_size_max / 2) {
        block->insert(block->end(), std::move_iterator(next->begin()),
                      std::move_iterator(next->end()));
        blocks_.erase(next);
    }
    return stored;
}

}  // namespace cairn::fsm
