#include "server/etcd/methods/range_reader.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "server/etcd/methods/key_value.h"

namespace cairn::server::etcd {

// Large pages need fewer reads of the past. But Kubernetes lists dozens of ranges at once.
std::size_t RangeReader::page_bytes_max(const Service& service) {
    const PoolLimits& limits = service.pool().limits();
    return std::clamp(std::min(limits.bytes_max, limits.buffered_bytes_max) / 256,
                      std::size_t{64} << 10, std::size_t{1} << 20);
}

RangeReader::RangeReader(etcdserverpb::RangeRequest request)
    : first_key_(request.key()),
      limit_(request.limit()),
      rest_(std::move(request)),
      is_one_page_(fsm::is_sorted(rest_) || fsm::is_filtered(rest_)) {}

void RangeReader::rewind() {
    rest_.set_key(first_key_);
    rest_.set_limit(limit_);
    is_done_ = false;
}

Awaitable<std::optional<Problem>> RangeReader::read(Call call, std::size_t bytes_max) {
    page = std::vector<fsm::RangeItem>();
    const auto txn = std::make_shared<etcdserverpb::TxnRequest>();
    etcdserverpb::RangeRequest& range = *txn->add_success()->mutable_request_range() = rest_;
    if (!is_one_page_) {
        range.set_limit(range.limit() > 0 ? std::min(range.limit(), page_keys_max_)
                                          : page_keys_max_);
    }
    call.context.room.formatted_bytes_max =
        is_one_page_ ? call.service.pool().limits().bytes_max / 8 : page_bytes_max(call.service);
    // After the first read, this node has the revision.
    const Consistency consistency =
        head.has_header() ? Consistency::local : consistency_of(call, *txn);
    Result<fsm::TxnReading> reading =
        co_await ask(call, ReadEtcd{txn, consistency, 0, head.has_header(), !is_one_page_});
    if (!reading) {
        co_return reading.error();
    }
    fsm::RangeResult& result = reading->ranges.front();
    if (!head.has_header()) {
        set_header(call.service.view(call.context), reading->revision, *head.mutable_header());
        head.set_count(static_cast<std::int64_t>(result.count));
        head.set_more(!rest_.count_only() && limit_ > 0 && head.count() > limit_);
        rest_.set_revision(rest_.revision() > 0 ? rest_.revision() : head.header().revision());
    }
    if (is_one_page_) {
        const auto arrange = [&] {
            const bool has_more = fsm::arrange(rest_, result.items);
            page = std::move(result.items);
            measure_page();
            return has_more;
        };
        const bool is_large = std::cmp_greater(result.items.size(), first_page_keys_max);
        head.set_more(co_await call.service.worker().run(is_large, arrange));
        is_done_ = true;
    } else {
        take(result, bytes_max);
        measure_page();
    }
    co_return std::nullopt;
}

void RangeReader::measure_page() {
    page_sent_bytes = page_memory_bytes = 0;
    for (const fsm::RangeItem& item : page) {
        page_sent_bytes += append_key_value(etcdserverpb::RangeResponse::kKvsFieldNumber, item.name,
                                            item.value, nullptr);
        page_memory_bytes += bytes_of(item);
    }
}

// Without sorting, the items are in the order of their names.
void RangeReader::take(fsm::RangeResult& result, std::size_t bytes_max) {
    constexpr std::size_t page_keys_limit = 5000;
    page = std::move(result.items);
    std::size_t keys = 0;
    std::size_t bytes = 0;
    for (const fsm::RangeItem& item : page) {
        if (keys > 0 &&
            (std::cmp_equal(keys, rest_.limit()) || bytes + bytes_of(item) > bytes_max)) {
            break;
        }
        bytes += bytes_of(item);
        ++keys;
    }
    page.resize(keys);
    is_done_ = keys == 0 || std::cmp_equal(keys, rest_.limit()) || keys == result.count;
    if (!is_done_) {
        rest_.set_key(page.back().name + '\0');
        rest_.set_limit(rest_.limit() > 0 ? rest_.limit() - static_cast<std::int64_t>(keys) : 0);
        // As many as fill a page, if the next keys are like these.
        page_keys_max_ =
            static_cast<std::int64_t>(1 + std::min(bytes_max / (bytes / keys), page_keys_limit));
    }
}

}  // namespace cairn::server::etcd
