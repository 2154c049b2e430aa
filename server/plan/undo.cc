// Plans an undo. The history has all that it needs, except leases and renewals.
#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "server/plan/actions.h"
#include "server/plan/searches.h"
#include "server/plan/undone_moves.h"

namespace cairn::plan {
namespace {

using server::Reason;

// What becomes of a name.
struct Fate {
    enum class Kind : std::uint8_t { change, unchanged, omitted, conflict };
    Kind kind = Kind::change;
    Omission cause = {};
};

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
    bool has_write_between = false;  // one that isn't undone, between two that are
    bool was_changed = true;         // by the undone writes, all together
    bool has_ended_lease = false;    // `then` has one
    // A name that isn't selected, or isn't on the page, is here for the sake of one that is.
    bool is_selected = true;
    bool is_on_page = false;
    Fate fate;
};

class UndoPlanner {
 public:
    UndoPlanner(const Undo& undo, Planning& planning, PageBuilder& page)
        : undo_(undo), planning_(planning), page_(page) {}

    Procedure<std::optional<Problem>> run();

 private:
    using Step = Procedure<std::optional<Problem>>;

    Step read_targets();
    Step read_ranges(ChangeSink sink);
    Step read_range(IndexRange range, ChangeSink sink);
    void add_undone(Change& change);
    // Returns whether there are names beyond the page.
    bool keep_page();
    Step find_other_changes();
    void add_other(Change& change);
    Step read_conflicting_values();
    Step find_renewals();
    Step mark_leases();
    Step find_ended_leases();

    Fate own_fate(std::string_view name, const Target& target) const;
    // Returns what it means for the other names of its moves, if they can't be taken back.
    std::optional<Fate> fate_of_group(std::string_view name, const Target& target) const;
    void decide();
    void add_item(const std::string& name, const Target& target);
    // Returns whether the undo takes the value from `holder` back to `origin`.
    bool moves_back(const UndoneMoves::Member* holder, const UndoneMoves::Member* origin) const;

    // The value that the name gets.
    std::optional<Value> wanted(const Target& target) const {
        return value_to_restore(target.now, target.then, planning_.now_ns);
    }
    bool is_restored(const Target& target) const { return is_same(target.now, wanted(target)); }
    bool is_written(const Fate& fate) const {
        return fate.kind == Fate::Kind::change ||
               (fate.kind == Fate::Kind::conflict && !page_.request().skips_conflicts);
    }
    std::optional<Omission> omission_of(std::string_view name, const Target& target) const {
        return restore_omission(page_.request(), name, target.now, target.then);
    }
    template <class Predicate>
    std::vector<std::string_view> names_if(const Predicate& predicate) const;
    bool fits_memory() const { return planning_.held_bytes <= planning_.held_bytes_max; }
    Problem too_large() const;

