// The clients: each does one thing after the other at whatever node it picks, remembers what it was
// told, and holds every answer against what the cluster has agreed on.
//
// A write with an idempotency key whose outcome is open is sent again, elsewhere, until it isn't
// open any more. So is, a few times, one that found the store full. A client that doesn't learn an
// outcome goes on as another client.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "fsm/command.h"
#include "server/store/backend.h"
#include "tests/sim/client_checks.h"
#include "tests/sim/client_history.h"
#include "tests/sim/node.h"
#include "tests/support/etcd_draw.h"

namespace cairn::sim {

using Nodes = std::map<raft::NodeId, std::unique_ptr<SimNode>>;
class Administrator;

class Clients {
 public:
    Clients(Surroundings surroundings, Nodes& nodes, const Administrator& administrator);

    void start();
    void on_down(raft::NodeId node);
    // No new operations until finish().
    void rest() { is_resting_ = true; }
    // No new operations but one last one each, which must succeed.
    void finish();
    // No more requests, not even retries: the store is deleted.
    void stop() { stopped_ = true; }
    bool is_done() const { return finished_ == clients_.size(); }
    std::string describe_waiting() const;
    // What was answered as not applied isn't in the log, and so on; at the end.
    void check_at_end() const;

    // A retry that ran again, because its result had to make room, is an operation of its own.
    History history() const;
    std::uint64_t answered() const { return answered_; }

 private:
    struct Client {
        std::uint64_t id = 0;
        Random random{0};
        std::size_t operation = 0;  // in history_
        std::string command;        // of the write under way
        bool only_reads = false;    // the transaction under way, which stays out of the log
        bool is_slow_read = false;  // its last attempt timed out, although the faults are over
        // Null unless it uses the etcd API. A renewal that only reads asks for the lease.
        std::shared_ptr<const server::v1::EtcdCommand> etcd;
        int times_full = 0;  // refusals of the write under way for lack of room
        bool keyed = false;
        bool misuses_key = false;  // that of a write that was done
        std::string key;
        std::string used_key;
        fsm::TokenId sender = 0;       // of the current write
        fsm::TokenId used_sender = 0;  // of used_key; another token would have a key of its own
        bool maybe_applied = false;
        bool waits = false;  // for an answer
        bool last = false;
        bool done = false;
        std::uint64_t attempt = 0;
        raft::NodeId at = 0;
        server::Consistency consistency = server::Consistency::linearizable;
        std::uint64_t min_index = 0;
        bool lists = false;
        bool uses_counters = false;
        // When it was asked, the newest index that anybody had been told of.
        std::uint64_t floor_index = 0;
        std::shared_ptr<server::Request> asked;
        std::map<std::string, std::uint64_t> known_indexes;
        std::uint64_t seen_index = 0;
    };

    // A grant or renewal that was acknowledged.
    struct LeasePromise {
        std::string name;
        raft::Index index = 0;
        std::int64_t asked_ns = 0;
        std::int64_t ttl_ns = 0;
    };

    void next(Client& client);
    void think(Client& client);
    void begin_write(Client& client, HistoryOperation& operation);
    void draw_write(Client& client, HistoryOperation& operation,
                    const fsm::Idempotency& idempotency);
    void draw_transaction(Client& client, HistoryOperation& operation,
                          const fsm::Idempotency& idempotency);
    void draw_counters(Client& client, HistoryOperation& operation,
                       const fsm::Idempotency& idempotency);
    std::string next_value(Client& client, std::size_t bytes_max);
    void attempt(Client& client);
    template <class Query>
    void send(Client& client, Query query);
    void attempt_later(Client& client, std::int64_t mean_ns);
    void on_no_answer(Client& client);
    void on_answer(Client& client, const server::Asked<server::Write>& write);
    void on_result(Client& client, const server::Asked<server::Write>& write);
    template <class Query>
    void on_read(Client& client, const server::Asked<Query>& read);
    void check_write(Client& client, const server::Asked<server::Write>& write);
    void check(Client& client, const server::Asked<server::Write>& transaction);
    void check(Client& client, const server::Asked<server::Get>& get);
    void check(Client& client, const server::Asked<server::GetUsage>& usage) const;
    void check(Client& client, const server::Asked<server::List>& list) const;
    void on_past_list(Client& client, const server::Asked<server::List>& list);
    void end(Client& client, HistoryOperation::Outcome outcome);

    // In clients_etcd.cc.
    fsm::test::EtcdDraw etcd_draw(Client& client);
    void begin_etcd(Client& client, HistoryOperation& operation);
    void take_etcd_result(Client& client, const fsm::Output& output, raft::Index index);
    void check(Client& client, const server::Asked<server::ReadRanges>& ranges);
    void check(Client& client, const server::Asked<server::GetLease>& get) const;
    void check_lease_promises() const;

    Surroundings world_;
    Nodes& nodes_;
    const Administrator& administrator_;
    std::vector<Client> clients_;
    std::vector<SentWrite> sent_;  // one for each of history_
    History history_;
    std::vector<LeasePromise> lease_promises_;
    std::uint64_t next_id_ = 0;
    std::uint64_t values_ = 0;
    std::uint64_t answered_ = 0;
    std::uint64_t newest_told_index_ = 0;
    std::size_t finished_ = 0;
    bool is_resting_ = false;
    bool finishing_ = false;
    bool stopped_ = false;
};

}  // namespace cairn::sim
