// The clients of the run in locks.h. Each takes a lock, holds it briefly, and releases it. Most
// locks have no TTL, so a lock that the cluster gives to nobody blocks its name for good.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "tests/sim/idle_cluster.h"

namespace cairn::sim {

class LockWorkers {
 public:
    // The workers start at once, and the cluster's queue refers to them until the run ends.
    LockWorkers(IdleCluster& cluster, fsm::StoreId store);

    void on_down(raft::NodeId node);
    // Returns since when a request has waited for the name at another node than `ignored`, or
    // INT64_MAX.
    std::int64_t waiting_since_ns(const std::string& name, raft::NodeId ignored) const;
    // It counts only the workers that wait.
    bool has_each_held_since(std::int64_t time_ns) const;
    // Each worker ends instead of taking its next key.
    void finish() { is_finishing_ = true; }
    bool have_finished() const { return finished_count_ == workers_.size(); }

    // The requests that are sent from this time on must keep their order, and must not fail.
    std::int64_t healthy_since_ns = INT64_MAX;

 private:
    struct Worker {
        std::string name;
        bool waits = true;     // otherwise it watches the name, and creates it when it is free
        std::string key = {};  // also the lock's value
        std::int64_t first_sent_ns = 0;
        bool expires = false;         // it leaves this lock to its TTL
        bool may_be_applied = false;  // by a request without a result
        bool gives_up = false;
        std::int64_t held_ns = 0;  // when it last got the lock
        // The current request.
        server::AskedPointer<server::Write> asked = {};
        SimNode* node = nullptr;
        std::int64_t sent_ns = 0;
        std::function<void()> repeat = {};
    };
    using OnResult = std::function<void(const fsm::Output&)>;

    void begin(Worker& worker);
    void watch(Worker& worker);
    void create(Worker& worker);
    void on_created(Worker& worker, const fsm::Output& output);
    void check_order(const Worker& winner) const;
    void release(Worker& worker, fsm::Index index);
    void send(Worker& worker, const server::Write& write, const OnResult& on_result);
    void hang_up(Worker& worker);
    std::int64_t now_ns() const { return cluster_.queue.now_ns(); }

    IdleCluster& cluster_;
    const fsm::StoreId store_;
    Reference& reference_ = cluster_.observers.of(store_).reference();
    Random random_ = cluster_.random.stream("workers");
    const bool has_tries_ = random_.chance(4000);
    std::deque<Worker> workers_;
    std::map<std::string, std::string> holders_;  // their keys, by name
    std::uint64_t key_count_ = 0;
    bool is_finishing_ = false;
    std::size_t finished_count_ = 0;
};

}  // namespace cairn::sim
