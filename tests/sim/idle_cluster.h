// A simulated cluster with two stores that gets one request at a time, for directed runs.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "tests/sim/node.h"

namespace cairn::sim {

class IdleCluster final : public BatchListener {
 public:
    IdleCluster(std::uint64_t seed, const Swarm& settings)
        : random(Random(seed).stream("clocks")),
          swarm(settings),
          network(queue, trace, swarm, random.stream("network")) {
        std::vector<raft::NodeId> ids;
        while (std::ssize(ids) < swarm.nodes) {
            ids.push_back(ids.size() + 1);
        }
        observers.of_default().reference().found(raft::configuration_of(ids));
        for (const raft::NodeId id : ids) {
            nodes.push_back(std::make_unique<SimNode>(
                Surroundings{queue, trace, swarm, network, observers, random}, id,
                identity_of(id, ids, false), *this));
            nodes.back()->start();
            nodes.back()->stop_mischief();
        }
        pass(6 * second);
        send(server::CreateStore{.name = "idle"}, fsm::default_store_id);
        require(observers.catalog().find("idle") != nullptr, "the store isn't created");
        stores = {fsm::default_store_id, observers.catalog().find("idle")->id};
        pass(2 * second);
    }

    void pass(std::int64_t ns) {
        bool is_over = false;
        queue.after(ns, [&is_over] { is_over = true; });
        while (!is_over && queue.run_next()) {
        }
    }

    // Returns the request once the last of `nodes` has responded.
    template <class Query>
    server::AskedPointer<Query> send(Query query, fsm::StoreId store) {
        auto request = make_asked(std::move(query), store);
        bool is_done = false;
        request->on_done = [&is_done] { is_done = true; };
        require(nodes.back()->submit(request), "the node is down");
        while (!is_done && queue.run_next()) {
        }
        return request;
    }

    // The reference then checks that the value doesn't expire early. Returns the write's index.
    fsm::Index set(fsm::StoreId store, const std::string& name, std::int64_t ttl_ns) {
        const std::string value = std::to_string(queue.now_ns());
        observers.of(store).reference().note_asked(value, queue.now_ns());
        server::Write write;
        fsm::encode_set(name, value, ttl_ns, false, write.command);
        const auto done = send(std::move(write), store);
        require(done->failure == server::Failure::none, "a write fails");
        return done->answer.output.index;
    }

    // Shuffles `nodes`, and returns the first ones.
    std::span<std::unique_ptr<SimNode>> choose(std::int64_t count) {
        for (std::size_t i = 1; i < nodes.size(); ++i) {
            std::swap(nodes[i], nodes[random.below(i + 1)]);
        }
        return std::span(nodes).first(static_cast<std::size_t>(count));
    }

    void freeze(std::int64_t count, std::int64_t ns) {
        std::ranges::for_each(choose(count), &SimNode::pause);
        pass(ns);
        std::ranges::for_each(nodes, &SimNode::resume);
    }

    void on_batch(raft::NodeId, const std::shared_ptr<const server::EventBatch>&) override {}
    void on_down(raft::NodeId) override {}

    Random random;
    Swarm swarm;
    EventQueue queue;
    Trace trace{queue};
    Network network;
    Observers observers{queue, trace, swarm};
    std::vector<std::unique_ptr<SimNode>> nodes;
    std::vector<fsm::StoreId> stores;
};

}  // namespace cairn::sim
