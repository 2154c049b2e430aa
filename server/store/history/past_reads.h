// The queries that may need the history on disk, as reads for HistoryReads. Each answers its
// request. On the Raft thread.
#pragma once

#include <memory>

#include "server/store/history/history_reads.h"

namespace cairn::server {

// These two have an `at`.
HistoryRead read_past(const AskedPointer<Get>& get, const HistoryReads& reads);
HistoryRead read_past(const AskedPointer<List>& list, const HistoryReads& reads);
HistoryRead read_past(const AskedPointer<ListChanges>& list, const HistoryReads& reads);
HistoryRead read_past(const AskedPointer<ReadHistory>& read, const HistoryReads& reads,
                      std::uint64_t founding_id);
// After fill_stream_part() has found that memory lacks the events.
HistoryRead read_past(const std::shared_ptr<StreamOpen>& open, fsm::Index inherited_index);

// Gives the replayed events the expiry times that they had when they happened, except in a watch.
void keep_expiry_times(StreamOpen& open, const HistoryReads& reads);

}  // namespace cairn::server
