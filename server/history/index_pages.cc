#include "server/history/index_pages.h"

#include <algorithm>
#include <iterator>

#include "raft/core/invariant.h"
#include "server/history/varint.h"

namespace cairn::history {
namespace {

constexpr std::size_t entries_per_offset = 8;

NameSummary take_summary(VarintReader& reader) {
    return {.sections = reader.number(),
            .ended_index = reader.number(),
            .offset = static_cast<std::uint32_t>(reader.number()),
            .created = static_cast<std::int32_t>(reader.number()) - 1};
}

}  // namespace

IndexPage::IndexPage(std::string entries) : entries_(std::move(entries)) {
    VarintReader reader(entries_);
    for (std::size_t number = 0; !reader.rest().empty(); ++number) {
        if (number % entries_per_offset == 0) {
            offsets_.push_back(static_cast<std::uint32_t>(entries_.size() - reader.rest().size()));
        }
        reader.text();
        take_summary(reader);
    }
}

bool IndexPage::visit(std::string_view first, const ChangeFile::NameVisitor& visit) const {
    const std::string_view entries = entries_;
    const auto later = std::ranges::partition_point(offsets_, [&](std::uint32_t offset) {
        return VarintReader(entries.substr(offset)).text() <= first;
    });
    VarintReader reader(entries.substr(later == offsets_.begin() ? 0 : *std::prev(later)));
    while (!reader.rest().empty()) {
        const std::string_view name = reader.text();
        const NameSummary summary = take_summary(reader);
        if (name >= first && !visit(name, summary)) {
            return false;
        }
    }
    return true;
}

std::size_t IndexPage::memory_bytes() const {
    constexpr std::size_t overhead_bytes = 192;  // with its entries in the cache
    return overhead_bytes + entries_.capacity() + offsets_.capacity() * sizeof(std::uint32_t);
}

std::shared_ptr<const IndexPage> IndexPageCache::find(const Key& key) {
    const auto found = by_key_.find(key);
    if (found == by_key_.end()) {
        return nullptr;
    }
    pages_.splice(pages_.end(), pages_, found->second);
    return found->second->second;
}

void IndexPageCache::add(const Key& key, std::shared_ptr<const IndexPage> page) {
    RAFT_ASSERT(!by_key_.contains(key));
    bytes_ += page->memory_bytes();
    by_key_[key] = pages_.emplace(pages_.end(), key, std::move(page));
    set_limit(bytes_max_);
}

void IndexPageCache::set_limit(std::size_t bytes_max) {
    bytes_max_ = bytes_max;
    for (; bytes_ > bytes_max; pages_.pop_front()) {
        bytes_ -= pages_.front().second->memory_bytes();
        by_key_.erase(pages_.front().first);
    }
}

}  // namespace cairn::history
