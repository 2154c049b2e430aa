#include "tests/support/budget_model.h"

#include <algorithm>
#include <utility>

#include "fsm/values/name_hash.h"

namespace cairn::fsm::test {

namespace {

constexpr std::size_t versions_max = 10;
constexpr std::uint64_t large_bytes_min = 4096;
constexpr std::uint64_t version_overhead_bytes = 150;
constexpr std::uint64_t deleted_overhead_bytes = 300;
constexpr std::uint64_t result_overhead_bytes = 350;

struct Item {
    std::uint64_t share = 0;  // of two shares with the same size, the higher one loses
    std::uint64_t bytes = 0;
    Index index = 0;
    std::string name;
};

std::string oldest_of_largest_share(const std::vector<Item>& items) {
    std::map<std::uint64_t, std::uint64_t> shares;
    for (const Item& item : items) {
        shares[item.share] += item.bytes;
    }
    const auto by_size = [](const auto& share) { return std::pair(share.second, share.first); };
    const std::uint64_t largest = std::ranges::max_element(shares, {}, by_size)->first;
    const auto by_age = [largest](const Item& item) {
        return std::pair(item.share != largest, item.index);
    };
    return std::ranges::min_element(items, {}, by_age)->name;
}

std::uint64_t budget_of(const VersionModel::Earlier& version) {
    return version_overhead_bytes + version.value_bytes + version.lease_bytes +
           version.comment_bytes;
}

}  // namespace

void VersionModel::on_created(const std::string& name, Index index) {
    if (std::optional<Earlier> deletion = std::exchange(past_[name].deletion, std::nullopt)) {
        deletion->ended_at = index;
        on_replaced(name, *deletion);
    }
}

void VersionModel::on_replaced(const std::string& name, const Earlier& old) {
    Past& past = past_[name];
    past.versions.push_front(old);
    if (past.versions.size() > versions_max) {
        past.versions.pop_back();
        past.is_truncated = true;
    }
    grace_bytes_ -= std::min(grace_bytes_, budget_of(old));
}

void VersionModel::on_deleted(const std::string& name, const Earlier& old,
                              const Earlier& deletion) {
    on_replaced(name, old);
    past_[name].deletion = deletion;
}

void VersionModel::set_limit(std::uint64_t bytes_max) {
    bytes_max_ = bytes_max;
    grace_bytes_ = std::max(bytes(), bytes_max) - bytes_max;
}

int VersionModel::make_room() {
    int forgotten = 0;
    for (; bytes() > bytes_max_ + grace_bytes_; ++forgotten) {
        Past& past = past_.at(first_to_go());
        if (past.deletion) {
            past = {};
        } else {
            past.versions.pop_back();
            past.is_truncated = true;
        }
    }
    return forgotten;
}

void VersionModel::evict(std::uint64_t bytes_max) {
    if (bytes() > bytes_max) {
        grace_bytes_ = 0;
        std::swap(bytes_max, bytes_max_);
        make_room();
        std::swap(bytes_max, bytes_max_);
    }
}

std::string VersionModel::first_to_go() const {
    std::vector<Item> items;
    for (const auto& [name, past] : past_) {
        if (past.versions.empty()) {
            continue;
        }
        const Earlier& last = past.versions.front();
        const std::uint64_t author = last.author.empty() ? 0 : siphash({0, 0}, last.author);
        const std::uint64_t share = author % (1U << 30U) * 4 +
                                    (last.value_bytes >= large_bytes_min ? 2 : 0) +
                                    (past.deletion ? 1 : 0);
        items.push_back({share, bytes_of(name, past),
                         past.deletion.value_or(past.versions.back()).ended_at, name});
    }
    return oldest_of_largest_share(items);
}

std::vector<std::string> VersionModel::texts(const std::string& name,
                                             const std::optional<std::string>& current) const {
    const auto found = past_.find(name);
    const Past past = found == past_.end() ? Past() : found->second;
    if (!current && !past.deletion) {
        return {};
    }
    std::vector<std::string> all{current.value_or(past.deletion.value_or(Earlier()).text)};
    for (const Earlier& version : past.versions) {
        all.push_back(version.text);
    }
    all.back() += past.is_truncated ? " and others" : "";
    return all;
}

std::uint64_t VersionModel::bytes_of(const std::string& name, const Past& past) {
    std::uint64_t sum =
        past.deletion ? deleted_overhead_bytes + name.size() + past.deletion->comment_bytes : 0;
    for (const Earlier& version : past.versions) {
        sum += budget_of(version);
    }
    return sum;
}

std::uint64_t VersionModel::bytes() const {
    std::uint64_t sum = 0;
    for (const auto& [name, past] : past_) {
        sum += bytes_of(name, past);
    }
    return sum;
}

const ResultModel::Kept* ResultModel::find(const std::string& key) const {
    const auto found = kept_.find(key);
    return found == kept_.end() ? nullptr : &found->second;
}

// A new result displaces two others, or more until they are twice its size. Its own bytes count
// only from the next one on.
void ResultModel::keep(const std::string& key, const Kept& kept, const Limits& limits) {
    std::uint64_t freed_bytes = 0;
    for (int count = 0; !kept_.empty() && (count < 2 || freed_bytes < 2 * kept.bytes); ++count) {
        if (kept_.size() < limits.outcomes_max && bytes() <= limits.outcome_bytes_max) {
            break;
        }
        freed_bytes += forget_one();
    }
    kept_[key] = kept;
}

void ResultModel::evict(const Limits& sizes) {
    while (kept_.size() > sizes.outcomes_max || bytes() > sizes.outcome_bytes_max) {
        forget_one();
    }
}

void ResultModel::replace(Index index, const std::string& output, std::uint64_t value_bytes) {
    for (auto& [key, kept] : kept_) {
        if (kept.index == index) {
            kept.output = output;
            kept.bytes = key.size() + value_bytes;
        }
    }
}

std::uint64_t ResultModel::forget_one() {
    const std::string first = first_to_go();
    ++times_forgotten_[first];
    ++forgotten_;
    return kept_.extract(first).mapped().bytes;
}

void ResultModel::expire(std::int64_t time_ns) {
    std::erase_if(kept_, [time_ns](const auto& one) { return one.second.deadline_ns <= time_ns; });
}

std::size_t ResultModel::times_forgotten(const std::string& key) const {
    const auto found = times_forgotten_.find(key);
    return found == times_forgotten_.end() ? 0 : found->second;
}

std::uint64_t ResultModel::bytes() const {
    std::uint64_t sum = 0;
    for (const auto& [key, kept] : kept_) {
        sum += kept.bytes;
    }
    return sum;
}

std::string ResultModel::first_to_go() const {
    std::vector<Item> items;
    items.reserve(kept_.size());
    for (const auto& [key, kept] : kept_) {
        items.push_back({kept.owner * 2 + (kept.bytes >= large_bytes_min ? 1 : 0),
                         result_overhead_bytes + kept.bytes, kept.index, key});
    }
    return oldest_of_largest_share(items);
}

}  // namespace cairn::fsm::test
