#include "server/service/client_report.h"

#include <algorithm>
#include <ctime>
#include <functional>
#include <utility>

namespace cairn::server {
namespace {

// A missing value or a failed condition is an answer, and a timeout may have been carried out.
bool counts_as_refused(int status) {
    return status >= 400 && status != 404 && status != 409 && status != 410 && status != 412 &&
           status != 504;
}

void count_names(const Claim& claim, BusyNames& names, Period now) {
    for (const AuditedOperation& operation : claim.operations) {
        if (operation.type != "range_end") {
            names.count(operation.name, operation.type != "get" && operation.type != "check", now);
        }
    }
    if (!claim.operations.empty()) {
        return;
    }
    for (const Claim::Use& use : claim.uses) {
        names.count(use.name, claim.is_change, now);
        if (claim.is_change) {
            break;  // a second name is the value's lease
        }
    }
}

}  // namespace

void count_request(Context& context, const Claim& claim, int status, BusyNames& names) {
    if (std::exchange(context.receipt.is_counted, true) || claim.is_continuation) {
        return;
    }
    const Period now = current_period();
    Activity& activity = context.account->activity;
    activity.note_use(context.address, context.caller.token() != nullptr, now);
    if (counts_as_refused(status)) {
        activity.refused.add(1, now);
        return;
    }
    const auto is_read = [](const Claim::Use& use) { return use.access == fsm::Access::read; };
    const bool only_reads = !claim.uses.empty() && std::ranges::all_of(claim.uses, is_read);
    (claim.is_change && !only_reads ? activity.writes : activity.reads).add(1, now);
    count_names(claim, names, now);
}

ClientReport make_client_report(const Pool& pool, const AllBusyNames& names,
                                const fsm::TokenTable& tokens) {
    constexpr std::size_t clients_max = 1'000;
    constexpr std::size_t names_max = 50;
    ClientReport report;
    report.period = current_period();
    report.names = names.busiest(names_max, report.period);
    const std::vector<SharedAccount> accounts = pool.accounts();
    report.last_used_s = pool.former_tokens();
    for (const SharedAccount& account : accounts) {
        const Activity& activity = account->activity;
        const fsm::Token* const token = tokens.find(account->user);
        if (token != nullptr && activity.last_used_s() != 0) {
            report.last_used_s[token->id] =
                account->watches > 0 ? std::time(nullptr) : activity.last_used_s();
        }
        if (const std::uint64_t load = activity.load(account->bytes(), report.period); load > 0) {
            report.clients.push_back(
                {account, load, token != nullptr ? std::optional(token->name) : std::nullopt});
        }
    }
    std::erase_if(report.last_used_s,
                  [&tokens](const auto& entry) { return tokens.find(entry.first) == nullptr; });
    std::ranges::sort(report.clients, std::greater(), &ClientReport::Client::load);
    report.clients.resize(std::min(report.clients.size(), clients_max));
    return report;
}

}  // namespace cairn::server
