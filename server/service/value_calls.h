// The calls that read and write values; see call.h. Get, List, ListVersions, GetUsage,
// ListWaiters and GetOutcome are in server/store/queries.h.
//
// Conditions of writes become part of the command: the state machine decides them, in log order.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "atomix/multiraft/atomic/value/v1/fsm.pb.h"
#include "cairn/server/v1/transaction.pb.h"
#include "fsm/transaction.h"
#include "server/service/call.h"

namespace cairn::server {

Result<Get> query_of(Get& get, const Terms& terms);
Claim claim_of(const Get& get);

Claim claim_of(const List& list);

Result<ListVersions> query_of(ListVersions& list, const Terms& terms);
Claim claim_of(const ListVersions& list);
Result<ListVersions::Answer> result_of(const ListVersions& list, ListVersions::Answer& answer,
                                       const Context& context);

// Removes the names of a move that the caller may not read.
void hide_unreadable_move(const Caller& caller, fsm::Attribution& attribution);

Claim claim_of(const GetUsage& usage);

Claim claim_of(const ListWaiters& list);

Claim claim_of(const GetOutcome& get);

// What protects a write from being applied twice, or to something that the client hasn't seen, and
// what else any write can have.
struct Guard {
    std::optional<std::string> idempotency_key = {};
    // The client made the whole request depend on the value, so a missing one is
    // Reason::missing_for_guard instead of Reason::no_such_value.
    bool is_conditional = false;
    // How long it waits for its name. Only a Put or a Transact that creates one value can wait.
    int wait_ms = 0;
    bool gives_up = false;     // see Write
    std::string comment = {};  // says why; empty: none
    // It replaces the command's, for a request whose command depends on the state.
    std::optional<std::uint64_t> fingerprint = {};
};

// The calls that have a guard check it themselves.
std::optional<Problem> check_idempotency_key(const Guard& guard);
std::optional<Problem> check_comment(std::string_view comment);

struct Put {
    std::string name;
    std::string value;
    std::optional<std::int64_t> ttl_ns;
    std::optional<fsm::Index> prev_index;  // 0: any existing value
    bool create = false;                   // the value must not exist
    std::string lease;                     // empty: none
    bool keep_expiry = false;
    fsm::WantedMarks marks = {};
    Guard guard;
};

struct Written {
    fsm::Index index = 0;
    bool created = false;
    std::optional<fsm::Value> prev_value;  // if the write had a prev_index
};

std::size_t bytes_of(const Put& put);
Result<Write> query_of(Put& put, const Terms& terms);
Claim claim_of(const Put& put);
Result<Written> result_of(const Put& put, Write::Answer& answer, const Context& context);
int success_status(const Written& written);

// As an operation of a transaction. Takes the value.
void move_put(Put& put, v1::TransactionOperation::Put& operation);

// Sets only the time to live.
struct Touch {
    std::string name;
    std::int64_t ttl_ns = 0;
    fsm::Index prev_index = 0;  // 0: any
    Guard guard;
};

Result<Write> query_of(Touch& touch, const Terms& terms);
Claim claim_of(const Touch& touch);
Result<Written> result_of(const Touch& touch, Write::Answer& answer, const Context& context);

struct Delete {
    std::string name;
    fsm::Index prev_index = 0;  // 0: any
    Guard guard;
};

struct RemovedValue {
    fsm::Value value;
    fsm::Index deleted_index = 0;  // the same for every retry
};

Result<Write> query_of(Delete& remove, const Terms& terms);
Claim claim_of(const Delete& remove);
Result<RemovedValue> result_of(const Delete& remove, Write::Answer& answer, const Context& context);

struct DeletePrefix {
    std::string prefix;
    Guard guard;
};

struct Deleted {
    std::uint64_t count = 0;
    fsm::Index index = 0;
};

Result<Write> query_of(DeletePrefix& remove, const Terms& terms);
Claim claim_of(const DeletePrefix& remove);
Result<Deleted> result_of(const DeletePrefix& remove, Write::Answer& answer,
                          const Context& context);

inline constexpr std::string_view only_creates_wait =
    R"("wait" requires "operations" with exactly one put, which has "create":true.)";

// The transaction can be anything, but has no unknown fields: they would get into the log.
struct Transact {
    v1::Transaction transaction;
    Guard guard;
    int operations_max = fsm::transaction_operations_max;
    bool audits_checks = true;  // a sync has one for each value that it leaves as it is
};

std::size_t bytes_of(const Transact& call);
// The memory that it needs beyond the charges for its body. It is 0 for a small one.
std::size_t working_bytes_of(const Transact& call);
Result<Write> query_of(Transact& call, const Terms& terms);
Claim claim_of(const Transact& call);
Result<v1::TransactionOutput> result_of(const Transact& call, Write::Answer& answer,
                                        const Context& context);

// Asks whether the caller's rights and the quotas allow a transaction now, without its conditions.
// The transaction may be empty. It writes nothing, and isn't audited.
struct TryTransact {
    Transact transact;
    std::vector<fsm::Growth> earlier = {};  // Forecast::growths of the transactions before it
    bool is_last = true;                    // only the sum of all transactions has to fit a quota
};

struct Forecast {
    std::vector<fsm::Growth> growths;  // of all transactions so far, for each quota
    bool needs_freed_space = false;    // they exceed a quota unless they free space first
};

std::size_t bytes_of(const TryTransact& call);
Result<Write> query_of(TryTransact& call, const Terms& terms);
Claim claim_of(const TryTransact& call);
Result<Forecast> result_of(const TryTransact& call, Write::Answer& answer, const Context& context);

// A set, update or delete of the AtomicValue protocol, without unknown fields.
struct WriteInput {
    std::string name;
    atomix::multiraft::atomic::value::v1::AtomicValueInput input;
    Guard guard;
};

std::size_t bytes_of(const WriteInput& call);
Result<Write> query_of(WriteInput& call, const Terms& terms);
Claim claim_of(const WriteInput& call);
Result<fsm::Output> result_of(const WriteInput& call, Write::Answer& answer,
                              const Context& context);

}  // namespace cairn::server
