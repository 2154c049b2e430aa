// Values and their limits, the outputs of commands, and events.
//
// Plain data, for any thread; the bytes of values are shared and never change.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/attribution.h"
#include "fsm/bytes.h"
#include "fsm/marks.h"

namespace cairn::fsm {

constexpr std::size_t value_bytes_max = std::size_t{64} << 20;
constexpr std::int64_t ttl_ns_max = std::int64_t{36'525} * 86'400 * 1'000'000'000;  // 100 years

// The cluster version: which commands there are and what they do, the same on all members at every
// entry. It starts at 1 and is raised through the log once every member supports the next one.
//   1  Cairn 0.1
//   2  less expires at once (expiry_limits in state_machine.h)
//   3  still less
//   4  access tokens (tokens.h)
//   5  transactions and leases (transaction.h)
//   6  transactions return and delete less; writes take less part in a mass expiry; followers
//      forward writes in batches
//   7  the members have a founding id (raft/core/configuration.h); keep_expiry; results and earlier
//      versions have their lease; times of writes are UTC (write_times.h); revoked tokens are
//      remembered; tying needs write access to the lease; a token can't take another's idempotency
//      key. Existing ties stay, even if their writer lacked that access
//   8  replicated limits (limits.h); max_bytes on grants; earlier versions and idempotency results
//      are taken from whoever has the most (shares.h)
//   9  grants for backups (tokens.h)
//  10  any names (text.h); create index and version of values; the commands of the etcd API
//      (etcd/commands.h); tokens for client certificates. Older values start at version 1, with
//      their index as create index. Older names under .etcd-leases/ stay, hidden from etcd clients
//  11  a new leader restarts etcd's leases; revoking one needs the rights for its keys; a million
//      keys in one command of the etcd API (etcd/leases.h). Earlier restores gave indexes of 16
//      digits; restoring a backup from before such a restore now gives lower ones
//  12  a large delete forgets earlier versions as it goes (state_machine.h)
//  13  the command to forget the past; members copy history from each other
//  14  stores (catalog.h); snapshots say which entries left overdue values
//  15  stores can be frozen (freeze.h); the catalog has reservations. Both order the deletion of a
//      store and the binding of a certificate with concurrent changes. After a restart, every
//      store serves its committed entries without a leader
//  16  the command to evict old versions and idempotency results, so stores share their memory
//  17  forgetting also erases the values in idempotency results; giving a permanent value a TTL is
//      an event (Event::only_adds_ttl)
//  18  grants for backups of all stores; the times of backups, and a store's own name (catalog.h)
//  19  configurations count the nodes that rejoined, and removed ids can return
//  20  the catalog has the members' client addresses; larger etcd transactions (etcd/txn.h)
//  21  the first that rises only after --upgrade-delay (server/node/members/upgrade_keeper.h);
//      a node records deleted stores in its identity; configurations list the retired disks;
//      stores can be suspended and moved (suspension.h)
//  22  snapshots and backups have named extensions, which a reader may skip or must know
//      (catalog.h); a move records whether an operator has suspended the store; the log on disk
//      has checkpoints (server/store/snapshot/checkpointer.h); users and roles (users.h)
//  23  the catalog records the certificate names that were bound to a token (catalog.h)
//  24  binding a certificate name fails if a user owns it; administrators reserve and release names
//  25  transactions of 10,000 operations, which can omit previous values; comments (attribution.h)
//  26  values record whether they are locks, and their type (marks.h); moves (attribution.h);
//      counters (counter.h); outside identities; updates of tokens; the history on disk stores
//      large values once, and has digests
using Version = std::uint32_t;
constexpr Version latest_version = 26;
constexpr Version tokens_version = 4;
constexpr Version transactions_version = 5;
constexpr Version short_turns_version = 6;
constexpr Version attributes_version = 7;
constexpr Version strict_access_version = 7;
constexpr Version limits_version = 8;
constexpr Version backup_access_version = 9;
constexpr Version etcd_version = 10;
constexpr Version etcd_leases_version = 11;
constexpr Version large_deletes_version = 12;
constexpr Version history_version = 13;
constexpr Version stores_version = 14;
constexpr Version freeze_version = 15;
constexpr Version eviction_version = 16;
constexpr Version erased_results_version = 17;
constexpr Version ttl_events_version = 17;
constexpr Version cluster_backup_version = 18;
constexpr Version client_addresses_version = 20;
constexpr Version large_txn_version = 20;
constexpr Version retired_disks_version = 21;
constexpr Version suspension_version = 21;
constexpr Version extensions_version = 22;
constexpr Version suspended_move_version = 22;
constexpr Version users_version = 22;
constexpr Version bound_certificates_version = 23;
constexpr Version certificate_owners_version = 24;
constexpr Version large_transactions_version = 25;
constexpr Version comments_version = 25;
constexpr Version marks_version = 26;
constexpr Version moves_version = 26;
constexpr Version digests_version = 26;  // of the history on disk
constexpr Version counters_version = 26;
constexpr Version identities_version = 26;
constexpr Version token_updates_version = 26;
// Nodes can replay all versions, but serve only from this one on. They raise older data to it at
// once, and refuse peers that support less.
constexpr Version oldest_served_version = 25;

using Index = std::uint64_t;
// Identifies a token or a user in commands, logs and lists; never 0. A token's is made from its
// hash.
using TokenId = std::uint64_t;

struct Value {
    Bytes bytes;                   // never null in a stored value
    Index index = 0;               // log index of the command that wrote it
    std::int64_t deadline_ns = 0;  // log time; 0: permanent
    Bytes lease = {};              // the name of the value that this one ends with; null: none
    // Both are 0 unless it has replaced another value, and before cluster version 10.
    Index first_index = 0;
    std::uint64_t overwrites : 56 = 0;  // the next member shares its word
    Marks marks = {};

    bool is_temporary() const { return deadline_ns != 0 || lease; }
    bool is_lock() const { return marks.is_lock(is_temporary()); }
    // The entry that created the name, and the number of writes from that one on.
    Index create_index() const { return overwrites == 0 ? index : first_index; }
    std::uint64_t version() const { return overwrites + 1; }
};

// Since cluster version 5, like everything below.
struct ValueNotes {
    std::int64_t time_ns = 0;  // of the write, see write_times.h; 0: not known
    Attribution attribution = {};
    bool expired = false;       // a deletion: by the deadline
    bool is_truncated = false;  // the oldest that is left: older versions were dropped
};

// An earlier version of a value, or its deletion.
struct PastValue {
    Bytes bytes = {};  // null: a deletion
    Index index = 0;
    ValueNotes notes = {};
    Bytes lease = {};  // of earlier versions only since cluster version 7
    Marks marks = {};  // it has no deadline, so a lock always has its mark from version 26 on
};

// The last versions of a name before the current one.
class Past {
 public:
    static constexpr std::size_t versions_max = 10;

    // Returns what had to go for it, if anything.
    std::optional<PastValue> add(PastValue version);
    // There is one.
    PastValue take_oldest();
    void clear();
    // See StateMachine::relocate(). Returns how many bytes it has copied.
    std::size_t relocate(const RelocationFilter& filter);
    bool is_worth_moving(const RelocationFilter& filter) const;
    std::size_t size() const { return ring_.size(); }
    // 0: the newest.
    const PastValue& at(std::size_t age) const {
        return ring_[(age < next_ ? next_ : next_ + ring_.size()) - 1 - age];
    }
    // Whether the name had earlier versions, kept or not.
    bool exists() const { return is_truncated || !ring_.empty(); }
    // Whether there were older ones.
    bool is_truncated = false;

 private:
    friend class VersionShares;

    std::uint8_t next_ = 0;  // where the next one goes once the ring is full
    // Where VersionShares has listed the name; since_ is 0 if it hasn't.
    std::uint32_t share_ = 0;
    Index since_ = 0;
    std::vector<PastValue> ring_;  // a ring, so that a write moves no other version
};

struct StoredValue : Value {
    ValueNotes notes = {};
    Past past = {};
};

enum class Status : std::uint8_t {
    ok = 0,
    not_found = 1,             // the command needs a value and there is none
    conflict = 2,              // the value has another index than prev_index
    already_exists = 3,        // create-only, but there is a value
    invalid = 4,               // not a command this version understands
    idempotency_mismatch = 5,  // the idempotency key belongs to another request
    unauthorized = 6,          // the sender's token doesn't exist (any more)
    forbidden = 7,             // its token doesn't allow this
    store_full = 8,            // the data would grow beyond Limits::data_bytes_max
    grant_full = 9,            // or beyond the max_bytes of a grant of the sender's token
    frozen = 10,               // the store takes no writes now (freeze.h)
    suspended = 11,            // an operator has suspended the store (freeze.h)
};

// Why a request of the etcd API isn't carried out. The numbers are sent between nodes.
enum class Refusal : std::uint8_t {
    none,
    // In any state.
    no_key,
    key_too_long,
    reserved_key,
    no_operation,
    value_provided,  // with ignore_value
    lease_provided,  // with ignore_lease
    invalid_sort,
    too_many_operations,
    duplicate_key,
    ttl_too_large,
    // In this state.
    writes_and_reads_past,
    key_not_found,
    lease_not_found,
    lease_exists,
    lease_full,
    lease_tied,
    compacted,
    future_revision,
    too_many_keys,
    result_too_large,
    // For users and roles, since cluster version 22.
    no_user_name,
    no_role_name,
    auth_name_too_long,
    no_permission,
    invalid_management,
    user_exists,
    user_not_found,
    role_exists,
    role_not_found,
    role_not_granted,
    permission_not_granted,
    no_root_user,
    no_root_role,
    too_many_grants,
    too_many_users,
    tokens_remain,
    wrong_password,
    // Only the service uses these.
    user_without_password,
    password_too_long,
    auth_not_enabled,
    cluster_is_open,
    node_needs_credentials,
};
constexpr Refusal last_refusal = Refusal::node_needs_credentials;

// What a command did, or an earlier one with the same idempotency key.
struct Output {
    enum class Kind : std::uint8_t { none, get, set, update, remove, tokens, transaction, etcd };
    Status status = Status::ok;
    Kind kind = Kind::none;
    bool created = false;  // set: there was no value before
    // ok: the index of the new value (set, update) or of the value read or deleted (get, remove).
    // conflict, already_exists: the current value's index. tokens: likewise, of the token.
    Index index = 0;
    // get: the value; remove: what was deleted; transaction: the bytes of a TransactionOutput, also
    // for a conflict. etcd: the bytes of an EtcdOutput, and `index` is the revision.
    std::optional<Value> value;
    std::optional<Value> prev_value;  // update: what was replaced
    bool replayed = false;            // from an earlier command with the same idempotency key
    Index first_applied_index = 0;    // replayed: the entry of that command

    std::size_t value_bytes() const {
        return (value ? value->bytes.size() : 0) + (prev_value ? prev_value->bytes.size() : 0);
    }
};

struct Event {
    enum class Kind : std::uint8_t { created, updated, deleted };
    Kind kind = Kind::created;
    bool expired = false;  // deleted: by its deadline
    // The entry that caused it, and the position among the events of that entry, which can expire
    // several values before it writes one.
    Index at_index = 0;
    std::uint32_t at_position = 0;
    bool last_of_index = false;
    bool records_moves = false;  // it is from moves_version or later
    std::string name;
    Value value;                      // created, updated: the new one; deleted: the old one
    std::optional<Value> prev_value;  // updated: the one before

    // Events from a snapshot lack these three, and `records_moves`.
    std::int64_t time_ns = 0;      // UTC
    Attribution attribution = {};  // an expiry has none
    // The ended value had been overdue, and so hidden from lists, since this entry. 0: it hadn't.
    Index overdue_index = 0;

    // Whether it is an update that gave a permanent value a deadline and kept its index. The
    // history has such events, but streams don't send them, and etcd's revision doesn't count them.
    bool only_adds_ttl() const {
        return prev_value && prev_value->index == value.index && prev_value->deadline_ns == 0 &&
               value.deadline_ns != 0;
    }
    // The value that it replaced or deleted, or null.
    const Value* ended() const {
        return kind == Kind::deleted ? &value : prev_value ? &*prev_value : nullptr;
    }
    std::size_t value_bytes() const {
        return value.bytes.or_empty().size() +
               (prev_value ? prev_value->bytes.or_empty().size() : 0);
    }
    std::size_t memory_bytes() const {
        return sizeof(Event) + name.size() + value_bytes() + attribution.detail_bytes();
    }
};

struct ListItem {
    std::string name;
    Value value;
    ValueNotes notes = {};  // only with ListQuery::details
};

}  // namespace cairn::fsm
