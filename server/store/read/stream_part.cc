#include "server/store/read/stream_part.h"

#include <optional>

#include "fsm/values/list.h"
#include "server/store/snapshot/new_cluster.h"

namespace cairn::server {

namespace {

bool is_known_unchanged(const fsm::StateMachine& state_machine, fsm::Index inherited_index,
                        const StreamOpen& open) {
    const std::optional<fsm::Value> value =
        open.prefix ? std::nullopt : state_machine.get(open.name);
    return value && open.after && value->index > inherited_index &&
           is_unchanged_since(*value, *open.after, open.applied_index);
}

}  // namespace

fsm::NameBounds replayed_names(const StreamOpen& open) {
    return open.bounds
               ? *open.bounds
               : fsm::NameBounds{open.name, open.prefix ? fsm::end_of_prefix(open.name) : ""};
}

std::optional<std::size_t> fill_stream_part(const fsm::StateMachine& state_machine,
                                            fsm::Index inherited_index, bool has_disk,
                                            StreamOpen& open) {
    std::size_t work = 0;
    open.applied_index = state_machine.applied_index();
    open.utc_offset_ns = state_machine.utc_offset_ns();
    const bool is_ahead = open.after && open.after->index > open.applied_index;
    const bool is_foreign =
        (is_ahead && !open.is_undecided) ||
        (open.cluster != 0 && open.founding_id != 0 && open.cluster != open.founding_id);
    open.is_undecided = is_ahead && !is_foreign;
    if (is_foreign) {
        open.gap = true;
        open.after.reset();
    } else if (open.after) {
        const auto [first, end] = replayed_names(open);
        open.gap = !state_machine.history().replay(*open.after, {first, end}, open.items_max,
                                                   open.replay, work);
        if (open.gap && has_disk && !is_known_unchanged(state_machine, inherited_index, open)) {
            open.gap = false;
            return std::nullopt;
        }
    }
    if (open.gap) {
        open.listed = "";
    }
    if (!open.listed || open.replay.size() >= open.items_max) {
        return work;
    }
    if (open.prefix) {
        open.present = fsm::list(
            state_machine, {.prefix = open.name, .after = *open.listed, .limit = open.items_max});
        work += open.present.work;
    } else if (const std::optional<fsm::Value> value = state_machine.get(open.name)) {
        open.gap = open.gap && !is_known_unchanged(state_machine, inherited_index, open);
        if (open.gap || !open.after) {
            open.present.items.push_back({open.name, *value});
        }
    }
    return work;
}

// A change would have given the value a later index. But a value from before a restore also lives
// on in the old cluster and in other restored ones, whose cursors can be any later number. The
// caller rules those out by the inherited index. Before version 7 there was none, but a value that
// is less than one leap old was written by this cluster, and so was every index since.
bool is_unchanged_since(const fsm::Value& value, const fsm::Cursor& cursor,
                        fsm::Index applied_index) {
    return applied_index - value.index < index_leap && fsm::Cursor{value.index} <= cursor &&
           cursor.index <= applied_index;
}

}  // namespace cairn::server
