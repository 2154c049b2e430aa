// Uses the history as the command line does, on any node: lists changes, reverts a folder, and
// forgets. Each result is held against the reference.
//
// In some runs only. It doesn't wait for one action before the next, and gives up those that get no
// answer. It writes and reverts a folder of its own, because the checker of linearizability needs
// the other clients' values to be unique.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "tests/sim/clients.h"

namespace cairn::sim {

class HistoryClient {
 public:
    HistoryClient(Surroundings surroundings, Nodes& nodes);

    void start();
    void finish() { finishing_ = true; }

 private:
    template <class Query>
    using Then = std::function<void(const server::Asked<Query>&)>;

    // Calls `then` also for a failure, but not if the node is down or goes down.
    template <class Query>
    void ask(raft::NodeId node, Query query, Then<Query> then) {
        const auto asked = make_asked(std::move(query), world_.store());
        asked->timeout_ms = 2000;
        asked->on_done = [this, &answered = *asked, use = std::move(then)] {
            if (answered.failure == server::Failure::none &&
                answered.served.index >= reference().first_index()) {
                told_index_ = std::max(told_index_, answered.served.index);
            }
            use(answered);
        };
        (void)nodes_.at(node)->submit(asked);
    }
    raft::NodeId any_node();
    const Reference& reference() const { return world_.observer.reference(); }

    void act();
    // One that is committed. Many are at the edge of what is forgotten.
    raft::Index any_moment();
    std::string any_name();
    void write();
    void commit(const server::v1::Transaction& transaction, Then<server::Write> then);
    void forget();
    // `then` gets only a successful list, after it was checked.
    void list_past(const std::string& prefix, raft::Index moment, const Then<server::List>& then);
    void check_values(const std::vector<fsm::ListItem>& items, const std::string& prefix,
                      raft::Index index, const char* what) const;

    void list_changes();
    // The earlier pages had the reference's events from position `end` on.
    void list_page(const server::ListChanges& query, std::size_t end, int pages_left);
    // Returns the next `end`.
    std::size_t check_page(const server::Asked<server::ListChanges>& page, std::size_t end) const;

    void revert();
    void write_difference(const fsm::Page& then, const fsm::Page& now, raft::Index moment,
                          raft::Index listed);
    void check_revert(raft::Index moment, raft::Index listed, raft::Index committed) const;

    Surroundings world_;
    Nodes& nodes_;
    Random random_;
    raft::Index told_index_ = 0;  // the newest of any answer
    std::uint64_t values_ = 0;
    bool finishing_ = false;
};

}  // namespace cairn::sim
