// Reads a range at one revision, page by page, so that a range of any size costs little memory.
//
// For the gateway thread. Pages after the first need the node's history since that revision, unless
// nothing has changed. A range that is sorted or filtered is read as one page.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fsm/etcd/range_scan.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {

class RangeReader {
 public:
    // The size of a page for sending. A single key can exceed it.
    static std::size_t page_bytes_max(const Service& service);
    // The memory that items keep, including values that may be replaced meanwhile.
    static std::size_t bytes_of(const fsm::RangeItem& item) {
        return sizeof item + item.name.size() + item.value.bytes.or_empty().size();
    }

    explicit RangeReader(etcdserverpb::RangeRequest request);

    // Replaces `page` by the next one, of at most about `bytes_max`. It waits for room in the
    // context's charge, and leaves that as it is.
    Awaitable<std::optional<Problem>> read(Call call, std::size_t bytes_max);
    bool is_done() const { return is_done_; }
    bool can_rewind() const { return !is_one_page_; }
    // For the same keys once more, at the same revision.
    void rewind();

    std::vector<fsm::RangeItem> page;
    // The size of the page as it was read: in a response, and in memory (bytes_of()).
    std::size_t page_sent_bytes = 0;
    std::size_t page_memory_bytes = 0;
    etcdserverpb::RangeResponse head;  // all but the keys, from the first read on

 private:
    void measure_page();
    void take(fsm::RangeResult& result, std::size_t bytes_max);

    static constexpr std::int64_t first_page_keys_max = 1000;

    const std::string first_key_;
    const std::int64_t limit_;
    etcdserverpb::RangeRequest rest_;  // for the keys after the page
    const bool is_one_page_;
    std::int64_t page_keys_max_ = first_page_keys_max;
    bool is_done_ = false;
};

}  // namespace cairn::server::etcd
