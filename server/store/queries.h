// The queries that a node serves. Each query has an Answer of its own. Plain values, for
// any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/access/tokens.h"
#include "fsm/quota_use.h"
#include "fsm/types.h"
#include "fsm/values/list.h"
#include "fsm/values/name_range.h"
#include "server/base/moment.h"
#include "server/budget/fair_share.h"
#include "server/store/node_problem.h"

namespace cairn::server {

enum class Consistency : std::uint8_t { linearizable, lease, local };

// How current the answer to a read must be.
struct ReadOptions {
    Consistency consistency = Consistency::linearizable;
    fsm::Index min_index = 0;  // wait until the node has applied this index
};

// ---- values

// Steady times of a write.
struct WriteTiming {
    std::int64_t started_ns = 0;  // when it was proposed or forwarded; 0: never
    std::int64_t commit_ns = 0;   // duration on the leader, from proposal to commit
    bool forwarded = false;
    std::int64_t waited_ns = 0;  // for its name
};

// When the service submits a write again, because doing so is harmless.
enum class WriteRepeat : std::uint8_t {
    never,
    after_leader_change,  // it has an idempotency key, so it is applied only once
    until_leader,         // it renews a lease, whose client would otherwise lose its stream
};

// A command for the log. It fails with Failure::unsupported while the cluster's version is too old
// for it.
struct Write {
    std::string command;  // a serialized cairn.server.v1.Command
    // The first cluster version that has all it uses.
    fsm::Version needed_version = fsm::oldest_served_version;
    // A transaction of gets and checks. It is answered like a linearizable read, without the log.
    bool only_reads = false;
    bool is_trial = false;  // with only_reads: any transaction, for fsm::try_transaction()
    // A change of tokens that may concern other stores; see server/node/catalog/cluster_access.h.
    bool spans_stores = false;
    WriteRepeat repeat = WriteRepeat::never;
    std::string request_id;  // for the log of a node that it is forwarded to; may be empty
    std::string trace_id;
    // How long it waits for its name before its timeout begins; see store/wait/wait_service.h. Only
    // a create (fsm/create_command.h) with an idempotency key can wait.
    int wait_ms = 0;
    // With wait_ms: it ends all waits with its key, and then makes one attempt out of turn. Its
    // result therefore holds for them all.
    bool gives_up = false;

    struct Answer {
        fsm::Output output;
        WriteTiming timing;                        // also after a failure
        std::vector<fsm::Bytes> read_values = {};  // with only_reads: see fsm::Reading
        std::vector<fsm::QuotaUse> quotas = {};    // likewise
        // It has continued the wait of an earlier request, and has ended without an attempt.
        bool has_only_waited = false;
    };
};

// With wait_ms it is a long poll, which waits until the index of the value isn't known_index.
// With is_prefix it only waits, until a name under `name` may have changed after that entry.
struct Get {
    std::string name;
    ReadOptions read;
    bool details = false;           // also answer with the notes
    fsm::Index known_index = 0;     // 0: the client knows of no value
    int wait_ms = 0;                // 0: don't wait
    std::optional<Moment> at = {};  // as for a List; not with a wait
    bool is_prefix = false;
    std::uint64_t founding_id = 0;  // with is_prefix: the store that known_index is from; 0: any

    struct Answer {
        std::optional<fsm::Value> value;  // none: it doesn't exist
        fsm::ValueNotes notes;
        std::size_t tied_count = 0;  // with `details`: of the values that end with it
        // The wait is over and the index is still known_index, or the client knows more than this
        // node. `value` means nothing then.
        bool unchanged = false;
        std::size_t copied_bytes = 0;  // as in fsm::Page: a past value can come from the disk
    };
};

// The members are those of fsm::ListQuery. With `at` it reads the past, sets Served::index to that
// moment, and can fail with Failure::too_old.
struct List {
    // The result points into this query.
    fsm::ListQuery page() const {
        return {prefix,  after, limit, delimiter,       search,
                details, only,  lease, searches_values, last};
    }

    std::string prefix;
    ReadOptions read;
    std::string after;
    std::size_t limit = 100;
    char delimiter = 0;
    std::string search;
    std::optional<Moment> at = {};
    bool details = false;
    fsm::Kinds only = {};
    std::string lease = {};
    bool searches_values = true;
    std::string last = {};

