#include "server/service/certificate_calls.h"

#include <algorithm>
#include <map>
#include <utility>

#include <spdlog/fmt/fmt.h>

#include "cairn/server/v1/command.pb.h"
#include "fsm/text.h"
#include "server/base/printable.h"

namespace cairn::server {

CertificateOwners certificate_owners(const AccessState& access) {
    using Owner = CertificateName::Owner;
    const fsm::BoundCertificates& reserved = *access.certificates;
    CertificateOwners owners;
    std::map<std::string, CertificateName> names;
    for (const std::shared_ptr<const VisibleStore>& store : access.stores) {
        if (!store->tokens) {
            owners.unknown_stores.push_back(store->name);
            continue;
        }
        store->tokens->for_each_certificate([&](const auto& each) {
            const auto& [name, id] = each;
            names.try_emplace(name, name, Owner::token, store->name, store->tokens->find(id)->name,
                              id);
        });
    }
    for (const std::string& name : reserved.names) {
        names.try_emplace(name, name);
    }
    if (access.cluster_tokens) {
        access.cluster_tokens->users().for_each_user([&](const auto& user) {
            const auto [found, is_new] = names.try_emplace(user->name, user->name);
            found->second.excludes_user = !is_new || reserved.has(user->name);
            if (!found->second.excludes_user) {
                found->second.owner = Owner::user;
                found->second.store = fsm::default_store_name;
            }
        });
    }
    std::size_t named_count = 0;
    for (auto& [name, each] : names) {
        named_count += reserved.has(name) ? 1U : 0U;
        owners.names.push_back(std::move(each));
    }
    owners.unnamed_count = reserved.ids.size() - std::min(named_count, reserved.ids.size());
    return owners;
}

// This query confirms the tokens of all stores, and succeeds even if one is damaged.
Result<ListStores> query_of(ListCertificates& /*call*/, const Terms& /*terms*/) {
    return ListStores{};
}

Claim claim_of(const ListCertificates& /*call*/) {
    return {.who = Claim::Who::cluster, .store = fsm::default_store_id};
}

// The service has refreshed the caller after the answer.
Result<AccessState> result_of(const ListCertificates& /*call*/, ListStores::Answer& /*answer*/,
                              const Context& context) {
    return context.caller.access();
}

Result<Write> query_of(ChangeCertificate& call, const Terms& terms) {
    if (call.name.empty() || call.name.size() > fsm::token_certificate_bytes_max ||
        !fsm::is_valid_utf8(call.name)) {
        return invalid(fmt::format(
            "The path must end with the common name of a certificate, 1 to {} bytes of UTF-8.",
            fsm::token_certificate_bytes_max));
    }
    const Caller& caller = terms.caller;
    if (!call.releases && caller.is_cluster_administrator() && !caller.has_sent_token() &&
        caller.as_user() != nullptr && caller.as_user()->name == call.name) {
        return Problem{Reason::certificate_in_use,
                       "You are signed in with the certificate " + shown(call.name) +
                           ", and would lock yourself out; use a password, a token or another "
                           "certificate for this request."};
    }
    v1::Command command;
    v1::StoreCommand& store = *command.mutable_store();
    store.set_release(0);
    store.mutable_certificate_change()->add_names(call.name);
    store.mutable_certificate_change()->set_action(call.releases ? v1::CertificateChange::RELEASE
                                                                 : v1::CertificateChange::RESERVE);
    if (!call.releases) {
        store.mutable_certificates()->add_ids(fsm::BoundCertificates::id_of(call.name));
    }
    return Write{.command = command.SerializeAsString(), .spans_stores = true};
}

Claim claim_of(const ChangeCertificate& call) {
    return {.who = Claim::Who::cluster,
            .is_change = true,
            .name = call.name,
            .store = fsm::default_store_id};
}

Result<ChangeCertificate> result_of(const ChangeCertificate& call, Write::Answer& answer,
                                    const Context& /*context*/) {
    switch (answer.output.status) {
        case fsm::Status::ok:
            return call;
        case fsm::Status::not_found:
            return Problem{Reason::no_such_certificate,
                           "The certificate name " + shown(call.name) +
                               " is not reserved; see cairn certificate list."};
        case fsm::Status::conflict:
            return Problem{Reason::certificate_in_use,
                           "A token is for the certificate " + shown(call.name) +
                               "; revoke it first. cairn certificate list shows its store."};
        case fsm::Status::store_full:
            return Problem{Reason::certificate_in_use,
                           fmt::format("A cluster can reserve {} different certificate names.",
                                       fsm::BoundCertificates::ids_max)};
        default:
            return problem_of(answer.output, {});
    }
}

}  // namespace cairn::server
