// A simulated cluster in which the disk of one node can fail, for failing_io_test.cc.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "tests/sim/failing_file_system.h"
#include "tests/sim/idle_cluster.h"

namespace cairn::sim::failing_io {

using Fault = FailingFileSystem::Fault;
using Values = std::map<std::string, std::string>;

inline constexpr std::string_view secret = "a secret that must leave the disk";

// Two stores, each with a snapshot, a history and a log with a checkpoint. The disk of node() can
// fail. The node starts again after every end, as under a supervisor.
class Bench {
 public:
    explicit Bench(int nodes) : cluster(1, swarm_of(nodes)) {
        stop();
        auto files = std::make_unique<FailingFileSystem>();
        disk = files.get();
        const auto old = node().copy_directory().files;
        for (const std::string& path : old->paths()) {
            require(disk->create_directories(path.substr(0, path.rfind('/'))).has_value(), path);
            disk->set_content(path, old->content(path));
        }
        node().use_failing_disk(std::move(files));
        node().start();
        settle();
        for (const fsm::StoreId store : cluster.stores) {
            first_write[store] = write(node(), store, "secret", std::string(secret));
        }
        fill(node(), 10);
        require(take_snapshots(node()), "a snapshot fails");
        for (const fsm::StoreId store : cluster.stores) {
            write(node(), store, "secret", "another");
        }
        fill(node(), 30);
    }

    SimNode& node() { return *cluster.nodes.back(); }
    bool has_seen(const std::string& what) const { return cluster.trace.counters().contains(what); }

    void stop() {
        node().stop();
        pass(1 * ms);
    }

    void pass(std::int64_t ns) {
        const std::int64_t end_ns = cluster.queue.now_ns() + ns;
        cluster.queue.after(ns, [] {});
        wait_until([&] { return cluster.queue.now_ns() >= end_ns; }, "time stands still");
    }

    // Looks after each event.
    void wait_until(const std::function<bool()>& holds, std::string_view otherwise) {
        const std::int64_t end_ns = cluster.queue.now_ns() + patience_ns;
        for (follow_strike(); !holds(); follow_strike()) {
            require(cluster.queue.now_ns() < end_ns && cluster.queue.run_next(), otherwise);
        }
    }

    // For a condition that takes long to compute.
    void poll_until(const std::function<std::string()>& obstacle) {
        const std::int64_t end_ns = cluster.queue.now_ns() + patience_ns;
        follow_strike();
        for (std::string text = obstacle(); !text.empty(); text = obstacle()) {
            require(cluster.queue.now_ns() < end_ns, text);
            pass(100 * ms);
        }
    }

    // Returns null if the node refuses, or ends before it responds.
    template <class Query>
    server::AskedPointer<Query> ask(SimNode& asked, Query query, fsm::StoreId store) {
        auto request = make_asked(std::move(query), store);
        const auto is_done = std::make_shared<bool>(false);
        request->on_done = [is_done] { *is_done = true; };
        if (asked.submit(request)) {
            wait_until([&] { return *is_done || !asked.is_running(); }, "a request hangs");
        }
        refusal = *is_done ? "failure " + std::to_string(static_cast<int>(request->failure)) + " " +
                                 request->error
                           : "the node is down";
        if (!*is_done || request->failure == server::Failure::none) {
            return *is_done ? request : nullptr;
        }
        require(request->failure != server::Failure::disk_error || !request->error.empty(),
                "a request fails without a reason");
        return nullptr;
    }

    fsm::Index write(SimNode& asked, fsm::StoreId store, const std::string& name,
                     const std::string& value) {
        server::Write change;
        fsm::encode_set(name, value, {}, false, change.command);
        const auto done = ask(asked, std::move(change), store);
        require(done != nullptr, "a write is refused: ", refusal);
        acknowledged[store][name] = value;
        return last_write[store] = done->answer.output.index;
    }

    void fill(SimNode& asked, int count) {
        for (int number = 0; number < count; ++number) {
            for (const fsm::StoreId store : cluster.stores) {
                std::string value = std::to_string(cluster.queue.now_ns());
                value.resize(150, '.');
                write(asked, store, std::to_string(number % 20), value);
            }
        }
        pass(300 * ms);
    }

    bool take_snapshots(SimNode& asked) {
        return std::ranges::all_of(cluster.stores, [&](fsm::StoreId store) {
            return ask(asked, server::TakeSnapshot{}, store) != nullptr;
        });
    }

