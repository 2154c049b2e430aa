#include "fsm/etcd/txn_reader.h"

#include <algorithm>
#include <utility>

namespace cairn::fsm {

namespace {

// Several ranges can repeat the store only by this much. No message can have 2 GiB.
constexpr std::uint64_t repeated_bytes_max = std::uint64_t{64} << 20;
constexpr std::uint64_t message_bytes_max = std::uint64_t{2000} << 20;
constexpr std::uint64_t item_overhead_bytes = 100;

}  // namespace

Refusal revision_fault(const etcdserverpb::RangeRequest& range, const StateMachine& machine) {
    const auto revision = static_cast<Index>(range.revision());
    return range.revision() <= 0                ? Refusal::none
           : revision > machine.revision()      ? Refusal::future_revision
           : revision < machine.compact_index() ? Refusal::compacted
                                                : Refusal::none;
}

TxnReader::TxnReader(const etcdserverpb::TxnRequest& txn, const StateMachine& machine,
                     std::optional<DiskReach> disk, bool is_page)
    : path_(choose_path(txn, machine)),
      applied_index_(machine.applied_index()),
      disk_(disk),
      is_page_(is_page),
      bytes_left_(
          std::min(machine.values().usage().bytes + repeated_bytes_max, message_bytes_max)) {
    // Nothing has changed since the revision, whether or not the history still knows.
    const Index oldest = std::min(
        {machine.history().oldest().index, machine.revision(), disk ? disk->oldest : UINT64_MAX});
    reading_.revision = machine.revision();
    reading_.first_watchable = std::max(machine.compact_index(), oldest + 1);
    // Compact and the disk move that revision only now and then, but memory does with each write.
    const bool is_steady = machine.compact_index() > oldest || (disk && disk->oldest == oldest);
    reading_.restart_revision =
        is_steady ? reading_.first_watchable
                  : std::min(machine.history().lasting_index(), machine.revision()) + 1;
    reading_.successes = std::move(path_.successes);
    if (path_.looked_at > txn_looked_at_max(machine.version())) {
        refuse(Refusal::too_many_keys);
    }
    for (const etcdserverpb::RequestOp* const operation : path_.operations) {
        const etcdserverpb::RangeRequest& range = operation->request_range();
        const bool is_forgotten = range.revision() > 0 && std::cmp_less(range.revision(), oldest);
        if (reading_.refusal == Refusal::none) {
            reading_.refusal = is_forgotten ? Refusal::compacted : revision_fault(range, machine);
        }
    }
}

bool TxnReader::step(const StateMachine& machine, std::size_t& work_left) {
    work_left -= std::min(work_left, std::exchange(path_.looked_at, 0));
    while (reading_.refusal == Refusal::none && reading_.ranges.size() < path_.operations.size()) {
        if (work_left == 0) {
            return false;
        }
        if (!scan_) {
            const auto& range = path_.operations[reading_.ranges.size()]->request_range();
            const auto revision = static_cast<Index>(range.revision());
            scans_present_ = range.revision() <= 0 || revision >= reading_.revision;
            scan_.emplace(range, scans_present_ ? applied_index_ : revision, is_page_);
            if (!scans_present_ && disk_ && !disk_->is_certain) {
                scan_->require_history();
            }
        }
        const ScanProgress progress = scan_->step(machine, work_left);
        needs_disk_ = progress == ScanProgress::needs_disk;
        RangeResult& result = scan_->result();
        const std::uint64_t bytes = result.bytes + item_overhead_bytes * result.items.size();
        if ((needs_disk_ && !disk_) || bytes > bytes_left_) {
            return refuse(bytes > bytes_left_ ? Refusal::result_too_large : Refusal::compacted);
        }
        if (progress != ScanProgress::done) {
            return false;
        }
        bytes_left_ -= bytes;
        held_bytes_ += scan_->held_bytes();
        reading_.bytes += result.bytes;
        reading_.ranges.push_back(std::move(result));
        scan_.reset();
    }
    return true;
}

bool TxnReader::refuse(Refusal refusal) {
    reading_ = {.refusal = refusal, .revision = reading_.revision};
    return true;
}

}  // namespace cairn::fsm
