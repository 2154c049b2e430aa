#include "fsm/etcd/range_scan.h"

#include <algorithm>
#include <compare>
#include <utility>

#include "fsm/etcd/leases.h"
#include "fsm/work_limit.h"

namespace cairn::fsm {

namespace {

using etcdserverpb::RangeRequest;

constexpr std::size_t compared_bytes_per_work_unit = 1024;
constexpr std::size_t name_bytes_per_work_unit = 256;
// Up to this limit, a sorted range keeps only the best items while it is read.
constexpr std::size_t trimmed_limit_max = 10'000;
constexpr WorkLimit page_copied_bytes_max(std::size_t{1} << 20, 1);

bool needs_bytes(const RangeRequest& request) {
    return !request.keys_only() || request.sort_target() == RangeRequest::VALUE;
}

std::size_t limit_of(const RangeRequest& request) {
    return request.limit() > 0 ? static_cast<std::size_t>(request.limit()) : SIZE_MAX - 1;
}

void count_bytes(const RangeItem& item, RangeResult& result) {
    result.name_bytes += item.name.size();
    result.bytes += item.name.size() + item.value.bytes.or_empty().size();
}

// A bound of 0 is none.
bool is_within(Index index, std::int64_t min, std::int64_t max) {
    const auto revision = static_cast<std::int64_t>(index);
    return revision >= min && (max == 0 || revision <= max);
}

// Equal items are in the order of their names.
auto order_of(const RangeRequest& request) {
    return
        [target = request.sort_target(), descends = request.sort_order() == RangeRequest::DESCEND](
            const RangeItem& a, const RangeItem& b) {
            const std::strong_ordering order =
                target == RangeRequest::VERSION  ? a.value.version() <=> b.value.version()
                : target == RangeRequest::CREATE ? a.value.create_index() <=> b.value.create_index()
                : target == RangeRequest::MOD    ? a.value.index <=> b.value.index
                : target == RangeRequest::VALUE  ? *a.value.bytes <=> *b.value.bytes
                                                 : a.name <=> b.name;
            return std::is_eq(order) ? a.name < b.name : std::is_gt(order) == descends;
        };
}

// Keeps the first `count` in the order of the request, unsorted.
void keep_first(const RangeRequest& request, std::size_t count, std::vector<RangeItem>& items) {
    if (items.size() > count && is_sorted(request)) {
        std::ranges::nth_element(items, items.begin() + static_cast<std::ptrdiff_t>(count),
                                 order_of(request));
    }
    items.resize(std::min(items.size(), count));
}

}  // namespace

bool is_sorted(const RangeRequest& request) {
    return request.sort_target() != RangeRequest::KEY ||
           request.sort_order() == RangeRequest::DESCEND;
}

bool is_filtered(const RangeRequest& request) {
    return request.min_mod_revision() != 0 || request.max_mod_revision() != 0 ||
           request.min_create_revision() != 0 || request.max_create_revision() != 0;
}

// One item beyond the limit shows that there are more.
RangeScan::RangeScan(const RangeRequest& request, Index at_index, bool is_page)
    : request_(request),
      at_index_(at_index),
      is_page_(is_page),
      items_max_(request.count_only() ? 0
                 : is_sorted(request) ? SIZE_MAX
                                      : limit_of(request) + 1) {}

ScanProgress RangeScan::step(const StateMachine& machine, std::size_t& work_left) {
    const NameRange names = range_of(request_);
    const Stored* const one = names.is_one() ? RangeCursor(machine.values(), names).get() : nullptr;
    if (one != nullptr && one->index() <= at_index_ && !requires_history_) {
        work_left -= std::min<std::size_t>(work_left, 1);
        result_.count = 1;
        if (items_max_ > 0) {
            add(one->name(), one->value(), 0, work_left);
        }
        return ScanProgress::done;
    }
    if (!scan_) {
        const bool skips = is_filtered(request_) && items_max_ > 0;
        scan_.emplace(PastQuery{.names = names,
                                .at_index = at_index_,
                                .values_max = skips ? SIZE_MAX : items_max_,
                                .keys_only = !needs_bytes(request_)});
    }
    const auto use = [&](std::string_view name, Value value, std::size_t copied_bytes) {
        // Growing would move all items in one step.
        const bool is_trimmed = is_sorted(request_) && limit_of(request_) <= trimmed_limit_max;
        result_.items.reserve(is_trimmed ? 0 : std::min(scan_->count(), items_max_));
        return add(name, std::move(value), copied_bytes, work_left);
    };
    const ScanProgress progress = scan_->step(machine, work_left, std::cref(use));
    result_.count = scan_->count();
    return progress;
}

// A filter may leave most of the reserved pages untouched.
std::size_t RangeScan::held_bytes() const {
    const std::vector<RangeItem>& items = result_.items;
    return sizeof(RangeItem) * (is_filtered(request_) ? items.size() : items.capacity()) +
           result_.name_bytes + result_.copied_bytes;
}

bool RangeScan::add(std::string_view name, Value value, std::size_t copied_bytes,
                    std::size_t& work_left) {
    if (!is_within(value.index, request_.min_mod_revision(), request_.max_mod_revision()) ||
        !is_within(value.create_index(), request_.min_create_revision(),
                   request_.max_create_revision())) {
        return true;
    }
    if (!needs_bytes(request_)) {
        value.bytes = nullptr;
    }
    result_.copied_bytes += std::min(copied_bytes, value.bytes.or_empty().size());
    if (request_.sort_target() == RangeRequest::VALUE) {
        work_left -= std::min(work_left, value.bytes.size() / compared_bytes_per_work_unit);
    }
    work_left -= std::min(work_left, name.size() / name_bytes_per_work_unit);
    std::vector<RangeItem>& items = result_.items;
    items.push_back({std::string(name), std::move(value)});
    count_bytes(items.back(), result_);
    const std::size_t limit = limit_of(request_);
    if (limit <= trimmed_limit_max && items.size() > 2 * (limit + 1)) {
        keep_first(request_, limit + 1, items);
        result_.bytes = result_.name_bytes = 0;
        for (const RangeItem& item : items) {
            count_bytes(item, result_);
        }
        result_.copied_bytes = std::min(result_.copied_bytes, result_.bytes);
    }
    return items.size() < items_max_ &&
           !(is_page_ && result_.copied_bytes > page_copied_bytes_max.get());
}

bool arrange(const RangeRequest& request, std::vector<RangeItem>& items) {
    const bool has_more = items.size() > limit_of(request);
    keep_first(request, limit_of(request), items);
    if (is_sorted(request)) {
        std::ranges::sort(items, order_of(request));
    }
    if (request.keys_only()) {
        std::ranges::for_each(items, [](RangeItem& item) { item.value.bytes = nullptr; });
    }
    return has_more;
}

void encode_key_value(std::string_view name, const Value& value, mvccpb::KeyValue& message) {
    message.mutable_key()->assign(name);
    message.mutable_value()->assign(value.bytes.or_empty());
    message.set_create_revision(static_cast<std::int64_t>(value.create_index()));
    message.set_mod_revision(static_cast<std::int64_t>(value.index));
    message.set_version(static_cast<std::int64_t>(value.version()));
    message.set_lease(lease_id_of(value.lease.or_empty()));
}

void encode_range(const RangeRequest& request, RangeResult result,
                  etcdserverpb::RangeResponse& response) {
    response.set_more(arrange(request, result.items));
    response.set_count(static_cast<std::int64_t>(result.count));
    for (const RangeItem& item : result.items) {
        encode_key_value(item.name, item.value, *response.add_kvs());
    }
}

}  // namespace cairn::fsm
