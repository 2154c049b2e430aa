#include "server/client/import/import.h"

#include <algorithm>
#include <cstdint>
#include <new>
#include <optional>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/byte_size.h"
#include "server/base/printable.h"
#include "server/client/backup/etcd_source.h"
#include "server/client/files/descriptor.h"
#include "server/client/import/check.h"
#include "server/client/import/decoding.h"
#include "server/client/import/detection.h"
#include "server/client/import/formats.h"
#include "server/client/import/path_warnings.h"
#include "server/client/import/plan.h"
#include "server/client/import/preview.h"
#include "server/client/import/report.h"
#include "server/client/import/spool.h"
#include "server/client/import/tally.h"
#include "server/client/import/target.h"
#include "server/client/import/writer.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/undo_line.h"

namespace cairn::client {
namespace importing {
namespace {

class Import {
 public:
    Import(const ImportOptions& options, Session& session)
        : options_(options),
          session_(session),
          report_(options.file == "-" ? "" : options.file),
          tally_(std::in_place, options, Format::cairn) {}

    int run();

 private:
    // These throw Failure and RequestFailure.
    Spool read_text() const;
    Plan read_plan();
    void apply(Plan& plan);
    void check_room(const Plan& plan, Target& target);
    // Throws if there are errors.
    void print_report();
    int fail_request(const RequestFailure& failure) const;

    const ImportOptions& options_;
    Session& session_;
    Report report_;
    std::optional<Tally> tally_;  // always there; made again when the format is known
};

int Import::run() {
    int exit_status = exit_done;
    try {
        Plan plan = read_plan();
        print_report();
        if (plan.totals().count > 0) {
            apply(plan);
        }
    } catch (const Failure& failure) {
        complain(failure.what());
        exit_status = exit_refused;
    } catch (const RequestFailure& failure) {
        exit_status = fail_request(failure);
    } catch (const std::bad_alloc&) {  // under a limit for the address space
        complain(report_.source() + " has a value that is too large for the available memory");
        exit_status = exit_refused;
    }
    return options_.dry_run && exit_status != exit_done
               ? exit_status
               : print_undo_line(session_, tally_->indexes, tally_->print_summary(exit_status));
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

Spool Import::read_text() const {
    if (report_.path().empty()) {
        if (::isatty(STDIN_FILENO) == 1) {
            complain("reading standard input; end it with Ctrl-D, or use cairn import FILE");
        }
        return decode_file(STDIN_FILENO, report_);
    }
    const Descriptor file(::open(report_.path().c_str(), O_RDONLY | O_CLOEXEC));
    if (!file.is_open()) {
        throw Failure(system_error(report_.path()));
    }
    return decode_file(file.get(), report_);
}

Plan Import::read_plan() {
    const Spool text = read_text();
    const auto [format, note, may_be_settings] = detect_format(options_.format, text, report_);
    if (!note.empty()) {
        complain(note);
    }
    tally_.emplace(options_, format);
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
    std::uint64_t folders = 0;
    switch (format) {
        case Format::cairn:
            read_cairn(text, sink, report_);
            break;
        case Format::consul:
            folders = read_consul(text, sink, report_);
            break;
        case Format::etcd:
            read_etcd(text, sink, report_);
            break;
        case Format::env:
            read_env(text, sink, report_);
            break;
        case Format::properties:
            read_properties(text, sink, report_);
            break;
        case Format::json:
            read_settings(Syntax::json, text, sink, report_);
            break;
        case Format::yaml:
            read_settings(Syntax::yaml, text, sink, report_);
            break;
        case Format::toml:
            read_settings(Syntax::toml, text, sink, report_);
            break;
    }
    if (may_be_settings && report_.error_count() > 0) {
        complain("reading the file as an export; if it has settings, add --format json");
    }
    tally_->folders = report_.error_count() == 0 ? folders : 0;
    return plan;
}

void Import::apply(Plan& plan) {
    Target target(session_.endpoints);
    plan.finish([&target](const Entry& entry) { return target.is_expired(entry); });
    const std::string problem = check_with_cluster(plan, target, report_);
    if (options_.json && report_.error_count() > 0 && parse_json(problem).is_object()) {
        print(json_line(problem));
    }
    print_report();
    check_room(plan, target);
    if (!options_.dry_run) {
        write_plan(plan, options_.replace, target, *tally_, report_);
    }
}

// This is also the dry run.
void Import::check_room(const Plan& plan, Target& target) {
    const Plan::Totals& totals = plan.totals();
    const std::optional<Quota>& store = target.store_quota();
    // The cluster itself refuses a single transaction as a whole.
    if (!options_.dry_run &&
        (!store || totals.stored_bytes <= store->free_bytes() || is_one_transaction(totals))) {
        return;
    }
    std::vector<Quota> quotas = options_.dry_run ? target.token_quotas() : std::vector<Quota>();
    if (store) {
        quotas.push_back(*store);
    }
    Tally unused = *tally_;
    const std::optional<Excess> excess =
        preview(plan, options_, quotas, target, options_.dry_run ? *tally_ : unused);
    if (!excess) {
        return;
    }
    const Quota& quota = excess->quota;
    const std::string reason = fmt::format(
        "the values need {}, but {} has only {} free; delete values, or {}; nothing was imported",
        server::byte_size_text(excess->needed_bytes - std::min(quota.used_bytes, quota.max_bytes)),
        quota.prefix ? "the token's quota under " + server::in_quotes(*quota.prefix) : "the store",
        server::byte_size_text(quota.free_bytes()),
        quota.prefix ? "use a token with a higher --max-bytes" : "raise --max-data-bytes");
    if (options_.json) {  // as the node would have said later
        const Json problem{{"status", 507},
                           {"detail", reason},
                           {"code", "QUOTA_EXCEEDED"},
                           {"outcome", "not_applied"}};
        print(json_line(problem.dump()));
    }
    throw Failure(reason);
}

void Import::print_report() {
    for (const std::string& line : report_.take_lines()) {
        complain(line);
    }
    if (const std::uint64_t count = report_.error_count(); count > 0) {
        throw Failure(fmt::format("{} has {} error{}; nothing was imported", report_.source(),
                                  count, count == 1 ? "" : "s"));
    }
}

}  // namespace
}  // namespace importing

int import_values(const ImportOptions& options, Session& session) {
    return importing::Import(options, session).run();
}

}  // namespace cairn::client
