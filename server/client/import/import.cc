#include "server/client/import/import.h"

#include <algorithm>
#include <cstdint>
#include <new>
#include <optional>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/import/detection.h"
#include "server/client/import/input.h"
#include "server/client/import/path_warnings.h"
#include "server/client/import/plan.h"
#include "server/client/import/preview.h"
#include "server/client/import/report.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"
#include "server/client/import/writer.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/progress.h"
#include "server/client/terminal/text.h"
#include "server/client/values/batch_writer.h"
#include "server/client/values/spool.h"
#include "server/client/values/undo_line.h"

namespace cairn::client {
namespace importing {
namespace {

class Import {
 public:
    Import(const ImportOptions& options, Session& session)
        : options_(options),
          session_(session),
          report_(options.file == "-" ? "" : options.file, InputReport::Purpose::storing) {}

    int run();

 private:
    // These throw Failure and RequestFailure.
    Plan read_plan();
    void apply(Plan& plan);
    void check_entries(const Plan& plan, Target& target);
    void check_quotas(const Plan& plan, Target& target);
    int fail_request(const RequestFailure& failure) const;

    const ImportOptions& options_;
    Session& session_;
    InputReport report_;
    Tally tally_{options_};
};

int Import::run() {
    int exit_status = exit_done;
    try {
        Plan plan = read_plan();
        print_report(report_);
        if (plan.totals().count > 0) {
            apply(plan);
        }
    } catch (const Failure& failure) {
        exit_status = failure.report();
    } catch (const RequestFailure& failure) {
        exit_status = fail_request(failure);
    } catch (const std::bad_alloc&) {  // under a limit for the address space
        complain(report_.source() + " has a value that is too large for the available memory");
        exit_status = exit_refused;
    }
    return options_.dry_run && exit_status != exit_done
               ? exit_status
               : print_undo_line(session_, tally_.indexes, tally_.print_summary(exit_status));
}

int Import::fail_request(const RequestFailure& failure) const {
    const auto& [asked, where] = failure;
    if (where.empty()) {
        return fail(session_, asked);
    }
    if (asked.verdict.exit_status == exit_refused && asked.reply.failure.empty()) {
        return fail(session_, asked, where + ": " + asked.verdict.reason);
    }
    complain(where);
    return fail(session_, asked);
}

Plan Import::read_plan() {
    const Spool text = read_input(report_);
    const auto [format, note, may_be_settings, is_empty] =
        detect_format(options_.format, text, report_);
    if (!note.empty()) {
        complain(note);
    }
    tally_.format = format;
    Plan plan(options_.prefix, format != Format::cairn || options_.replace,
              options_.stripped_prefix);
    PathWarnings warnings(options_, format);
    Progress progress("checked", 0);
    const EntrySink sink = [&](Entry& entry) {
        const std::string name_in_file = entry.name;
        plan.add(entry, report_);
        warnings.check(name_in_file, entry, report_);
        progress.advance(1, entry.value.size());
    };
    const std::uint64_t folders =
        is_empty ? 0 : read_entries(format, text, {options_.profiles}, sink, report_);
    if (may_be_settings && report_.error_count() > 0) {
        complain("reading the file as an export; if it has settings, add --format json");
    }
    tally_.folders = report_.error_count() == 0 ? folders : 0;
    return plan;
}

void Import::apply(Plan& plan) {
    Target target(session_.endpoints);
    plan.finish([&target](const Entry& entry) { return target.is_expired(entry); });
    check_entries(plan, target);
    print_report(report_);
    check_quotas(plan, target);
    if (!options_.dry_run) {
        write_plan(plan, options_, target, tally_, report_);
    }
}

// Reports names that the token may not write, and values that are too large.
void Import::check_entries(const Plan& plan, Target& target) {
    const WriteLimits& limits = target.limits();
    std::optional<Asked> refusal;
    const std::size_t max_bytes = limits.max_value_bytes().value_or(SIZE_MAX);
    plan.visit([&](const Entry& entry, bool is_overruled) {
        if (is_overruled || target.is_expired(entry)) {
            return true;
        }
        const std::string& name = limits.may_write(entry.name) ? entry.lease : entry.name;
        if (!name.empty() && !limits.may_write(name)) {
            report_.error(entry.place, name, "the token may not write this name");
            refusal = refusal ? refusal : forbidden_write(name);
            return true;
        }
        if (entry.value.size() > max_bytes) {
            report_.error(
                entry.place, entry.name,
                fmt::format(
                    "the value is too large: it has {} bytes; the limit is {} (--max-value-bytes)",
                    entry.value.size(), max_bytes));
            refusal = refusal ? refusal : oversized_write(max_bytes);
        }
        // The totals usually show that all other entries pass, so the scan can stop early.
        return plan.totals().largest_value_bytes > max_bytes ||
               !limits.may_write(plan.totals().common_prefix, true);
    });
    if (refusal && options_.json) {
        print(json_line(refusal->reply.body));
    }
}

// This is also the dry run.
void Import::check_quotas(const Plan& plan, Target& target) {
    // The cluster itself refuses a single transaction as a whole. A large transaction may be split,
    // so it needs this check.
    const Plan::Totals& totals = plan.totals();
    if (!options_.dry_run && is_small(totals) &&
        (totals.count == 1 || totals.stored_bytes <= base_body_bytes / 2)) {
        return;
    }
    const QuotaForecast start(target.limits());
    if (!options_.dry_run &&
        start.has_free(totals.stored_bytes + totals.count * options_.comment.size())) {
        return;
    }
    QuotaForecast forecast = start;
    Tally unused = tally_;
    preview(plan, options_, forecast, target, options_.dry_run ? tally_ : unused);
    // The values that it replaces also free their comments.
    if (options_.replace && !forecast.fits() &&
        target.limits().read_comments(totals.common_prefix)) {
        ImportOptions silent = options_;
        silent.dry_run = false;
        forecast = start;
        preview(plan, silent, forecast, target, unused);
    }
    const std::optional<Excess> excess = forecast.excess();
    if (!excess) {
        return;
    }
    const Quota& quota = excess->quota;
    const bool is_token = quota.owner == Quota::Owner::token;
    const std::string reason = fmt::format(
        "the values need {}, but {} has only {} free; delete values, or {}; nothing was imported",
        server::byte_size_text(excess->needed_bytes - std::min(quota.used_bytes, quota.max_bytes)),
        is_token ? "the token's quota under " + server::in_quotes(quota.prefix)
        : quota.owner == Quota::Owner::store ? "the store"
                                             : "the cluster",
        server::byte_size_text(quota.free_bytes()),
        is_token ? "use a token with a higher --max-bytes"
        : quota.owner == Quota::Owner::store
            ? "raise --max-data-bytes or the store's quota (cairn store update)"
            : "raise --max-data-bytes");
    throw RequestFailure{write_over_quota(quota, reason), {}};
}

}  // namespace
}  // namespace importing

int import_values(const ImportOptions& options, Session& session) {
    return importing::Import(options, session).run();
}

}  // namespace cairn::client
