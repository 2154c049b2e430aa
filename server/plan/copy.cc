// Plans a copy or a rename, by comparing the sources with their targets at one moment.
#include <algorithm>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "server/plan/actions.h"
#include "server/plan/searches.h"

namespace cairn::plan {
namespace {

class CopyPlanner {
 public:
    CopyPlanner(const Copy& copy, Planning& planning, PageBuilder& page)
        : copy_(copy), planning_(planning), page_(page) {}

    Procedure<std::optional<Problem>> plan_value();
    Procedure<std::optional<Problem>> plan_folder();

 private:
    Procedure<Result<std::optional<ValuePair>>> take_next(
        ValueCursor& sources, ValueCursor& targets, const std::optional<std::string>& after_rest);
    Item item_of(ValuePair pair) const;
    // A folder that moves up is a part of its target.
    bool is_in_source(const Item& item) const {
        return copy_.is_folder() && item.name.starts_with(copy_.from);
    }
    bool is_wanted(const Item& item);
    void add_item(Item item);

    const Copy& copy_;
    Planning& planning_;
    PageBuilder& page_;
};

Procedure<std::optional<Problem>> CopyPlanner::plan_value() {
    ValuePair pair;
    for (const bool is_source : {true, false}) {
        const std::string& name = is_source ? copy_.from : copy_.to;
        Result<std::optional<Value>> value = co_await planning_.reads.get(name, planning_.index);
        if (!value) {
            co_return value.error();
        }
        const std::vector<std::string_view> names(value->has_value() ? 1 : 0, name);
        const Result<Names> leases = co_await find_leases(planning_.reads, names);
        if (!leases) {
            co_return leases.error();
        }
        if (value->has_value()) {
            (*value)->is_lease = !leases->empty();
        } else if (is_source) {
            co_return Problem{server::Reason::no_such_value,
                              "There is no value " + server::shown(name) +
                                  ". For a folder, end both names with a slash."};
        }
        (is_source ? pair.left : pair.right) = std::move(*value);
    }
    Item item = item_of(std::move(pair));
    if (item.name > page_.request().after && page_.begin(item.name) && is_wanted(item)) {
        add_item(std::move(item));
    }
    co_return std::nullopt;
}

Procedure<std::optional<Problem>> CopyPlanner::plan_folder() {
    const std::string& after = page_.request().after;
    if (!after.empty() && !after.starts_with(copy_.to)) {
        co_return server::invalid("\"after\" must be the \"next\" of the page before.");
    }
    const std::string after_source =
        after.empty() ? "" : copy_.from + after.substr(copy_.to.size());
    ValueCursor sources(planning_.reads, {copy_.from, after_source, planning_.index});
    ValueCursor targets(planning_.reads, {copy_.to, after, planning_.index});
    ValueCursor source_leases(planning_.reads, {.prefix = copy_.from, .only_leases = true});
    ValueCursor target_leases(planning_.reads, {.prefix = copy_.to, .only_leases = true});
    std::optional<Problem> problem = co_await sources.seek({});
    // With `prune`, a mistyped source would otherwise delete the whole target.
    if (!problem && after.empty() && sources.is_at_end()) {
        problem = Problem{server::Reason::no_such_value,
                          "There are no values under " + server::shown(copy_.from) + "."};
    }
    for (std::optional<std::string> rest; !problem;) {
        Result<std::optional<ValuePair>> next = co_await take_next(sources, targets, rest);
        if (!next || !next->has_value()) {
            co_return next ? std::nullopt : std::optional(next.error());
        }
        rest = (*next)->rest;
        Item item = item_of(std::move(**next));
        if (!page_.begin(item.name)) {
            break;
        }
        if (is_wanted(item)) {
            problem = co_await mark_lease(source_leases, item.source, item.wanted);
            if (!problem) {
                problem = co_await mark_lease(target_leases, item.name, item.now);
            }
            if (problem) {
                break;
            }
            add_item(std::move(item));
        }
    }
    co_return problem;
}

Procedure<Result<std::optional<ValuePair>>> CopyPlanner::take_next(
    ValueCursor& sources, ValueCursor& targets, const std::optional<std::string>& after_rest) {
    const auto of_source = page_.next_selected(copy_.from, after_rest);
    const auto of_target = page_.next_selected(copy_.to, after_rest);
    if (!of_source && !of_target) {
        co_return std::optional<ValuePair>();
    }
    std::string first_rest(std::min(of_source.value_or(of_target.value_or("")),
                                    of_target.value_or(of_source.value_or(""))));
    // Without `prune`, the other values of the target don't matter.
    if (!copy_.prunes) {
        if (std::optional<Problem> problem = co_await sources.seek(copy_.from + first_rest)) {
            co_return std::move(*problem);
        }
        if (sources.is_at_end()) {
            co_return std::optional<ValuePair>();
        }
        first_rest = sources.name().substr(copy_.from.size());
    }
    co_return co_await take_pair(sources, targets, first_rest);
}

Item CopyPlanner::item_of(ValuePair pair) const {
    Item item{copy_.to + pair.rest, std::move(pair.right), std::move(pair.left)};
    if (item.wanted) {
        item.source = copy_.from + pair.rest;
        item.is_rename = copy_.is_rename;
    }
    return item;
}

bool CopyPlanner::is_wanted(const Item& item) {
    if (!item.wanted) {
        return !is_in_source(item) && page_.select(item.name);
    }
    const bool has_source = page_.select(item.source);
    return page_.select(item.name) || has_source;
}

void CopyPlanner::add_item(Item item) {
    const Request& request = page_.request();
    const std::optional<Omission> of_source =
        item.wanted ? omission_of(request, item.source, item.wanted) : std::nullopt;
    if (of_source) {
        const std::string detail = "has a source that " + std::string(of_source->detail);
        page_.add_omitted(std::move(item), {of_source->reason, detail});
    } else if (const auto of_target = omission_of(request, item.name, item.now)) {
        page_.add_omitted(std::move(item), *of_target);
    } else if (const auto of_tie = tie_omission(planning_.reads, item.name, item.wanted)) {
        page_.add_omitted(std::move(item), *of_tie);
    } else if (is_in_source(item)) {
        page_.add_conflict(std::move(item), Item::Reason::inside_source,
                           "would be inside the source again");
    } else if (!fsm::is_storable_name(item.name)) {
        page_.add_conflict(std::move(item), Item::Reason::name_too_long,
                           "would have more than 4096 bytes");
    } else if (item.now && item.wanted && is_equal(*item.now, *item.wanted)) {
        page_.add_unchanged(std::move(item));
    } else if (!item.now || !item.wanted || copy_.overwrites) {
        page_.add(std::move(item));
    } else if (copy_.is_rename) {
        page_.add_conflict(std::move(item), Item::Reason::exists, "exists, and differs");
    } else {
        page_.add_omitted(std::move(item), {Item::Reason::exists, "exists, and differs"});
    }
}

}  // namespace

Procedure<std::optional<Problem>> plan_action(const Copy& copy, Planning& planning,
                                              PageBuilder& page) {
    CopyPlanner planner(copy, planning, page);
    auto work = copy.is_folder() ? planner.plan_folder() : planner.plan_value();
    co_return co_await work;
}

}  // namespace cairn::plan
