// Creates, lists, suspends, resumes and deletes stores, changes their quotas, and restores them
// from a backup of any store. It uses few names, so that they come back. Each answer is held
// against the committed catalog.
//
// In some runs only, and only while there are faults. It doesn't wait for one action before the
// next, and gives up those that get no answer.
#pragma once

#include <functional>
#include <string>

#include "tests/sim/clients.h"

namespace cairn::sim {

class StoreOperator {
 public:
    StoreOperator(Surroundings surroundings, Nodes& nodes);

    void start();

 private:
    // Calls `then` unless the request fails or the node goes down.
    template <class Query, class Then>
    void ask(raft::NodeId node, Query query, Then then, fsm::StoreId store = fsm::default_store_id);
    raft::NodeId any_node();
    std::string any_name();
    std::uint64_t any_quota();
    const Reference& reference() const { return world_.observer.reference(); }
    // Whether the catalog was like that after the entry `since` or a later one.
    bool was_catalog(raft::Index since, const std::function<bool(const fsm::Catalog&)>& fits) const;

    void act_later();
    void act();
    // `backup_index` is that of the query's upload, or 0.
    void create(raft::NodeId node, server::CreateStore query, raft::Index backup_index);
    void change(server::ChangeStore query);
    // `index` is the entry of a deletion without force.
    void check_was_frozen(raft::Index index) const;
    void set_suspended(const fsm::StoreEntry& store, bool suspends);
    // Repeats until the run ends. After the faults, it only resumes stores.
    void suspend_and_resume();
    void list();
    void back_up();
    void download(raft::NodeId node, fsm::StoreId source, const server::ReadPiece& piece,
                  const std::string& bytes);
    void restore(fsm::StoreId source, const std::string& bytes);

    Surroundings world_;
    Nodes& nodes_;
    Random random_;
};

}  // namespace cairn::sim
