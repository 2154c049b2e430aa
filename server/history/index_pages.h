// The pages of the name index of sealed files (change_file.h), and a cache of them. A read of an
// old revision needs one page of every later file, so it would otherwise open them all.
//
// For the history thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <boost/container_hash/hash.hpp>
#include <boost/unordered/unordered_flat_map.hpp>

#include "server/history/change_file.h"

namespace cairn::history {

class IndexPage {
 public:
    // `entries` have passed their CRC.
    explicit IndexPage(std::string entries);

    // Visits the names from `first` on, in order. Returns false if the visitor did.
    bool visit(std::string_view first, const ChangeFile::NameVisitor& visit) const;
    std::size_t memory_bytes() const;

 private:
    std::string entries_;
    std::vector<std::uint32_t> offsets_;  // of every few entries, so that a search skips the others
};

// Evicts the least recently used pages, so those of deleted files leave it eventually.
class IndexPageCache {
 public:
    using Key = std::pair<std::uint64_t, int>;  // a ChangeFile::id() and the page's number

    // Returns null if the cache doesn't have the page.
    std::shared_ptr<const IndexPage> find(const Key& key);
    // The cache must not have the key.
    void add(const Key& key, std::shared_ptr<const IndexPage> page);
    // Evicts pages beyond this size, now and later.
    void set_limit(std::size_t bytes_max);
    std::size_t memory_bytes() const { return bytes_; }

 private:
    using Pages = std::list<std::pair<Key, std::shared_ptr<const IndexPage>>>;

    Pages pages_;                                             // the most recently used one is last
    boost::unordered_flat_map<Key, Pages::iterator> by_key_;  // order-free: never iterated
    std::size_t bytes_ = 0;
    std::size_t bytes_max_ = 0;
};

}  // namespace cairn::history
