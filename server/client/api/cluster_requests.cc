#include "server/client/api/cluster_requests.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/call.h"
#include "server/client/api/reason.h"

namespace cairn::client {
namespace {

using server::HttpQuestion;

Json move_json(const fsm::StoreMove& move) {
    Json json{{"stage", move.stage_name()},
              {"id", server::hexadecimal(move.id)},
              {"cluster", server::hexadecimal(move.other_cluster)},
              {"endpoint", move.other_endpoint}};
    if (move.stays_suspended) {
        json["stays_suspended"] = true;
    }
    return json;
}

std::uint64_t hexadecimal_of(const Json& object, const char* key) {
    return std::strtoull(string_of(object, key).c_str(), nullptr, 16);
}

}  // namespace

bool ClusterView::read(const Json& json) {
    node = number_of(json, "node");
    store = string_of(json, "store");
    founding_id = hexadecimal_of(json, "founding_id");
    all = json;
    return node != 0 && member_of(json, "members").is_array();
}

bool Identity::read(const Json& json) {
    all = json;
    return json.contains("store");
}

bool ChangedMember::read(const Json& json) {
    id = number_of(json, json.contains("id") ? "id" : "leader");
    raft = string_of(json, "raft");
    return json.is_object();
}

HttpQuestion AddMember::http() const {
    Json body{{"id", id}, {"raft", raft}};
    if (is_learner) {
        body["learner"] = true;
    }
    return json_request("POST", "/v1/cluster/members", body);
}

HttpQuestion RemoveMember::http() const {
    return {.method = "DELETE", .target = "/v1/cluster/members/" + std::to_string(id)};
}

bool RaisedVersion::read(const Json& json) {
    version = number_of(json, "cluster_version");
    is_changed = member_of(json, "changed") == true;
    return version != 0;
}

HttpQuestion MoveLeader::http() const {
    return json_request("POST", "/v1/cluster/leader", {{"id", id}});
}

bool ChangedToken::read(const Json& json) {
    id = string_of(json, "id");
    secret = string_of(json, "token");
    return json.is_object();
}

HttpQuestion CreateToken::http() const {
    Json grants = Json::array();
    if (admin) {
        grants.push_back({{"access", "admin"}});
    }
    if (backup) {
        grants.push_back({{"access", all_stores ? "backup_all_stores" : "backup"}});
    }
    for (const std::string& prefix : readable) {
        grants.emplace_back(with_bytes("prefix", prefix))["access"] = "read";
    }
    for (const std::string& prefix : writable) {
        grants.emplace_back(with_bytes("prefix", prefix))["access"] = "write";
        if (max_bytes != 0) {
            grants.back()["max_bytes"] = max_bytes;
        }
    }
    Json body{{"name", name}, {"grants", std::move(grants)}};
    if (!ttl.empty()) {
        body["ttl"] = ttl;
    }
    if (!common_name.empty()) {
        body["certificate"] = common_name;
    }
    if (!issuer.empty()) {
        body["issuer"] = issuer;
        body["claims"] = claims;
    }
    return json_request("POST", "/v1/tokens", body);
}

bool UpdatedToken::read(const Json& json) {
    all = json;
    return json.contains("id");
}

HttpQuestion UpdateToken::http() const {
    Json body{{"prev_revision", prev_revision}};
    if (!grants.is_null()) {
        body["grants"] = grants;
    }
    if (max_bytes) {
        body["max_bytes"] = *max_bytes == 0 ? Json() : Json(*max_bytes);
    }
    if (ttl) {
        body["ttl"] = ttl->empty() ? Json() : Json(*ttl);
    }
    return json_request("PATCH", "/v1/tokens/" + id, body);
}

HttpQuestion RevokeToken::http() const {
    return {.method = "DELETE", .target = "/v1/tokens/" + id};
}

bool TokenList::read(const Json& json) {
    tokens = member_of(json, "tokens");
    return tokens.is_array();
}

bool PasswordToken::read(const Json& json) {
    token = string_of(json, "token");
    return server::is_token_text(token);
}

HttpQuestion Authenticate::http() const {
    return json_request("POST", "/v1/authenticate", {{"name", name}, {"password", password}});
}

bool IssuerList::read(const Json& json) {
    issuers = member_of(json, "issuers");
    return issuers.is_array();
}

bool LoginToken::read(const Json& json) {
    token = string_of(json, "token");
    if (!server::is_token_text(token)) {
        return false;
    }
    details = json;
    details.erase("token");
    return true;
}

HttpQuestion RedeemCode::http() const {
    return json_request("POST", "/v1/authenticate",
                        {{"issuer", issuer},
                         {"code", code},
                         {"code_verifier", code_verifier},
                         {"redirect_uri", redirect_uri},
                         {"nonce", nonce}});
}

bool UserList::read(const Json& json) {
    is_enabled = member_of(json, "enabled") == true;
    users = member_of(json, "users");
    return users.is_array();
}

void add_max_version(HttpQuestion& question) {
    question.headers.emplace_back("Cairn-Max-Version", std::to_string(fsm::latest_version));
}

void explain_store_failure(Asked& asked) {
    if (problem_reason(asked.reply) == Reason::no_such_store && !asked.verdict.unknown) {
        asked.verdict.exit_status = exit_not_found;
    }
}

bool StoreList::read(const Json& json) {
    stores = member_of(json, "stores");
    return stores.is_array();
}

HttpQuestion ListStores::http() const {
    std::string target = "/v1/stores";
    consistency.add_to(target);
    return {.target = target};
}

bool StoreInfo::read(const Json& json) {
    name = string_of(json, "name");
    values = number_of(json, "values");
    has_lost_tokens = json.contains("tokens_lost");
    bytes = number_of(json, "bytes");
    backup_bytes = std::max(bytes, number_of(json, "backup_bytes"));
    cancelled_move_id = hexadecimal_of(json, "cancelled_move");
    digest = string_of(json, "digest");
    quota_bytes = member_of(json, "has_quota") == true ? number_of(json, "max_bytes") : 0;
    may_serve_elsewhere = json.contains("may_serve_elsewhere");
    const Json& move = member_of(json, "move");
    suspension = {json.contains("suspended"),
                  {fsm::StoreMove::stage_named(string_of(move, "stage")),
                   hexadecimal_of(move, "id"), hexadecimal_of(move, "cluster"),
                   string_of(move, "endpoint"), move.contains("stays_suspended")}};
    return !name.empty();
}

HttpQuestion GetStore::http() const {
    return {.target = "/v1/stores/" + name + (with_digest ? "?details=true" : "")};
}

HttpQuestion CreateStore::http() const {
    Json body{{"name", name}};
    if (max_bytes) {
        body["max_bytes"] = *max_bytes == 0 ? Json() : Json(*max_bytes);
    }
    if (move) {
        body["move"] = move_json(*move);
    }
    if (dry_run_bytes) {
        body["dry_run_bytes"] = *dry_run_bytes;
    }
    if (!upload.empty()) {
        body["upload"] = upload;
        body["replace"] = replace;
        body["keep_tokens"] = keep_tokens;
    }
    HttpQuestion question = json_request("POST", "/v1/stores", body);
    add_max_version(question);
    return question;
}

HttpQuestion UpdateStore::http() const {
    Json body;
    if (move) {
        body["move"] = move_json(*move);
    } else if (suspends.has_value()) {
        body["suspended"] = *suspends;
    } else {
        body["max_bytes"] = max_bytes == 0 ? Json() : Json(max_bytes);
    }
    return json_request("PATCH", "/v1/stores/" + name + (force ? "?force=true" : ""), body);
}

HttpQuestion DeleteStore::http() const {
    return {.method = "DELETE", .target = "/v1/stores/" + name + (force ? "?force=true" : "")};
}

HttpQuestion GetBackup::http() const {
    std::string target = "/v1/cluster/backup";
    consistency.add_to(target);
    return {.target = target};
}

}  // namespace cairn::client
