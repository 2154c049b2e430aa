#include "server/tools/restore_certificates.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <spdlog/fmt/fmt.h>

#include "fsm/state_editor.h"
#include "server/base/printable.h"
#include "server/tools/tool_output.h"

namespace cairn::server {

void settle_certificate_owners(RestoreSource& source) {
    fsm::StateMachine& cluster = source.backup.state;
    const std::string cluster_name(fsm::default_store_name);
    std::vector<std::pair<std::string, fsm::StateMachine*>> stores{{cluster_name, &cluster}};
    for (auto& [id, store] : source.stores) {
        stores.emplace_back(cluster.catalog()->find(id)->name, &store.state);
    }
    std::ranges::sort(stores, std::greater(), [](const auto& each) {
        return std::pair(each.second->utc_ns(), each.first);
    });
    std::map<std::string, std::string> owners;
    for (const auto& [store, state] : stores) {
        const fsm::SharedTokens saved = state->tokens();
        fsm::TokenTable kept = *saved;
        bool has_changed = false;
        saved->for_each_certificate([&](const auto& each) {
            const auto& [name, id] = each;
            const auto [owner, is_new] = owners.try_emplace(name, "a token of the store " + store);
            if (is_new) {
                return;
            }
            // Without its last administrator, the cluster would be open to anybody, or to nobody.
            const bool stays = !kept.can_spare(id);
            fsm::Token token = *saved->find(id);
            print_warning(fmt::format(
                "store {}: the token {} {}, because its certificate {} belongs to {} in a later "
                "part of the backup",
                store, in_quotes(token.name), stays ? "works only with its secret" : "is left out",
                in_quotes(name), owner->second));
            kept.remove(id);
            if (stays) {
                token.certificate.clear();
                kept.add(std::move(token));
            }
            has_changed = true;
        });
        if (has_changed) {
            fsm::StateEditor(*state).set_tokens(std::move(kept));
        }
        // A user gets a name that a token had only by a release.
        saved->users().for_each_user([&](const auto& user) {
            if (state == &cluster &&
                std::ranges::binary_search(cluster.catalog()->certificates().released,
                                           fsm::BoundCertificates::id_of(user->name))) {
                owners.try_emplace(user->name, "a user");
            }
        });
    }
}

void report_certificate_users(const RestoreSource& source) {
    const fsm::StateMachine& cluster = source.backup.state;
    if (cluster.tokens()->is_of_store()) {
        return;  // its users aren't restored
    }
    fsm::BoundCertificates reserved = fsm::BoundCertificates::of(*cluster.tokens());
    reserved.add(cluster.catalog()->certificates());
    for (const auto& [id, store] : source.stores) {
        reserved.add(fsm::BoundCertificates::of(*store.state.tokens()));
    }
    std::map<std::string, std::string> lines;
    cluster.tokens()->users().for_each_user([&](const auto& user) {
        if (reserved.has(user->name)) {
            lines["these certificates are reserved for tokens, and lack their user's rights"] +=
                ", " + in_quotes(user->name);
        } else if (cluster.tokens()->users().is_enabled()) {
            lines["these certificates have a user's rights, even if you reserved them since"] +=
                ", " + in_quotes(user->name);
        }
    });
    for (const auto& [heading, names] : lines) {
        print_refusal(fmt::format("store default: {}: {}", heading, names.substr(2)));
    }
}

}  // namespace cairn::server
