// The steps that the node's procedures take in the logs: read barriers, changes of the catalog,
// freezes and reservations.
//
// Owned by the node, on the Raft thread. Procedures run after the turns of the stores, never within
// one. Deadlines are steady times.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/node/store_health.h"
#include "server/store/procedure.h"

namespace cairn::server {

// A client's request that changes a store. A step that results in false has set its response.
struct StoreChange {
    bool refuse(StoreOutcome refusal) {
        outcome = std::move(refusal);
        return false;
    }
    // Returns true for Failure::none.
    bool check(Failure failure, std::string error = {}) {
        request.failure = failure;
        request.error = std::move(error);
        return failure == Failure::none;
    }
    // For a step whose unknown outcome doesn't matter, because only a later one takes effect.
    bool fail_without_effect();

    Request& request;
    StoreOutcome& outcome;
    std::string name;  // the store's
    fsm::TokenId sender = 0;
};

class CatalogClient {
 public:
    struct Confirmation {
        Failure failure = Failure::none;  // about the metadata
        std::set<fsm::StoreId> unconfirmed = {};
    };

    CatalogClient(const NodeContext& node, const SharedHeartbeat& heartbeat,
                  const StoreHealth& health, Procedures& procedures)
        : node_(node), heartbeat_(heartbeat), health_(health), procedures_(procedures) {}

    // Runs the procedure, and then sends the response that it has set, or else `if_stopped`.
    void serve(std::shared_ptr<Request> request, Procedure<bool> procedure, Failure if_stopped);

    // After a success, this node has applied all that the store had committed at the call.
    Procedure<Failure> read_barrier(fsm::StoreId store, std::int64_t deadline_ns,
                                    ConfirmTokens query = {});
    // The same for the metadata and then for all published stores. Calls share rounds of reads.
    Procedure<Confirmation> confirm_all(std::int64_t deadline_ns);

    // Returns the first of these certificate names that a user owns, as far as this node knows.
    std::optional<std::string> find_name_of_user(const std::vector<std::string>& names) const;
    // Reserves certificate names for tokens, if the cluster version can. Call it before binding
    // them, after confirm_tokens(). If a user owns one, it results in false without a response, and
    // sets `user`.
    Procedure<bool> claim(StoreChange& change, std::vector<std::string> names,
                          std::optional<std::string>& user, std::int64_t deadline_ns);

    // These result in the finished request.
    Procedure<AskedPointer<Write>> write(fsm::StoreId store, Write query, std::int64_t deadline_ns);
    Procedure<AskedPointer<Write>> write(const v1::StoreCommand& command, fsm::TokenId sender,
                                         std::int64_t deadline_ns);
    Procedure<AskedPointer<Write>> write(fsm::StoreId store, const v1::FreezeCommand& command,
                                         std::int64_t deadline_ns);

    // Changes the catalog, and sets Served::index. After a success, the members have applied the
    // change, unless they take more than a second.
    Procedure<bool> commit(StoreChange& change, v1::StoreCommand command);
    Procedure<bool> freeze(StoreChange& change, fsm::StoreId store, v1::FreezeCommand command,
                           std::int64_t deadline_ns);
    // Waits for the reservation, and sets Served::index to its entry.
    Procedure<bool> reserve(StoreChange& change, fsm::Reservation reservation,
                            std::int64_t deadline_ns);
    // Results in false if the tokens of a store stay unknown, unless that is lost.
    Procedure<bool> confirm_tokens(StoreChange& change, std::int64_t deadline_ns);

 private:
    using Round = std::shared_ptr<std::optional<Confirmation>>;

    template <class Query>
    AskedPointer<Query> submit(fsm::StoreId store, Query query, std::int64_t deadline_ns);
    Procedure<> run_round(Round round, Round previous);

    const NodeContext& node_;
    const SharedHeartbeat& heartbeat_;
    const StoreHealth& health_;
    Procedures& procedures_;
    OwnRequests own_requests_;
    Round round_;  // the newest
    bool has_round_begun_ = true;
    std::int64_t round_deadline_ns_ = 0;
    std::int64_t next_round_ns_ = 0;
};

// What the procedures of a node work with. All of it outlives them.
struct NodeParts : NodeContext {
    const StoreHealth& health;
    CatalogClient& catalog;
    Procedures& procedures;
};

StoreOutcome missing_store(const std::string& name);
StoreOutcome existing_store(const std::string& name);
// The outcome for a change of the catalog that the state machine refuses with this status.
StoreOutcome refusal_of(fsm::Status status, const std::string& name);

}  // namespace cairn::server
