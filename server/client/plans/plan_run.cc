#include "server/client/plans/plan_run.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/base64.h"
#include "server/base/printable.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/progress.h"
#include "server/client/terminal/stop_signals.h"
#include "server/client/terminal/text.h"
#include "server/client/values/undo_line.h"

namespace cairn::client {
namespace {

// The node decides where a page or a step ends. Larger parts would mostly be sent in vain.
constexpr PartSize page_part_size{1'000, std::size_t{1} << 20U};
constexpr PartSize step_part_size{10'000, std::size_t{4} << 20U};
// Beyond this, a write that looks at all names again could exceed its timeout.
constexpr std::size_t examined_again_max = 100'000;

// A proxy, or a node with a small --max-value-bytes, takes a shorter body.
bool is_too_long(const Asked& asked) {
    return !asked.verdict.unknown && asked.reply.status == 413 &&
           problem_reason(asked.reply) != Reason::value_too_large;
}

bool needs_smaller_write(const Asked& asked) {
    return is_too_long(asked) ||
           (!asked.verdict.unknown && problem_reason(asked.reply) == Reason::too_many_changes);
}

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

}  // namespace

Response<PlanPage> PlanRun::send(Json members, const std::string& more, bool is_write) {
    members.update(request_.members);
    if (planned_at_ != 0) {
        members["planned_at"] = planned_at_;
    }
    if (!options_.comment.empty()) {
        members["comment"] = options_.comment;
    }
    if (!is_write) {
        members["dry_run"] = true;
    }
    std::string body = members.dump(-1, ' ', false, Json::error_handler_t::replace);
    body.insert(body.size() - 1, more);
    return call(session_.endpoints, SendPlan{request_.route, body}, {.is_harmless = !is_write});
}

Response<PlanPage> PlanRun::send_next(const std::optional<std::string>& after, PartSize& size,
                                      bool is_write) {
    Json members{{"steps", steps_.empty() ? Json(true) : Json(steps_)}};
    if (after) {
        set_bytes(members, "after", *after);
    }
    // Ends, because each round has a shorter body.
    for (std::size_t refused_bytes = SIZE_MAX;;) {
        const std::string part = request_.part ? request_.part(after.value_or(""), size) : "";
        Response<PlanPage> page = send(members, part, is_write);
        if (!is_too_long(page.asked) || part.empty() || part.size() >= refused_bytes) {
            // A faulty server could keep the caller running forever.
            const bool repeats = page->next ? page->next <= after : page->steps == steps_;
            if (page && (repeats || (!is_write && (page->index == 0 || page->steps.empty())))) {
                mark_malformed(page.asked);
            }
            return page;
        }
        refused_bytes = part.size();
        size.bytes_max = refused_bytes / 2;
    }
}

std::optional<Asked> PlanRun::preview(std::uint64_t planned_at,
                                      const std::function<void()>& on_page) {
    planned_at_ = planned_at;
    PartSize size = page_part_size;
    std::optional<std::string> after;
    do {
        Response<PlanPage> page = send_next(after, size, false);
        if (!page) {
            return std::move(page.asked);
        }
        add_page(page.result);
        if (on_page) {
            on_page();
        }
        after = page->next;
    } while (after);
    return std::nullopt;
}

void PlanRun::add_page(const PlanPage& page) {
    planned_at_ = page.index;
    steps_ = page.steps;
    needs_steps_ = page.all.contains("needs_steps");
    is_read_only_ = page.all.contains("read_only");
    refusal_ = refusal_ ? refusal_ : refusal_of(page);
    changes_.add_page(page.all);
    for (const Json& entry : member_of(page.all, "changes")) {
        if (!needs_steps_) {
            changed_names_.push_back(name_of(entry));
        }
    }
}

int PlanRun::apply(const std::string& rest_advice, bool shows_moment) {
    const PlannedChanges::Totals& totals = changes_.totals;
    int status = exit_done;
    // A reviewed plan without changes can be outdated too.
    const bool writes = totals.changes.sum() > 0 || options_.planned_at != 0;
    if (options_.dry_run) {
        status = check_dry_run();
    } else if (const std::optional<Asked> whole = writes ? write_whole() : Asked()) {
        status = whole->verdict.exit_status == exit_done
                     ? exit_done
                     : report_progress(report(*whole), rest_advice);
    } else {
        status = write_steps(rest_advice);
    }
    return print_undo_line(session_, indexes_,
                           status == exit_done ? summarize(shows_moment) : status);
}

void PlanRun::add_write(const PlanPage& written) {
    if (written.index != 0) {
        indexes_.push_back(written.index);
    }
    const Json& changes = member_of(written.all, "changes");
    for (const Json& entry : changes) {
        const std::string type = string_of(entry, "type");
        ++(type == "created"   ? applied_.created
           : type == "deleted" ? applied_.deleted
                               : applied_.updated);
    }
    is_applied_known_ =
        is_applied_known_ && !(changes.empty() && written.all.contains("truncated"));
}

int PlanRun::summarize(bool shows_moment) const {
    const PlannedChanges::Totals& totals = changes_.totals;
    const ChangeCounts counts = options_.dry_run || !is_applied_known_ ? totals.changes : applied_;
    if (counts.sum() < totals.changes.sum()) {
        complain(fmt::format(
            "{} of the changes above were left out, because a value has become a lease or has "
            "expired meanwhile",
            totals.changes.sum() - counts.sum()));
    }
    return print_summary(session_, options_.dry_run, counts, totals.untouched, indexes_,
                         options_.dry_run && shows_moment ? planned_at_ : 0);
}

int PlanRun::check_dry_run() const {
    if (is_read_only_) {
        // Read-only tokens are meant for previews and for detecting drift.
        complain("warning: this token may not write the values; the real run needs another");
    }
    // Without --planned-at, the real run makes a new plan.
    const unsigned status = refusal_ ? refusal_->reply.status : 0;
    if (refusal_ && !(status == 403 && is_read_only_) &&
        !(status == 412 && options_.planned_at == 0)) {
        return report_progress(report(*refusal_), "");
    }
    if (needs_steps_) {
        announce_steps();
    }
    return exit_done;
}

std::optional<Asked> PlanRun::write_whole() {
    if (needs_steps_) {
        return std::nullopt;
    }
    if (refusal_ && refusal_->reply.status == 412) {
        return refusal_;
    }
    Json members = Json::object();
    const Untouched& untouched = changes_.totals.untouched;
    if (!request_.part && !changed_names_.empty() &&
        untouched.equal + untouched.left_out > examined_again_max) {
        for (const std::string& name : changed_names_) {
            std::string encoded;
            server::append_base64(name, encoded);
            members["names_base64"].push_back(std::move(encoded));
        }
    }
    const std::string whole = request_.whole ? request_.whole() : "";
    Response<PlanPage> done = whole.empty() ? Response<PlanPage>() : send(members, whole, true);
    if (whole.empty() || needs_smaller_write(done.asked)) {
        done = send(members, request_.part ? request_.part("", {}) : "", true);
    }
    if (done) {
        add_write(done.result);
    }
    return needs_smaller_write(done.asked) ? std::nullopt : std::optional(std::move(done.asked));
}

void PlanRun::announce_steps() const {
    complain(fmt::format(
        "{} changes are too many or too large for one transaction{}", changes_.totals.changes.sum(),
        options_.atomic ? ", which --atomic requires; nothing was changed"
                        : "; they take several, and readers can see the steps in between"));
    if (options_.atomic) {
        throw Failure::reported(exit_refused);
    }
}

int PlanRun::write_steps(const std::string& rest_advice) {
    if (refusal_) {
        return report_progress(report(*refusal_), rest_advice);
    }
    announce_steps();
    defer_stop_signals();
    Progress progress("applied", changes_.totals.changes.sum(), "changes");
    PartSize size = step_part_size;
    for (std::optional<std::string> after; !steps_.empty();) {
        if (is_stop_requested()) {
            complain("interrupted");
            return report_progress(exit_refused, rest_advice);
        }
        const Response<PlanPage> step = send_next(after, size, true);
        if (!step) {
            return report_progress(report(step.asked), rest_advice);
        }
        add_write(step.result);
        progress.advance(step->all["changes"].size(), 0);
        after = step->next;
        steps_ = step->steps;
    }
    return exit_done;
}

int PlanRun::report(const Asked& asked) const {
    if (asked.verdict.unknown) {
        return fail(session_, asked);
    }
    const Json problem = parse_json(asked.reply.body);
    if (const Json& failed = member_of(problem, "failed");
        asked.reply.status == 412 && failed.is_array() && !failed.empty()) {
        return fail(session_, asked,
                    "somebody else has changed " + failed_names(failed) + " meanwhile");
    }
    return asked.reply.status == 413 && !request_.largest_value.empty()
               ? fail(session_, asked, request_.largest_value + ": " + asked.verdict.reason)
               : fail(session_, asked);
}

int PlanRun::report_progress(int status, const std::string& rest_advice) const {
    if (indexes_.empty()) {
        if (status != exit_unknown) {
            complain("nothing was changed");
        }
        return status;
    }
    complain(fmt::format("{} of {} changes were applied, up to index {}{}; {}", applied_.sum(),
                         changes_.totals.changes.sum(), indexes_.back(),
                         status == exit_unknown ? ", and perhaps more" : "", rest_advice));
    if (session_.json) {
        print(json_line(Json{{"applied", applied_.sum()}, {"indexes", indexes_}}.dump()));
    }
    // That status promises that nothing was changed.
    return status == exit_unavailable ? exit_refused : status;
}

}  // namespace cairn::client
