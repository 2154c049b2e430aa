// Creates stores, empty or from a backup. The node that gets the request is the founder:
//
//   1. It enters the store in the catalog, unpublished. All members open it, without a state.
//   2. It writes the first snapshot, which names the cluster's members. Only it has a
//      configuration, so only it can be elected. The others get the snapshot like any new member.
//   3. Once a majority has that, it publishes the store. This deletes the one that it replaces.
//
// Clients see nothing before the last step. So a founding that is interrupted is simply abandoned:
// by its founder, or by the cluster's leader if the founder is gone.
//
// Owned by the node, on the Raft thread; it is told the time.
#pragma once

#include <list>
#include <map>
#include <memory>

#include "server/node/catalog_client.h"
#include "server/node/first_state.h"
#include "server/node/uploads.h"

namespace cairn::server {

class StoreFounder {
 public:
    // For a restore, whatever the request's timeout.
    static constexpr std::int64_t restore_ns_max = 600 * ns_per_s;

    StoreFounder(StoreSet& stores, CatalogClient& catalog, Uploads& uploads,
                 const NodeOptions& options, const NodeSurroundings& node, const NodeState& state)
        : stores_(stores),
          catalog_(catalog),
          uploads_(uploads),
          options_(options),
          node_(node),
          state_(state),
          random_(options.random_seed + 2) {}

    void submit(AskedPointer<CreateStore> asked, std::int64_t now_ns);
    void turn(std::int64_t now_ns);
    // With each heartbeat.
    void tick(std::int64_t now_ns);
    // Answers everything that waits.
    void stop();

 private:
    enum class Step : std::uint8_t { check, load, enter, plan, write, elect, publish };
    struct Founding {
        AskedPointer<CreateStore> asked;  // null once it is answered
        Step step = Step::check;
        bool is_waiting = false;  // for a job or the catalog; a job then owns `first`
        std::string upload_path;
        fsm::StoreEntry entry;
        std::shared_ptr<FirstState> first = std::make_shared<FirstState>();
        FirstState::Plan plan;
        std::int64_t committed_ns = 0;  // since when a majority has the store
    };
    using Shared = std::shared_ptr<Founding>;

    void advance(const Shared& founding);
    // These continue with `next` unless they end the founding.
    void confirm(const Shared& founding, void (StoreFounder::*next)(const Shared&));
    void run(const Shared& founding, SnapshotRunner& runner,
             std::function<bool(raft::SnapshotStore&)> step, Step next);
    void change(const Shared& founding, const v1::StoreCommand& command,
                std::function<void(fsm::Index)> next);

    void check(const Shared& founding);
    void load(const Shared& founding);
    void enter(const Shared& founding);
    void plan(Founding& founding);
    void elect(Founding& founding, HostedStore& store);
    void publish(const Shared& founding);
    std::optional<StoreOutcome> refusal_of_tokens(const fsm::TokenTable& tokens,
                                                  fsm::StoreId replaced) const;
    void end(Founding& founding, StoreOutcome outcome, Failure failure = Failure::none);
    bool is_abandoned(const fsm::StoreEntry& entry) const;

    StoreSet& stores_;
    CatalogClient& catalog_;
    Uploads& uploads_;
    const NodeOptions& options_;
    const NodeSurroundings& node_;
    const NodeState& state_;
    raft::Random random_;
    std::list<Shared> foundings_;
    std::int64_t now_ns_ = 0;
    std::optional<std::int64_t> leads_since_ns_;  // the default store; steady time
    bool is_abandoning_ = false;
};

}  // namespace cairn::server
