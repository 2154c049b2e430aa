#include "server/plan/undone_moves.h"

#include <algorithm>
#include <utility>

namespace cairn::plan {
namespace {

constexpr std::size_t name_overhead_bytes = 160;

}  // namespace

UndoneMoves::Member& UndoneMoves::member(const std::string& name) {
    auto& [key, member] = *members_.try_emplace(name).first;
    member.name = key;
    return member;
}

std::size_t UndoneMoves::add(const Change& change) {
    if (change.moved_to.empty() && change.after) {
        return 0;
    }
    steps_.push_front({change.index, &member(change.name),
                       change.moved_to.empty() ? nullptr : &member(change.moved_to)});
    return (change.moved_to.empty() ? 1U : 2U) * name_overhead_bytes + change.name.size() +
           change.moved_to.size();
}

void UndoneMoves::finish() {
    std::ranges::sort(steps_, {}, &Step::index);
    find_groups();
    follow_values();
    steps_ = {};
}

void UndoneMoves::find_groups() {
    std::map<Member*, std::vector<Member*>> neighbors;
    for (const Step& step : steps_) {
        if (step.to != nullptr) {
            step.from->is_source = true;
            neighbors[step.from].push_back(step.to);
            neighbors[step.to].push_back(step.from);
        }
    }
    for (const auto& [first, unused] : neighbors) {
        if (first->group != 0) {
            continue;
        }
        std::vector<const Member*>& group = groups_.emplace_back();
        for (std::vector<Member*> reached{first}; !reached.empty();) {
            Member* const next = reached.back();
            reached.pop_back();
            if (std::exchange(next->group, groups_.size()) == 0) {
                group.push_back(next);
                std::ranges::copy(neighbors.at(next), std::back_inserter(reached));
            }
        }
        std::ranges::sort(group, {}, &Member::name);
    }
}

// The moves of one entry happen at once, so two names can swap their values.
void UndoneMoves::follow_values() {
    std::map<Member*, Member*> origins;  // a name that isn't here has its own value
    std::vector<std::pair<Member*, Member*>> arrivals;
    for (auto step = steps_.begin(); step != steps_.end(); ++step) {
        if (step->from->group != 0) {
            Member*& origin = origins.try_emplace(step->from, step->from).first->second;
            if (step->to != nullptr) {
                arrivals.emplace_back(step->to, origin);
            }
            origin = nullptr;
        }
        if (std::next(step) == steps_.end() || std::next(step)->index != step->index) {
            for (const auto& [holder, origin] : std::exchange(arrivals, {})) {
                origins[holder] = origin;
            }
        }
    }
    for (const auto& [holder, origin] : origins) {
        if (origin != nullptr && origin != holder) {
            origin->holder = holder;
            holder->origin = origin;
        }
    }
}

const UndoneMoves::Member* UndoneMoves::find(std::string_view name) const {
    const auto found = members_.find(name);
    return found == members_.end() || found->second.group == 0 ? nullptr : &found->second;
}

bool UndoneMoves::has_only(const std::function<bool(std::string_view)>& is_allowed) const {
    return std::ranges::all_of(members_, [&](const auto& each) { return is_allowed(each.first); });
}

// ---- UnrecordedMoves

std::size_t UnrecordedMoves::add(const Change& change) {
    const auto& [before, after] = std::tie(change.before, change.after);
    if (change.is_expiry || (before && after && *before->bytes == *after->bytes)) {
        return 0;
    }
    const auto [entry, is_new] = contents_.try_emplace(change.name);
    const std::hash<std::string_view> hash;
    if (before) {
        entry->second.push_back(
            {hash(*before->bytes), after ? Content::Kind::replaced : Content::Kind::deleted});
    }
    if (after) {
        entry->second.push_back({hash(*after->bytes), Content::Kind::got});
        got_.insert(entry->second.back().hash);
    }
    return 2 * sizeof(Content) + (is_new ? name_overhead_bytes + change.name.size() : 0);
}

bool UnrecordedMoves::may_be_source(const Change& change) const {
    return change.may_be_move && !change.is_expiry && change.before &&
           (!change.after || *change.before->bytes != *change.after->bytes) &&
           got_.contains(std::hash<std::string_view>()(*change.before->bytes));
}

void UnrecordedMoves::leave(std::string_view name) {
    if (const auto found = contents_.find(name); found != contents_.end()) {
        for (const Content& content : found->second) {
            left_.try_emplace({content.hash, content.kind}, found->first);
        }
    }
}

// A rename and the undo of one both delete a name. Two updates, as of flags, are neither.
std::string_view UnrecordedMoves::find_loser(std::string_view name, bool is_deleted) const {
    const auto found = contents_.find(name);
    if (found == contents_.end()) {
        return {};
    }
    for (const Content& content : found->second) {
        auto loser = left_.find({content.hash, Content::Kind::deleted});
        if (loser == left_.end() && is_deleted) {
            loser = left_.find({content.hash, Content::Kind::replaced});
        }
        if (content.kind == Content::Kind::got && loser != left_.end()) {
            return loser->second;
        }
    }
    return {};
}

}  // namespace cairn::plan
