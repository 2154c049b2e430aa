#include "tests/sim/mistakes.h"

#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "fsm/command.h"
#include "server/store/apply_entry.h"
#include "server/store/snapshot/new_cluster.h"
#include "tests/sim/node.h"

namespace cairn::sim {

namespace {

using NodeIds = std::vector<raft::NodeId>;
using Log = std::map<raft::Index, raft::Entry>;

Swarm swarm_for_mistake(std::uint64_t seed) {
    Swarm swarm;
    Random random = Random(seed).stream("mistake swarm");
    swarm.nodes = random.chance(7000) ? 3 : 5;
    swarm.lease_reads = random.chance(5000);
    swarm.write_ns = random.between(100 * us, 30 * ms);
    swarm.delay_ns = random.between(100 * us, 15 * ms);
    swarm.lose_of_10000 = random.chance(5000) ? 300 : 0;
    swarm.duplicate_of_10000 = swarm.lose_of_10000;
    swarm.reorder_of_10000 = swarm.lose_of_10000;
    swarm.append_entries_max = random.chance(5000) ? 1 : 1024;
    // A snapshot can't be compared with the log of a node that is far behind it.
    swarm.snapshot_entries = seed % 4 == 1 || random.chance(5000) ? 100'000 : 5;
    return swarm;
}

class MistakeRun final : public BatchListener {
 public:
    explicit MistakeRun(std::uint64_t seed)
        : swarm_(swarm_for_mistake(seed)),
          random_(Random(seed).stream("mistake")),
          network_(queue_, trace_, swarm_, random_.stream("network")) {
        observers_.of_default().look_away(
            [this](raft::NodeId id, const raft::Entry& entry) { on_entry(id, entry); });
        for (int id = 1; id <= swarm_.nodes; ++id) {
            all_.push_back(static_cast<raft::NodeId>(id));
        }
        for (const raft::NodeId id : all_) {
            const raft::Identity identity = empty_directory(id).identity;
            nodes_[id] = std::make_unique<SimNode>(
                Surroundings{queue_, trace_, swarm_, network_, observers_, random_}, id, identity,
                *this);
            nodes_[id]->start();
            nodes_[id]->stop();  // its next start is that of the current release
        }
        majority_ = all_;
        while (2 * (majority_.size() - 1) > all_.size()) {
            survivors_.push_back(random_.pick(majority_));
            std::erase(majority_, survivors_.back());
        }
        begin_history(all_);
        start_and_settle(all_);
    }

    void wipe_majority() {
        replace_majority([this](SimNode& node) { node.put_back(empty_directory(node.id())); });
    }

    void restore_majority() {
        const Log backup = histories_.back();
        start_and_settle(all_);
        replace_majority([&](SimNode& node) { restore(node, backup); });
    }

    void roll_back_majority() {
        std::map<raft::NodeId, SimNode::DirectoryCopy> copies;
        stop(all_);
        for (const raft::NodeId id : majority_) {
            copies[id] = nodes_[id]->copy_directory();
        }
        start_and_settle(all_);
        stop(all_);  // a survivor that took part in the first election would repair the others
        replace_majority([&](SimNode& node) { node.put_back(copies.at(node.id())); });
    }

    void restore_again_and_again() {
        std::vector<Log> backups = {histories_.back()};
        for (int round = 0; round < 3; ++round) {
            const raft::Index highest = highest_index_;
            const Log backup = random_.pick(backups);
            stop(all_);
            begin_history(all_);
            for (const raft::NodeId id : all_) {
                restore(*nodes_[id], backup);
            }
            stir(all_);
            start_and_settle(all_);
            require(histories_.back().begin()->first > highest,
                    "a restored cluster begins at index ", histories_.back().begin()->first,
                    ", but index ", highest, " was used before");
            backups.push_back(backup);
            backups.back().insert(histories_.back().begin(), histories_.back().end());
            const std::size_t values = state_of(backups.back()).size();
            for (const raft::NodeId id : all_) {
                require(nodes_[id]->replica().sizes().usage.values == values, "node ", id,
                        " lacks values after a restore");
            }
        }
    }

