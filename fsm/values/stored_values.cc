#include "fsm/values/stored_values.h"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

namespace cairn::fsm {

namespace {

std::uint64_t data_bytes_of(std::span<Stored* const> values) {
    constexpr std::size_t distance = 8;
    std::uint64_t bytes = 0;
    for (std::size_t i = 0; i < values.size(); ++i) {
        if (i + 2 * distance < values.size()) {
            values[i + 2 * distance]->prefetch(0);
            values[i + distance]->prefetch(1);
        }
        bytes += values[i]->data_bytes();
    }
    return bytes;
}

}  // namespace

StoredValues& StoredValues::operator=(StoredValues&& other) noexcept {
    std::swap(by_name_, other.by_name_);
    std::swap(blocks_, other.blocks_);
    std::swap(data_bytes_, other.data_bytes_);
    return *this;
}

StoredValues::~StoredValues() {
    for (const Block& block : blocks_) {
        std::ranges::for_each(block, std::default_delete<Stored>());
    }
}

Stored& StoredValues::insert(std::string_view name, StoredValue&& value) {
    Stored& stored = create(name, std::move(value));
    by_name_.insert(stored);
    return stored;
}

Stored& StoredValues::load(std::string_view name, StoredValue&& value) {
    Stored& stored = create(name, std::move(value));
    by_name_.load(stored);
    return stored;
}

Stored& StoredValues::create(std::string_view name, StoredValue&& value) {
    std::unique_ptr<Stored> stored = Stored::create(name, std::move(value));
    put_in_order(stored.get());
    return *stored.release();
}

std::size_t StoredValues::block_of(std::string_view name) const {
    const auto is_before = [name](const Block& block) { return block.back()->name() < name; };
    const std::size_t guess = changed_block_;
    if (guess < blocks_.size() && !is_before(blocks_[guess]) &&
        (guess == 0 || is_before(blocks_[guess - 1]))) {
        return guess;
    }
    return static_cast<std::size_t>(std::ranges::partition_point(blocks_, is_before) -
                                    blocks_.begin());
}

// Loads eight names at a time. A binary search would wait for memory nine times, this three times.
std::size_t StoredValues::place_in(const Block& block, std::string_view name) {
    constexpr std::size_t ways = 8;
    static_assert(block_size_max == ways * ways * ways);
    std::size_t place = 0;
    for (std::size_t step = block_size_max / ways; step > 0; step /= ways) {
        const std::size_t end = std::min(block.size(), place + ways * step);
        for (std::size_t next = place + step; next <= end; next += step) {
            block[next - 1]->prefetch(0);
        }
        while (place + step <= end && block[place + step - 1]->name() < name) {
            place += step;
        }
    }
    return place;
}

StoredValues::Iterator StoredValues::lower_bound(std::string_view name) const {
    const std::size_t block = block_of(name);
    return block == blocks_.size() ? end()
                                   : Iterator(&blocks_[block], place_in(blocks_[block], name));
}

StoredValues::Iterator StoredValues::upper_bound(std::string_view name) const {
    Iterator found = lower_bound(name);
    return found != end() && found->name() == name ? ++found : found;
}

void StoredValues::put_in_order(Stored* stored) {
    const std::string_view name = stored->name();
    const std::uint64_t bytes = stored->data_bytes();
    data_bytes_ += bytes;
    // Names often come sorted: then the blocks become full.
    if (blocks_.empty() || blocks_.back().back()->name() < name) {
        if (blocks_.empty() || blocks_.back().size() == block_size_max) {
            blocks_.emplace_back();
        }
        blocks_.back().push_back(stored);
        blocks_.back().data_bytes += bytes;
        return;
    }
    changed_block_ = block_of(name);
    auto block = blocks_.begin() + static_cast<std::ptrdiff_t>(changed_block_);
    if (block->size() == block_size_max) {
        Block upper;
        upper.assign(block->begin() + block_size_max / 2, block->end());
        upper.data_bytes = data_bytes_of(upper);
        block->data_bytes -= upper.data_bytes;
        block = std::prev(blocks_.insert(std::next(block), std::move(upper)));
        block->resize(block_size_max / 2);
        block += block->back()->name() < name ? 1 : 0;
    }
    block->insert(block->begin() + static_cast<std::ptrdiff_t>(place_in(*block, name)), stored);
    block->data_bytes += bytes;
}

std::unique_ptr<Stored> StoredValues::extract(const Stored& stored) {
    const Table::Key key = by_name_.key_of(stored.name());
    changed_block_ = block_of(stored.name());
    FSM_INVARIANT(changed_block_ < blocks_.size());
    const auto block = blocks_.begin() + static_cast<std::ptrdiff_t>(changed_block_);
    const auto place = std::ranges::find(*block, &stored);  // faster than reading names
    FSM_INVARIANT(place != block->end());
    std::unique_ptr<Stored> extracted(*place);
    block->erase(place);
    block->data_bytes -= stored.data_bytes();
    data_bytes_ -= stored.data_bytes();
    const auto next = std::next(block);
    if (block->empty()) {
        blocks_.erase(block);
    } else if (next != blocks_.end() && block->size() + next->size() <= block_size_max / 2) {
        block->insert(block->end(), next->begin(), next->end());
        block->data_bytes += next->data_bytes;
        blocks_.erase(next);
    }
    by_name_.erase(key, stored);
    return extracted;
}

void StoredValues::note_change(const Stored& stored, std::uint64_t old_bytes) {
    const std::uint64_t bytes = stored.data_bytes();
    if (bytes != old_bytes) {
        changed_block_ = block_of(stored.name());
        blocks_[changed_block_].data_bytes += bytes - old_bytes;
        data_bytes_ += bytes - old_bytes;
    }
}

Usage StoredValues::usage_before(std::size_t block, std::string_view name) const {
    if (block == blocks_.size()) {
        return {};
    }
    const std::span<Stored* const> values = blocks_[block];
    const std::size_t place = place_in(blocks_[block], name);
    return {place, 2 * place < values.size()
                       ? data_bytes_of(values.first(place))
                       : blocks_[block].data_bytes - data_bytes_of(values.subspan(place))};
}

Usage StoredValues::usage(std::string_view first, std::optional<std::string_view> end) const {
    if (end && *end <= first) {
        return {};
    }
    const std::size_t first_block = block_of(first);
    const std::size_t last_block = end ? block_of(*end) : blocks_.size();
    Usage sum = usage_before(last_block, end.value_or(""));
    for (std::size_t block = first_block; block < last_block; ++block) {
        sum.values += blocks_[block].size();
        sum.bytes += blocks_[block].data_bytes;
    }
    const Usage before = usage_before(first_block, first);
    return {sum.values - before.values, sum.bytes - before.bytes};
}

Usage StoredValues::usage_of_prefix(std::string_view prefix) const {
    std::string end(prefix.substr(0, prefix.find_last_not_of('\xff') + 1));
    if (end.empty()) {
        return prefix.empty() ? usage() : usage(prefix, std::nullopt);
    }
    end.back() = static_cast<char>(static_cast<unsigned char>(end.back()) + 1);
    return usage(prefix, end);
}

}  // namespace cairn::fsm
