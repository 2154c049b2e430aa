// Types that all parts of Raft share.
#pragma once

#include <compare>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace cairn::raft {

using Term = std::uint64_t;      // 0: no term yet
using Index = std::uint64_t;     // position in the log; the first entry has index 1, 0: none
using NodeId = std::uint64_t;    // 0: none
using GroupId = std::uint64_t;   // the Raft group of a record or frame
using ReadId = std::uint64_t;    // of a read or a round of reads; grows until a restart, 0: none
using Sequence = std::uint64_t;  // of a batch for the disk; grows until a restart, 0: none

// No log counts this far. Later indexes must not overflow.
constexpr Index index_max = ~Index{0} / 2;

// No real log time is larger, and sums of two don't overflow.
constexpr std::int64_t stamp_ns_max = (std::int64_t{1} << 62) - 1;

// What log entries and messages between members may contain. A cluster starts with version 1 and
// raises it through the log once every member supports the next one.
using ClusterVersion = std::uint32_t;

// Immutable, reference-counted bytes. Log, disk, sockets and state machine share one copy, on
// different threads.
class Payload {
 public:
    Payload() = default;

    // Views `size` bytes at `data`, which `owner` keeps alive.
    Payload(std::shared_ptr<const char> data, std::size_t size)
        : data_(std::move(data)), size_(static_cast<std::uint32_t>(size)) {}

    static Payload copy_of(std::string_view bytes) {
        if (bytes.empty()) {
            return {};
        }
        std::shared_ptr<char[]> memory = std::make_shared_for_overwrite<char[]>(bytes.size());
        std::memcpy(memory.get(), bytes.data(), bytes.size());
        const char* data = memory.get();
        return {std::shared_ptr<const char>(std::move(memory), data), bytes.size()};
    }

    // Takes over the memory of `bytes`, unless much of it is unused.
    static Payload taken_from(std::string&& bytes) {
        if (bytes.capacity() - bytes.size() > bytes.size() / 8) {
            return copy_of(bytes);
        }
        const auto owner = std::make_shared<const std::string>(std::move(bytes));
        return {std::shared_ptr<const char>(owner, owner->data()), owner->size()};
    }

    std::string_view view() const { return {data_.get(), size_}; }
    std::size_t size() const { return size_; }

 private:
    std::shared_ptr<const char> data_;
    std::uint32_t size_ = 0;
};

enum class EntryKind : std::uint8_t {
    no_op = 0,          // a leader's first entry in its term (thesis §6.4)
    command = 1,        // bytes for the state machine
    configuration = 2,  // a Configuration, in force from the moment it is appended (thesis §4.1)
};

struct Entry {
    Index index = 0;
    Term term = 0;
    // The leader's log time when it appended the entry; never decreases along a log.
    std::int64_t stamp_ns = 0;
    EntryKind kind = EntryKind::no_op;
    Payload payload;
};

// Must be durable before a message of `term` or a vote leaves the node (paper, figure 2).
struct HardState {
    Term term = 0;
    NodeId voted_for = 0;
    friend bool operator==(const HardState&, const HardState&) = default;
};

// The last entry that a snapshot or a compacted log includes.
struct LogPosition {
    Index index = 0;
    Term term = 0;
    std::int64_t stamp_ns = 0;
    friend bool operator==(const LogPosition&, const LogPosition&) = default;
};

// Consecutive entries of one term. An index and a term identify an entry (paper §5.3).
struct EntryRange {
    Index first = 0;
    Index last = 0;
    Term term = 0;
};

// The last entry of a log. The greater of two is the more up-to-date (paper §5.4.1).
struct LogEnd {
    Term term = 0;
    Index index = 0;
    friend auto operator<=>(const LogEnd&, const LogEnd&) = default;
};

// An entry that a node knows to be committed and has on its disk.
struct CommittedEntry {
    Index index = 0;  // 0: none
    Term term = 0;
    friend bool operator==(const CommittedEntry&, const CommittedEntry&) = default;
};

}  // namespace cairn::raft
