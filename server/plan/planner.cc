#include "server/plan/planner.h"

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "fsm/text.h"
#include "server/base/shell_word.h"
#include "server/plan/actions.h"
#include "server/plan/searches.h"

namespace cairn::plan {
namespace {

using server::invalid;
using server::shown;

std::optional<Problem> check_action(const Undo& undo, const Names& /*names*/) {
    Index last = 0;
    for (const IndexRange& range : undo.ranges) {
        if (range.first == 0 || range.last < range.first) {
            return invalid(range_text(range) + " is not an index or a range of indexes.");
        }
        if (range.first <= std::exchange(last, range.last)) {
            return invalid("The index " + std::to_string(range.first) + " is given twice.");
        }
    }
    return undo.ranges.empty() ? std::optional(invalid("Name at least one index to undo."))
                               : std::nullopt;
}

// Such a name is most likely a mistake, such as a name without its folder.
std::optional<Problem> check_inside(const Names& names, const auto& is_inside) {
    const auto outside = std::ranges::find_if_not(names, is_inside);
    if (outside == names.end()) {
        return std::nullopt;
    }
    return invalid("The request can't change " + shown(*outside) +
                   "; \"names\" takes the whole names of its values.");
}

std::optional<Problem> check_action(const Revert& revert, const Names& names) {
    if ((revert.name && !fsm::is_storable_name(*revert.name)) ||
        (revert.prefix && !fsm::is_storable_prefix(*revert.prefix))) {
        return invalid("A name or prefix must have 1 to 4096 bytes.");
    }
    return check_inside(names, [&](const std::string& name) {
        return name == revert.name || (revert.prefix && name.starts_with(*revert.prefix));
    });
}

std::optional<Problem> check_action(const Copy& copy, const Names& names) {
    if (!fsm::is_storable_name(copy.from) || !fsm::is_storable_name(copy.to)) {
        return invalid("The source and the target must have 1 to 4096 bytes.");
    }
    if (copy.is_folder() != copy.to.ends_with('/')) {
        return invalid(
            "For a folder, end both the source and the target with a slash. For one value, give "
            "both whole names.");
    }
    if (copy.from == copy.to) {
        return invalid("The target is the same as the source.");
    }
    if (copy.is_folder() && copy.to.starts_with(copy.from)) {
        return invalid(shown(copy.to) + " is inside " + shown(copy.from) +
                       "; choose a folder outside it.");
    }
    if (copy.prunes && !copy.is_folder()) {
        return invalid("\"prune\" needs two folders.");
    }
    return check_inside(names, [&](const std::string& name) {
        return copy.is_folder() ? name.starts_with(copy.from) || name.starts_with(copy.to)
                                : name == copy.from || name == copy.to;
    });
}

std::optional<Problem> check_action(const Sync& sync, const Names& names) {
    if (sync.prefix.empty() ? sync.prunes
                            : !fsm::is_storable_name(sync.prefix) || !sync.prefix.ends_with('/')) {
        return invalid(R"("prefix" must be a folder that ends with a slash, such as "app/".)");
    }
    if (!sync.until.empty() && !sync.until.starts_with(sync.prefix)) {
        return invalid(R"("until" must be a whole name in the folder.)");
    }
    // The likely cause is a file that a script has failed to read.
    if (sync.prunes && sync.values->empty() && names.empty() && !sync.allows_empty) {
        return invalid(R"("values" is empty, so "prune" would delete the whole folder. If you )"
                       R"(want that, add "allow_empty":true.)");
    }
    return check_inside(names,
                        [&](const std::string& name) { return name.starts_with(sync.prefix); });
}

std::string command_words(const Undo& undo) {
    constexpr std::size_t shown_ranges_max = 20;
    std::string words = "undo";
    for (const IndexRange& range : undo.ranges) {
        words += ' ' + range_text(range);
    }
    return undo.ranges.size() > shown_ranges_max ? "undo INDEX…" : words;
}

// The flags come first, so that names with a dash can follow "--".
std::string operand_words(std::initializer_list<std::string_view> names) {
    std::string words;
    for (const std::string_view name : names) {
        words += ' ' + server::shell_word(name);
    }
    const auto has_dash = [](std::string_view name) { return name.starts_with('-'); };
    return std::ranges::any_of(names, has_dash) ? " --" + words : words;
}

std::string command_words(const Revert& revert) {
    const bool is_name = revert.name && (!revert.prefix || revert.prefix == *revert.name + '/');
    const std::string& name = is_name ? *revert.name : *revert.prefix;
    return "revert --to " + std::to_string(revert.to) +
           (name.empty() ? " --all" : operand_words({name}));
}

std::string command_words(const Copy& copy) {
    return std::string(copy.is_rename ? "rename" : "copy") +
           (copy.overwrites ? " --overwrite" : "") + (copy.prunes ? " --prune" : "") +
           operand_words({copy.from, copy.to});
}

std::string command_words(const Sync& sync) {
    return std::string(sync.prunes ? "sync --prune" : "sync") +
           operand_words({"FILE", sync.prefix});
}

// These return whether that command lacks a part of the request, apart from its names.
bool lacks_flags(const Undo& /*undo*/, const Request& /*request*/) {
    return false;
}

bool lacks_flags(const Revert& revert, const Request& /*request*/) {
    const std::string prefix = revert.prefix.value_or("");
    return !prefix.empty() &&
           (!prefix.ends_with('/') || (revert.name && prefix != *revert.name + '/'));
}

bool lacks_flags(const Copy& /*copy*/, const Request& request) {
    return request.skips_conflicts;
}

bool lacks_flags(const Sync& sync, const Request& request) {
    return !sync.overwrites || !request.restores_ttls;
}

}  // namespace

std::string_view name_of(Item::Reason reason) {
    constexpr auto names = std::to_array<std::string_view>(
        {"", "unchanged", "temporary", "lock", "lease", "expired", "exists", "conflict", "changed",
         "inside_source", "name_too_long", "only_copy"});
    static_assert(names.size() == static_cast<std::size_t>(Item::Reason::only_copy) + 1);
    return names.at(static_cast<std::size_t>(reason));
}

std::string range_text(const IndexRange& range) {
    return std::to_string(range.first) +
           (range.last == range.first ? "" : '-' + std::to_string(range.last));
}

// ---- PageBuilder

bool PageBuilder::ends_if_full() {
    if (is_sink_full_ || item_count_ >= request_.items_max ||
        examined_count_ == request_.examined_max) {
        end_with(last_name_);
    }
    return summary_.next.has_value();
}

bool PageBuilder::begin(std::string_view name) {
    if (ends_if_full()) {
        return false;
    }
    last_name_ = name;
    ++examined_count_;
    return true;
}

bool PageBuilder::select(std::string_view name) {
    if (!request_.names) {
        return true;
    }
    const auto found = request_.names->find(name);
    if (found != request_.names->end()) {
        found_names_.insert(&*found);
    }
    return found != request_.names->end();
}

std::optional<std::string_view> PageBuilder::next_selected(
    std::string_view prefix, const std::optional<std::string>& after_rest) const {
    if (!request_.names) {
        return "";
    }
    const auto next = after_rest ? request_.names->upper_bound(std::string(prefix) + *after_rest)
                                 : request_.names->lower_bound(prefix);
    if (next == request_.names->end() || !next->starts_with(prefix)) {
        return std::nullopt;
    }
    return std::string_view(*next).substr(prefix.size());
}

std::optional<Problem> PageBuilder::check_names() const {
    if (!request_.names || !request_.after.empty() || summary_.next) {
        return std::nullopt;
    }
    for (const std::string& name : *request_.names) {
        if (!found_names_.contains(&name)) {
            return Problem{server::Reason::no_such_value,
                           "The plan has no value " + shown(name) + "; check \"names\"."};
        }
    }
    return std::nullopt;
}

void PageBuilder::add(Item item) {
    ++item_count_;
    is_sink_full_ = !sink_(std::move(item)) || is_sink_full_;
}

void PageBuilder::add_unchanged(Item item) {
    count_unchanged();
    add_omitted(std::move(item), {Item::Reason::unchanged, "already has that content"});
}

void PageBuilder::add_omitted(Item item, const Omission& omission) {
    item.kind = Item::Kind::skipped;
    item.reason = omission.reason;
    item.detail = omission.detail;
    add(std::move(item));
}

void PageBuilder::add_conflict(Item item, Item::Reason reason, std::string_view detail) {
    item.kind = request_.skips_conflicts ? Item::Kind::skipped : Item::Kind::conflict;
    item.reason = request_.skips_conflicts ? Item::Reason::conflict : reason;
    item.detail = detail;
    add(std::move(item));
}

// ---- the interface

std::optional<Problem> check(const Request& request) {
    const Names none;
    const Names& names = request.names ? *request.names : none;
    return std::visit([&](const auto& action) { return check_action(action, names); },
                      request.action);
}

Procedure<Result<Summary>> make_plan(const Request& request, Planning& planning, const Sink& sink) {
    PageBuilder page(request, sink);
    std::optional<Problem> problem = co_await std::visit(
        [&](const auto& action) { return plan_action(action, planning, page); }, request.action);
    planning.held_bytes = 0;
    problem = problem ? problem : page.check_names();
    if (problem) {
        co_return std::move(*problem);
    }
    co_return page.summary();
}

std::vector<std::string> folders_read_by(const Request& request, bool lacks_items) {
    const auto* const revert = std::get_if<Revert>(&request.action);
    const auto* const sync = std::get_if<Sync>(&request.action);
    const auto* const copy = std::get_if<Copy>(&request.action);
    if (request.names) {
        return {};
    }
    if (revert != nullptr && revert->prefix) {
        return {*revert->prefix};
    }
    if (sync != nullptr && (sync->prunes || lacks_items)) {
        return {sync->prefix};
    }
    return copy != nullptr && lacks_items ? std::vector{copy->from, copy->to}
                                          : std::vector<std::string>();
}

Procedure<Result<std::optional<Change>>> find_outdating_change(
    const Request& request, const Planning& planning, const Names& names,
    const std::vector<std::string>& folders, Index until) {
    std::optional<Change> found;
    const std::vector<std::string_view> sorted(names.begin(), names.end());
    std::optional<Problem> problem = co_await find_changes(
        planning.reads, sorted, {"", planning.index, until, true}, [&](Change& change) {
            found = std::move(change);
            return false;
        });
    if (problem) {
        co_return std::move(*problem);
    }
    const auto* const sync = std::get_if<Sync>(&request.action);
    const bool counts_new_names = sync != nullptr && sync->prunes;
    for (auto folder = folders.begin(); folder != folders.end() && !found; ++folder) {
        const auto take = [&](Change& change) {
            if ((counts_new_names || (change.before && change.before->index <= planning.index)) &&
                !is_left_alone(request, change)) {
                found = std::move(change);
            }
            return !found;
        };
        const Result<std::size_t> hidden =
            co_await read_changes(planning.reads, {*folder, planning.index, until, true}, take);
        if (!hidden) {
            co_return hidden.error();
        }
    }
    co_return found;
}

Problem too_many_changes(const Request& request, std::string_view sentence) {
    const auto* const undo = std::get_if<Undo>(&request.action);
    std::string words =
        std::visit([](const auto& action) { return command_words(action); }, request.action);
    if (!request.restores_ttls && !std::holds_alternative<Sync>(request.action)) {
        words.insert(words.find(' '), " --no-restore-ttls");
    }
    const bool has_other_options =
        request.names ||
        std::visit([&](const auto& action) { return lacks_flags(action, request); },
                   request.action);
    return {server::Reason::too_many_changes,
            std::string(sentence) +
                (has_other_options
                     ? " Send them in parts, with \"steps\". Without your other options, this"
                     : " This") +
                " command makes them in steps: cairn " + words +
                (undo != nullptr && request.skips_conflicts ? " --skip-conflicts" : "")};
}

}  // namespace cairn::plan
