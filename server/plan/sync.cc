// Plans a sync, by comparing the wanted values with those of a folder at one moment.
#include <utility>

#include "fsm/text.h"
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
    void add_item(Item item);

    const Sync& sync_;
    Planning& planning_;
    PageBuilder& page_;
};

Procedure<std::optional<Problem>> SyncPlanner::run() {
    const std::string& after = page_.request().after;
    ValueCursor stored(planning_.reads, {sync_.prefix, after, planning_.index});
    ValueCursor leases(planning_.reads, {.prefix = sync_.prefix, .only_leases = true});
    const auto end = sync_.values->end();
    for (auto wanted = sync_.values->upper_bound(after); wanted != end || sync_.prunes;) {
        // Without `prune`, the other values of the folder don't matter.
        const std::string_view first = sync_.prunes ? std::string_view() : wanted->first;
        if (std::optional<Problem> problem = co_await stored.seek(first)) {
            co_return problem;
        }
        if (wanted == end && stored.is_at_end()) {
            break;
        }
        const bool is_extra =
            wanted == end || (!stored.is_at_end() && stored.name() < wanted->first);
        Item item{is_extra ? stored.name() : wanted->first};
        if (!page_.begin(item.name)) {
            break;
        }
        if (!stored.is_at_end() && stored.name() == item.name) {
            item.now = stored.take();
        }
        if (!is_extra) {
            item.wanted = wanted++->second;
        }
        if (!page_.select(item.name)) {
            continue;
        }
        if (std::optional<Problem> problem = co_await mark_lease(leases, item.name, item.now)) {
            co_return problem;
        }
        add_item(std::move(item));
    }
    co_return std::nullopt;
}

void SyncPlanner::add_item(Item item) {
    if (const auto omission = omission_of(page_.request(), item.name, item.now)) {
        page_.add_omitted(std::move(item), *omission);
    } else if (!fsm::is_storable_name(item.name)) {
        page_.add_conflict(std::move(item), Item::Reason::name_too_long,
                           "would have more than 4096 bytes");
    } else if (item.now && item.wanted && is_equal(*item.now, *item.wanted)) {
        page_.add_unchanged(std::move(item));
    } else if (item.now && item.wanted && !sync_.overwrites) {
        page_.add_omitted(std::move(item), {Item::Reason::exists, "exists, and differs"});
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
