#include "server/tools/etcd_key_batch.h"

#include <algorithm>
#include <cstdint>
#include <span>
#include <utility>

namespace cairn::server {
namespace {

struct RankedKey {
    static constexpr std::size_t part_bytes = 7;

    // Ranks the key among those that have the same first `offset` bytes.
    void rank_from(std::size_t offset) {
        const std::string_view part = key->name.substr(offset, part_bytes);
        std::uint64_t bytes = 0;
        for (std::size_t i = 0; i < part.size(); ++i) {
            bytes |= std::uint64_t{static_cast<unsigned char>(part[i])} << (8 * (part_bytes - i));
        }
        rank = bytes | part.size();
    }
    bool has_ended() const { return (rank & 0xffU) < part_bytes; }

    std::uint64_t rank = 0;  // a part of the name, padded with zeros, and then the part's size
    const EtcdKey* key = nullptr;
};

// Sorts by one part of the names at a time. Comparing whole names would miss the CPU's cache, and
// read their common prefixes again and again.
std::vector<RankedKey> sort_etcd_keys(std::span<const EtcdKey> keys) {
    std::vector<RankedKey> sorted;
    sorted.reserve(keys.size());
    for (const EtcdKey& key : keys) {
        sorted.push_back({.key = &key});
    }
    std::vector<std::pair<std::span<RankedKey>, std::size_t>> ties;
    ties.emplace_back(sorted, 0);
    while (!ties.empty()) {
        const auto [tie, offset] = ties.back();
        ties.pop_back();
        for (RankedKey& each : tie) {
            each.rank_from(offset);
        }
        if (!std::ranges::is_sorted(tie, {}, &RankedKey::rank)) {
            std::ranges::sort(tie, [](const RankedKey& a, const RankedKey& b) {
                return a.rank != b.rank ? a.rank < b.rank : a.key < b.key;
            });
        }
        for (std::size_t first = 0, end = 0; first < tie.size(); first = end) {
            while (end < tie.size() && tie[end].rank == tie[first].rank) {
                ++end;
            }
            if (end - first > 1 && !tie[first].has_ended()) {
                ties.emplace_back(tie.subspan(first, end - first), offset + RankedKey::part_bytes);
            }
        }
    }
    return sorted;
}

}  // namespace

bool EtcdKeyBatch::has_capacity_for(const EtcdKey& key) const {
    const std::size_t overhead_bytes = keys_.size() * (sizeof(EtcdKey) + sizeof(RankedKey));
    return overhead_bytes + bytes_.size() + key.name.size() + key.value.size() <= bytes_max_;
}

std::string_view EtcdKeyBatch::copy(std::string_view text) {
    bytes_.insert(bytes_.end(), text.begin(), text.end());
    return {bytes_.data() + bytes_.size() - text.size(), text.size()};
}

void EtcdKeyBatch::add(EtcdKey key) {
    if (keys_.empty()) {
        bytes_.reserve(std::max(bytes_max_, key.name.size() + key.value.size()));
    }
    key.name = copy(key.name);
    key.value = copy(key.value);
    keys_.push_back(key);
}

Expected<> EtcdKeyBatch::drain(const fsm::StoredValues& destination, const Visitor& visit) {
    constexpr std::size_t distance = 3;
    const std::vector<RankedKey> sorted = sort_etcd_keys(keys_);
    Expected<> result;
    for (std::size_t i = 0; i < sorted.size() && result; ++i) {
        // Each step follows the pointers that the step before has loaded.
        if (i + 3 * distance < sorted.size()) {
            __builtin_prefetch(sorted[i + 3 * distance].key);
            const EtcdKey& later = *sorted[i + 2 * distance].key;
            __builtin_prefetch(later.name.data());
            for (std::size_t half = 0; half <= 2; ++half) {
                __builtin_prefetch(later.value.data() + later.value.size() * half / 2);
            }
            destination.prefetch(sorted[i + distance].key->name);
        }
        result = visit(*sorted[i].key);
    }
    keys_.clear();
    bytes_.clear();
    return result;
}

}  // namespace cairn::server
