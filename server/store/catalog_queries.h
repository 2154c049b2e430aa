// The queries about stores, which the node answers itself. Plain values, for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fsm/stores/suspension.h"
#include "server/store/queries.h"

namespace cairn::server {

// Where a store's log ends. A backup needs no request for a store whose position stays the same.
struct StorePosition {
    std::uint64_t founding_id = 0;
    fsm::Index index = 0;
    std::int64_t stamp_ns = 0;    // differs if a store has gone back and used the index again
    std::int64_t now_utc_ns = 0;  // no later entry was committed by then; 0: not known
};

// As the answering node sees it.
struct StoreStatus {
    std::string name;
    std::uint64_t leader = 0;  // 0: none is known
    fsm::Usage usage = {};
    std::optional<std::uint64_t> max_bytes = {};  // its quota, or else the cluster's limit
    std::vector<std::uint64_t> damaged_on = {};   // the members whose copy of it can't be read
    bool is_full = false;  // it has just refused a write, and has got no more capacity since
    std::optional<std::int64_t> short_history_ns = {};  // history::ArchiveStatus::short_ns
    BackupAge backup_age = {};
    std::optional<StorePosition> position = {};  // only if a linearizable list has confirmed it
    fsm::Suspension suspension = {};
    bool has_quota = false;
    std::uint64_t backup_bytes = 0;  // an estimate, with old versions and idempotency results
    std::optional<std::uint64_t> digest = {};  // see GetStore
};

struct ListStores {
    ReadOptions read;

    using Answer = std::vector<StoreStatus>;  // by name, with the default store
};

struct StoreOutcome {
    enum class Refusal : std::uint8_t {
        none,
        no_store,
        exists,
        not_empty,
        too_many,
        no_room,
        invalid_backup,
        changed,  // what the request relies on has changed meanwhile
        not_voter,
        not_administrator,
    };

    Refusal refusal = Refusal::none;
    std::string text = {};  // of a refusal, for people
    StoreStatus store = {};
    bool is_replaced = false;
    bool has_lost_tokens = false;      // the replaced store was too damaged to pass its tokens on
    bool may_serve_elsewhere = false;  // the request has resumed one side of a move
    bool is_dry_run = false;
};

// Unlike listing the stores, this query fails unless the store's leader confirms the result.
struct GetStore {
    std::string name;
    // Adds the fsm::ContentDigest of a suspended store, which may take longer than the timeout.
    bool with_digest = false;

    using Answer = StoreOutcome;
};

struct CreateStore {
    std::string name;  // empty: the service refuses the name, and the node only deletes the upload
    std::optional<std::uint64_t> max_bytes = {};  // 0: no quota; none: that of the replaced store
    std::uint64_t upload = 0;                     // the backup that it starts with; 0: it is empty
    bool replaces = false;                        // a store with this name, and takes its tokens
    bool keeps_tokens = false;                    // takes those of the backup instead
    fsm::TokenId sender = 0;
    std::optional<fsm::StoreMove> move = {};  // the store is its copy, and begins suspended
    // Changes nothing, and only checks whether a store of this size could be restored.
    std::optional<std::uint64_t> dry_run_bytes = {};

    using Answer = StoreOutcome;
};

// Sets the quota of a store, unless `remove`, `suspends` or `move` is set.
struct ChangeStore {
    std::string name;
    std::uint64_t max_bytes = 0;  // 0: no quota
    bool remove = false;
    bool force = false;  // removes it although it has values, or resumes it although it has moved
    fsm::TokenId sender = 0;
    std::optional<bool> suspends = {};        // false: resumes
    std::optional<fsm::StoreMove> move = {};  // the next step; `cancelled` deletes the move's copy

    using Answer = StoreOutcome;
};

// Adds to a backup file on the answering node, for CreateStore. A piece may be sent again.
struct UploadPiece {
    std::uint64_t upload = 0;  // chosen by the client; not 0
    std::uint64_t offset = 0;
    std::string bytes = {};

    using Answer = StoreOutcome;
};

}  // namespace cairn::server
