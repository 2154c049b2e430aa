// Reads and writes files of bbolt, the B+tree in which etcd keeps its data. Only little-endian
// files are supported, and buckets can't be nested.
//
// For one thread; blocks. The reader's own errors are of the kind `damaged`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "raft/disk/file_system.h"
#include "server/base/expected.h"

namespace cairn::server {

inline constexpr std::size_t bolt_magic_end = 20;

// Whether a file that starts with `head`, at least bolt_magic_end bytes, is one of bbolt.
bool has_bolt_magic(std::string_view head);

// Accepts any bytes. It reads each page at most once, and keeps one in memory.
class BoltReader {
 public:
    using Visitor = std::function<Expected<>(std::string_view key, std::string_view value)>;

    explicit BoltReader(raft::File& file) : file_(file) {}

    // The database is the first `bytes` of the file.
    Expected<> open(std::uint64_t bytes);
    // Visits the bucket from its last key to its first, until `visit` returns an error. Call it
    // only once for each bucket.
    Expected<> read_backward(const std::string& bucket, const Visitor& visit);
    bool has_bucket(const std::string& bucket) const { return buckets_.contains(bucket); }

 private:
    struct TreeTraversal {
        const Visitor& visit;
        std::vector<std::uint64_t> pending_pages = {};
        std::string previous_key = {};
    };

    Expected<> read(std::uint64_t offset, std::uint64_t bytes, std::string& out);
    // Returns false if the page doesn't exist or is already in use.
    bool claim(std::uint64_t id);
    Expected<> read_page(std::uint64_t id, std::string& page);
    Expected<> read_tree(std::string_view bucket, const Visitor& visit);
    Expected<> visit_page(std::string_view page, TreeTraversal& walk);

    raft::File& file_;
    std::uint64_t page_bytes_ = 0;
    std::vector<bool> is_claimed_;                // by page id
    std::map<std::string, std::string> buckets_;  // the root's entries
};

// Writes to an empty file. Buckets, and the keys of each, must come in ascending order.
class BoltWriter {
 public:
    explicit BoltWriter(raft::File& file) : file_(file) {}

    // A key has 1 to 32,768 bytes.
    void add(std::string key, std::string value);
    // Makes a bucket of the keys that were added since the last one.
    void end_bucket(std::string name);
    // Returns the size of the file, or the first error of any write. Doesn't sync.
    raft::IoResult<std::uint64_t> finish();

 private:
    using Entries = std::vector<std::pair<std::string, std::string>>;
    struct Child {
        std::string first_key;
        std::uint64_t page_id = 0;
    };

    // These two return the page's id.
    std::uint64_t write_page(std::uint16_t kind, std::size_t count, std::string_view body);
    std::uint64_t write_leaf(const Entries& entries, bool are_buckets);
    void end_leaf();
    void write_branch_level();

    raft::File& file_;
    raft::IoResult<void> written_;
    std::uint64_t next_page_id_ = 2;  // after the meta pages
    Entries leaf_;
    std::size_t leaf_bytes_ = 0;
    std::vector<Child> children_;  // the pages of this bucket that have no parent yet
    Entries buckets_;
};

}  // namespace cairn::server
