// The two clusters of a move, and the checks before the source is suspended. For the main thread;
// blocks.
#pragma once

#include "fsm/stores/suspension.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/session/session.h"

namespace cairn::client {

struct MoveSide {
    bool has_store() const { return !store.name.empty(); }
    const fsm::StoreMove& move() const { return store.suspension.move; }
    fsm::StoreMove::Stage stage() const { return move().stage; }
    std::uint64_t version() const { return number_of(cluster.all, "cluster_version"); }
    // Reports a failed request to this side. Returns the exit status.
    int report(const Asked& asked) const;

    Session& session;
    const char* label;
    ClusterView cluster = {};
    bool is_known = false;  // whether `store` is current
    StoreInfo store = {};   // its name is empty if this side has none
};

// Checks that the target can hold the source's store, and serve its clients. Throws Failure if
// it can't. `is_forced` accepts a target with other settings.
void check_move_target(const MoveSide& source, const MoveSide& target, bool is_forced);

}  // namespace cairn::client
