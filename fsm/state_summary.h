// These two types describe a store's state without its values. They are cheap to copy, so they
// stay on the Raft thread while the state machine is elsewhere (server/store/store_state.h).
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "fsm/access/tokens.h"
#include "fsm/history/write_times.h"
#include "fsm/limits.h"
#include "fsm/stores/catalog.h"
#include "fsm/stores/freeze.h"
#include "fsm/types.h"

namespace cairn::fsm {

// The small parts of the state, as of applied_index(). Only the state machine changes them.
class StateSummary {
 public:
    Index applied_index() const { return applied_index_; }
    std::int64_t time_ns() const { return time_ns_; }
    // The same time in UTC; 0 until a leader has recorded its clock.
    std::int64_t utc_ns() const {
        return utc_offset_ns_ == 0 ? 0 : utc_of(time_ns_, utc_offset_ns_);
    }
    // UTC minus log time, to show a deadline as a time of day. Deadlines don't depend on it.
    std::int64_t utc_offset_ns() const { return utc_offset_ns_; }
    // From version 10 on: the last entry that changed a value in some NameRange, raised the version
    // to 10, or began a restored cluster. Before: 0.
    Index revision() const { return revision_; }
    // The etcd API refuses earlier revisions; 0: none.
    Index compact_index() const { return compact_index_; }
    // No node may keep the changes up to this entry, or the versions that they ended; 0: none.
    Index forgotten_index() const { return forgotten_index_; }
    // More than latest_version: the last entry needs a later program. The state is worthless then.
    Version version() const { return version_; }
    const Limits& limits() const { return limits_; }

    // These two are never null. Each change makes a new object, and any thread may keep an old one.
    const SharedTokens& tokens() const { return tokens_; }
    const SharedCatalog& catalog() const { return catalog_; }

    const std::string& store_name() const { return catalog_->own_name(); }
    const Freeze& freeze() const { return freeze_; }
    bool is_suspended() const { return freeze_.suspension.is_suspended; }
    const WriteTimes& write_times() const { return write_times_; }
    // Administrators' tokens that were revoked before version 7, as far as this node has seen it.
    // They aren't replicated until the leader raises the version.
    const RevokedTokens& early_revocations() const { return early_revocations_; }

 protected:
    Index applied_index_ = 0;
    Index revision_ = 0;
    Index compact_index_ = 0;
    Index forgotten_index_ = 0;
    std::int64_t time_ns_ = 0;
    std::int64_t utc_offset_ns_ = 0;
    Version version_ = 1;
    Limits limits_;
    SharedTokens tokens_ = std::make_shared<const TokenTable>();
    SharedCatalog catalog_ = std::make_shared<const Catalog>();
    Freeze freeze_;
    WriteTimes write_times_;
    RevokedTokens early_revocations_;
};

// The sizes of the parts of the state that StateSummary leaves out.
struct StateSizes {
    Usage usage;                       // includes overdue values
    std::uint64_t content_bytes = 0;   // only names and values
    std::uint64_t versions_bytes = 0;  // earlier versions and deleted names
    std::size_t outcomes = 0;          // idempotency results
    std::uint64_t outcome_bytes = 0;
    std::size_t events = 0;
    std::size_t event_bytes = 0;
    std::uint64_t pinned_bytes = 0;  // the old values that a snapshot in progress keeps

    // Snapshots of large values would otherwise be written mostly for events.
    static constexpr std::size_t snapshot_event_bytes_max = std::size_t{16} << 20;

    // Returns about the most that a snapshot takes, and the part of it that is only the past.
    std::uint64_t snapshot_bytes() const { return usage.bytes + outcome_bytes + past_bytes(); }
    std::uint64_t past_bytes() const {
        return versions_bytes + std::min(event_bytes, snapshot_event_bytes_max);
    }
    // Returns the capacity that current and pinned values leave under the limit.
    std::uint64_t free_bytes(std::uint64_t limit_bytes) const {
        return limit_bytes - std::min(limit_bytes, usage.bytes + pinned_bytes);
    }
    // Returns the bytes of pinned values that don't fit under the limit.
    std::uint64_t excess_bytes(std::uint64_t limit_bytes) const {
        const std::uint64_t allowed = limit_bytes - std::min(limit_bytes, usage.bytes);
        return pinned_bytes - std::min(pinned_bytes, allowed);
    }
};

}  // namespace cairn::fsm
