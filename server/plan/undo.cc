// Plans an undo. The history has all that it needs, except leases and renewals.
#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "server/plan/actions.h"
#include "server/plan/searches.h"
#include "server/plan/undone_moves.h"
#include "server/plan/undone_writes.h"

namespace cairn::plan {
namespace {

using server::Reason;

constexpr std::size_t window_names_max = 2'000;
constexpr std::size_t window_bytes_max = std::size_t{3} << 20;
constexpr std::size_t listed_names_max = 10'000;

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
    bool is_selected = true;         // otherwise it is here for the sake of a name that is
    Fate fate;
};

Problem too_large() {
    return {Reason::too_many_changes,
            "The undone moves connect too many values for the memory of this node; use a revert."};
}

// What all windows of one page share.
struct UndoScope {
    const Undo& undo;
    Planning& planning;
    PageBuilder& page;
    UndoneWrites writes;
    std::optional<Names> selected;  // with the other names of their moves; none: all
};

// Plans for a few names in a row. It also reads the names whose fate decides theirs.
class UndoPlanner {
 public:
    // `has_all` says that the undo has no other names.
    UndoPlanner(UndoScope& scope, const Names& window, bool has_all)
        : scope_(scope), window_(window), has_all_(has_all) {}

    // It fails with Reason::too_many_changes before it has added an item, or not at all.
    Procedure<std::optional<Problem>> run();
    std::size_t target_count() const { return targets_.size(); }

 private:
    using Step = Procedure<std::optional<Problem>>;

    Step read_targets();
    Step read_connected(Names names);
    void add_undone(Change& change);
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
    void add_items(const std::string& name);
    void add_item(std::string_view name, bool joins_next);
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
    bool fits_memory() const { return planning_.held_bytes <= held_bytes_max_; }
    // A window that needs more than this is planned again with fewer names.
    void allow_window_bytes() {
        held_bytes_max_ = window_.size() == 1 ? planning_.held_bytes_max
                                              : std::min(planning_.held_bytes + window_bytes_max,
                                                         planning_.held_bytes_max);
    }

