#include "server/plan/plan_call.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "fsm/transaction.h"
#include "server/base/clock.h"
#include "server/plan/collector.h"
#include "server/plan/planner.h"
#include "server/plan/searches.h"
#include "server/plan/service_reads.h"
#include "server/service/history_calls.h"

namespace cairn::plan {
namespace {

using server::Awaitable;
using server::Code;
using server::Reason;

constexpr std::size_t page_examined_max = 100'000;
constexpr std::size_t undone_ranges_max = 10'000;  // each takes a read

Problem changed_since(std::string_view name, std::string_view moment) {
    return {Reason::condition_failed, (name.empty() ? "A value" : server::shown(name)) +
                                          " has changed since " + std::string(moment) +
                                          "; nothing was changed. Plan it again."};
}

class PlanRun {
 public:
    PlanRun(server::Service& service, server::Context& context, PlanCall& call,
            const server::Served& present)
        : service_(service),
          context_(context),
          call_(call),
          present_(present),
          collector_(call.request, call.is_dry_run, service.options().body_bytes_max()),
          reads_(service, context, present.index,
                 [this] { return planning_.held_bytes + collector_.held_bytes + preview_bytes_; }) {
    }

    Awaitable<Result<PlanResult>> run();
    // Returns the result of the first request with the key, which has written at this index.
    Awaitable<Result<PlanResult>> replay(Index index);

 private:
    // `written` is for a step that was applied before.
    Awaitable<std::optional<Problem>> plan(const Names* written = nullptr);
    Awaitable<std::optional<Problem>> resolve(server::Moment moment, Revert& revert);
    Awaitable<std::optional<Problem>> check_same_moment(const Revert& revert, std::int64_t ago_ns);
    // Returns the time of the newest change under the prefix up to that index, or 0.
    Awaitable<Result<std::int64_t>> last_change_ns(std::string prefix, Index until);
    Awaitable<Result<server::ListChanges::Answer>> find(server::FindChanges query);
    Awaitable<Result<Names>> find_former_leases();
    Awaitable<std::optional<Problem>> check_unchanged();
    Awaitable<std::optional<Problem>> write();
    Awaitable<server::Transact> take_transaction();
    // For a dry run that has its first page, or any page if it has steps.
    Awaitable<std::optional<Problem>> find_refusal();
    // These are for a run that the dry run has made, and return the problem of its write.
    Awaitable<std::optional<Problem>> try_whole(const PlanResult& first_page);
    Awaitable<std::optional<Problem>> try_page(const PlanResult& page, Steps& steps);
    Awaitable<Result<server::Forecast>> try_write(std::vector<fsm::Growth> earlier, bool is_last);
    // Tells the client how to go on.
    void finish_steps();
    Problem with_lasting_cause(Problem problem) const;
    // A list of conflicts is copied once more, into the body of its problem.
    std::size_t response_bytes() const {
        const PlanResult& result = collector_.result;
        return (result.has_conflicts && !call_.is_dry_run ? 2U : 1U) * result.response_bytes;
    }
    // The message and the command each have the values. The response replaces them, and can't be
    // refused after the write.
    std::size_t writing_bytes() const {
        return std::max(2 * collector_.written_bytes, response_bytes());
    }
    // The front end counts the result and its response from now on.
    PlanResult take_result();
    Problem too_large() const;

