// A leader's heartbeats wait behind a large message, which can belong to any store.
#include <doctest/doctest.h>

#include "server/node/node_host.h"
#include "tests/unit/server/support/replica_group.h"
#include "tests/unit/server/support/replica_testing.h"

using namespace cairn;
using namespace cairn::server;
using namespace cairn::server::test;

TEST_CASE("large message: it keeps its sender as the leader, unless that has stepped down") {
    Group group;
    const raft::NodeId sender = group.leader()->view.node;
    group.leader()->cut_off = true;
    const auto elects_while_receiving = [&] {
        for (int tick = 0; tick < 500 && group.leader() == nullptr; ++tick) {
            for (const auto& member : group.members) {
                if (!member->cut_off) {
                    member->host.on_receiving(sender, true);
                    member->host.on_delivered();
                }
            }
            group.pass(10 * ms);
        }
        return group.leader() != nullptr;
    };
    REQUIRE_FALSE(elects_while_receiving());

    v1::PeerNote note;
    note.mutable_heartbeat()->set_leads_default(false);
    for (const auto& member : group.members) {
        if (!member->cut_off) {
            member->host.on_application(sender, note.SerializeAsString());
        }
    }
    CHECK(elects_while_receiving());
}
