#include "fsm/deleted_values.h"

#include <iterator>
#include <utility>

namespace cairn::fsm {

const DeletedValue* DeletedValues::find(std::string_view name) const {
    const auto* const found = by_name_.find(name);
    return found == nullptr ? nullptr : &found->second;
}

void DeletedValues::add(DeletedValue deleted) {
    const auto added = in_order_.emplace_hint(in_order_.end(), ++last_number_, std::move(deleted));
    by_name_.insert(*added);
}

std::optional<DeletedValue> DeletedValues::take(std::string_view name, PinnedDeletions* pinned) {
    const auto* const found = by_name_.find(name);
    return found == nullptr ? std::nullopt
                            : std::optional(take(in_order_.find(found->first), pinned));
}

DeletedValue DeletedValues::take_oldest(PinnedDeletions* pinned) {
    // Once memory is short, every deletion calls this, so the next one is needed soon.
    if (const auto next = std::next(in_order_.begin()); next != in_order_.end()) {
        prefetch(next->second.name);
        if (next->second.past.size() > 0) {
            __builtin_prefetch(&next->second.past.at(0));
        }
    }
    return take(in_order_.begin(), pinned);
}

DeletedValue DeletedValues::take(DeletedInOrder::iterator found, PinnedDeletions* pinned) {
    by_name_.erase(*found);
    auto taken = in_order_.extract(found);
    if (pinned != nullptr && pinned->read < taken.key() && taken.key() <= pinned->last) {
        pinned->taken.emplace(taken.key(), taken.mapped());
    }
    return std::move(taken.mapped());
}

}  // namespace cairn::fsm
