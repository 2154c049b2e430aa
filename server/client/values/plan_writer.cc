#include "server/client/values/plan_writer.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/progress.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/terminal/text.h"
#include "server/client/values/undo_line.h"
#include "server/client/values/write_limits.h"

namespace cairn::client {
namespace {

// Lists the first few names of an error's `failed`.
std::string failed_names(const Json& failed) {
    constexpr std::size_t shown_max = 10;
    std::string names;
    for (std::size_t i = 0; i < std::min(failed.size(), shown_max); ++i) {
        names += (i == 0 ? "" : ", ") + server::in_quotes(name_of(failed[i]));
    }
    return failed.size() > shown_max
               ? fmt::format("{} and at least {} more", names, failed.size() - shown_max)
               : names;
}

std::string prefix_of_all(const BatchSource& plan) {
    std::string prefix = plan.at(0).name;
    for (std::size_t at = 0; at < plan.count; ++at) {
        const BatchOperation operation = plan.at(at);
        prefix.erase(std::ranges::mismatch(prefix, operation.name).in1, prefix.end());
        if (operation.partner) {
            prefix.erase(std::ranges::mismatch(prefix, operation.partner->name).in1, prefix.end());
        }
    }
    return prefix;
}

}  // namespace

BatchOperation planned_operation(std::string name, const StoredValue* stored,
                                 std::optional<std::string_view> value) {
    BatchOperation operation{.name = std::move(name), .value = value, .index = 0};
    const auto counted = [&operation](std::string_view bytes, std::string_view lease) {
        return static_cast<std::int64_t>(stored_bytes(operation.name, bytes, lease));
    };
    if (value) {
        operation.growth_bytes = counted(*value, "");
    }
    if (stored != nullptr) {
        operation.index = stored->index;
        operation.growth_bytes -= counted(stored->bytes, stored->lease);
    }
    return operation;
}

PlanWriter::PlanWriter(const PlanOptions& options, Session& session, BatchSource plan,
                       std::string rest_advice)
    : options_(options),
      session_(session),
      writer_(session.endpoints, options.comment),
      plan_(std::move(plan)),
      rest_advice_(std::move(rest_advice)),
      order_(plan_.count) {
    std::iota(order_.begin(), order_.end(), std::size_t{0});
    writer_.spare_leases();  // a new tie doesn't change the index of its lease
}

BatchSource PlanWriter::ordered() const {
    return {plan_.count, [this](std::size_t at) { return plan_.at(order_[at]); }};
}

WriteLimits& PlanWriter::limits() {
    if (!limits_) {
        writer_.fit_to(limits_.emplace(session_.endpoints));
    }
    return *limits_;
}

void PlanWriter::free_space_first() {
    std::vector<std::size_t> growing;
    order_.clear();
    std::int64_t growth_bytes = 0;  // of the joined operations from `first` on
    for (std::size_t at = 0, first = 0; at < plan_.count; ++at) {
        const BatchOperation operation = plan_.at(at);
        growth_bytes +=
            operation.growth_bytes + (operation.partner ? operation.partner->growth_bytes : 0);
        if (operation.joins_next) {
            continue;
        }
        const bool is_first = std::exchange(growth_bytes, 0) < 0;
        for (; first <= at; ++first) {
            (is_first ? order_ : growing).push_back(first);
        }
    }
    order_.insert(order_.end(), growing.begin(), growing.end());
}

void PlanWriter::announce() {
    if (!limits_ && writer_.fitting(ordered(), 0) < plan_.count) {
        limits();
    }
    std::size_t count = 0;
    for (std::size_t at = done_; at < plan_.count; at += writer_.fitting(ordered(), at)) {
        ++count;
    }
    if (std::exchange(transactions_, count) != count && count > 1) {
        complain(fmt::format(
            "{} changes are too many or too large for one transaction{}", plan_.count - done_,
            options_.atomic
                ? ", which --atomic requires; nothing was changed"
                : fmt::format("; they take {}, and readers can see the steps in between", count)));
    }
    if (count > 1 && options_.atomic) {
        throw Failure::reported(exit_refused);
    }
}

int PlanWriter::apply(ChangeCounts counts, Untouched untouched) {
    int status = exit_done;
    try {
        check();
        status = options_.dry_run ? exit_done : write();
    } catch (const RequestFailure& failure) {
        status = report_progress(report_refusal(failure.asked, plan_.count), 0);
    }
    return finish(status, counts, untouched);
}

int PlanWriter::report_outcome(const Asked& asked, std::uint64_t index, ChangeCounts counts,
                               Untouched untouched) {
    if (asked.verdict.exit_status != exit_done) {
        return report_failed_write(asked, plan_.count);
    }
    if (index != 0) {
        indexes_.push_back(index);
    }
    return finish(exit_done, counts, untouched);
}

int PlanWriter::finish(int status, ChangeCounts counts, Untouched untouched) const {
    if (status == exit_done) {
        status = print_summary(session_, options_.dry_run, counts, untouched, indexes_,
                               options_.dry_run ? options_.planned_at : 0);
    }
    return print_undo_line(session_, indexes_, status);
}

void PlanWriter::check() {
    // Any node takes a small plan as one transaction, and refuses that as a whole.
    BatchWriter smallest(session_.endpoints);
    smallest.fit_to(0);
    if (plan_.count == 0 || (!options_.dry_run && smallest.fitting(plan_, 0) == plan_.count)) {
        return;
    }
    std::string allowed;
    std::string forbidden;
    std::size_t largest_bytes = 0;
    for (std::size_t at = plan_.count; at-- > 0;) {
        const BatchOperation operation = plan_.at(at);
        (limits().may_write(operation.name) ? allowed : forbidden) = operation.name;
        if (const auto& partner = operation.partner; partner && partner->is_deleted) {
            (limits().may_write(partner->name) ? allowed : forbidden) = partner->name;
        }
        largest_bytes = std::max(largest_bytes, operation.value.value_or("").size());
    }
    if (allowed.empty() && options_.dry_run) {
        // Read-only tokens are meant for previews and for detecting drift.
        complain("warning: this token may not write the values; the real run needs another");
        return;
    }
    if (!forbidden.empty()) {
        throw RequestFailure{forbidden_write(forbidden), {}};
    }
    if (const auto max_bytes = limits().max_value_bytes();
        max_bytes && largest_bytes > *max_bytes) {
        throw RequestFailure{oversized_write(*max_bytes), {}};
    }
    announce();
    if (options_.dry_run || transactions_ > 1) {
        check_quotas();
    }
}

void PlanWriter::check_quotas() {
    const auto forecast_plan = [this, start = QuotaForecast(limits()), source = ordered()] {
        QuotaForecast forecast = start;
        for (std::size_t at = 0; at < source.count; forecast.end_transaction()) {
            for (const std::size_t end = at + writer_.fitting(source, at); at < end; ++at) {
                const BatchOperation operation = source.at(at);
                forecast.add(
                    operation.name,
                    operation.growth_bytes + (operation.value ? std::ssize(options_.comment) : 0));
                if (const auto& partner = operation.partner; partner && partner->is_deleted) {
                    forecast.add(partner->name, partner->growth_bytes);
                }
            }
        }
        return forecast;
    };
    if (forecast_plan().fits()) {
        return;
    }
    free_space_first();
    limits().read_comments(prefix_of_all(plan_));
    if (const std::optional<Excess> excess = forecast_plan().certain_excess()) {
        const Quota& quota = excess->quota;
        const std::string owner = quota.owner == Quota::Owner::token
                                      ? "token under " + server::in_quotes(quota.prefix)
                                  : quota.owner == Quota::Owner::store ? "store"
                                                                       : "cluster";
        const std::string detail = fmt::format(
            "the changes would exceed the quota of the {}: {} of {}; delete values first, or raise "
            "the quota",
            owner, server::byte_size_text(excess->needed_bytes),
            server::byte_size_text(quota.max_bytes));
        throw RequestFailure{write_over_quota(quota, detail), {}};
    }
}

int PlanWriter::write() {
    Progress progress("applied", plan_.count, "changes");
    if (transactions_ > 1) {
        defer_stop_signals();
    }
    const auto record = [&](std::size_t count, const CommitResult& committed) {
        if (committed.index != 0) {
            indexes_.push_back(committed.index);
            done_ += count;
            progress.advance(count, 0);
        }
        return committed.index != 0;
    };
    using End = BatchWriter::Outcome::End;
    const auto [end, applied_count, failed_count, asked] =
        writer_.write(ordered(), record, [this] { announce(); });
    if (end == End::interrupted) {
        complain("interrupted");
        return report_progress(exit_refused, 0);
    }
    return end == End::failed ? report_failed_write(asked, failed_count) : exit_done;
}

int PlanWriter::report_failed_write(const Asked& asked, std::size_t count) const {
    const bool is_unknown = asked.verdict.unknown || asked.reply.status == 200;
    return report_progress(report_refusal(asked, count), is_unknown ? count : 0);
}

int PlanWriter::report_refusal(const Asked& asked, std::size_t count) const {
    if (asked.reply.status == 412 && !asked.verdict.unknown) {
        const Json answer = parse_json(asked.reply.body);
        if (const Json& failed = member_of(answer, "failed");
            failed.is_array() && !failed.empty()) {
            return fail(session_, asked,
                        "somebody else has changed " + failed_names(failed) + " meanwhile");
        }
    }
    std::string largest;
    std::size_t largest_bytes = 0;
    for (std::size_t i = 0; i < count && asked.reply.status == 413; ++i) {
        const BatchOperation operation = plan_.at(order_[done_ + i]);
        if (operation.value && operation.value->size() > largest_bytes) {
            largest = operation.name.substr(options_.prefix.size());
            largest_bytes = operation.value->size();
        }
    }
    if (largest_bytes == 0 || asked.verdict.unknown) {
        return fail(session_, asked);
    }
    return fail(session_, asked,
                fmt::format("{} has {}: {}", server::in_quotes(largest),
                            server::byte_size_text(largest_bytes), asked.verdict.reason));
}

int PlanWriter::report_progress(int status, std::size_t unknown_count) const {
    if (indexes_.empty()) {
        if (unknown_count == 0) {
            complain("nothing was changed");
        }
        return status;
    }
    complain(fmt::format(
        "{} of {} changes were applied, up to index {}{}; {}", done_, plan_.count, indexes_.back(),
        unknown_count == 0 ? "" : fmt::format(", and perhaps {} more", unknown_count),
        rest_advice_));
    if (session_.json) {
        print(json_line(Json{{"applied", done_}, {"indexes", indexes_}}.dump()));
    }
    // That status promises that nothing was changed.
    return status == exit_unavailable ? exit_refused : status;
}

}  // namespace cairn::client
