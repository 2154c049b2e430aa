// Creates stores, empty or from a backup. The node that gets the request does all steps.
//
// Clients see nothing before the last one. So a creation that is interrupted is simply abandoned:
// by its node, or by the cluster's leader if that node is gone.
//
// Owned by the node, on the Raft thread.
#pragma once

#include <list>
#include <optional>

#include "server/node/catalog/catalog_client.h"
#include "server/node/catalog/first_state.h"
#include "server/node/catalog/uploads.h"
#include "server/node/peers/link_probe.h"

namespace cairn::server {

class StoreCreator {
 public:
    // For a restore and its wait, whatever the request's timeout.
    static constexpr std::int64_t restore_ns_max = 600 * ns_per_s;

    StoreCreator(const NodeParts& node, Uploads& uploads, const HistorySpace& space,
                 const LinkProbe& links)
        : node_(node), uploads_(uploads), space_(space), links_(links) {}

    // Sets the response; see CatalogClient::serve().
    Procedure<bool> run(Asked<CreateStore>& asked);
    // Call this once per heartbeat interval.
    void tick();

 private:
    struct Creation : StoreChange {
        const CreateStore& query;
        Uploads::Upload upload = {};  // without a path, it is no restore
        fsm::StoreEntry entry = {};
        // While a job is running, this belongs to it.
        std::shared_ptr<FirstState> first = std::make_shared<FirstState>();
        FirstState::Plan plan = {};
        bool replaces_lost = false;   // StoreHealth::is_lost(), so the old tokens are unknown
        Semaphore::Permit turn = {};  // of a restore
        fsm::Suspension replaced_suspension = {};
        std::int64_t tokens_steady_ns = 0;  // when a move read plan.tokens_time_ns
    };

    // The steps, in their order.
    Procedure<bool> create(Creation& creation);
    Procedure<bool> check_request(Creation& creation);
    Procedure<bool> wait_for_turn(Creation& creation);
    Procedure<bool> load_backup(Creation& creation);
    Procedure<bool> enter_in_catalog(Creation& creation);
    Procedure<bool> choose_access(Creation& creation);
    Procedure<bool> write_first_snapshot(Creation& creation);
    Procedure<bool> reach_majority(Creation& creation);
    Procedure<bool> reserve_tokens(Creation& creation);
    Procedure<bool> freeze_replaced(Creation& creation);
    Procedure<bool> publish(Creation& creation);

    // These fail when the creation can't go on. Otherwise its store is still there.
    bool may_go_on(Creation& creation) const;
    Procedure<bool> wait(Creation& creation, std::function<bool()> condition);
    Procedure<bool> run_steps(Creation& creation, std::function<bool(FirstState&)> step);

    Procedure<bool> dry_run(Creation& creation, std::uint64_t data_bytes);
    std::uint64_t data_bytes_max(const Creation& creation) const;
    bool fits_disks(Creation& creation, std::uint64_t needed_bytes) const;
    bool may_keep(Creation& creation, const fsm::TokenTable& tokens) const;
    std::optional<raft::Configuration> first_configuration() const;
    bool is_abandoned(const fsm::StoreEntry& entry) const;
    Procedure<> abandon(fsm::StoreId store);

    const NodeParts& node_;
    Uploads& uploads_;
    const HistorySpace& space_;
    const LinkProbe& links_;
    raft::Random random_{node_.options.random_seed + 2};
    Semaphore restores_{1};
    std::list<Creation> creations_;
    std::optional<std::int64_t> leads_since_ns_;  // the metadata's group; steady time
    fsm::SharedCatalog published_catalog_;        // a catalog in which no store is being created
    bool is_abandoning_ = false;
};

}  // namespace cairn::server