    void on_batch(raft::NodeId, const std::shared_ptr<const server::EventBatch>&) override {}
    void on_down(raft::NodeId) override {}

 private:
    void begin_history(const NodeIds& ids) {
        histories_.emplace_back();
        for (const raft::NodeId id : ids) {
            history_of_[id] = histories_.size() - 1;
        }
    }

    void on_entry(raft::NodeId id, const raft::Entry& entry) {
        const std::size_t history = history_of_.at(id);
        const auto [known, is_new] = histories_[history].emplace(entry.index, entry);
        require(digest_of(known->second) == digest_of(entry) && known->second.term == entry.term,
                "node ", id, " applies another entry ", entry.index, " than its history has");
        require(!is_new || history + 1 == histories_.size(), "node ", id, " applies entry ",
                entry.index, ", although its cluster has lost its majority");
        highest_index_ = std::max(highest_index_, entry.index);
    }

    static fsm::StateMachine state_of(const Log& log) {
        fsm::StateMachine state;
        std::vector<fsm::Event> events;
        for (const auto& [index, entry] : log) {
            server::apply_entry(entry, state, events);
        }
        return state;
    }

    SimNode::DirectoryCopy empty_directory(raft::NodeId id) {
        raft::Identity identity = identity_of(id, all_, false);
        identity.disk_id = random_.next() | 1;
        return {std::make_shared<raft::test::MemoryFileSystem>(), identity};
    }

    // As server/tools/restore.cc.
    void restore(SimNode& node, const Log& backup) {
        const raft::Entry& last = backup.rbegin()->second;
        server::ClusterBeginning beginning{.cluster_id = sim_cluster_id,
                                           .node_id = node.id(),
                                           .last = {last.index, last.term, last.stamp_ns},
                                           .term = last.term,
                                           .configuration = raft::configuration_of(all_)};
        for (const raft::NodeId id : all_) {
            beginning.configuration.details.push_back({id, raft_address_of(id), 0, false});
        }
        raft::WalOptions sizes;
        sizes.record_bytes_max = swarm_.record_bytes_max;
        sizes.segment_bytes = swarm_.segment_bytes;
        SimNode::DirectoryCopy directory = empty_directory(node.id());
        const std::string error =
            server::write_cluster_beginning(*directory.files, snapshot_directory, wal_directory,
                                            beginning, state_of(backup), sizes);
        require(error.empty(), "node ", node.id(), " can't be restored: ", error);
        directory.identity.committed[fsm::default_store_id] =
            server::inherited_entry(beginning.last);
        const std::string unwritten =
            raft::write_identity(*directory.files, data_directory, directory.identity);
        require(unwritten.empty(), unwritten);
        node.put_back(directory);
    }

    void replace_majority(const std::function<void(SimNode&)>& replace) {
        stop(random_.chance(5000) ? all_ : majority_);
        pass(2 * second);  // a surviving leader gives up
        begin_history(majority_);
        for (const raft::NodeId id : majority_) {
            replace(*nodes_[id]);
        }
        start_and_settle(majority_);
        stir(all_);
        start(all_);
        pass(5 * second);
        bool is_explained = false;
        for (const raft::NodeId id : all_) {
            is_explained = is_explained || !nodes_[id]->replica().lineage().refusal().empty();
        }
        require(is_explained, "no node says that there are two histories");
        for (const raft::NodeId id : survivors_) {
            require(!is_ready(id), "node ", id, " is ready without its majority");
        }
    }

    bool is_ready(raft::NodeId id) {
        const auto status = make_asked(server::GetStatus{});
        status->timeout_ms = 1000;
        nodes_[id]->submit(status);
        pass(2 * second);
        return status->answer.ready;
    }

    void pass(std::int64_t ns) {
        bool is_over = false;
        queue_.after(ns, [&is_over] { is_over = true; });
        while (!is_over && queue_.run_next()) {
        }
    }

