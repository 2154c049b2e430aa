// What every call to the service consists of.
//
// A type of call is a plain struct with three functions, which Service::call() finds by
// overloading:
//
//     Result<Query> query_of(Call&, const Terms&)      checks it, and says what to ask the node
//     Claim claim_of(const Call&)                      says who may make it, and what to audit
//     Result<R> result_of(const Call&, Query::Answer&, const Context&)
//
// They run in this order, and none of them waits. The first two run on the worker's thread if
// bytes_of() the call is large, and the last always on the gateway thread.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include <boost/container/small_vector.hpp>

#include "fsm/access/tokens.h"
#include "server/budget/charge_queue.h"
#include "server/service/audit_log.h"
#include "server/service/caller.h"
#include "server/service/problem.h"
#include "server/store/backend.h"

namespace cairn::server {

class NodeWait;

// What the service says about a call, beside its result or problem.
struct Receipt {
    // Call this if a read that prepares a request has failed. The request was never sent, and the
    // front end still has to audit it. Only a denial has its line already.
    void discard_preparation(Reason reason) {
        served.reset();
        is_settled = end_of(reason).kind == RequestEnd::Kind::denied;
    }

    std::optional<Served> served;       // none: the node wasn't asked
    std::optional<WriteTiming> timing;  // of a write
    bool is_replayed = false;      // the result is that of an earlier call with its idempotency key
    std::size_t answer_bytes = 0;  // of the names and values in the result
    bool is_settled = false;       // it has its line in the audit log, or needs none
    bool is_counted = false;       // in its account's activity
};

// Where a front end counts the memory that it needs to format and send an answer.
struct AnswerRoom {
    WaitingCharge* charge = nullptr;  // null: answers aren't counted
    std::size_t factor = 7;           // the values, and up to six times as much as JSON
    // Lists end long before they have all of their values. 0: what a transaction can return.
    std::size_t formatted_bytes_max = 0;
};

// Who calls, and through what. The front end owns it and keeps it until the call is over. It serves
// one call at a time.
struct Context {
    UserId user() const { return caller.user(address_key); }

    Caller caller;
    SharedAccount account;          // see Service::open_account()
    std::string address;            // the client's IP address
    std::uint64_t address_key = 0;  // the same for all addresses of one client
    // How the front end names the request in the audit log.
    std::string_view method;
    std::string_view route;
    std::string request_id;  // for the log of a node that a write is forwarded to; may be empty
    std::string trace_id;
    int timeout_ms = 0;  // 0: the node's default
    int waited_ms = 0;   // for room in the front end; counts against the timeout of a write
    AnswerRoom room;
    bool is_client_gone = false;  // ends a sign-in that waits

    Receipt receipt;
    std::optional<UserId> following;     // has a line in the audit log for its continuous backup
    std::shared_ptr<Caller> subscriber;  // the service's copy of the caller, for subscriptions
    NodeWait* wait = nullptr;            // the service's, while the node works on the call
};

struct Terms {
    const Caller& caller;
    std::size_t max_value_bytes = 0;
    const Issuers* issuers = nullptr;  // null: the node has none
};

struct Claim {
    enum class Who : std::uint8_t {
        anybody,         // also without a token
        token,           // any that has the rights in `uses`
        writer,          // any that can write some name
        cluster,         // an administrator of the default store; is audited
        administrator,   // of the store; is audited
        backup,          // also a token for backups; is audited
        cluster_backup,  // a token that may back up all stores
    };

    Who who = Who::token;
    // It is audited, and its problems say whether it was applied. The state machine or the leader
    // checks the rights again, so that a node that is behind can't accept what it should not.
    bool is_change = false;
    boost::container::small_vector<fsm::NameUse, 1> uses = {};  // their strings point into the call
    // For the audit log.
    std::string name = {};
    boost::container::small_vector<AuditedOperation, 1> operations = {};
    std::string_view branch = {};  // of an etcd transaction with comparisons, once it has run
    std::string_view comment = {};
    bool is_continuation = false;            // of a call that has its line
    std::optional<fsm::StoreId> store = {};  // none: the caller's
    std::string target = {};  // the JSON of the token that it changes, for the audit log
};

inline fsm::NameUse use_of(fsm::Access access, std::string_view name, bool is_prefix) {
    return is_prefix ? fsm::NameUse::of_prefix(access, name) : fsm::NameUse{access, name};
}

// For the audit log: the first name that a call writes, or else the first that it reads.
inline std::string_view main_name_of(const Claim& claim) {
    const auto written = std::ranges::find_if(
        claim.uses, [](const fsm::NameUse& use) { return use.access != fsm::Access::read; });
    return claim.uses.empty()
               ? std::string_view()
               : (written != claim.uses.end() ? *written : claim.uses.front()).common_prefix();
}

// A call that can be large has bytes_of(): the size of what query_of() has to go through.
template <class Call>
concept CanBeLarge = requires(const Call& call) { bytes_of(call); };

// The defaults for the functions of a call.

// Whether query_of() leaves out what the caller may not read, so that its rights must be
// current.
template <class Call>
bool needs_current_rights(const Call& /*call*/) {
    return false;
}

// The audit log records an HTTP status for every transport, so these are the service's only use of
// HTTP's numbers.
template <class Value>
int success_status(const Value& /*result*/) {
    return 200;
}

// Corrects what the audit log says about a call, now that its result is known.
template <class Call, class Value>
void amend_claim(const Call& /*call*/, const Value& /*result*/, Claim& /*claim*/) {}

// Adds to the problem of a call that the node didn't carry out.
template <class Call>
void explain(const Call& /*call*/, Failure /*failure*/, Problem& /*problem*/) {}

// A query of the node can be a call itself.
template <class Query>
concept NodeQuery = requires { typename Query::Answer; };

template <NodeQuery Query>
Result<Query> query_of(Query& call, const Terms& /*terms*/) {
    return call;
}

template <NodeQuery Query>
Result<typename Query::Answer> result_of(const Query& /*call*/, typename Query::Answer& answer,
                                         const Context& /*context*/) {
    return std::move(answer);
}

}  // namespace cairn::server