    const Undo& undo_;
    Planning& planning_;
    PageBuilder& page_;
    using Targets = std::map<std::string, Target, std::less<>>;
    Targets targets_;
    UndoneMoves moves_;
    UnrecordedMoves unrecorded_;
};

Procedure<std::optional<Problem>> UndoPlanner::run() {
    std::optional<Problem> problem = co_await read_targets();
    const bool has_more = !problem && keep_page();
    for (const auto step : {&UndoPlanner::find_other_changes, &UndoPlanner::read_conflicting_values,
                            &UndoPlanner::find_renewals, &UndoPlanner::mark_leases,
                            &UndoPlanner::find_ended_leases}) {
        if (!problem) {
            problem = co_await (this->*step)();
        }
    }
    if (problem) {
        co_return problem;
    }
    decide();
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

// With Request::names, only the first pass can tell which other names matter.
UndoPlanner::Step UndoPlanner::read_targets() {
    std::optional<Problem> problem = co_await read_ranges([this](Change& change) {
        planning_.held_bytes += change.may_be_move ? unrecorded_.add(change) : moves_.add(change);
        if (page_.select(change.name)) {
            add_undone(change);
        }
        return fits_memory();
    });
    moves_.finish();
    if (problem || !page_.request().names) {
        co_return problem;
    }
    Names selected = *page_.request().names;
    moves_.add_groups(selected);
    Names needed = selected;
    unrecorded_.add_sources(needed);
    if (needed.size() != page_.request().names->size()) {
        problem = co_await read_ranges([&](Change& change) {
            if (!page_.request().selects(change.name) && needed.contains(change.name)) {
                add_undone(change);
            }
            return fits_memory();
        });
    }
    for (auto& [name, target] : targets_) {
        target.is_selected = selected.contains(name);
    }
    co_return problem;
}

UndoPlanner::Step UndoPlanner::read_ranges(ChangeSink sink) {
    std::optional<Problem> problem;
    for (auto range = undo_.ranges.rbegin(); range != undo_.ranges.rend() && !problem; ++range) {
        problem = co_await read_range(*range, sink);
    }
    co_return problem;
}

// It reads one entry at a time, because only then does a node report the hidden changes.
UndoPlanner::Step UndoPlanner::read_range(IndexRange range, ChangeSink sink) {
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
        return sink(change);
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
    const auto [entry, is_newest] = targets_.try_emplace(std::move(change.name));
    Target& target = entry->second;
    target.first_index = change.index;
    if (is_newest) {
        constexpr std::size_t overhead_bytes = 480;
        planning_.held_bytes += overhead_bytes + entry->first.size() + content_bytes(change.after);
        target.now = std::move(change.after);
        target.last_index = change.index;
    }
    // An expiry isn't part of the write: the write saw the value as already deleted.
    if (is_newest || !change.is_expiry) {
        planning_.held_bytes -= content_bytes(target.then);
        target.then = std::move(change.before);
        planning_.held_bytes += content_bytes(target.then);
    }
}

// It also keeps the names whose fate decides that of a name on the page.
bool UndoPlanner::keep_page() {
    Names kept;
    auto next = targets_.upper_bound(page_.request().after);
    for (; next != targets_.end(); ++next) {
        if (next->second.is_selected && kept.size() == page_.request().items_max) {
            break;
        }
        if (next->second.is_selected) {
            next->second.is_on_page = true;
            kept.insert(kept.end(), next->first);
        }
    }
    const bool has_more = next != targets_.end();
    for (const auto& [name, target] : targets_) {
        if (target.is_on_page && target.then && target.then->lease) {
            kept.emplace(*target.then->lease);
        }
    }
    moves_.add_groups(kept);
    unrecorded_.add_sources(kept);
    moves_.add_groups(kept);
    std::erase_if(targets_, [&](const Targets::value_type& entry) {
        const auto& [name, target] = entry;
        const bool is_erased = !kept.contains(name);
        planning_.held_bytes -=
            is_erased ? content_bytes(target.now) + content_bytes(target.then) : 0;
        return is_erased;
    });
    for (auto& [name, target] : targets_) {
        target.was_changed = !is_same(target.now, target.then);
    }
    return has_more;
}

// The conditions of a write wouldn't do: they miss a name that was created and deleted again. Locks
// change often, so it follows one only if it has replaced a value that can return after it.
UndoPlanner::Step UndoPlanner::find_other_changes() {
    const std::vector<std::string_view> names = names_if([this](std::string_view name,
                                                                const Target& target) {
        return !plan::omission_of(page_.request(), name, target.then ? target.then : target.now);
    });
    co_return co_await find_changes(planning_.reads, names, undo_.ranges.front().last,
                                    planning_.index, [this](Change& change) {
                                        add_other(change);
                                        return true;
                                    });
}

void UndoPlanner::add_other(Change& change) {
    const auto range = std::ranges::lower_bound(undo_.ranges, change.index, {}, &IndexRange::last);
    if (range != undo_.ranges.end() && range->first <= change.index) {
        return;
    }
    Target& target = targets_.find(change.name)->second;
    if (target.later_index == 0 && change.index > target.last_index) {
        target.later_index = change.index;
        target.is_gone = !change.after;
    }
    target.has_write_between = target.has_write_between || (change.index > target.first_index &&
                                                            change.index < target.last_index);
    // A lock that has come and gone since leaves the name as the write left it.
    if (!target.now && change.index > target.last_index && is_left_alone(page_.request(), change) &&
        (target.has_lost_lock || !change.after)) {
        target.has_lost_lock = true;
    } else if (change.is_expiry && change.index > target.last_index) {
        target.now.reset();  // the cause is a TTL from an undone write, or from a conflict
    } else if (change.index > target.first_index && !target.conflict) {
        planning_.held_bytes += change.name.size() + change.attribution.detail_bytes();
        target.conflict = Change{std::move(change.name), change.index, change.time_ns,
                                 std::move(change.attribution), change.is_expiry};
    }
}

// The present content decides whether a changed value is already back.
UndoPlanner::Step UndoPlanner::read_conflicting_values() {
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
UndoPlanner::Step UndoPlanner::find_renewals() {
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

UndoPlanner::Step UndoPlanner::mark_leases() {
    const std::vector<std::string_view> existing =
        names_if([this](std::string_view name, const Target& each) {
            return each.now && own_fate(name, each).kind == Fate::Kind::change;
        });
    const Result<Names> leases = co_await find_leases(planning_.reads, existing);
    if (!leases) {
        co_return leases.error();
    }
    for (const std::string& name : *leases) {
        targets_.at(name).now->is_lease = true;
    }
    co_return std::nullopt;
}

// The undo itself can bring a lease back, or delete it. It may leave out a name of a move, so such
// a name counts as no lease.
UndoPlanner::Step UndoPlanner::find_ended_leases() {
    LeaseLookup lookup(planning_.reads);
    for (auto& [name, target] : targets_) {
        const std::optional<Value> tied = wanted(target);
        if (!tied || !tied->lease || own_fate(name, target).kind != Fate::Kind::change) {
            continue;
        }
        const auto lease = targets_.find(*tied->lease);
        if (lease != targets_.end() && lease->second.is_selected &&
            own_fate(lease->first, lease->second).kind == Fate::Kind::change) {
            const std::optional<Value> restored = wanted(lease->second);
            target.has_ended_lease =
                !restored || restored->lease || moves_.find(lease->first) != nullptr;
            continue;
        }
        const Result<bool> has_ended = co_await lookup.has_ended(*tied);
        if (!has_ended) {
            co_return has_ended.error();
        }
        target.has_ended_lease = *has_ended;
    }
    co_return std::nullopt;
}

// ---- decisions

Fate UndoPlanner::own_fate(std::string_view name, const Target& target) const {
    using enum Fate::Kind;
    if (const std::optional<Omission> omission = omission_of(name, target)) {
        return {omitted, *omission};
    }
    if (is_restored(target)) {
        return target.then && !target.now ? Fate{omitted, expired_omission} : Fate{unchanged};
    }
    if (target.conflict && target.conflict->index == 0) {
        return {conflict, {Item::Reason::changed, "has got another TTL since"}};
    }
    if (target.conflict) {
        // A write that stored the same content again has nothing to take back here.
        return target.was_changed ? Fate{conflict, {Item::Reason::changed, "has changed since"}}
                                  : Fate{omitted, {Item::Reason::conflict, "has changed since"}};
    }
    if (const auto omission = tie_omission(planning_.reads, name, wanted(target))) {
        return {omitted, *omission};
    }
    return target.has_ended_lease ? Fate{omitted, ended_lease_omission} : Fate();
}

std::optional<Fate> UndoPlanner::fate_of_group(std::string_view name, const Target& target) const {
    const UndoneMoves::Member& member = *moves_.find(name);
    const bool is_source = member.is_source;
    const Fate& fate = target.fate;
    // The value can't return to this name, but it has lived on under its new one.
    if (member.holder != nullptr && has_expired(target.then, planning_.now_ns) &&
        targets_.find(member.holder->name)->second.now) {
        return Fate{Fate::Kind::omitted,
                    {Item::Reason::expired, "was moved here, and would have expired by now"}};
    }
    if (fate.kind == Fate::Kind::unchanged || fate.cause.reason == Item::Reason::expired) {
        // The name is back, but an undone move may have taken the other write's value along.
        return is_source && target.has_write_between
                   ? std::optional(
                         Fate{Fate::Kind::conflict,
                              {Item::Reason::changed, "was moved after a write that isn't undone"}})
                   : std::nullopt;
    }
    if (is_written(fate) || (!is_source && !target.was_changed)) {
        return std::nullopt;
    }
    return Fate{Fate::Kind::omitted,
                {fate.kind == Fate::Kind::conflict ? Item::Reason::conflict : fate.cause.reason,
                 "was moved to or from a name that is left out"}};
}

void UndoPlanner::decide() {
    std::map<std::size_t, Fate> groups;
    for (auto& [name, target] : targets_) {
        target.fate = own_fate(name, target);
        if (const UndoneMoves::Member* const member = moves_.find(name)) {
            if (const std::optional<Fate> fate = fate_of_group(name, target)) {
                groups.emplace(member->group, *fate);
            }
        }
    }
    for (auto& [name, target] : targets_) {
        const UndoneMoves::Member* const member = moves_.find(name);
        if (member != nullptr && target.fate.kind == Fate::Kind::change) {
            target.fate = groups.try_emplace(member->group).first->second;
        }
        const bool returns = target.is_selected && is_written(target.fate);
        if (is_restored(target) ? target.has_write_between : !returns) {
            unrecorded_.leave(name);
        }
    }
}

bool UndoPlanner::moves_back(const UndoneMoves::Member* holder,
                             const UndoneMoves::Member* origin) const {
    if (holder == nullptr || origin == nullptr) {
        return false;
    }
    const Target& from = targets_.find(holder->name)->second;
    const Target& to = targets_.find(origin->name)->second;
    return from.fate.kind == Fate::Kind::change && to.fate.kind == Fate::Kind::change && from.now &&
           wanted(to);
}

void UndoPlanner::add_item(const std::string& name, const Target& target) {
    const auto& [kind, cause] = target.fate;
    Item item{name, target.now, kind == Fate::Kind::omitted ? target.then : wanted(target)};
    const bool is_changed_since =
        cause.reason == Item::Reason::changed || cause.reason == Item::Reason::conflict;
    if (is_changed_since && target.conflict && target.conflict->index != 0) {
        item.changed_by = target.conflict;
    }
    if (kind == Fate::Kind::unchanged) {
        page_.add_unchanged(std::move(item));
    } else if (kind == Fate::Kind::omitted) {
        page_.add_omitted(std::move(item), cause);
    } else if (kind == Fate::Kind::conflict) {
        page_.add_conflict(std::move(item), cause.reason, cause.detail);
    } else if (const std::string_view loser = unrecorded_.find_loser(name, !item.wanted);
               item.now && !loser.empty()) {
        item.kind = Item::Kind::conflict;
        item.reason = Item::Reason::only_copy;
        item.detail = "may have the only copy of " + server::shown(loser) + ", which is left out";
        page_.add(std::move(item));
    } else {
        if (const UndoneMoves::Member* const member = moves_.find(name)) {
            item.moved_from = moves_back(member->holder, member) ? member->holder->name : "";
            item.moved_to = moves_back(member, member->origin) ? member->origin->name : "";
        }
        page_.add(std::move(item));
    }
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