    using Answer = fsm::Page;
};

// The current and earlier versions of a value, newest first.
struct ListVersions {
    std::string name;
    ReadOptions read;

    using Answer = std::vector<fsm::PastValue>;
};

// The changes after one moment and up to another, newest first. Served::index is that of `until`.
// It fails with Failure::too_old if one of them is before the history.
struct ListChanges {
    std::vector<fsm::NameBounds> ranges = {};  // the names whose changes are listed
    ReadOptions read = {};
    std::optional<Moment> since = {};
    std::optional<Moment> until = {};
    std::optional<fsm::Cursor> after = {};  // Answer::next of the page before
    std::string by = {};                    // the name of a token; empty: anybody
    std::size_t limit = 100;
    bool keys_only = false;
    bool needs_exact_until = false;  // a future or ambiguous time fails with Failure::invalid

    struct Answer {
        std::vector<fsm::Event> changes;
        std::optional<fsm::Cursor> next;         // there may be more
        std::optional<fsm::TimedCursor> oldest;  // the page ends because the history does
        std::size_t hidden = 0;                  // set by the service, see history_calls.h
    };
};

// How much the values with a prefix take. The time hardly depends on their number.
struct GetUsage {
    std::string prefix;
    ReadOptions read;

    struct Answer {
        fsm::Usage usage;
        // The size limit of the whole store. None until all members run a version of Cairn that has
        // a limit.
        std::optional<std::uint64_t> max_bytes;
    };
};

// What the store has kept under an idempotency key, for a request that must be planned before it
// can be written. Served has the index and the time, also without a key.
struct GetOutcome {
    std::string idempotency_key;  // empty: none
    std::uint64_t fingerprint = 0;
    ReadOptions read = {};
    fsm::TokenId sender = 0;

    struct Answer {
        std::optional<fsm::Output> output;  // what a write with that key would get, as a replay
    };
};

// The names with a prefix that writes wait for, in their order.
struct ListWaiters {
    std::string prefix;
    std::string after;

    struct Count {
        std::string name;
        std::uint64_t waiters = 0;
    };
    struct Answer {
        std::vector<Count> counts;
        bool has_more = false;
    };
};

// Answered once NodeView::tokens is up to date.
struct ConfirmTokens {
    bool of_all_stores = false;  // and the list of stores; otherwise only the request's store
    // Only the tokens and the catalog must be current, so it doesn't wait for a long entry.
    bool ignores_values = false;

    struct Answer {};
};

// ---- the cluster

struct MemberStatus {
    std::uint64_t id = 0;
    std::string raft_address;
    std::string http_address;  // empty: not known yet
    std::string etcd_url;      // empty: not known yet, or it doesn't serve the etcd API
    bool voter = true;
    std::uint64_t disk_id = 0;  // of its data directory; 0: not recorded yet
    // "leader", "follower", "candidate", "pre_candidate", "unreachable" or "unknown"
    std::string state;
    std::optional<std::uint64_t> match_index;  // the last index on its disk, as far as known
    std::optional<std::uint64_t> lag;          // last index of the leader minus match_index
    // The connection between the answering node and this member.
    std::optional<std::int64_t> last_contact_ms;
    std::optional<std::int64_t> rtt_ns;
    std::optional<bool> hears;                    // messages from the member arrive here
    std::optional<bool> reaches;                  // messages from here arrive at the member
    std::optional<std::uint64_t> max_data_bytes;  // its own limit, if it has told this node
    std::string disk_problem;                     // "full" or "failing"; empty: none is known
    bool is_catching_up = false;                  // in some store, since its start
    // As another member has last reported them. None: it is silent.
    std::optional<NodeProblems> problems;
};

// The age of the newest backup of a store that a client has confirmed.
struct BackupAge {
    bool is_known = false;                     // not while this node catches up
    std::optional<std::int64_t> seconds = {};  // none: never, or not known
};

// Says why the cluster version is still below this node's.
struct UpgradeStatus {
    fsm::Version next_version = 0;
    // The time until it rises; nullopt while it waits for members or for an operator.
    std::optional<std::int64_t> left_ns;
    std::vector<std::uint64_t> older_members = {};
    std::vector<std::uint64_t> silent_members = {};  // their release is unknown
};

struct ClusterStatus {
    std::uint64_t cluster_id = 0;
    std::string store;  // the store that the other fields describe; empty: `default`
    bool is_suspended = false;
    std::uint64_t founding_id = 0;  // 0: not known yet
    std::uint64_t node = 0;         // the answering node
    std::string state;              // its Raft role
    std::uint64_t leader = 0;
    std::uint64_t term = 0;
    std::uint64_t commit_index = 0;
    std::uint64_t applied_index = 0;
    std::uint64_t last_index = 0;
    bool ready = false;  // has a leader, has caught up, can write
    std::string not_ready_reason;
    NodeProblems problems;                 // of the answering node
    std::int64_t leader_since_utc_ns = 0;  // when this node learned of the leader; 0: none
    std::int64_t started_utc_ns = 0;
    std::uint64_t snapshot_index = 0;
    std::int64_t disk_ns = 0;  // duration of a recent log write with its sync; 0: not known
    GetUsage::Answer data;     // of all values
    // Stores with a StoreStatus::short_history_ns. Only `store` counts, unless that is empty.
    std::uint64_t short_histories = 0;
    BackupAge backup_age;
    fsm::Version cluster_version = 0;  // 0: this node doesn't know it yet
    std::optional<UpgradeStatus> upgrade;
    std::optional<std::int64_t> upgrade_delay_ns;  // this node's --upgrade-delay; nullopt: never
    std::int64_t now_utc_ns = 0;                   // this node's clock
    std::vector<MemberStatus> members;
    std::vector<std::uint64_t> removed;  // ids of former members, which return only by rejoining
    std::uint64_t rejoins = 0;           // raft::Configuration::rejoins
};

// "Not ready" is an answer, not a failure. A linearizable one proves that the cluster works.
struct GetStatus {
    ReadOptions read;

