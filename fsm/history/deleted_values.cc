#include "fsm/history/deleted_values.h"

#include <iterator>
#include <utility>

namespace cairn::fsm {

const DeletedValue* DeletedValues::find(std::string_view name) const {
    const auto* const found = by_name_.find(name);
    return found == nullptr ? nullptr : &found->second;
}

DeletedValue* DeletedValues::find(std::string_view name) {
    auto* const found = by_name_.find(name);
    return found == nullptr ? nullptr : &found->second;
}

DeletedValue& DeletedValues::add(DeletedValue deleted) {
    const auto added = in_order_.emplace_hint(in_order_.end(), ++last_number_, std::move(deleted));
    by_name_.insert(*added);
    return added->second;
}

DeletedValue DeletedValues::take(std::string_view name, PinnedDeletions* pinned) {
    const std::uint64_t number = by_name_.find(name)->first;
    const bool is_oldest = number == in_order_.begin()->first;
    const auto found = is_oldest ? in_order_.begin() : in_order_.find(number);
    // Once memory is short, every deletion takes an old one, so the next one is needed soon.
    if (const auto next = std::next(found); is_oldest && next != in_order_.end()) {
        prefetch(next->second.name);
        if (next->second.past.size() > 0) {
            __builtin_prefetch(&next->second.past.at(0));
        }
    }
    by_name_.erase(*found);
    auto taken = in_order_.extract(found);
    if (pinned != nullptr && pinned->read < taken.key() && taken.key() <= pinned->last) {
        pinned->taken.emplace(taken.key(), taken.mapped());
    }
    return std::move(taken.mapped());
}

}  // namespace cairn::fsm
