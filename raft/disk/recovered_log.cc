#include "raft/disk/recovered_log.h"

#include <algorithm>
#include <utility>

namespace cairn::raft {

namespace {

RecoveryFailure missing_entries(Index first_index, Index snapshot_index) {
    return {.text = "log entries are missing: the log begins at index " +
                    std::to_string(first_index) + ", but the newest snapshot ends at index " +
                    std::to_string(snapshot_index),
            .is_damage = true};
}

RecoveryFailure unsupported_entry(Index index) {
    return {"log entry " + std::to_string(index) +
            " uses an unsupported format; use the version of Cairn that wrote it"};
}

// Moves the base from the snapshot to the last checkpoint, if that is newer.
std::optional<RecoveryFailure> begin_at_checkpoint(const WalGroupState& state, CoreStart& start) {
    const LogPosition snapshot = start.base;
    start.stored = state.stored;
    std::erase_if(start.stored, [&](const auto& range) { return range.last <= snapshot.index; });
    if (start.stored.empty()) {
        return std::nullopt;
    }
    if (start.stored.front().first > snapshot.index + 1) {
        return missing_entries(start.stored.front().first, snapshot.index);
    }
    start.stored.front().first = snapshot.index + 1;
    const Entry& last = state.entries.front();
    if (start.stored.front().term < snapshot.term || last.stamp_ns < snapshot.stamp_ns) {
        return {{"the log is older than the snapshot that it follows", true}};
    }
    if (const Entry& members = state.stored_configuration;
        members.index > snapshot.index &&
        !decode_configuration(members.payload.view(), start.configuration)) {
        return unsupported_entry(members.index);
    }
    start.base = {last.index, last.term, last.stamp_ns};
    return std::nullopt;
}

}  // namespace

std::optional<RecoveredLog> recover_log(const LogPosition& snapshot,
                                        const Configuration& configuration, WalGroupState state,
                                        RecoveryFailure& failure, const CommittedEntry& committed) {
    RecoveredLog recovered;
    CoreStart& start = recovered.start;
    start.base = snapshot;
    const LogPosition& base = start.base;
    start.configuration = configuration;
    start.hard_state = state.hard_state;
    if (const auto failed = begin_at_checkpoint(state, start)) {
        failure = *failed;
        return std::nullopt;
    }
    // A snapshot can be durable before its last entry's term is. The node didn't vote in that term,
    // or the vote would be durable.
    if (start.hard_state.term < base.term) {
        start.hard_state = {base.term, 0};
    }
    std::deque<Entry>& entries = state.entries;
    // 0: the log is empty.
    const Index first_index = entries.empty() ? state.next_index : entries.front().index;
    // After an inherited state the log begins where its first leader chose, with that one's no-op.
    start.is_base_inherited = base.index != 0 && base.index == configuration.inherited_index;
    if (start.is_base_inherited && first_index > base.index &&
        (entries.empty() || entries.front().kind == EntryKind::no_op)) {
        start.base.index = first_index - 1;
    }
    if (first_index > base.index + 1) {
        failure = missing_entries(first_index, base.index);
        return std::nullopt;
    }
    const auto after = std::find_if(entries.begin(), entries.end(),
                                    [&](const Entry& entry) { return entry.index > base.index; });
    // Entries that conflict with the snapshot, or end before it, don't count; nor do entries after
    // them.
    const bool has_base_entry = after != entries.begin();
    const bool goes_on = after == entries.end() ? state.next_index == 0 || first_index > base.index
                                                : after->term >= base.term;
    const bool matches = has_base_entry ? std::prev(after)->index == base.index &&
                                              std::prev(after)->term == base.term
                                        : goes_on;
    for (auto entry = after; matches && entry != entries.end(); ++entry) {
        Configuration ignored;
        if (entry->kind == EntryKind::configuration &&
            !decode_configuration(entry->payload.view(), ignored)) {
            failure = unsupported_entry(entry->index);
            return std::nullopt;
        }
    }
    if (matches) {
        entries.erase(entries.begin(), after);
        if (committed.index > base.index && committed.index - base.index <= entries.size() &&
            entries[committed.index - base.index - 1].term == committed.term) {
            start.commit_index = committed.index;
        }
        start.entries = std::move(entries);
    } else {
        recovered.log_replaced = true;
    }
    return recovered;
}

}  // namespace cairn::raft
