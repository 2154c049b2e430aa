// Plans a revert, by comparing the values of two moments.
#include <utility>
#include <vector>

#include "server/plan/actions.h"
#include "server/plan/searches.h"

namespace cairn::plan {
namespace {

class RevertPlanner {
 public:
    RevertPlanner(const Revert& revert, Planning& planning, PageBuilder& page)
        : revert_(revert), planning_(planning), page_(page) {}

    Procedure<std::optional<Problem>> run();

 private:
    Procedure<std::optional<Problem>> plan_value();
    Procedure<std::optional<Problem>> plan_folder();
    // Returns whether nobody has written the name since. Only its expiry can have moved then.
    static bool is_untouched(const Item& item) {
        return item.now && item.wanted && item.now->index == item.wanted->index &&
               (item.now->expire_ns == 0) == (item.wanted->expire_ns == 0);
    }
    std::optional<Omission> omission_of(const Item& item) const {
        return restore_omission(page_.request(), item.name, item.now, item.wanted);
    }
    bool needs_lease_check(const Item& item) const {
        return item.now && !is_same(item.now, item.wanted) && !omission_of(item);
    }
    Procedure<std::optional<Problem>> add_item(Item item);

    const Revert& revert_;
    Planning& planning_;
    PageBuilder& page_;
    LeaseLookup leases_{planning_.reads};
    bool has_values_ = false;
};

Procedure<std::optional<Problem>> RevertPlanner::run() {
    const auto& [prefix, name, to] = revert_;
    const bool has_own_name = name && !(prefix && name->starts_with(*prefix));
    const bool is_name_first = has_own_name && (!prefix || *name < *prefix);
    std::optional<Problem> problem;
    if (is_name_first) {
        problem = co_await plan_value();
    }
    if (!problem && prefix) {
        problem = co_await plan_folder();
    }
    if (!problem && has_own_name && !is_name_first) {
        problem = co_await plan_value();
    }
    const Request& request = page_.request();
    if (problem || has_values_ || !request.after.empty() || request.names || prefix == "") {
        co_return problem;
    }
    co_return Problem{server::Reason::no_such_value,
                      (prefix ? "There are no values under " + server::shown(*prefix)
                              : "There is no value " + server::shown(*name)) +
                          ", now or at that moment."};
}

Procedure<std::optional<Problem>> RevertPlanner::plan_value() {
    const std::string& name = *revert_.name;
    if (name <= page_.request().after || !page_.begin(name)) {
        co_return std::nullopt;
    }
    Result<std::optional<Value>> then = co_await planning_.reads.get(name, revert_.to);
    if (!then) {
        co_return then.error();
    }
    Result<std::optional<Value>> now = co_await planning_.reads.get(name, planning_.index);
    if (!now) {
        co_return now.error();
    }
    Item item{name, std::move(*now), std::move(*then)};
    has_values_ = has_values_ || item.now || item.wanted;
    if ((!item.now && !item.wanted) || !page_.select(name)) {
        co_return std::nullopt;
    }
    if (is_untouched(item)) {
        page_.count_unchanged();
        co_return std::nullopt;
    }
    if (needs_lease_check(item)) {
        const std::vector<std::string_view> names{name};
        const Result<Names> leases = co_await find_leases(planning_.reads, names);
        if (!leases) {
            co_return leases.error();
        }
        item.now->is_lease = !leases->empty();
    }
    co_return co_await add_item(std::move(item));
}

Procedure<std::optional<Problem>> RevertPlanner::plan_folder() {
    const std::string& prefix = *revert_.prefix;
    const std::string& after = page_.request().after;
    ValueCursor then(planning_.reads, {prefix, after, revert_.to});
    ValueCursor now(planning_.reads, {prefix, after, planning_.index});
    ValueCursor leases(planning_.reads, {.prefix = prefix, .only_leases = true});
    for (std::optional<std::string> rest;;) {
        const std::optional<std::string_view> first_rest = page_.next_selected(prefix, rest);
        if (!first_rest) {
            co_return std::nullopt;
        }
        Result<std::optional<ValuePair>> next = co_await take_pair(now, then, *first_rest);
        if (!next || !next->has_value()) {
            co_return next ? std::nullopt : std::optional(next.error());
        }
        ValuePair& pair = **next;
        Item item{prefix + pair.rest, std::move(pair.left), std::move(pair.right)};
        rest = std::move(pair.rest);
        has_values_ = true;
        if (!page_.begin(item.name)) {
            co_return std::nullopt;
        }
        if (!page_.select(item.name)) {
            continue;
        }
        if (is_untouched(item)) {
            page_.count_unchanged();
            continue;
        }
        if (needs_lease_check(item)) {
            if (std::optional<Problem> problem = co_await mark_lease(leases, item.name, item.now)) {
                co_return problem;
            }
        }
        if (std::optional<Problem> problem = co_await add_item(std::move(item))) {
            co_return problem;
        }
    }
}

Procedure<std::optional<Problem>> RevertPlanner::add_item(Item item) {
    std::optional<Omission> omission = omission_of(item);
    if (!omission && !item.now && has_expired(item.wanted, planning_.now_ns)) {
        omission = expired_omission;
    }
    if (!omission) {
        item.wanted = value_to_restore(item.now, item.wanted, planning_.now_ns);
        if (is_same(item.now, item.wanted)) {
            page_.add_unchanged(std::move(item));
            co_return std::nullopt;
        }
        omission = tie_omission(planning_.reads, item.name, item.wanted);
    }
    if (!omission && item.wanted && item.wanted->lease) {
        const std::string_view lease = *item.wanted->lease;
        const bool is_restored =
            (lease == revert_.name || (revert_.prefix && lease.starts_with(*revert_.prefix))) &&
            page_.request().selects(lease);
        const Result<bool> has_ended = co_await leases_.has_ended(*item.wanted, is_restored);
        if (!has_ended) {
            co_return has_ended.error();
        }
        omission = *has_ended ? std::optional(ended_lease_omission) : std::nullopt;
    }
    if (omission) {
        page_.add_omitted(std::move(item), *omission);
    } else {
        page_.add(std::move(item));
    }
    co_return std::nullopt;
}

}  // namespace

Procedure<std::optional<Problem>> plan_action(const Revert& revert, Planning& planning,
                                              PageBuilder& page) {
    RevertPlanner planner(revert, planning, page);
    co_return co_await planner.run();
}

}  // namespace cairn::plan
