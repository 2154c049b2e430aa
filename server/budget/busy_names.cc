#include "server/budget/busy_names.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "fsm/text.h"

namespace cairn::server {
namespace {

// Text that is cut inside a character would be shown in base64.
std::string_view without_cut_character(std::string_view start) {
    constexpr std::size_t cut_bytes_max = 3;
    for (std::size_t cut = 0; cut <= cut_bytes_max; ++cut) {
        if (const std::string_view text = start.substr(0, start.size() - cut);
            fsm::is_valid_utf8(text)) {
            return text;
        }
    }
    return start;
}

}  // namespace

void BusyNames::count(std::string_view name, bool is_write, Period now, fsm::StoreId store) {
    const std::unique_lock lock(mutex_, std::try_to_lock);
    if (!lock) {
        return;
    }
    const std::size_t hash = std::hash<std::string_view>()(name) + store - fsm::default_store_id;
    const std::size_t set_number = hash % sets_.size();
    Set& set = sets_[set_number];
    if (set.period != now) {
        // Names that were busy make room for those that are.
        for (std::uint32_t& weight : set.weights) {
            weight = now - set.period < periods_per_minute ? weight >> 2 * (now - set.period) : 0;
        }
        set.period = now;
    }
    auto way = static_cast<std::size_t>(std::ranges::find(set.hashes, hash) - set.hashes.begin());
    way = way < ways ? way : admit(set_number, name, hash);
    if (way < ways) {
        ++set.weights[way];
        Entry& entry = entries_[set_number][way];
        entry.store = store;
        (is_write ? entry.writes : entry.reads).add(1, now);
    }
}

std::size_t BusyNames::admit(std::size_t set_number, std::string_view name, std::size_t hash) {
    Set& set = sets_[set_number];
    // In turn, so that a quiet node uses all entries before it replaces one.
    for (std::size_t step = 1; step <= ways; ++step) {
        const std::size_t way = (set.last_replaced + step) % ways;
        if (set.weights[way] == 0) {
            set.last_replaced = static_cast<std::uint32_t>(way);
            set.hashes[way] = hash;
            Entry& entry = entries_[set_number][way];
            entry.reads.clear();
            entry.writes.clear();
            entry.name_bytes = name.size();
            name.copy(entry.name.data(), entry.name.size());
            return way;
        }
    }
    for (std::uint32_t& weight : set.weights) {
        --weight;
    }
    return ways;
}

void BusyNames::add_to(std::map<std::size_t, NameFigures>& names, Period now) const {
    for (std::size_t set_number = 0; set_number < sets_.size(); ++set_number) {
        const std::scoped_lock lock(mutex_);
        for (std::size_t way = 0; way < ways; ++way) {
            const Entry& entry = entries_[set_number][way];
            const std::uint64_t reads = entry.reads.sum(now);
            const std::uint64_t writes = entry.writes.sum(now);
            if (reads + writes == 0) {
                continue;
            }
            NameFigures& figures = names[sets_[set_number].hashes[way]];
            const std::string_view kept(entry.name.data(),
                                        std::min(entry.name_bytes, entry.name.size()));
            figures.is_truncated = kept.size() < entry.name_bytes;
            figures.name = figures.is_truncated ? without_cut_character(kept) : kept;
            figures.store = entry.store;
            figures.reads += reads;
            figures.writes += writes;
        }
    }
}

BusyNames& AllBusyNames::add_thread() {
    const std::scoped_lock lock(mutex_);
    return threads_.emplace_back();
}

std::vector<NameFigures> AllBusyNames::busiest(std::size_t count_max, Period now) const {
    const std::scoped_lock lock(mutex_);
    std::map<std::size_t, NameFigures> by_hash;
    for (const BusyNames& thread : threads_) {
        thread.add_to(by_hash, now);
    }
    std::vector<NameFigures> names;
    names.reserve(by_hash.size());
    for (auto& [hash, figures] : by_hash) {
        names.push_back(std::move(figures));
    }
    std::ranges::sort(names, std::greater(),
                      [](const NameFigures& each) { return each.reads + each.writes; });
    names.resize(std::min(names.size(), count_max));
    return names;
}

}  // namespace cairn::server
