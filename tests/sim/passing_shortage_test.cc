// Another program fills a node's disk for a while, at several points of that node's life.
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include <doctest/doctest.h>

#include "tests/sim/idle_cluster.h"

namespace cairn::sim {
namespace {

class PassingShortages {
 public:
    PassingShortages(int nodes, std::size_t store)
        : cluster_(1, swarm_of(nodes)), store_(cluster_.stores.at(store)) {}

    void overwrite(std::size_t times) {
        for (std::size_t number = 0; number < times * names; ++number) {
            server::Write write;
            fsm::encode_set(std::to_string(number % names),
                            std::to_string(++written_) + std::string(value_bytes, '.'), {}, false,
                            write.command);
            REQUIRE(cluster_.send(std::move(write), store_)->failure == server::Failure::none);
        }
        // Versions may give way to a snapshot that doesn't fit, so none is left to be taken.
        for (const fsm::StoreId store : cluster_.stores) {
            REQUIRE(cluster_.send(server::TakeSnapshot{}, store)->failure == server::Failure::none);
        }
        cluster_.pass(3 * second);
    }

    void check_that_a_shortage_costs_nothing() {
        node().fill_disk();
        cluster_.pass(4 * second);
        node().empty_disk();
        cluster_.pass(3 * second);
        std::size_t versions = 0;
        for (std::size_t name = 0; name < names; ++name) {
            versions += cluster_.send(server::ListVersions{std::to_string(name), {}}, store_)
                            ->answer.size();
        }
        CHECK(versions == written_);
    }

    void restart() {
        node().crash(SimNode::End::killed);
        node().start();
        cluster_.pass(4 * second);
    }

 private:
    static constexpr std::size_t names = 20;
    static constexpr std::size_t value_bytes = 5000;

    static Swarm swarm_of(int nodes) {
        Swarm swarm;
        swarm.nodes = nodes;
        swarm.snapshot_entries = 100'000;
        swarm.history_events_max = 4;  // events would give way before the versions do
        swarm.value_bytes_max = 2 * value_bytes;
        swarm.forgets = true;  // all nodes have the present program
        return swarm;
    }

    SimNode& node() { return *cluster_.nodes.back(); }

    IdleCluster cluster_;
    fsm::StoreId store_;
    std::size_t written_ = 0;
};

TEST_CASE("short disk: writes before a shortage displace no versions, whatever came before them") {
    for (const std::string before : {"nothing", "a shortage", "a shortage and a restart"}) {
        for (const auto& [nodes, store] : {std::pair(1, 0U), {1, 1U}, {3, 1U}}) {
            const std::string row =
                std::to_string(nodes) + " nodes, store " + std::to_string(store) + ", " + before;
            INFO(row);
            PassingShortages run(nodes, store);
            run.overwrite(1);
            if (before != "nothing") {
                run.check_that_a_shortage_costs_nothing();
            }
            if (before.ends_with("restart")) {
                run.restart();
            }
            // The past must far outweigh the older snapshot and the log, which give way first.
            run.overwrite(9);
            run.check_that_a_shortage_costs_nothing();
        }
    }
}

}  // namespace
}  // namespace cairn::sim
