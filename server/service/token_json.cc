#include "server/service/token_json.h"

#include "server/base/json_members.h"
#include "server/base/printable.h"

namespace cairn::server {
namespace {

std::string_view access_name(fsm::Access access) {
    return access_names.at(static_cast<std::size_t>(access) - 1);
}

nlohmann::ordered_json token_grants_json(const std::vector<fsm::Grant>& grants) {
    auto list = nlohmann::ordered_json::array();
    for (const fsm::Grant& grant : grants) {
        nlohmann::ordered_json& json = list.emplace_back();
        if (fsm::takes_prefix(grant.access)) {
            set_bytes_member("prefix", grant.prefix, json);
        }
        json["access"] = access_name(grant.access);
        set_unless_default("max_bytes", grant.max_bytes, json);
    }
    return list;
}

}  // namespace

nlohmann::ordered_json grants_json(std::span<const fsm::RangeGrant> grants) {
    auto list = nlohmann::ordered_json::array();
    for (const auto& [names, access] : grants) {
        nlohmann::ordered_json& json = list.emplace_back();
        const fsm::NameRange range{names.first, names.end};
        if (range.is_one() || names.end == names.first + '\0') {
            set_bytes_member(names.first.empty() ? "prefix" : "name", names.first, json);
        } else if (range.is_open() && names.first == names.end) {  // etcd's way to say all keys
            json["prefix"] = "";
        } else if (names.end == fsm::end_of_prefix(names.first)) {
            set_bytes_member("prefix", names.first, json);
        } else {
            set_bytes_member("from", names.first, json);
            if (!range.is_open()) {
                set_bytes_member("to", names.end, json);
            }
        }
        json["access"] = access_name(access);
    }
    return list;
}

void add_rights_json(const fsm::Token& token, nlohmann::ordered_json& json) {
    if (!token.user) {
        json["name"] = token.name;
        json["grants"] = token_grants_json(token.grants);
        set_unless_default("certificate", token.certificate, json);
        set_unless_default("issuer", token.bound ? token.bound->front()->issuer : token.issuer,
                           json);
        for (const auto& [name, value] : token.claims) {
            json["claims"][name] = value;
        }
        for (const fsm::TokenId id : token.matches) {
            json["matches"].push_back(hexadecimal(id));
        }
        return;
    }
    const fsm::Rights& rights = *token.user->rights;
    json["name"] = token.user->name;
    if (rights.is_admin()) {
        json["grants"] = token_grants_json({{"", fsm::Access::admin}});
    } else {
        json["grants"] = grants_json(rights.merged_grants());
    }
    json["roles"] = token.user->roles;
}

}  // namespace cairn::server
