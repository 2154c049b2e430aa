// Plans an undo. The history has all that it needs, except which names are leases.
#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "server/plan/actions.h"
#include "server/plan/searches.h"

namespace cairn::plan {
namespace {

using server::Reason;

bool has_same_bytes(const std::optional<Value>& one, const std::optional<Value>& other) {
    return one && other && *one->bytes == *other->bytes;
}

class UndoPlanner {
 public:
    UndoPlanner(const Undo& undo, Planning& planning, PageBuilder& page)
        : undo_(undo), planning_(planning), page_(page) {}

    Procedure<std::optional<Problem>> run();

 private:
    struct Target {
        // At first, `now` is the value right after the last of the undone writes.
        std::optional<Value> now;
        std::optional<Value> then;
        Index first_index = 0;  // these two are of the undone writes
        Index last_index = 0;
        Index later_index = 0;           // of the newest change after them; 0: none
        bool is_gone = false;            // that change has deleted it
        bool has_lost_lock = false;      // a later lock with this name has ended
        std::optional<Change> conflict;  // the newest
        bool was_changed = true;         // by the undone writes, all together
        bool is_on_page = false;
        // The undone writes have moved `then` of the source to `now` of its holder, in any number
        // of renames. A name has at most one of each.
        const std::string* source = nullptr;
        Target* holder = nullptr;
        std::optional<Item::Reason> source_reason;  // why its source is left out
        // An undone rename has moved a value here that was written by a write that isn't undone,
        // between two that are.
        bool holds_other_write = false;
    };

    Procedure<std::optional<Problem>> read_range(IndexRange range);
    void add_undone(Change& change);
    static void follow_value(const Change& change, bool is_newest, Target& target, Target* deleted);
    // Returns whether there are names beyond the page.
    bool keep_page();
    void add_other(Change& change);
    Procedure<std::optional<Problem>> read_conflicting_values();
    Procedure<std::optional<Problem>> find_renewals();
    Procedure<std::optional<Problem>> mark_leases();
    void add_item(const std::string& name, const Target& target);
    void mark_moved_values();
    std::optional<Item::Reason> reason_to_leave(std::string_view name, const Target& target) const;

    bool is_restored(const Target& target) const;
    std::optional<Omission> omission_of(std::string_view name, const Target& target) const;
    template <class Predicate>
    std::vector<std::string_view> names_if(const Predicate& predicate) const;
    bool fits_memory() const { return planning_.held_bytes <= planning_.held_bytes_max; }
    Problem too_large() const;