    void start(const NodeIds& ids) {
        for (const raft::NodeId id : ids) {
            nodes_[id]->start();
        }
    }

    void stop(const NodeIds& ids) {
        for (const raft::NodeId id : ids) {
            nodes_[id]->crash(SimNode::End::killed);
        }
    }

    void write(raft::NodeId id) {
        server::Write query;
        fsm::encode_set("name/" + std::to_string(++writes_), "value", std::nullopt, false,
                        query.command);
        nodes_[id]->submit(make_asked(std::move(query)));
    }

    // Faults strike new leaders most of all: what they append first decides the history.
    void stir(const NodeIds& ids) {
        std::set<std::pair<raft::NodeId, raft::Term>> leaders;
        for (int step = 0; step < 2000; ++step) {
            pass(2 * ms);
            for (const raft::NodeId id : ids) {
                SimNode& node = *nodes_[id];
                if (!node.is_running()) {
                    if (random_.chance(100)) {
                        node.start();
                    }
                    continue;
                }
                const raft::Core& core = node.replica().node().core();
                const bool is_new = core.is_leader() && leaders.emplace(id, core.term()).second;
                if (random_.chance(is_new ? 7000 : 3)) {
                    strike(id, ids);
                } else if (random_.chance(20)) {
                    write(id);
                }
            }
        }
        pass(1 * second);  // the last strikes
        network_.unblock_all();
    }

    void strike(raft::NodeId id, const NodeIds& ids) {
        for (const raft::NodeId other : ids) {
            if (other != id && random_.chance(7000)) {
                network_.block(id, other);
                queue_.after(random_.between(100 * ms, 900 * ms),
                             [this, id, other] { network_.unblock(id, other); });
            }
        }
        if (random_.chance(6000)) {
            const auto end = random_.chance(5000) ? SimNode::End::killed : SimNode::End::power_lost;
            queue_.after(random_.between(0, 3 * swarm_.write_ns),
                         [this, id, end] { nodes_[id]->crash(end); });
        }
    }

    // Until they have applied a few more writes, and saved that their founding id is committed.
    void start_and_settle(const NodeIds& ids) {
        start(ids);
        const std::size_t entries = histories_.back().size() + 3 + random_.below(10);
        const auto is_settled = [&](raft::NodeId id) {
            const server::Replica& replica = nodes_[id]->replica();
            return histories_.back().size() >= entries && replica.lineage().founding_id() != 0 &&
                   replica.summary().applied_index() == histories_.back().rbegin()->first;
        };
        for (int attempt = 0; !std::ranges::all_of(ids, is_settled); ++attempt) {
            require(attempt < 200, "the nodes don't come to rest");
            write(random_.pick(ids));
            pass(300 * ms);
        }
        for (int attempt = 0; attempt < 3 || !std::ranges::all_of(ids, is_settled); ++attempt) {
            require(attempt < 200, "the nodes don't stay at rest");
            pass(1 * second);
        }
    }

    Swarm swarm_;
    Random random_;
    EventQueue queue_;
    Trace trace_{queue_};
    Network network_;
    Observers observers_{queue_, trace_, swarm_};
    std::map<raft::NodeId, std::unique_ptr<SimNode>> nodes_;
    NodeIds all_;
    NodeIds majority_;
    NodeIds survivors_;
    std::vector<Log> histories_;  // what was applied in each; the last is the current one
    std::map<raft::NodeId, std::size_t> history_of_;
    raft::Index highest_index_ = 0;
    std::uint64_t writes_ = 0;
};

}  // namespace

std::string run_mistake(std::uint64_t seed) {
    constexpr std::array mistakes = {&MistakeRun::wipe_majority, &MistakeRun::roll_back_majority,
                                     &MistakeRun::restore_majority,
                                     &MistakeRun::restore_again_and_again};
    try {
        MistakeRun run(seed);
        (run.*mistakes[seed % mistakes.size()])();
    } catch (const Violation& violation) {
        return std::string("after an operator's mistake: ") + violation.what();
    }
    return {};
}

}  // namespace cairn::sim