    server::Service& service_;
    server::Context& context_;
    PlanCall& call_;
    const server::Served present_;
    const std::int64_t began_ns_ = server::system_clock().steady_ns();
    std::size_t preview_bytes_ = 0;  // in a trial: the memory of the dry run's page
    Collector collector_;
    ServiceReads reads_;
    // An undo holds both the old and the new content of each name.
    Planning planning_{reads_, call_.planned_at.value_or(present_.index), present_.now_utc_ns,
                       2 * service_.options().body_bytes_max() + (std::size_t{8} << 20)};
};

Awaitable<Result<PlanResult>> PlanRun::run() {
    std::optional<Problem> problem = co_await plan();
    PlanResult& result = collector_.result;
    if (!problem && call_.is_dry_run) {
        result.index = planning_.index;
        if (call_.request.after.empty() || call_.steps) {
            problem = co_await find_refusal();
        }
    } else if (!problem && !result.has_conflicts && collector_.is_too_large) {
        problem = too_large();
    } else if (!problem && !result.has_conflicts) {
        problem = co_await check_unchanged();
    }
    if (!problem && !call_.is_dry_run && !result.has_conflicts && collector_.change_count != 0) {
        problem = co_await write();
    } else if (!problem) {
        problem = reads_.charge(response_bytes());
    }
    if (problem) {
        co_return with_lasting_cause(std::move(*problem));
    }
    co_return take_result();
}

void PlanRun::finish_steps() {
    PlanResult& result = collector_.result;
    Steps steps = *call_.steps;
    const bool has_more = result.summary.next || steps.advance();
    if (call_.is_dry_run) {
        steps.is_refused = steps.is_refused || result.refusal;
        result.needs_steps = steps.exceeds_transaction(service_.options().body_bytes_max());
        result.is_read_only = steps.change_count != 0 && !steps.may_write_some;
    } else {
        result.summary.unchanged_count = 0;  // each phase would count them again
    }
    result.steps = has_more || call_.is_dry_run ? steps.text() : "";
}

Problem PlanRun::with_lasting_cause(Problem problem) const {
    return problem.detail == server::too_much_buffered && reads_.exceeds_memory()
               ? too_many_changes(call_.request,
                                  "The changes are too large for this node's memory.")
               : std::move(problem);
}

Awaitable<std::optional<Problem>> PlanRun::find_refusal() {
    PlanResult& result = collector_.result;
    PlanCall whole = call_;
    whole.is_dry_run = false;
    whole.planned_at = planning_.index;
    whole.to = result.to ? std::optional(server::Moment{*result.to}) : std::nullopt;
    whole.request.items_max = SIZE_MAX;
    PlanRun trial(service_, context_, whole, present_);
    // The write will have only one charge, and a first charge may be larger than a second one.
    trial.preview_bytes_ = collector_.held_bytes;
    reads_.release();
    std::optional<Problem> problem = trial.reads_.charge();
    if (!problem) {
        auto attempt = call_.steps ? trial.try_page(result, *call_.steps) : trial.try_whole(result);
        problem = co_await std::move(attempt);
    }
    context_.receipt = {};
    if (problem) {
        problem = trial.with_lasting_cause(std::move(*problem));
    }
    const bool is_refusal =
        problem &&
        (problem->reason == Reason::too_many_changes || problem->code() == Code::forbidden ||
         problem->code() == Code::too_large || problem->code() == Code::quota_exceeded ||
         problem->reason == Reason::condition_failed);
    if (!is_refusal) {
        co_return problem;
    }
    problem->outcome = server::Outcome::not_applied;
    result.refusal = std::move(problem);
    co_return std::nullopt;
}

Awaitable<std::optional<Problem>> PlanRun::try_whole(const PlanResult& first_page) {
    if (first_page.summary.next) {
        if (std::optional<Problem> problem = co_await plan()) {
            co_return problem;
        }
    } else {
        std::ignore = std::ranges::all_of(
            first_page.items, [this](const Item& item) { return collector_.add(item); });
    }
    if (collector_.is_too_large || collector_.change_count == 0) {
        co_return collector_.is_too_large ? std::optional(too_large()) : std::nullopt;
    }
    const Result<server::Forecast> forecast = co_await try_write({}, true);
    co_return forecast ? std::nullopt : std::optional(forecast.error());
}

// A step checks only its own names, so the preview is what finds an outdated plan in time.
Awaitable<std::optional<Problem>> PlanRun::try_page(const PlanResult& page, Steps& steps) {
    const bool fits = steps.add_page(page.items, service_.options().body_bytes_max());
    for (const Item& item : page.items) {
        collector_.add(item);
        steps.may_write_some =
            steps.may_write_some || (item.change_count() != 0 && reads_.may_write(item.name));
    }
    if (steps.is_refused) {
        co_return std::nullopt;
    }
    if (!fits) {
        co_return Problem{Reason::too_many_changes,
                          "The undone moves connect too many values for one transaction; use a "
                          "revert."};
    }
    if (std::optional<Problem> problem = co_await check_unchanged()) {
        co_return problem;
    }
    if (collector_.change_count == 0 && (page.summary.next || steps.change_count == 0)) {
        co_return std::nullopt;
    }
    Result<server::Forecast> forecast = co_await try_write(steps.growths, !page.summary.next);
    if (!forecast) {
        co_return forecast.error();
    }
    steps.growths = std::move(forecast->growths);
    steps.frees_first = forecast->needs_freed_space;
    co_return std::nullopt;
}

Awaitable<Result<server::Forecast>> PlanRun::try_write(std::vector<fsm::Growth> earlier,
                                                       bool is_last) {
    if (std::optional<Problem> problem = reads_.check_limits(writing_bytes())) {
        co_return std::move(*problem);
    }
    server::TryTransact trial{co_await take_transaction(), std::move(earlier), is_last};
    server::Charge working(server::Use::call, service_.open_account(context_));
    if (!working.try_set(working_bytes_of(trial.transact))) {
        co_return server::passing(Reason::overloaded, server::too_much_buffered);
    }
    co_return co_await service_.call(context_, std::move(trial));
}

Awaitable<server::Transact> PlanRun::take_transaction() {
    const std::int64_t now_ns =
        present_.now_utc_ns + server::system_clock().steady_ns() - began_ns_;
    server::Transact transact{{}, call_.guard, fsm::planned_operations_max};
    transact.audits_checks = !std::holds_alternative<Sync>(call_.request.action);
    const fsm::Version version = service_.view(context_).version;
    transact.transaction = co_await service_.worker().run(
        true, [&] { return collector_.take_transaction(now_ns, planning_.index, version); });
    co_return transact;
}

PlanResult PlanRun::take_result() {
    if (call_.steps) {
        finish_steps();
    }
    if (std::holds_alternative<Undo>(call_.request.action)) {
        std::ranges::sort(collector_.result.items, {}, &Item::name);
    }
    if (server::Charge* const room = context_.room.charge) {
        room->set_account(context_.account);
        room->set(collector_.held_bytes + response_bytes());
    }
    return std::move(collector_.result);
}

Awaitable<std::optional<Problem>> PlanRun::plan(const Names* written) {
    if (planning_.index > present_.index) {
        co_return server::invalid("\"planned_at\" is ahead of this cluster, which is at " +
                                  std::to_string(present_.index) + ".");
    }
    if (const auto* const undo = std::get_if<Undo>(&call_.request.action)) {
        if (undo->ranges.size() > undone_ranges_max) {
            co_return server::invalid("An undo can have " + std::to_string(undone_ranges_max) +
                                      " indexes and ranges; join some into ranges.");
        }
        if (!undo->ranges.empty() && undo->ranges.back().last > present_.index) {
            co_return Problem{Reason::index_too_old,
                              "The index is ahead of this cluster, which is at " +
                                  std::to_string(present_.index) + "."};
        }
    } else if (auto* const revert = std::get_if<Revert>(&call_.request.action)) {
        if (std::optional<Problem> problem = co_await resolve(*call_.to, *revert)) {
            co_return problem;
        }
    }
    std::optional<StepFilter> step;
    if (call_.steps && !call_.is_dry_run) {
        Result<Names> former_leases = Names();
        if (call_.steps->unties) {
            former_leases = co_await find_former_leases();
        }
        if (!former_leases) {
            co_return former_leases.error();
        }
        step.emplace(*call_.steps,
                     StepFilter::Limits{call_.step_changes_max, service_.options().body_bytes_max(),
                                        reads_.sure_bytes(), written},
                     std::move(*former_leases), planning_.now_ns, collector_);
    }
    // One read can lead to a thousand items, each of which is much larger than what was read.
    std::optional<Problem> no_memory;
    const Sink sink = [&](Item item) {
        const bool takes_more = step ? step->add(std::move(item)) : collector_.add(std::move(item));
        no_memory = no_memory ? no_memory : reads_.charge();
        return takes_more && !no_memory;
    };
    Result<Summary> summary = co_await reads_.run(make_plan(call_.request, planning_, sink));
    if (no_memory || !summary) {
        co_return no_memory ? *no_memory : summary.error();
    }
    if (step) {
        // The other steps change the folder too.
        summary->permanent_count.reset();
        summary->next = step->next() ? std::max(*step->next(), call_.request.after) : summary->next;
    } else if (!call_.is_dry_run) {
        summary->next.reset();
    }
    collector_.result.summary = std::move(*summary);
    co_return std::nullopt;
}

Awaitable<Result<server::ListChanges::Answer>> PlanRun::find(server::FindChanges query) {
    Result<server::ListChanges::Answer> found = co_await service_.call(context_, std::move(query));
    // Only a denial has the line that the request needs in the audit log.
    context_.receipt.is_settled =
        !found && end_of(found.error().reason).kind == server::RequestEnd::Kind::denied;
    co_return found;
}

// No change is between a moment and itself, so this only looks the moment up.
Awaitable<std::optional<Problem>> PlanRun::resolve(server::Moment moment, Revert& revert) {
    revert.to = moment.index;
    if (moment.utc_ns) {
        const auto found =
            co_await find({revert.prefix.value_or(revert.name.value_or("")),
                           {.since = moment, .until = moment, .needs_exact_until = true}});
        if (!found) {
            co_return found.error();
        }
        revert.to = context_.receipt.served->index;
    }
    collector_.result.to = revert.to;
    if (moment.ago_ns && call_.planned_at) {
        co_return co_await check_same_moment(revert, *moment.ago_ns);
    }
    co_return std::nullopt;
}

// The duration has counted back from the preview, which was at some time after `planned_at`. All
// such times give the same plan, unless one of the values changed in the period that they cover.
Awaitable<std::optional<Problem>> PlanRun::check_same_moment(const Revert& revert,
                                                             std::int64_t ago_ns) {
    const Result<std::int64_t> planned_ns = co_await last_change_ns("", planning_.index);
    if (!planned_ns) {
        co_return planned_ns.error();
    }
    for (const std::optional<std::string>& prefix : {revert.prefix, revert.name}) {
        if (!prefix) {
            continue;
        }
        const Result<std::int64_t> changed_ns = co_await last_change_ns(*prefix, revert.to);
        if (!changed_ns) {
            co_return changed_ns.error();
        }
        if (*changed_ns != 0 && *changed_ns > *planned_ns - ago_ns) {
            co_return server::invalid(
                "That duration may mean another moment now than in the preview. With "
                "\"planned_at\", pass the index that the preview has returned as \"to\".");
        }
    }
    co_return std::nullopt;
}

Awaitable<Result<std::int64_t>> PlanRun::last_change_ns(std::string prefix, Index until) {
    const auto found = co_await find(
        {std::move(prefix), {.until = server::Moment{until}, .limit = 1, .keys_only = true}});
    if (!found) {
        co_return found.error();
    }
    co_return found->changes.empty() ? 0 : found->changes.front().time_ns;
}

Awaitable<Result<Names>> PlanRun::find_former_leases() {
    Names leases;
    const auto take = [&](Change& change) {
        const fsm::Bytes lease = change.before ? change.before->lease : nullptr;
        if (lease && change.before->index <= planning_.index && leases.emplace(*lease).second) {
            collector_.held_bytes += 2 * sizeof(std::string) + lease.size();
        }
        return true;
    };
    ChangesQuery query{"", planning_.index, present_.index, true};
    query.bounds = fsm::NameBounds::of_prefix("");
    const Result<std::size_t> read = co_await reads_.run(read_changes(reads_, query, take));
    co_return read ? Result<Names>(std::move(leases)) : read.error();
}

// The conditions of the write cover only the time since the state was read.
Awaitable<std::optional<Problem>> PlanRun::check_unchanged() {
    if (planning_.index == present_.index) {
        co_return std::nullopt;
    }
    // The earlier steps have changed the folder.
    const bool is_whole = !call_.steps || (call_.steps->phase == 0 && call_.request.after.empty());
    const std::vector<std::string> folders =
        is_whole ? folders_read_by(call_.request, collector_.result.is_truncated)
                 : std::vector<std::string>();
    const Result<std::optional<Change>> change = co_await reads_.run(find_outdating_change(
        call_.request, planning_, collector_.depended_names, folders, present_.index));
    if (!change || !change->has_value()) {
        co_return change ? std::nullopt : std::optional(change.error());
    }
    const Change& found = **change;
    Problem problem = changed_since(found.name, "index " + std::to_string(planning_.index));
    problem.failed.push_back({0, found.name, found.after ? found.after->index : 0});
    co_return problem;
}

Awaitable<std::optional<Problem>> PlanRun::write() {
    // A client that has left may have got another result from another node, which its key doesn't
    // record if nothing was written.
    if (std::optional<Problem> problem = reads_.check_limits(writing_bytes())) {
        co_return problem;
    }
    server::Transact transact = co_await take_transaction();
    const auto output = co_await service_.call(context_, std::move(transact));
    if (output) {
        collector_.result.index = output->index();
        co_return std::nullopt;
    }
    Problem problem = output.error();
    if (problem.status() == 412 && problem.code() == Code::conflict && !problem.failed.empty()) {
        problem.detail = changed_since(problem.failed.front().name, "it was read").detail;
    }
    if (problem.code() == Code::quota_exceeded && !call_.guard.comment.empty()) {
        problem.detail += " The comment counts too, once for each value.";
    }
    co_return problem;
}

// The store keeps only the transaction's outcome. The plan of the moment before it is the same as
// the first one, unless it has names that were created in between.
Awaitable<Result<PlanResult>> PlanRun::replay(Index index) {
    Names written;
    const auto take = [&](Change& change) {
        written.insert(std::move(change.name));
        planning_.now_ns = change.time_ns;
        return true;
    };
    const Result<std::size_t> hidden =
        co_await reads_.run(read_changes(reads_, {"", index - 1, index, true}, take));
    planning_.index = call_.planned_at.value_or(index - 1);
    if (call_.to && call_.to->ago_ns) {
        call_.to = server::Moment{.utc_ns = planning_.now_ns - *call_.to->ago_ns};
    }
    const bool is_known = hidden && *hidden == 0 && !written.empty();
    std::optional<Problem> problem;
    if (is_known) {
        problem = co_await plan(&written);
    }
    if (!is_known || problem || reads_.charge(response_bytes())) {
        // The client must not take the plan for complete.
        if (call_.steps) {
            Problem lost = problem.value_or(
                Problem{Reason::index_too_old, "The node can't tell where the next step begins."});
            lost.detail += " The step was applied at index " + std::to_string(index) + ".";
            lost.outcome = server::Outcome::unknown;
            co_return lost;
        }
        co_return PlanResult{.index = index, .is_truncated = true};
    }
    PlanResult& result = collector_.result;
    std::erase_if(result.items, [&](const Item& item) {
        return item.kind == Item::Kind::conflict ||
               (item.change_count() != 0 &&
                !written.contains(item.kind == Item::Kind::change ? item.name : item.source));
    });
    result.index = index;
    result.is_truncated = result.is_truncated || collector_.is_too_large;
    result.has_conflicts = false;
    co_return take_result();
}

Problem PlanRun::too_large() const {
    return too_many_changes(call_.request,
                            "The changes are too many or too large for one transaction.");
}

std::optional<Problem> check_steps(const PlanCall& call) {
    if (!call.steps) {
        return std::nullopt;
    }
    const Steps& steps = *call.steps;
    if (call.is_dry_run != (steps.phase == 0)) {
        return server::invalid(
            R"(Begin a dry run with "steps":true, and pass the "steps" of each response to the )"
            "next request. The writes begin after the last page.");
    }
    if (!call.is_dry_run && (!call.planned_at || (call.to && call.to->utc_ns))) {
        return server::invalid(
            R"(A step needs the preview's "index" as "planned_at", and for a revert its "to".)");
    }
    if (!call.is_dry_run && steps.is_refused) {
        return server::invalid("The preview has had a conflict or a refusal; nothing was changed.");
    }
    return std::nullopt;
}

// Returns the memory of the request's entries. The front end counts their texts with the body.
std::size_t entry_bytes_of(const Request& request) {
    constexpr std::size_t name_bytes = 64;
    constexpr std::size_t value_bytes = 144;
    const auto* const sync = std::get_if<Sync>(&request.action);
    return (request.names ? name_bytes * request.names->size() : 0) +
           (sync != nullptr ? value_bytes * sync->values->size() : 0);
}

Awaitable<Result<PlanResult>> serve(server::Service& service, server::Context& context,
                                    PlanCall& call) {
    const server::Guard& guard = call.guard;
    // An earlier request with the key is either found here, or applied after the plan's moment.
    server::GetOutcome get{call.is_dry_run ? "" : guard.idempotency_key.value_or(""),
                           guard.fingerprint.value_or(0)};
    const Result<server::GetOutcome::Answer> kept = co_await service.call(context, std::move(get));
    if (!kept) {
        context.receipt.discard_preparation(kept.error().reason);
        co_return kept.error();
    }
    server::Served present = *context.receipt.served;
    present.now_utc_ns =
        present.now_utc_ns != 0 ? present.now_utc_ns : server::system_clock().utc_ns();
    context.receipt = {};
    PlanRun run(service, context, call, present);
    if (!kept->output) {
        Result<PlanResult> result = co_await run.run();
        // A first request with the key was still under way, and may have had another plan.
        if (!result || !context.receipt.is_replayed) {
            co_return result;
        }
        const server::Receipt receipt = context.receipt;
        PlanRun again(service, context, call, {.index = result->index});
        Result<PlanResult> replayed = co_await again.replay(result->index);
        context.receipt = receipt;
        co_return replayed;
    }
    const fsm::Output& output = *kept->output;
    if (output.status == fsm::Status::idempotency_mismatch) {
        co_return server::problem_of(output, *guard.idempotency_key);
    }
    Result<PlanResult> result = changed_since("", "it was read");
    if (output.status == fsm::Status::ok) {
        result = co_await run.replay(output.index);
    }
    context.receipt = {.served = server::Served{.index = output.index}, .is_replayed = true};
    co_return result;
}

}  // namespace

Awaitable<Result<PlanResult>> call_plan(server::Service& service, server::Context& context,
                                        PlanCall call) {
    std::optional<Problem> problem = check(call.request);
    problem = problem ? problem : check_steps(call);
    problem = problem ? problem : server::check_idempotency_key(call.guard);
    problem = problem ? problem : server::check_comment(call.guard.comment);
    // It doesn't wait for the memory, because it would hold the entries meanwhile.
    server::Charge entries(server::Use::request, service.open_account(context));
    if (const std::size_t bytes = entry_bytes_of(call.request);
        !problem && bytes > server::small_buffer_bytes_max && !entries.try_set(bytes)) {
        problem = server::passing(Reason::overloaded, server::too_much_buffered);
    }
    if (problem) {
        co_return std::move(*problem);
    }
    call.request.examined_max = call.is_dry_run || call.steps ? page_examined_max : SIZE_MAX;
    Result<PlanResult> result = co_await serve(service, context, call);
    server::Receipt& receipt = context.receipt;
    // The receipt of a read would give the audit log an index at which nothing was written.
    if (!receipt.timing && !receipt.is_replayed) {
        receipt.served.reset();
    }
    co_return result;
}

}  // namespace cairn::plan
