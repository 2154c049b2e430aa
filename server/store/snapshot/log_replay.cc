#include "server/store/snapshot/log_replay.h"

#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "server/store/apply_entry.h"

namespace cairn::server {

namespace {

// Applies the entries from the replay's position to the end of `range`.
std::optional<raft::RecoveryFailure> replay_range(raft::WalEntryReader& reader,
                                                  const raft::EntryRange& range,
                                                  LogReplay& replay) {
    std::vector<fsm::Event> events;
    while (replay.position.index < range.last) {
        const raft::Index next = replay.position.index + 1;
        const auto entries = reader.read(replay.group, {next, range.last, range.term}, SIZE_MAX);
        if (!entries) {
            return {{fmt::format("can't read log entry {}: {}", next, entries.error().message()),
                     entries.error() == boost::system::errc::bad_message}};
        }
        for (const raft::Entry& entry : *entries) {
            if (entry.term < replay.position.term || entry.stamp_ns < replay.position.stamp_ns) {
                return {{fmt::format("log entry {} is older than the state that it follows",
                                     entry.index),
                         true}};
            }
            if (entry.kind == raft::EntryKind::configuration &&
                !raft::decode_configuration(entry.payload.view(), replay.configuration)) {
                return {
                    {fmt::format("log entry {} uses an unsupported format; use the version of "
                                 "Cairn that wrote it",
                                 entry.index)}};
            }
            apply_entry(entry, replay.state, events, false);
            replay.position = {entry.index, entry.term, entry.stamp_ns};
            replay.replay_bytes += replay_bytes_of(entry, events.size());
            events.clear();
        }
    }
    return std::nullopt;
}

}  // namespace

std::optional<raft::RecoveredLog> LogReplay::recover(raft::WalEntryReader& reader,
                                                     raft::WalGroupState log,
                                                     raft::RecoveryFailure& failure,
                                                     const raft::CommittedEntry& committed) {
    std::vector<raft::EntryRange> stored = std::exchange(log.stored, {});
    std::erase_if(stored, [this](const auto& range) { return range.last <= position.index; });
    if (!stored.empty()) {
        if (stored.front().first > position.index + 1) {
            failure = raft::missing_entries(stored.front().first, position.index);
            return std::nullopt;
        }
        stored.front().first = position.index + 1;
        // The history on disk has these changes. Keeping them in memory for all stores would take
        // too much.
        state.limit_history({.events_max = 0});
    }
    for (const raft::EntryRange& range : stored) {
        if (const auto failed = replay_range(reader, range, *this)) {
            failure = *failed;
            return std::nullopt;
        }
    }
    std::optional<raft::RecoveredLog> recovered =
        raft::recover_log(position, configuration, std::move(log), failure, committed);
    if (recovered) {
        recovered->start.stored = std::move(stored);
    }
    return recovered;
}

}  // namespace cairn::server
