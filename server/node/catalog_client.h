// What the node's own work needs from the logs: an up-to-date view of the stores, and changes of
// the catalog.
//
// Owned by the node, on the Raft thread. Callbacks run in turn(), never within a store's turn.
#pragma once

#include <functional>
#include <list>
#include <set>
#include <vector>

#include "server/node/shared_heartbeat.h"

namespace cairn::server {

class CatalogClient {
 public:
    // Afterwards this node has applied all that was committed at the call: unless `failure` says
    // otherwise in the default store, and in all published stores but those in `unconfirmed`.
    using Confirmed =
        std::function<void(Failure failure, const std::set<fsm::StoreId>& unconfirmed)>;
    // After a success, this node has applied the change, and so have the other members unless they
    // take more than a second.
    using Changed = std::function<void(const Asked<Write>& write)>;

    CatalogClient(StoreSet& stores, const SharedHeartbeat& heartbeat)
        : stores_(stores), heartbeat_(heartbeat) {}

    // Calls share rounds of reads. The deadlines are steady times.
    void confirm(std::int64_t deadline_ns, Confirmed done);
    void change(const v1::StoreCommand& command, fsm::TokenId sender, std::int64_t deadline_ns,
                Changed done);

    void turn(std::int64_t now_ns);
    // After the stores have stopped: calls everything back.
    void stop();

 private:
    struct Waiter {
        std::int64_t deadline_ns = 0;
        Confirmed done;
    };
    struct Change {
        AskedPointer<Write> write;
        Changed done;
        std::int64_t applied_ns = 0;  // 0: not yet
    };

    int ms_until(std::int64_t deadline_ns) const;
    void begin_round();
    void ask(fsm::StoreId store);
    void continue_round();
    bool is_over(Change& change) const;

    StoreSet& stores_;
    const SharedHeartbeat& heartbeat_;
    OwnRequests own_requests_;
    std::int64_t now_ns_ = 0;

    std::vector<Waiter> waiting_;  // for the next round
    std::vector<Waiter> in_round_;
    std::vector<AskedPointer<ConfirmTokens>> reads_;  // unanswered, of the round
    bool has_asked_all_ = false;                      // otherwise only the default store
    std::set<fsm::StoreId> unconfirmed_;
    std::int64_t round_deadline_ns_ = 0;
    std::int64_t next_round_ns_ = 0;

    std::list<Change> changes_;
};

// The outcome for a change of the catalog that the state machine has refused; none if it hasn't.
std::optional<StoreOutcome> refusal_of(const fsm::Output& output, const std::string& name);
StoreOutcome missing_store(const std::string& name);
StoreOutcome existing_store(const std::string& name);
// As far as this node has applied the store's log.
StoreStatus status_of(const StoreSet& stores, const fsm::StoreEntry& store);

}  // namespace cairn::server
