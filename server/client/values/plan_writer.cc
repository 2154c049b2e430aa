#include "server/client/values/plan_writer.h"

#include <algorithm>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/import/plan.h"
#include "server/client/import/report.h"
#include "server/client/processes/stop_signals.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/quota_forecast.h"

namespace cairn::client {

BatchOperation planned_operation(std::string name, const StoredValue* stored,
                                 std::optional<std::string_view> value, bool keeps_expiry) {
    BatchOperation operation{
        .name = std::move(name), .value = value, .index = 0, .keeps_expiry = keeps_expiry};
    const auto counted = [&operation](std::string_view bytes, std::string_view lease) {
        return static_cast<std::int64_t>(importing::stored_bytes(operation.name, bytes, lease));
    };
    if (value) {
        operation.growth_bytes =
            counted(*value, keeps_expiry && stored != nullptr ? stored->lease : "");
    }
    if (stored != nullptr) {
        operation.index = stored->index;
        operation.replaced_bytes = stored->bytes.size();
        operation.growth_bytes -= counted(stored->bytes, stored->lease);
    }
    return operation;
}

bool PlanWriter::announce() {
    std::size_t count = 0;
    for (std::size_t at = done_; at < plan_.count; at += writer_.fitting(plan_, at)) {
        ++count;
    }
    if (count > 1) {
        has_steps_ = true;
        complain(fmt::format(
            "{} changes are too many or too large for one transaction{}", plan_.count - done_,
            options_.atomic
                ? ", which --atomic requires; nothing was changed"
                : fmt::format("; they take {}, and readers can see the steps in between", count)));
    }
    return count <= 1 || !options_.atomic;
}

std::optional<BatchWriter::Sent> PlanWriter::send_next(BatchWriter::Mode mode) {
    bool may_split = true;
    BatchWriter::Sent sent =
        writer_.send(plan_, done_, mode, [&] { return may_split = announce(); });
    return may_split ? std::optional(std::move(sent)) : std::nullopt;
}

// Whether the token may write none of the names. A sample decides, because each refusal is a line
// in the audit log.
bool PlanWriter::is_read_only() {
    constexpr std::size_t samples_max = 8;
    const std::size_t samples = std::min(samples_max, plan_.count);
    for (std::size_t i = 0; i < samples; ++i) {
        const std::size_t at = i * (plan_.count - 1) / std::max<std::size_t>(samples - 1, 1);
        const BatchSource sample{at + 1, plan_.at};
        if (writer_.send(sample, at, BatchWriter::Mode::rehearse).asked.reply.status != 403) {
            return false;
        }
    }
    return true;
}

int PlanWriter::rehearse() {
    importing::Progress progress("checked", plan_.count, "changes");
    std::vector<std::size_t> ends;
    for (done_ = 0; done_ < plan_.count; ends.push_back(done_)) {
        const std::optional<BatchWriter::Sent> sent = send_next(BatchWriter::Mode::rehearse);
        if (!sent) {
            return exit_refused;
        }
        const unsigned status = sent->asked.reply.status;
        if (status == 403 && options_.dry_run && done_ == 0 && is_read_only()) {
            // Such tokens are meant for previews and for detecting drift.
            complain("warning: this token may not write the values; the real run needs another");
            return exit_done;
        }
        if (status != 412) {
            return report_progress(report_refusal(*sent), 0);
        }
        done_ += sent->count;
        progress.advance(sent->count, 0);
    }
    return forecast_quotas(session_, plan_, ends);
}

int PlanWriter::write() {
    importing::Progress progress("applied", plan_.count, "changes");
    if (has_steps_) {
        defer_stop_signals();
    }
    for (done_ = 0; done_ < plan_.count;) {
        if (is_stop_requested()) {
            complain("interrupted");
            return report_progress(exit_refused, 0);
        }
        const std::optional<BatchWriter::Sent> sent = send_next(BatchWriter::Mode::write);
        if (!sent) {
            return exit_refused;
        }
        const Asked& asked = sent->asked;
        const std::uint64_t index = sent->committed.index;
        if (asked.verdict.exit_status != exit_done || index == 0) {
            const bool is_unknown = asked.verdict.unknown || asked.reply.status == 200;
            return report_progress(report_refusal(*sent), is_unknown ? sent->count : 0);
        }
        indexes_.push_back(index);
        done_ += sent->count;
        progress.advance(sent->count, 0);
    }
    return exit_done;
}

int PlanWriter::report_refusal(const BatchWriter::Sent& sent) const {
    const Asked& asked = sent.asked;
    if (asked.verdict.exit_status == exit_done) {
        return foreign_answer(asked);
    }
    if (asked.reply.status == 412 && !asked.verdict.unknown) {
        const Json answer = parse_json(asked.reply.body);
        std::string names;
        for (const Json& failure : member_of(answer, "failed")) {
            names += (names.empty() ? "" : ", ") + server::in_quotes(name_of(failure));
        }
        return fail(session_, asked, "somebody else has changed " + names + " meanwhile");
    }
    std::string largest;
    std::size_t largest_bytes = 0;
    for (std::size_t i = 0; i < sent.count && asked.reply.status == 413; ++i) {
        const BatchOperation operation = plan_.at(done_ + i);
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
