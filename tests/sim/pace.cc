#include "tests/sim/pace.h"

#include <map>
#include <memory>
#include <vector>

#include "fsm/command.h"
#include "tests/sim/node.h"

namespace cairn::sim {

namespace {

enum class Sickness : std::uint8_t {
    slow_link,
    slow_disk,
    freezing,
    no_snapshots,
    returning,
    dead
};

Swarm swarm_for_pace(std::uint64_t seed) {
    Swarm swarm;
    Random random = Random(seed).stream("pace swarm");
    swarm.nodes = random.chance(7000) ? 3 : 5;
    swarm.delay_ns = random.between(100 * us, 5 * ms);
    swarm.large_write_bytes = random.chance(5000) ? 1000 : 64U << 10;
    swarm.value_bytes_max = 2000;
    swarm.log_memory_bytes_max = 600'000;
    swarm.log_segments_max = 1000;
    swarm.snapshot_entries = 100'000;
    swarm.versions_bytes = swarm.history_bytes_max = 20'000;  // so that snapshots are quick
    swarm.socket_bytes_max = 16U << 10;
    return swarm;
}

class PaceRun final : public BatchListener {
 public:
    PaceRun(std::uint64_t seed, Sickness sickness)
        : sickness_(sickness),
          swarm_(swarm_for_pace(seed)),
          random_(Random(seed).stream("pace")),
          network_(queue_, trace_, swarm_, random_.stream("network")) {
        observers_.of_default().look_away([this](raft::NodeId id, const raft::Entry& entry) {
            require(
                digests_.emplace(entry.index, digest_of(entry)).first->second == digest_of(entry),
                "node ", id, " applies another entry ", entry.index);
        });
        std::vector<raft::NodeId> all;
        while (std::ssize(all) < swarm_.nodes) {
            all.push_back(all.size() + 1);
        }
        for (const raft::NodeId id : all) {
            nodes_[id] = std::make_unique<SimNode>(
                Surroundings{queue_, trace_, swarm_, network_, observers_, random_}, id,
                identity_of(id, all, false), *this);
            nodes_[id]->start();
            nodes_[id]->stop();  // its next start is that of the current release
            nodes_[id]->start();
            nodes_[id]->stop_mischief();
        }
        pass(5 * second);
        leader_ = nodes_.at(nodes_.at(1)->replica().core().leader_id()).get();
        sick_ = nodes_.at(leader_->id() == 1 ? 2 : 1).get();
    }

    // Returns the number of writes.
    std::uint64_t write_beside_sickness() {
        for (int client = 0; client < 4; ++client) {
            write();
        }
        for (int step = 0; step < 8; ++step) {
            harm(step);
            pass(1500 * ms);
        }
        is_writing_ = false;
        return writes_;
    }

    void heal() {
        network_.unblock_all();
        sick_->empty_disk();
        pass(20 * second);
        const server::Replica& replica = sick_->replica();
        require(replica.summary().applied_index() == digests_.rbegin()->first, "it stays behind");
        const std::uint64_t installed = replica.snapshots().statistics().installed;
        require(installed == (sickness_ == Sickness::returning ? 1 : 0), "it needs ", installed,
                " snapshots");
    }

    void on_batch(raft::NodeId, const std::shared_ptr<const server::EventBatch>&) override {}
    void on_down(raft::NodeId) override {}

 private:
    void harm(int step) {
        switch (sickness_) {
            case Sickness::returning:
                if (step < 2) {
                    sick_->crash(SimNode::End::killed);
                } else {
                    sick_->start();
                }
                [[fallthrough]];
            case Sickness::slow_link:
                return network_.set_rate(leader_->id(), sick_->id(), 30'000);
            case Sickness::slow_disk:
                return sick_->stall_disk(1400 * ms);
            case Sickness::freezing:
                return step % 2 == 0 ? sick_->pause() : sick_->resume();
            case Sickness::no_snapshots:
                return sick_->forbid_snapshots();
            case Sickness::dead:
                return sick_->crash(SimNode::End::killed);
        }
    }

    void write() {
        server::Write query;
        fsm::encode_set("name/" + std::to_string(++writes_ % 50),
                        std::string(swarm_.value_bytes_max, 'x'), std::nullopt, false,
                        query.command);
        const auto asked = make_asked(std::move(query));
        asked->on_done = [this, request = asked.get(), began_ns = queue_.now_ns()] {
            require(request->failure == server::Failure::none, "a write fails");
            require(queue_.now_ns() - began_ns < 200 * ms, "a write takes ",
                    (queue_.now_ns() - began_ns) / ms, " ms");
            if (is_writing_) {
                queue_.after(swarm_.think_ns, [this] { write(); });
            }
        };
        leader_->submit(asked);
    }

    void pass(std::int64_t ns) {
        bool is_over = false;
        queue_.after(ns, [&is_over] { is_over = true; });
        while (!is_over && queue_.run_next()) {
        }
    }

    const Sickness sickness_;
    Swarm swarm_;
    Random random_;
    EventQueue queue_;
    Trace trace_{queue_};
    Network network_;
    Observers observers_{queue_, trace_, swarm_};
    std::map<raft::NodeId, std::unique_ptr<SimNode>> nodes_;
    std::map<raft::Index, std::uint64_t> digests_;
    SimNode* leader_ = nullptr;
    SimNode* sick_ = nullptr;
    std::uint64_t writes_ = 0;
    bool is_writing_ = true;
};

}  // namespace

std::string run_sick_member(std::uint64_t seed) {
    try {
        const std::uint64_t beside_dead = PaceRun(seed, Sickness::dead).write_beside_sickness();
        PaceRun run(seed, static_cast<Sickness>(seed % static_cast<std::uint64_t>(Sickness::dead)));
        const std::uint64_t writes = run.write_beside_sickness();
        require(100 * writes >= 95 * beside_dead, writes, " writes succeed, but ", beside_dead,
                " beside a dead one");
        run.heal();
    } catch (const Violation& violation) {
        return std::string("with a sick member: ") + violation.what();
    }
    return {};
}

}  // namespace cairn::sim