    using Answer = ClusterStatus;
};

struct GetMetrics {
    enum class Scope : std::uint8_t {
        node,   // with the default store
        store,  // only the request's
        all,
    };

    Scope scope = Scope::all;
    bool is_recent = false;  // asks for the figures of the last minutes instead

    using Answer = std::string;  // in the text format of Prometheus; JSON if `is_recent`
};

// Fails with Failure::not_member if `member` isn't a voter.
struct TransferLeadership {
    std::uint64_t member = 0;
    fsm::TokenId sender = 0;  // the leader checks its rights again; 0: none

    struct Answer {};
};

// Fails with Failure::conflict or Failure::not_member.
struct ChangeMember {
    std::uint64_t member = 0;
    bool remove = false;
    std::string address;         // host:port of a new member's Raft
    bool stays_learner = false;  // don't make the new member a voter
    fsm::TokenId sender = 0;     // the leader checks its rights again; 0: none
    std::uint64_t disk_id = 0;   // the empty data directory of a node that rejoins; else 0

    struct Answer {
        bool is_changed = false;  // false: the membership already was as requested
        ClusterStatus cluster;
    };
};

// Raises the cluster version to this node's. Fails with Failure::conflict unless every member
// supports that.
struct FinishUpgrade {
    fsm::TokenId sender = 0;  // the node checks its rights again; 0: none

    struct Answer {
        fsm::Version version = 0;
        bool is_changed = false;
    };
};

// ---- snapshots and backups. These fail with Failure::disk_error if their files do.

struct TakeSnapshot {
    struct Answer {
        fsm::Index index = 0;  // the last one that it includes
    };
};

// A backup that can be read piece by piece while somebody holds a pointer to this. Immutable.
struct Download {
    std::uint64_t cluster_id = 0;
    std::uint64_t index = 0;  // last log index that it includes
    std::uint64_t bytes = 0;  // of all pieces
    std::uint32_t crc = 0;    // CRC32C of all pieces
    std::uint64_t piece_count = 0;
};

struct CreateBackup {
    ReadOptions read;

    using Answer = std::shared_ptr<const Download>;  // not null
};

// The next records for a continuous backup. It fails with Failure::too_old, or with
// Failure::conflict on a node without history on disk.
struct ReadHistory {
    fsm::Cursor after;
    ReadOptions read;

    struct Answer {
        std::string message;  // a HistoryPart
    };
};

struct ReadPiece {
    std::shared_ptr<const Download> download;
    std::uint64_t number = 0;  // from 0

    using Answer = std::string;
};

}  // namespace cairn::server
