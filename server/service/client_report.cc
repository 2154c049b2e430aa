#include "server/service/client_report.h"

#include <algorithm>
#include <ctime>
#include <functional>
#include <utility>

namespace cairn::server {
namespace {

void count_names(const Claim& claim, BusyNames& names, Period now, fsm::StoreId store) {
    for (const AuditedOperation& operation : claim.operations) {
        if (operation.type != "range_end") {
            names.count(operation.name, operation.type != "get" && operation.type != "check", now,
                        store);
        }
    }
    if (!claim.operations.empty()) {
        return;
    }
    for (const fsm::NameUse& use : claim.uses) {
        names.count(use.common_prefix(), claim.is_change, now, store);
        if (claim.is_change) {
            break;  // a second name is the value's lease
        }
    }
}

}  // namespace

void count_request(Context& context, const Claim& claim, RequestEnd end, BusyNames& names) {
    if (std::exchange(context.receipt.is_counted, true) || claim.is_continuation) {
        return;
    }
    const Period now = current_period();
    Activity& activity = context.account->activity;
    activity.note_use(context.address, context.caller.token() != nullptr, now);
    if (const Caller& caller = context.caller;
        caller.identity() && context.account->user == context.user()) {
        activity.note_identity(caller.identity()->name, caller.is_visitor());
    }
    if (end.kind != RequestEnd::Kind::answered) {
        activity.refused.add(1, now);
        return;
    }
    const auto is_read = [](const fsm::NameUse& use) { return use.access == fsm::Access::read; };
    const bool only_reads = !claim.uses.empty() && std::ranges::all_of(claim.uses, is_read);
    // Without a token, a client can only renew or end its own sign-in.
    const bool may_write = context.account->user != unauthenticated_user;
    (claim.is_change && !only_reads && may_write ? activity.writes : activity.reads).add(1, now);
    count_names(claim, names, now, context.caller.store_id());
}

ClientReport make_client_report(const Pool& pool, const AllBusyNames& names, const Caller& caller) {
    constexpr std::size_t clients_max = 1'000;
    constexpr std::size_t names_max = 50;
    ClientReport report;
    report.period = current_period();
    std::map<fsm::StoreId, fsm::SharedTokens> tokens;  // of the stores that the caller may see
    for (const auto& store : caller.access().stores) {
        if (store->tokens && (!caller.is_tenant() || store->view->id == caller.store_id())) {
            tokens[store->view->id] = store->tokens;
            report.store_names[store->view->id] = store->name;
        }
    }
    const auto find_token = [&tokens](fsm::StoreId store, UserId id) {
        return tokens.contains(store) ? tokens[store]->find(id) : nullptr;
    };
    report.names = names.busiest(SIZE_MAX, report.period);
    std::erase_if(report.names,
                  [&tokens](const NameFigures& each) { return !tokens.contains(each.store); });
    report.names.resize(std::min(report.names.size(), names_max));
    const std::vector<SharedAccount> accounts = pool.accounts();
    report.last_used_s = pool.former_tokens();
    for (const SharedAccount& account : accounts) {
        const Activity& activity = account->activity;
        const fsm::StoreId store = account->store;
        const fsm::Token* token = find_token(store, account->user);
        const std::optional<Activity::Identity> identity = activity.identity();
        const bool is_of_store = token != nullptr || (identity && !identity->is_visitor);
        if (!tokens.contains(store) || (caller.is_tenant() && !is_of_store)) {
            continue;
        }
        const bool is_visitor =
            !is_of_store && store != fsm::default_store_id;  // see Caller::user()
        const UserId id = is_visitor ? account->user - store : account->user;
        token = is_visitor ? find_token(fsm::default_store_id, id) : token;
        if (token != nullptr && activity.last_used_s() != 0) {
            report.last_used_s[token->id] =
                account->watches > 0 ? std::time(nullptr) : activity.last_used_s();
        }
        if (const std::uint64_t load = activity.load(account->bytes(), report.period); load > 0) {
            const std::optional<std::string> name =
                token != nullptr ? std::optional(token->name)
                : identity       ? std::optional(std::string(identity->name.data()))
                                 : std::nullopt;
            report.clients.push_back({account, load, name, id});
        }
    }
    std::erase_if(report.last_used_s, [&tokens](const auto& entry) {
        return std::ranges::none_of(tokens, [&](const auto& of_store) {
            return of_store.second->find(entry.first) != nullptr;
        });
    });
    std::ranges::sort(report.clients, std::greater(), &ClientReport::Client::load);
    report.clients.resize(std::min(report.clients.size(), clients_max));
    return report;
}

}  // namespace cairn::server