    const Undo& undo_;
    Planning& planning_;
    PageBuilder& page_;
    using Targets = std::map<std::string, Target, std::less<>>;
    Targets targets_;
    // The deletion that add_undone() got last, if that was its last change. A rename writes each
    // target right before it deletes the source.
    Target* deleted_ = nullptr;
};

Procedure<std::optional<Problem>> UndoPlanner::run() {
    std::optional<Problem> problem;
    for (auto range = undo_.ranges.rbegin(); range != undo_.ranges.rend() && !problem; ++range) {
        problem = co_await read_range(*range);
    }
    const bool has_more = keep_page();
    // The conditions of a write wouldn't do: they miss a name that was created and deleted again.
    const std::vector<std::string_view> names = names_if(
        [this](std::string_view name, const Target& target) { return !omission_of(name, target); });
    if (!problem) {
        problem = co_await find_changes(planning_.reads, names, undo_.ranges.front().last,
                                        planning_.index, [this](Change& change) {
                                            add_other(change);
                                            return true;
                                        });
    }
    if (!problem) {
        problem = co_await read_conflicting_values();
    }
    if (!problem && undo_.restores_ttls) {
        problem = co_await find_renewals();
    }
    if (!problem) {
        problem = co_await mark_leases();
    }
    if (problem) {
        co_return problem;
    }
    mark_moved_values();
    for (const auto& [name, target] : targets_) {
        if (target.is_on_page && page_.begin(name)) {
            add_item(name, target);
        }
    }
    if (has_more) {
        page_.end_early();
    }
    co_return std::nullopt;
}

// It reads one entry at a time, because only then does a node report the hidden changes.
Procedure<std::optional<Problem>> UndoPlanner::read_range(IndexRange range) {
    if (range.last > planning_.index) {
        // If the index is also ahead of the cluster, the command line gets the node's own error.
        const Result<std::size_t> read =
            co_await read_changes(planning_.reads, {"", range.last - 1, range.last},
                                  [](Change& /*change*/) { return false; });
        if (!read) {
            co_return read.error();
        }
    }
    bool has_changes = false;
    const auto take = [&](Change& change) {
        has_changes = true;
        add_undone(change);
        return fits_memory();
    };
    for (Index index = range.last; index >= range.first && range.last <= planning_.index; --index) {
        const Result<std::size_t> hidden =
            co_await read_changes(planning_.reads, {"", index - 1, index}, take);
        if (!hidden) {
            co_return hidden.error();
        }
        if (*hidden != 0) {
            co_return Problem{Reason::not_permitted,
                              "This token can't read " + std::to_string(*hidden) +
                                  " of the changes at index " + std::to_string(index) +
                                  ", so it can't undo them all; use another token, or cairn revert "
                                  "for your own folder."};
        }
        if (!fits_memory()) {
            co_return too_large();
        }
    }
    if (has_changes) {
        co_return std::nullopt;
    }
    const Index first = range.last <= planning_.index ? range.first : range.last;
    co_return Problem{Reason::no_such_value,
                      "No value was changed at index " + std::to_string(first) +
                          (range.last > first ? " to " + std::to_string(range.last) : "") +
                          "; cairn changes lists the indexes, and so does GET /v1/changes."};
}

// Changes come newest first, and a name can have several in one entry.
void UndoPlanner::add_undone(Change& change) {
    Target* const deleted = std::exchange(deleted_, nullptr);
    if (!page_.request().selects(change.name)) {
        return;
    }
    const auto [entry, is_newest] = targets_.try_emplace(std::move(change.name));
    Target& target = entry->second;
    target.first_index = change.index;
    if (!change.is_expiry) {
        deleted_ = change.after ? nullptr : &target;
        follow_value(change, is_newest, target, deleted);
    }
    if (is_newest) {
        constexpr std::size_t overhead_bytes = 400;
        planning_.held_bytes += overhead_bytes + entry->first.size() + content_bytes(change.after);
        target.now = std::move(change.after);
        target.last_index = change.index;
        if (target.now) {
            target.now->create_index = 0;  // only a creation by the undone writes counts
        }
    }
    if (target.now && !change.before) {
        target.now->create_index = change.index;
    }
    // An expiry isn't part of the write: the write saw the value as already deleted.
    if (is_newest || !change.is_expiry) {
        const bool has_expired = undo_.restores_ttls && change.before &&
                                 change.before->expire_ns != 0 &&
                                 change.before->expire_ns <= planning_.now_ns;
        planning_.held_bytes -= content_bytes(target.then);
        target.then = has_expired ? std::nullopt : std::move(change.before);
        planning_.held_bytes += content_bytes(target.then);
    }
}

// Follows the value that the change has written one step back: to the same name or to the source of
// a rename. Otherwise an undone write has made the value, and no name should keep it.
void UndoPlanner::follow_value(const Change& change, bool is_newest, Target& target,
                               Target* deleted) {
    Target* const holder = is_newest ? &target : std::exchange(target.holder, nullptr);
    if (holder == nullptr) {
        return;
    }
    if (!is_newest && !(target.then && change.after && target.then->index == change.after->index)) {
        holder->holds_other_write = holder != &target && target.then;
    } else if (has_same_bytes(change.before, change.after)) {
        target.holder = holder;
    } else if (deleted != nullptr && deleted->first_index == change.index &&
               has_same_bytes(deleted->then, change.after)) {
        deleted->holder = holder;
    }
}

// The sources of the page's names stay too, because their fate decides that of their holders.
bool UndoPlanner::keep_page() {
    for (auto& [name, target] : targets_) {
        Target* const holder = std::exchange(target.holder, nullptr);
        if (holder != nullptr && holder != &target && target.then) {
            holder->source = &name;
        }
    }
    Names sources;
    auto next = targets_.upper_bound(page_.request().after);
    for (std::size_t count = 0; next != targets_.end() && count < page_.request().items_max;
         ++count, ++next) {
        next->second.is_on_page = true;
        const std::string* source = next->second.source;
        while (source != nullptr && sources.insert(*source).second) {
            source = targets_.at(*source).source;
        }
    }
    const bool has_more = next != targets_.end();
    std::erase_if(targets_, [&](const Targets::value_type& entry) {
        const auto& [name, target] = entry;
        const bool is_erased = !target.is_on_page && !sources.contains(name);
        planning_.held_bytes -=
            is_erased ? content_bytes(target.now) + content_bytes(target.then) : 0;
        return is_erased;
    });
    for (auto& [name, target] : targets_) {
        target.was_changed = !is_restored(target);
        if (target.source != nullptr) {
            targets_.at(*target.source).holder = &target;
        }
    }
    return has_more;
}

void UndoPlanner::add_other(Change& change) {
    const auto range = std::ranges::lower_bound(undo_.ranges, change.index, {}, &IndexRange::last);
    const bool is_later = range == undo_.ranges.end();
    if (!is_later && range->first <= change.index) {
        return;
    }
    Target& target = targets_.find(change.name)->second;
    if (target.later_index == 0 && change.index > target.last_index) {
        target.later_index = change.index;
        target.is_gone = !change.after;
    }
    // A lock that has come and gone since leaves the name as the write left it.
    if (!target.now && is_later && is_temporary_change(change) &&
        (target.has_lost_lock || !change.after)) {
        target.has_lost_lock = true;
    } else if (change.is_expiry && is_later) {
        target.now.reset();  // the cause is a TTL from an undone write, or from a conflict
    } else if (change.index > target.first_index && !target.conflict) {
        planning_.held_bytes += change.name.size() + change.attribution.comment_bytes();
        target.conflict = Change{std::move(change.name), change.index, change.time_ns,
                                 std::move(change.attribution), change.is_expiry};
    }
}

// The present content decides whether a changed value is already back.
Procedure<std::optional<Problem>> UndoPlanner::read_conflicting_values() {
    std::map<Index, std::vector<std::string_view>> names_by_entry;
    for (auto& [name, target] : targets_) {
        if (target.conflict && target.later_index != 0) {
            planning_.held_bytes -= content_bytes(std::exchange(target.now, std::nullopt));
            if (!target.is_gone) {
                names_by_entry[target.later_index].push_back(name);
            }
        }
    }
    for (const auto& [index, names] : names_by_entry) {
        std::size_t missing_count = names.size();
        const auto take = [&](Change& change) {
            if (change.after && std::ranges::binary_search(names, std::string_view(change.name))) {
                planning_.held_bytes += content_bytes(change.after);
                targets_.find(change.name)->second.now = std::move(change.after);
                --missing_count;
            }
            return missing_count != 0 && fits_memory();
        };
        ChangesQuery query{common_prefix(names), index - 1, index};
        do {
            Result<ChangesPage> page = co_await planning_.reads.changes(query);
            if (!page) {
                co_return page.error();
            }
            query.after = std::ranges::all_of(page->changes, take) ? std::move(page->next) : "";
        } while (!query.after.empty());
        if (!fits_memory()) {
            co_return too_large();
        }
        if (missing_count != 0) {
            co_return Problem{Reason::not_permitted, "The rights of this token have changed."};
        }
    }
    co_return std::nullopt;
}

// Somebody may rely on a value that they have renewed, and the history doesn't show that.
Procedure<std::optional<Problem>> UndoPlanner::find_renewals() {
    for (auto& [name, target] : targets_) {
        if (!target.now || target.now->expire_ns == 0 || target.conflict ||
            omission_of(name, target)) {
            continue;
        }
        Result<std::optional<Value>> now = co_await planning_.reads.get(name, planning_.index);
        if (!now) {
            co_return now.error();
        }
        if (now->has_value() && !has_same_expiry(**now, *target.now)) {
            target.now->expire_ns = (*now)->expire_ns;
            target.conflict = Change{name};
        }
    }
    co_return std::nullopt;
}

Procedure<std::optional<Problem>> UndoPlanner::mark_leases() {
    const std::vector<std::string_view> deleted =
        names_if([this](std::string_view name, const Target& target) {
            return target.now && !target.then && !target.conflict && !omission_of(name, target);
        });
    const Result<Names> leases = co_await find_leases(planning_.reads, deleted);
    if (!leases) {
        co_return leases.error();
    }
    for (const std::string& name : *leases) {
        targets_.at(name).now->is_lease = true;
    }
    co_return std::nullopt;
}

void UndoPlanner::add_item(const std::string& name, const Target& target) {
    Item item{name, target.now, target.then};
    const bool is_renewed = target.conflict && target.conflict->index == 0;
    if (is_restored(target)) {
        page_.add_unchanged(std::move(item));
    } else if (is_renewed) {
        page_.add_conflict(std::move(item), Item::Reason::changed, "has got another TTL since");
    } else if (target.conflict) {
        item.changed_by = target.conflict;
        // A write that stored the same content again has nothing to take back here.
        if (target.was_changed) {
            page_.add_conflict(std::move(item), Item::Reason::changed, "has changed since");
        } else {
            page_.add_omitted(std::move(item), {Item::Reason::conflict, "has changed since"});
        }
    } else if (const auto omission = omission_of(name, target)) {
        page_.add_omitted(std::move(item), *omission);
    } else if (target.holds_other_write) {
        page_.add_conflict(std::move(item), Item::Reason::changed,
                           "was moved here after a write that isn't undone");
    } else if (target.source_reason) {
        page_.add_omitted(std::move(item),
                          {*target.source_reason, "was moved here from a name that is left out"});
    } else {
        page_.add(std::move(item));
    }
}

// Unless its source comes back, a moved value must stay where it is, or neither name would have it.
void UndoPlanner::mark_moved_values() {
    for (const auto& [name, source] : targets_) {
        const std::optional<Item::Reason> reason =
            source.holder != nullptr ? reason_to_leave(name, source) : std::nullopt;
        for (Target* holder = source.holder;
             reason && holder != nullptr && !holder->source_reason && !is_restored(*holder);
             holder = holder->holder) {
            holder->source_reason = reason;
        }
    }
}

// A conflict that isn't skipped is no reason, because the undo then writes nothing.
std::optional<Item::Reason> UndoPlanner::reason_to_leave(std::string_view name,
                                                         const Target& target) const {
    if (is_restored(target)) {
        return std::nullopt;
    }
    const std::optional<Omission> omission = omission_of(name, target);
    if (omission && !target.conflict) {
        return omission->reason;
    }
    const bool is_skipped = page_.request().skips_conflicts
                                ? target.conflict || target.holds_other_write
                                : target.conflict && !target.was_changed;
    return is_skipped ? std::optional(Item::Reason::conflict) : std::nullopt;
}

bool UndoPlanner::is_restored(const Target& target) const {
    return has_same_content(target.now, target.then) &&
           (!undo_.restores_ttls || !target.now || has_same_expiry(*target.now, *target.then));
}

std::optional<Omission> UndoPlanner::omission_of(std::string_view name,
                                                 const Target& target) const {
    const std::optional<Omission> omission = restore_omission(name, target.now, target.then);
    if (!omission || !undo_.restores_ttls) {
        return omission;
    }
    const std::optional<Omission> of_now = copy_omission(name, target.now, planning_.now_ns);
    return of_now || !copy_omission(name, target.then, planning_.now_ns) ? of_now : omission;
}

template <class Predicate>
std::vector<std::string_view> UndoPlanner::names_if(const Predicate& predicate) const {
    std::vector<std::string_view> names;
    for (const auto& [name, target] : targets_) {
        if (predicate(name, target)) {
            names.push_back(name);
        }
    }
    return names;
}

Problem UndoPlanner::too_large() const {
    return too_many_changes(page_.request(),
                            "The changes are too large for the memory of this node.");
}

}  // namespace

Procedure<std::optional<Problem>> plan_action(const Undo& undo, Planning& planning,
                                              PageBuilder& page) {
    UndoPlanner planner(undo, planning, page);
    co_return co_await planner.run();
}

}  // namespace cairn::plan