    // Waits until the node is healthy, and has applied all that is committed.
    void settle() {
        poll_until([this]() -> std::string {
            if (!node().is_running()) {
                return "the node stays down";
            }
            for (const fsm::StoreId store : cluster.stores) {
                const server::Replica* const replica = node().replica_of(store);
                if (replica == nullptr || replica->is_damaged() ||
                    replica->core().leader_id() == 0 || replica->state().data() == nullptr ||
                    replica->summary().applied_index() < replica->core().log().last_index() ||
                    replica->summary().applied_index() <
                        cluster.observers.of(store).reference().last_index()) {
                    return "store " + std::to_string(store) + " doesn't recover";
                }
            }
            return node().has_bad_disk() || is_disk_failing() ? "the disk stays bad" : "";
        });
    }

    bool is_disk_failing() {
        return std::ranges::any_of(node().status().members, [this](const auto& member) {
            return member.id == node().id() && !member.disk_problem.empty();
        });
    }

    void check_values(fsm::StoreId store, const Values& expected,
                      std::optional<server::Moment> at = {}) {
        server::List list;
        list.at = at;
        const auto done = ask(node(), std::move(list), store);
        require(done != nullptr, "store ", store,
                at ? " has lost its history: " : " can't be read: ", refusal);
        Values found;
        for (const fsm::ListItem& item : done->answer.items) {
            found[item.name] = item.value.bytes.or_empty();
        }
        require(found == expected, "store ", store, " lacks acknowledged writes");
    }

    // Returns the path of a file that has the secret, or nothing.
    std::string find_secret(std::string_view folder = "/") const {
        for (const std::string& path : disk->paths()) {
            if (path.find(folder) != std::string::npos &&
                disk->content(path).find(secret) != std::string::npos) {
                return path;
            }
        }
        return {};
    }

    IdleCluster cluster;
    FailingFileSystem* disk = nullptr;  // the node owns it
    std::map<fsm::StoreId, Values> acknowledged;
    std::map<fsm::StoreId, fsm::Index> first_write;
    std::map<fsm::StoreId, fsm::Index> last_write;
    std::map<fsm::StoreId, fsm::Index> forgotten;
    std::string backup;
    Values backed_up;
    std::string refusal;        // of the last request
    bool is_damaged = false;    // the node may have to give up its files
    bool keeps_history = true;  // back to `first_write`
    std::function<void()> on_strike;

 private:
    static constexpr std::int64_t patience_ns = 90 * second;  // an idle history is tended rarely

    static Swarm swarm_of(int nodes) {
        Swarm swarm;
        swarm.nodes = nodes;
        swarm.tick_ms = 50;
        swarm.heartbeat_ticks = 2;
        swarm.election_ticks = 10;
        swarm.history_ns = 3600 * second;
        swarm.history_file_bytes = 64U << 10;
        swarm.snapshot_entries = 100'000;
        swarm.checkpoint_bytes = 4096;
        swarm.segment_bytes = 16U << 10;
        swarm.record_bytes_max = 8U << 10;
        swarm.log_segments_max = 16;
        swarm.value_bytes_max = 150;
        swarm.forgets = true;  // all nodes have the present program
        return swarm;
    }

    void follow_strike() {
        if (!on_strike || !disk->strike()) {
            return;
        }
        std::exchange(on_strike, nullptr)();
        const FailingFileSystem::Strike& strike = *disk->strike();
        if (strike.fault == Fault::power_loss) {
            return cut_power(strike.number);
        }
        // The node doesn't stop for its history. It drops changes that it can't write, and does
        // without a file that it can't read until the next start.
        if (strike.path.find("/history") != std::string::npos) {
            node().excuse_history();
            const std::array reads{"open", "size", "read", "list"};
            keeps_history = keeps_history && !strike.path.ends_with(".part") &&
                            std::ranges::find(reads, strike.operation) != reads.end();
        }
    }

    // The number chooses what survives.
    void cut_power(std::uint64_t number) {
        using Crash = FailingFileSystem::Crash;
        node().crash(number % 4 == 0 ? SimNode::End::killed : SimNode::End::power_lost);
        if (!disk->has_power()) {  // it hadn't started
            disk->crash(std::array{Crash::keep, Crash::drop, Crash::tear}.at(number % 3), number);
        }
        cluster.queue.after(100 * ms, [this] { node().start(); });
    }
};

}  // namespace cairn::sim::failing_io
