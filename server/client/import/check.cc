// No request returns a token's grants or the limit for values. So this sends transactions whose
// condition can't hold: a node checks rights and sizes first, and then changes nothing.
#include "server/client/import/check.h"

#include <algorithm>
#include <span>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/text.h"
#include "fsm/transaction.h"
#include "server/base/json_text.h"
#include "server/base/printable.h"
#include "server/client/api/reason.h"

namespace cairn::client::importing {
namespace {

constexpr unsigned forbidden = 403;
constexpr unsigned too_large = 413;
// Each one takes requests, and leaves lines in the audit log.
constexpr std::uint64_t forbidden_names_max = 20;

struct Use {
    Place place;
    std::string name;
};

// Returns a response that accepts the names and the size, or has one of the two statuses above.
Asked try_puts(std::span<const Use> uses, std::size_t value_bytes, Target& target) {
    std::string operations;
    for (const Use& use : uses) {
        operations += "{\"put\":{";
        server::append_bytes_member("name", use.name, operations);
        operations += R"(,"prev_index":9007199254740991,"value":")";
        operations.append(value_bytes, 'x');
        operations += "\"}},";
    }
    Asked asked = target.probe(operations);
    const unsigned status = asked.reply.status;
    const bool is_full = status == 507 && asked.verdict.exit_status == exit_refused;
    if (asked.verdict.exit_status != exit_done && status != 412 && !is_full &&
        status != forbidden && status != too_large) {
        throw RequestFailure{std::move(asked), {}};
    }
    return asked;
}

// Tries larger and larger values up to `value_bytes`, so that a huge one isn't sent in vain.
// Lowers `value_bytes` to the size that the response is for.
Asked try_size(std::span<const Use> uses, std::size_t& value_bytes, Target& target) {
    for (std::size_t tried_bytes = std::size_t{2} << 20U; tried_bytes < value_bytes;
         tried_bytes *= 4) {
        Asked asked = try_puts(uses, tried_bytes, target);
        if (asked.reply.status == too_large) {
            value_bytes = tried_bytes;
        }
        if (asked.reply.status == too_large || asked.reply.status == forbidden) {
            return asked;
        }
    }
    return try_puts(uses, value_bytes, target);
}

// Halves `uses` until it has the names that are forbidden.
void report_forbidden(std::span<const Use> uses, Target& target, Report& report) {
    if (uses.empty() || report.error_count() >= forbidden_names_max) {
        return;
    }
    const unsigned status = try_puts(uses, 0, target).reply.status;
    if (uses.size() > 1 && (status == forbidden || status == too_large)) {
        report_forbidden(uses.first(uses.size() / 2), target, report);
        report_forbidden(uses.subspan(uses.size() / 2), target, report);
    } else if (status == forbidden) {
        report.error(uses[0].place, uses[0].name,
                     report.error_count() + 1 < forbidden_names_max
                         ? "the token may not write this name"
                         : "the token may not write this name; later names were not checked");
    }
}

// Returns a name that the token may write, unless it has reported some.
std::string check_each_name(const Plan& plan, Target& target, Report& report) {
    Progress progress("checked the token for", plan.totals().count);
    std::vector<Use> uses;
    std::string last_name;
    const auto add = [&](Place place, const std::string& name) {
        if (uses.size() == fsm::transaction_operations_max) {
            report_forbidden(uses, target, report);
            uses.clear();
        }
        if (!name.empty() && std::ranges::find(uses, name, &Use::name) == uses.end()) {
            uses.push_back({place, name});
            last_name = name;
        }
    };
    plan.visit([&](const Entry& entry, bool is_overruled) {
        if (!is_overruled && !target.is_expired(entry)) {
            add(entry.place, entry.name);
            add(entry.place, entry.lease);
        }
        progress.advance(1, 0);
        return report.error_count() < forbidden_names_max;
    });
    report_forbidden(uses, target, report);
    return last_name;
}

void report_too_large(const Plan& plan, const Asked& asked, std::size_t refused_bytes,
                      const Target& target, Report& report) {
    const std::optional<std::size_t> limit_bytes = stated_max_value_bytes(asked.reply);
    const std::size_t allowed_bytes = limit_bytes.value_or(refused_bytes - 1);
    const std::string why = limit_bytes
                                ? fmt::format("the limit is {} (--max-value-bytes)", *limit_bytes)
                                : asked.verdict.reason;
    plan.visit([&](const Entry& entry, bool is_overruled) {
        if (entry.value.size() > allowed_bytes && !is_overruled && !target.is_expired(entry)) {
            report.error(entry.place, entry.name,
                         fmt::format("the value is too large: it has {} bytes; {}",
                                     entry.value.size(), why));
        }
        return true;
    });
}

}  // namespace

std::string check_with_cluster(const Plan& plan, Target& target, Report& report) {
    // Grants are prefixes, so one name usually stands for all. Older nodes take only short UTF-8.
    std::string common = plan.totals().common_prefix.substr(0, fsm::name_bytes_max - 1);
    common.resize(fsm::valid_utf8_prefix(common));
    std::vector<Use> sample{{{}, common + "~"}};
    std::size_t value_bytes = plan.totals().largest_value_bytes;
    Asked asked = try_size(sample, value_bytes, target);
    // A body that is too large can be refused before the token is looked at.
    const Asked rights = asked.reply.status == too_large ? try_puts(sample, 0, target) : asked;
    if (rights.reply.status == forbidden) {
        sample[0].name = check_each_name(plan, target, report);
        if (report.error_count() == 0 && !sample[0].name.empty()) {
            asked = try_size(sample, value_bytes, target);
        }
    }
    if (asked.reply.status == too_large) {
        report_too_large(plan, asked, value_bytes, target, report);
    }
    return asked.reply.body;
}

}  // namespace cairn::client::importing
