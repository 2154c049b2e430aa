#include "server/backup/descent.h"

#include <algorithm>

#include "server/backup/point_in_time.h"

namespace cairn::server {
namespace {

// Considers only data that was written after index `after`.
bool share_unique_data(const fsm::StateMachine& saved, const fsm::StateMachine& other,
                       fsm::Index after) {
    for (const auto& [id, store] : saved.catalog()->stores()) {
        const fsm::StoreEntry* const same = other.catalog()->find(id);
        if (id > after && same != nullptr && same->founding_id == store.founding_id) {
            return true;
        }
    }
    for (const fsm::Token* const token : saved.tokens()->tokens()) {
        const fsm::Token* const same = other.tokens()->find(token->id);
        // Unrelated clusters can have the same --admin-token-file.
        if (token->index > after && !token->is_from_file && same != nullptr &&
            !same->is_from_file && same->index == token->index) {
            return true;
        }
    }
    bool is_shared = false;
    for (auto stored = saved.values().begin(); stored != saved.values().end() && !is_shared;
         ++stored) {
        const fsm::Index index = stored->value().index;
        const std::int64_t time_ns = saved.notes_of(stored->name(), index).time_ns;
        is_shared = index > after && time_ns != 0 &&
                    other.notes_of(stored->name(), index).time_ns == time_ns;
    }
    return is_shared;
}

}  // namespace

bool descends_from(const LoadedSnapshot& candidate, BackupDirectory& generation) {
    const fsm::Index inherited = candidate.meta.configuration.inherited_index;
    if (inherited == 0) {
        return false;
    }
    return std::ranges::any_of(generation.ranges(), [&](const BackupRange& range) {
        const fsm::Index nearest = std::clamp(inherited, range.first_index, range.last_index());
        std::optional<LoadedSnapshot> saved;
        while (!saved) {  // each round but the last rejects a file
            const Expected<MomentFiles> files = plan_moment(generation, Moment{nearest});
            if (!files) {
                return false;
            }
            saved = replay_moment(generation, *files);
        }
        // Two clusters that were restored from a third share its data, but not their indexes.
        return share_unique_data(
            saved->state, candidate.state,
            nearest == inherited ? 0 : saved->meta.configuration.inherited_index);
    });
}

}  // namespace cairn::server