    UndoScope& scope_;
    const Names& window_;
    const bool has_all_;
    Planning& planning_ = scope_.planning;
    PageBuilder& page_ = scope_.page;
    std::size_t held_bytes_max_ = 0;
    Names read_names_;
    using Targets = std::map<std::string, Target, std::less<>>;
    Targets targets_;
    UndoneMoves moves_;
    UnrecordedMoves unrecorded_;
};

Procedure<std::optional<Problem>> UndoPlanner::run() {
    for (const auto step : {&UndoPlanner::read_targets, &UndoPlanner::find_other_changes,
                            &UndoPlanner::read_conflicting_values, &UndoPlanner::find_renewals,
                            &UndoPlanner::mark_leases, &UndoPlanner::find_ended_leases}) {
        if (std::optional<Problem> problem = co_await (this->*step)()) {
            co_return problem;
        }
    }
    decide();
    for (const std::string& name : window_) {
        if (targets_.contains(name) && page_.begin(name)) {
            add_items(name);
        }
    }
    co_return std::nullopt;
}

UndoPlanner::Step UndoPlanner::read_targets() {
    allow_window_bytes();
    std::optional<Problem> problem = co_await read_connected(window_);
    if (!problem && !has_all_ && unrecorded_.has_got_any()) {
        Names sources;
        problem = co_await scope_.writes.read_all([&](Change& change) {
            if (unrecorded_.may_be_source(change) && !read_names_.contains(change.name)) {
                planning_.held_bytes += sizeof(Target) + change.name.size();
                sources.insert(std::move(change.name));
            }
            return fits_memory();
        });
        if (!problem) {
            problem = co_await read_connected(std::move(sources));
        }
    }
    if (problem) {
        co_return problem;
    }
    allow_window_bytes();
    moves_.finish();
    if (!moves_.has_only([this](std::string_view name) { return targets_.contains(name); })) {
        co_return Problem{Reason::not_permitted, "The rights of this token have changed."};
    }
    for (auto& [name, target] : targets_) {
        target.was_changed = !is_same(target.now, target.then);
        target.is_selected = !scope_.selected || scope_.selected->contains(name);
    }
    co_return std::nullopt;
}

// Each round reads new names, so the limit for the memory ends the loop.
UndoPlanner::Step UndoPlanner::read_connected(Names names) {
    while (!names.empty() && fits_memory()) {
        read_names_.insert(names.begin(), names.end());
        Names connected;
        const auto take = [&](Change& change) {
            const std::string_view lease = change.before ? change.before->lease.or_empty() : "";
            for (const std::string_view name : {{change.moved_from}, {change.moved_to}, lease}) {
                if (!name.empty() && !read_names_.contains(name)) {
                    connected.emplace(name);
                }
            }
            planning_.held_bytes +=
                change.may_be_move ? unrecorded_.add(change) : moves_.add(change);
            add_undone(change);
            return fits_memory();
        };
        if (std::optional<Problem> problem = co_await scope_.writes.read(names, false, take)) {
            co_return problem;
        }
        names = std::move(connected);
        // A smaller window may be connected to just as many names.
        held_bytes_max_ = fits_memory() ? planning_.held_bytes_max : held_bytes_max_;
    }
    co_return fits_memory() ? std::nullopt : std::optional(too_large());
}

// Changes come newest first, and a name can have several in one entry.
void UndoPlanner::add_undone(Change& change) {
    // Writes in the order of their names are common, and then each name comes before all others.
    const std::size_t known_count = targets_.size();
    const auto entry = targets_.try_emplace(targets_.begin(), std::move(change.name));
    const bool is_newest = targets_.size() != known_count;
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

// The conditions of a write wouldn't do: they miss a name that was created and deleted again. Locks
// change often, so it follows one only if it has replaced a value that can return after it.
UndoPlanner::Step UndoPlanner::find_other_changes() {
    const std::vector<std::string_view> names = names_if([this](std::string_view name,
                                                                const Target& target) {
        return !plan::omission_of(page_.request(), name, target.then ? target.then : target.now);
    });
    const ChangesQuery query{"", scope_.undo.ranges.front().last, planning_.index, true};
    co_return co_await find_changes(planning_.reads, names, query, [this](Change& change) {
        add_other(change);
        return true;
    });
}

void UndoPlanner::add_other(Change& change) {
    if (scope_.writes.contains(change.index)) {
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
            if (change.after) {
                planning_.held_bytes += content_bytes(change.after);
                targets_.find(change.name)->second.now = std::move(change.after);
                --missing_count;
            }
            return missing_count != 0 && fits_memory();
        };
        if (std::optional<Problem> problem =
                co_await find_changes(planning_.reads, names, {"", index - 1, index}, take)) {
            co_return problem;
        }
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

// The names that moves connect all come with the first of them.
void UndoPlanner::add_items(const std::string& name) {
    const UndoneMoves::Member* const member = moves_.find(name);
    if (member == nullptr) {
        add_item(name, false);
    } else if (const auto& group = moves_.group_of(*member); group.front() == member) {
        for (const UndoneMoves::Member* const each : group) {
            add_item(each->name, each != group.back());
        }
    }
}

void UndoPlanner::add_item(std::string_view name, bool joins_next) {
    const Target& target = targets_.find(name)->second;
    const auto& [kind, cause] = target.fate;
    Item item{std::string(name), target.now,
              kind == Fate::Kind::omitted ? target.then : wanted(target)};
    item.joins_next = joins_next;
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

// Finds the request's names among the undone changes, and adds the other names of their moves.
Procedure<std::optional<Problem>> select_names(UndoScope& scope) {
    Names& selected = scope.selected.emplace(*scope.page.request().names);
    std::size_t added_bytes = 0;
    for (Names names = selected; !names.empty();) {
        Names connected;
        const auto take = [&](Change& change) {
            scope.page.select(change.name);
            for (const std::string& name : {change.moved_from, change.moved_to}) {
                if (!name.empty() && selected.insert(name).second) {
                    added_bytes += sizeof(Target) + name.size();
                    connected.insert(name);
                }
            }
            return added_bytes <= scope.planning.held_bytes_max;
        };
        if (std::optional<Problem> problem = co_await scope.writes.read(names, true, take)) {
            co_return problem;
        }
        if (added_bytes > scope.planning.held_bytes_max) {
            co_return too_large();
        }
        names = std::move(connected);
    }
    co_return std::nullopt;
}

std::size_t bytes_of_names(const Names& names) {
    std::size_t bytes = 0;
    for (const std::string& name : names) {
        bytes += name.size();
    }
    return bytes;
}

// Plans for the names in as many windows as their values need.
Procedure<std::optional<Problem>> plan_names(UndoScope& scope, Names names, bool has_all) {
    for (std::size_t size = window_names_max; !names.empty() && !scope.page.ends_if_full();) {
        size = std::min(size, names.size());
        const auto end = std::next(names.begin(), static_cast<std::ptrdiff_t>(size));
        const Names window(names.begin(), end);
        // The planner copies the window's names twice, and its searches do so again.
        const std::size_t name_bytes = bytes_of_names(names) + 4 * bytes_of_names(window);
        scope.planning.held_bytes = name_bytes;
        UndoPlanner planner(scope, window, has_all && end == names.end());
        const std::optional<Problem> problem = co_await planner.run();
        if (!problem) {
            names.erase(names.begin(), end);
            has_all = false;
            const bool has_room = scope.planning.held_bytes < name_bytes + window_bytes_max / 3;
            size = std::min(has_room ? 2 * size : size, window_names_max);
        } else if (problem->reason == Reason::too_many_changes && size > 1) {
            size = std::max<std::size_t>(std::min(size, planner.target_count()) / 2, 1);
        } else {
            co_return problem;
        }
    }
    co_return std::nullopt;
}

}  // namespace

Procedure<std::optional<Problem>> plan_action(const Undo& undo, Planning& planning,
                                              PageBuilder& page) {
    const Request& request = page.request();
    UndoScope scope{undo, planning, page, {undo, planning.reads}, std::nullopt};
    std::optional<Problem> problem;
    if (request.after.empty()) {
        problem = co_await scope.writes.check(planning.index);
    }
    if (!problem && request.names) {
        problem = co_await select_names(scope);
        if (problem) {
            co_return problem;
        }
        Names later(scope.selected->upper_bound(request.after), scope.selected->end());
        co_return co_await plan_names(scope, std::move(later), false);
    }
    for (std::string after = request.after; !problem && !page.ends_if_full();) {
        Result<UndoneWrites::NextNames> next = co_await scope.writes.next_names(
            after, std::min(request.items_max, listed_names_max), planning.held_bytes);
        if (!next || next->names.empty()) {
            co_return next ? std::nullopt : std::optional(next.error());
        }
        const bool has_all = after.empty() && !next->has_more;
        after = *next->names.rbegin();
        problem = co_await plan_names(scope, std::move(next->names), has_all);
        if (!next->has_more) {
            break;
        }
    }
    co_return problem;
}

}  // namespace cairn::plan
