// Finds the next part of what a stream has to catch up with. Plain functions, on the Raft thread.
#pragma once

#include <cstddef>
#include <optional>

#include "fsm/state_machine.h"
#include "server/store/backend.h"

namespace cairn::server {

// The names whose missed events the stream needs.
fsm::NameBounds replayed_names(const StreamOpen& open);

// Fills in the answer, but for its founding_id, which is set. `inherited_index` is that of the
// cluster's configuration. Returns its work, in units of the time for one value. With `has_disk`
// it returns none instead of a gap, if the history on disk may have the events.
std::optional<std::size_t> fill_stream_part(const fsm::StateMachine& state_machine,
                                            fsm::Index inherited_index, bool has_disk,
                                            StreamOpen& open);

// Whether a value certainly didn't change after `cursor`, although the history no longer reaches
// back to it. False if the cursor may be of another cluster with the same past (new_cluster.h).
bool is_unchanged_since(const fsm::Value& value, const fsm::Cursor& cursor,
                        fsm::Index applied_index);

}  // namespace cairn::server
