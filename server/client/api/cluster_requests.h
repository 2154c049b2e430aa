// Requests about members, tokens, stores and backups, for call(). Plain values, any thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "fsm/stores/suspension.h"
#include "fsm/types.h"
#include "server/client/api/encoding.h"
#include "server/client/api/endpoints.h"
#include "server/client/api/json.h"
namespace cairn::client {

struct ClusterView {
    std::uint64_t node = 0;         // the id of the responding node
    std::string store;              // empty: the default one
    std::uint64_t founding_id = 0;  // 0: the node doesn't know it yet
    Json all;

    bool read(const Json& json);
};

struct GetCluster {
    using Result = ClusterView;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/cluster"}; }
};

struct Identity {
    Json all;

    bool read(const Json& json);
};

struct GetIdentity {
    using Result = Identity;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/whoami"}; }
};

struct ChangedMember {
    std::uint64_t id = 0;
    std::string raft;

    bool read(const Json& json);
};

struct AddMember {
    using Result = ChangedMember;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::uint64_t id = 0;
    std::string raft;
    bool is_learner = false;

    server::HttpQuestion http() const;
};

struct RemoveMember {
    using Result = ChangedMember;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::uint64_t id = 0;

    server::HttpQuestion http() const;
};

struct RaisedVersion {
    std::uint64_t version = 0;
    bool is_changed = false;

    bool read(const Json& json);
};

struct RaiseClusterVersion {
    using Result = RaisedVersion;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() {
        return {.method = "POST", .target = "/v1/cluster/upgrade"};
    }
};

struct MoveLeader {
    using Result = ChangedMember;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::uint64_t id = 0;

    server::HttpQuestion http() const;
};

struct ChangedToken {
    std::string id;
    std::string secret;  // set only for a new token

    bool read(const Json& json);
};

struct CreateToken {
    using Result = ChangedToken;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string name;
    std::vector<std::string> readable;  // prefixes
    std::vector<std::string> writable;
    std::uint64_t max_bytes = 0;  // under each writable prefix; 0: no limit
    bool backup = false;
    bool all_stores = false;  // with `backup`
    bool admin = false;
    std::string common_name;  // client certificates with this name get the rights; empty: none
    std::string ttl;
    // With an issuer, the token has no secret, and applies to the identities with all these claims.
    std::string issuer = {};
    std::map<std::string, std::string> claims = {};

    server::HttpQuestion http() const;
};

struct UpdatedToken {
    Json all;

    bool read(const Json& json);
};

// The request fails with 412 if the token's revision isn't `prev_revision`.
struct UpdateToken {
    using Result = UpdatedToken;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string id;
    std::uint64_t prev_revision = 0;
    // The update skips each member that is null or nullopt.
    Json grants;
    std::optional<std::uint64_t> max_bytes;  // for each write grant; 0: no limit
    std::optional<std::string> ttl;          // empty: the token doesn't expire

    server::HttpQuestion http() const;
};

struct RevokeToken {
    using Result = ChangedToken;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string id;

    server::HttpQuestion http() const;
};

struct TokenList {
    Json tokens;

    bool read(const Json& json);
};

struct ListTokens {
    using Result = TokenList;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/tokens"}; }
};

struct PasswordToken {
    std::string token;

    bool read(const Json& json);
};

// The request fails with 409 if the cluster needs no credentials.
struct Authenticate {
    using Result = PasswordToken;
    static constexpr Repeat repeat = Repeat::harmless;

    std::string name;
    std::string password;

    server::HttpQuestion http() const;
};

struct IssuerList {
    Json issuers;

    bool read(const Json& json);
};

struct ListIssuers {
    using Result = IssuerList;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/issuers"}; }
};

struct LoginToken {
    std::string token;
    Json details;  // the rest of the response

    bool read(const Json& json);
};

// Exchanges an issuer's authorization code for a token. The code works only once.
struct RedeemCode {
    using Result = LoginToken;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string issuer;
    std::string code;
    std::string code_verifier;
    std::string redirect_uri;
    std::string nonce;

    server::HttpQuestion http() const;
};

struct UserList {
    bool is_enabled = false;
    Json users;

    bool read(const Json& json);
};

// Nodes without users respond with 404.
struct ListUsers {
    using Result = UserList;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/users"}; }
};

// Gives a missing store exit_not_found, because the store is the subject of the request.
void explain_store_failure(Asked& asked);

struct StoreList {
    Json stores;

    bool read(const Json& json);
};

struct ListStores {
    using Result = StoreList;
    static constexpr Repeat repeat = Repeat::harmless;
    Consistency consistency = {};

    server::HttpQuestion http() const;
    static constexpr auto explain = explain_store_failure;
};

struct StoreInfo {
    std::string name;
    std::uint64_t values = 0;
    std::uint64_t bytes = 0;
    std::uint64_t quota_bytes = 0;        // only from GetStore; 0: it has none
    std::uint64_t backup_bytes = 0;       // only from GetStore; an estimate
    std::uint64_t cancelled_move_id = 0;  // only from GetStore
    fsm::Suspension suspension;
    std::string digest;  // empty unless it was requested, and the store is suspended
    bool has_lost_tokens = false;
    bool may_serve_elsewhere = false;  // the request has resumed one side of a move

    bool read(const Json& json);
};

struct GetStore {
    using Result = StoreInfo;
    static constexpr Repeat repeat = Repeat::harmless;
    std::string name;
    bool with_digest = false;

    server::HttpQuestion http() const;
    static constexpr auto explain = explain_store_failure;
};

struct CreateStore {
    using Result = StoreInfo;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string name;
    // 0 means no quota. Without a number, a store that is replaced keeps its quota.
    std::optional<std::uint64_t> max_bytes = {};
    std::string upload = {};  // the id of a backup to restore, which the next two need
    bool replace = false;
    bool keep_tokens = false;
    std::optional<fsm::StoreMove> move = {};
    std::optional<std::uint64_t> dry_run_bytes = {};

    server::HttpQuestion http() const;
    static constexpr auto explain = explain_store_failure;
};

// This request needs no idempotency key, because repeating it changes nothing.
struct UpdateStore {
    using Result = StoreInfo;
    static constexpr Repeat repeat = Repeat::keyed;
    std::string name;
    std::uint64_t max_bytes = 0;  // 0: no quota
    // With one of these, the quota stays as it is.
    std::optional<bool> suspends = {};
    std::optional<fsm::StoreMove> move = {};
    bool force = false;  // resumes a store that may serve in another cluster

    server::HttpQuestion http() const;
    static constexpr auto explain = explain_store_failure;
};

struct DeleteStore {
    using Result = StoreInfo;
    static constexpr Repeat repeat = Repeat::unsafe;
    std::string name;
    bool force = false;

    server::HttpQuestion http() const;
    static constexpr auto explain = explain_store_failure;
};

struct ListPositions {
    using Result = StoreList;
    static constexpr Repeat repeat = Repeat::harmless;

    static server::HttpQuestion http() { return {.target = "/v1/cluster/backup/stores"}; }
};

// Only nodes of release 59b16ae read this header. Without it, they leave comments and users out of
// backups and changes, and refuse to replace a store with an old backup of another store.
void add_max_version(server::HttpQuestion& question);

// The response is streamed, so this is for download_backup() instead of call().
struct GetBackup {
    Consistency consistency;

    server::HttpQuestion http() const;
};

}  // namespace cairn::client
