#include "server/client/import/import.h"

#include <optional>
#include <utility>

#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "server/base/byte_size.h"
#include "server/client/failure.h"
#include "server/client/import/check.h"
#include "server/client/import/decoding.h"
#include "server/client/import/detection.h"
#include "server/client/import/preview.h"
#include "server/client/import/writer.h"
#include "server/client/output.h"
#include "server/client/text.h"

namespace cairn::client {
namespace importing {
namespace {

class Import {
 public:
    Import(const Options& options, Endpoints& endpoints)
        : options_(options),
          endpoints_(endpoints),
          report_(options.value == "-" ? "" : options.value),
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

    const Options& options_;
    Endpoints& endpoints_;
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
    }
    return options_.dry_run && exit_status != exit_done ? exit_status
                                                        : tally_->print_summary(exit_status);
}

int Import::fail_request(const RequestFailure& failure) const {
    const auto& [asked, where] = failure;
    if (where.empty()) {
        return fail(options_, asked);
    }
    if (asked.verdict.exit_status == exit_refused && asked.reply.failure.empty()) {
        return fail(options_, asked, where + ": " + asked.verdict.reason);
    }
    complain(where);
    return fail(options_, asked);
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
    const auto [format, note] = detect_format(options_.format, text, report_);
    if (!note.empty()) {
        complain(note);
    }
    tally_.emplace(options_, format);
    Plan plan(options_.name, format != Format::cairn || options_.replace);
    Progress progress("checked", 0);
    const EntrySink sink = [&](Entry& entry) {
        plan.add(entry, report_);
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
    }
    tally_->folders = report_.error_count() == 0 ? folders : 0;
    return plan;
}

void Import::apply(Plan& plan) {
    Target target(endpoints_);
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
    const std::uint64_t free_bytes = target.free_bytes().value_or(UINT64_MAX);
    // The cluster itself refuses a single transaction as a whole.
    if (!options_.dry_run && (totals.stored_bytes <= free_bytes || is_one_transaction(totals))) {
        return;
    }
    Tally unused = *tally_;
    const std::int64_t growth_bytes =
        preview(plan, options_, target, options_.dry_run ? *tally_ : unused);
    if (std::cmp_less_equal(growth_bytes, free_bytes)) {
        return;
    }
    const std::string reason = fmt::format(
        "the values need {}, but the store has only {} free; delete values, or raise "
        "--max-data-bytes; nothing was imported",
        server::byte_size_text(static_cast<std::uint64_t>(growth_bytes)),
        server::byte_size_text(free_bytes));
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

int import_values(const Options& options, Endpoints& endpoints) {
    return importing::Import(options, endpoints).run();
}

}  // namespace cairn::client
