// Plans a sync, by comparing the wanted values with those of a folder at one moment.
#include <algorithm>
#include <iterator>
#include <utility>

#include "fsm/text.h"
#include "fsm/values/name_range.h"
#include "fsm/write_engine.h"
#include "server/plan/actions.h"
#include "server/plan/searches.h"

namespace cairn::plan {
namespace {

class SyncPlanner {
 public:
    SyncPlanner(const Sync& sync, Planning& planning, PageBuilder& page)
        : sync_(sync), planning_(planning), page_(page) {}

    Procedure<std::optional<Problem>> run();

 private:
    // Takes the next name of either side. Returns an item without a name at the end.
    Procedure<Result<Item>> take_next();
    Procedure<Result<Item>> take_single();
    // These two take a whole name.
    Sync::Values::const_iterator find_wanted(std::string_view name) const;
    Sync::Values::const_iterator first_wanted_after(std::string_view name) const;
    Procedure<Result<bool>> lacks_lease(const Value& wanted);
    void add_item(Item item, bool has_no_lease);

    const Sync& sync_;
    Planning& planning_;
    PageBuilder& page_;
    const std::string& after_ = page_.request().after;
    ValueCursor stored_{planning_.reads, {sync_.prefix, after_, planning_.index}};
    Sync::Values::const_iterator wanted_ = first_wanted_after(after_);
    const Sync::Values::const_iterator end_ =
        sync_.until.empty() ? sync_.values->end() : first_wanted_after(sync_.until);
    // A token may have rights only for the names that it sends.
    const bool lists_folder_ = sync_.prunes || planning_.reads.may_read_under(sync_.prefix);
    std::optional<std::string> last_rest_;
    LeaseLookup lease_lookup_{planning_.reads};
};

Sync::Values::const_iterator SyncPlanner::find_wanted(std::string_view name) const {
    return name.starts_with(sync_.prefix) ? sync_.values->find(name.substr(sync_.prefix.size()))
                                          : sync_.values->end();
}

Sync::Values::const_iterator SyncPlanner::first_wanted_after(std::string_view name) const {
    if (name.starts_with(sync_.prefix)) {
        return sync_.values->upper_bound(name.substr(sync_.prefix.size()));
    }
    return name < sync_.prefix ? sync_.values->begin() : sync_.values->end();
}

Procedure<std::optional<Problem>> SyncPlanner::run() {
    ValueCursor leases(planning_.reads, {.prefix = sync_.prefix, .only_leases = true});
    std::string last_lease;
    Result<bool> has_no_lease = false;
    std::size_t stored_count = 0;
    std::size_t permanent_count = 0;
    while (true) {
        Result<Item> item = co_await take_next();
        if (!item) {
            co_return item.error();
        }
        if (item->name.empty() || !page_.begin(item->name)) {
            break;
        }
        stored_count += item->now ? 1U : 0U;
        permanent_count += item->now && !item->now->is_temporary() ? 1U : 0U;
        if (!page_.select(item->name)) {
            continue;
        }
        if (lists_folder_) {
            if (auto problem = co_await mark_lease(leases, item->name, item->now)) {
                co_return problem;
            }
        }
        const std::string_view lease = item->wanted ? item->wanted->lease.or_empty() : "";
        if (lease != last_lease) {
            last_lease = lease;
            has_no_lease = false;
            if (!lease.empty()) {
                has_no_lease = co_await lacks_lease(*item->wanted);
            }
        }
        if (!has_no_lease) {
            co_return has_no_lease.error();
        }
        add_item(std::move(*item), *has_no_lease);
    }
    if (!sync_.until.empty()) {
        page_.end_with(sync_.until);
    }
    // The other half of the limit is for locks that are taken meanwhile.
    if (sync_.prunes && !page_.request().names && after_.empty() && !page_.summary().next &&
        stored_count <= fsm::checked_together_max / 2) {
        page_.set_permanent_count(permanent_count);
    }
    co_return std::nullopt;
}

Procedure<Result<Item>> SyncPlanner::take_next() {
    const bool has_wanted = wanted_ != end_;
    if (has_wanted && !lists_folder_) {
        co_return co_await take_single();
    }
    // Without `prune`, the other values of the folder don't matter.
    const std::optional<std::string_view> rest =
        sync_.prunes ? page_.next_selected(sync_.prefix, last_rest_) : std::nullopt;
    if (!has_wanted && !rest) {
        co_return Item();
    }
    std::string wanted_name = has_wanted ? sync_.prefix + wanted_->first : "";
    std::string first = rest ? sync_.prefix + std::string(*rest) : wanted_name;
    first = has_wanted ? std::min(first, wanted_name) : first;
    const std::string last = sync_.prunes ? sync_.until : sync_.prefix + std::prev(end_)->first;
    if (!last.empty() && first > last) {
        co_return Item();
    }
    if (std::optional<Problem> problem = co_await stored_.seek(first, last)) {
        co_return std::move(*problem);
    }
    Item item;
    if (!stored_.is_at_end() && (!has_wanted || stored_.name() <= wanted_name)) {
        item.name = stored_.name();
        item.now = stored_.take();
    }
    if (has_wanted && (!item.now || item.name == wanted_name)) {
        item.name = std::move(wanted_name);
        item.wanted = wanted_++->second;
    }
    if (page_.request().names && !item.name.empty()) {
        last_rest_ = item.name.substr(sync_.prefix.size());
    }
    co_return item;
}

Procedure<Result<Item>> SyncPlanner::take_single() {
    const auto& [rest, wanted] = *wanted_++;
    const std::string name = sync_.prefix + rest;
    Item item{name, std::nullopt, wanted};
    if (!fsm::is_storable_name(name)) {
        co_return item;
    }
    Result<std::optional<Value>> now = co_await planning_.reads.get(name, planning_.index);
    if (now && now->has_value()) {
        item.now = std::move(*now);
        now = co_await planning_.reads.get(name, std::nullopt);
    }
    if (!now) {
        co_return now.error();
    }
    if (now->has_value()) {
        item.now->is_lease = (*now)->is_lease;
    }
    co_return item;
}

Procedure<Result<bool>> SyncPlanner::lacks_lease(const Value& wanted) {
    const std::string_view name = *wanted.lease;
    const auto own = find_wanted(name);
    const bool is_selected = page_.request().selects(name);
    if (own != sync_.values->end() && is_selected && !has_expired(own->second, planning_.now_ns) &&
        fsm::is_storable_name(name) && !fsm::is_reserved(name)) {
        const Result<std::optional<Value>> now =
            co_await planning_.reads.get(std::string(name), planning_.index);
        if (!now) {
            co_return now.error();
        }
        const bool stays =
            now->has_value() && (!sync_.overwrites || omission_of(page_.request(), name, *now));
        co_return static_cast<bool>(stays ? (*now)->lease : own->second.lease);
    }
    const bool is_pruned =
        sync_.prunes && is_selected && own == sync_.values->end() && name.starts_with(sync_.prefix);
    if (is_pruned) {
        co_return true;
    }
    Value tied = wanted;
    tied.index = UINT64_MAX;
    co_return co_await lease_lookup_.has_ended(tied);
}

void SyncPlanner::add_item(Item item, bool has_no_lease) {
    if (const auto omission = omission_of(page_.request(), item.name, item.now)) {
        page_.add_omitted(std::move(item), *omission);
    } else if (!fsm::is_storable_name(item.name)) {
        page_.add_conflict(std::move(item), Item::Reason::name_too_long,
                           "would have more than 4096 bytes");
    } else if (has_expired(item.wanted, planning_.now_ns)) {
        page_.add_omitted(std::move(item), expired_omission);
    } else if (item.now && item.wanted && is_equal(*item.now, *item.wanted)) {
        page_.add_unchanged(std::move(item));
    } else if (item.now && item.wanted && !sync_.overwrites) {
        page_.add_omitted(std::move(item), {Item::Reason::exists, "exists, and differs"});
    } else if (const auto of_tie = tie_omission(planning_.reads, item.name, item.wanted)) {
        page_.add_omitted(std::move(item), *of_tie);
    } else if (has_no_lease) {
        page_.add_omitted(std::move(item),
                          {Item::Reason::lease,
                           "would be tied to a lease that doesn't exist, or has a lease itself"});
    } else {
        page_.add(std::move(item));
    }
}

}  // namespace

Procedure<std::optional<Problem>> plan_action(const Sync& sync, Planning& planning,
                                              PageBuilder& page) {
    SyncPlanner planner(sync, planning, page);
    co_return co_await planner.run();
}

}  // namespace cairn::plan
