// Another program fills a node's disk for a while, at several points of that node's life.
#include <algorithm>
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

    void overwrite(std::size_t times, bool takes_snapshots = true) {
        for (std::size_t number = 0; number < times * names; ++number) {
            server::Write write;
            fsm::encode_set(std::to_string(number % names),
                            std::to_string(++written_) + std::string(value_bytes, '.'), {}, false,
                            write.command);
            REQUIRE(cluster_.send(std::move(write), store_)->failure == server::Failure::none);
        }
        for (const fsm::StoreId store : cluster_.stores) {
            REQUIRE((!takes_snapshots || cluster_.send(server::TakeSnapshot{}, store)->failure ==
                                             server::Failure::none));
        }
        cluster_.pass(3 * second);
    }

    void check_that_a_shortage_costs_nothing() {
        node().fill_disk();
        cluster_.pass(4 * second);
        node().empty_disk();
        cluster_.pass(3 * second);
        CHECK(versions() == written_);
    }

    // Leaves these disks space for a snapshot of the values, but not of their versions. The last
    // node gives the backup.
    void back_up_from_short_disks(std::size_t count) {
        for (std::size_t i = 0; i < count; ++i) {
            std::ranges::rotate(cluster_.nodes, cluster_.nodes.begin() + 1);
            node().leave_disk_space(4 * names * value_bytes);
            REQUIRE(cluster_.send(server::CreateBackup{}, store_)->failure ==
                    server::Failure::none);
        }
        cluster_.pass(30 * second);
    }

    // The log grows by far more than the space that was left.
    void write_steadily() {
        for (int number = 0; number < 200; ++number) {
            server::Write write;
            fsm::encode_set("other", std::string(value_bytes, '.'), {}, false, write.command);
            REQUIRE(cluster_.send(std::move(write), store_)->failure == server::Failure::none);
            cluster_.pass(1 * second);
        }
    }

    std::size_t versions() {
        std::size_t count = 0;
        for (std::size_t name = 0; name < names; ++name) {
            count += cluster_.send(server::ListVersions{std::to_string(name), {}}, store_)
                         ->answer.size();
        }
        return count;
    }
    std::size_t written() const { return written_; }
    void end_shortage() {
        std::ranges::for_each(cluster_.nodes, &SimNode::empty_disk);
        cluster_.pass(25 * second);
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

TEST_CASE("short disk: a backup drops no versions, and writes only for a majority") {
    for (const std::size_t short_disks : {1U, 2U, 3U}) {
        for (const std::size_t store : {0U, 1U}) {
            const std::string row =
                std::to_string(short_disks) + " short disks, store " + std::to_string(store);
            INFO(row);
            PassingShortages run(3, store);
            run.overwrite(10, false);
            run.back_up_from_short_disks(short_disks);
            CHECK(run.versions() == run.written());
            run.write_steadily();
            run.end_shortage();
            CHECK((run.versions() == run.written()) == (short_disks == 1));
        }
    }
}

}  // namespace
}  // namespace cairn::sim
