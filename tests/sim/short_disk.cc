#include "tests/sim/short_disk.h"

#include <optional>
#include <utility>

#include "server/backup/full_backup.h"
#include "tests/sim/idle_cluster.h"

namespace cairn::sim {
namespace {

class ShortDiskRun {
 public:
    explicit ShortDiskRun(std::uint64_t seed) : cluster_(seed, swarm_of(Random(seed))) {}

    void run() {
        // In segments of the log, this is the 75 MB of data on a disk of 310 MiB, or a little more.
        for (const auto& node : cluster_.choose(random_.between(1, cluster_.swarm.nodes))) {
            node->limit_disk((20 + random_.below(8)) * cluster_.swarm.segment_bytes);
        }
        for (int round = 0; round < 6; ++round) {
            overwrite();
            if (random_.chance(3000)) {
                cluster_.choose(1).front()->crash(SimNode::End::killed);
                cluster_.nodes.front()->start();
                cluster_.pass(4 * second);
            }
        }
        cluster_.pass(15 * second);
        for (const auto& node : cluster_.nodes) {
            require(!node->has_bad_disk(), "the disk of node ", node->id(), " stays full");
        }
        check_backup(cluster_.stores.front());
    }

 private:
    static constexpr std::size_t names = 60;
    static constexpr std::size_t value_bytes = 5000;

    static Swarm swarm_of(Random random) {
        Swarm swarm;
        swarm.nodes = random.pick<int>({1, 3});
        swarm.history_ns = random.chance(5000) ? 3600 * second : 0;
        swarm.history_disk_bytes = 2 * swarm.segment_bytes;
        swarm.history_file_bytes = swarm.segment_bytes / 4;
        swarm.snapshot_entries = 100'000;
        swarm.value_bytes_max = value_bytes;
        swarm.forgets = true;  // all nodes have the present program
        return swarm;
    }

    void overwrite() {
        for (std::size_t name = 0; name < names; ++name) {
            std::string value = std::to_string(cluster_.queue.now_ns());
            value.resize(value_bytes, '.');
            server::Write write;
            fsm::encode_set(std::to_string(name), value, {}, false, write.command);
            const auto done = cluster_.send(std::move(write), cluster_.stores[name < in_tenant_]);
            require(done->failure == server::Failure::none, "an overwrite fails with ",
                    static_cast<int>(done->failure));
            cluster_.pass(100 * ms);
        }
    }

    void check_backup(fsm::StoreId store) {
        const fsm::Index index = cluster_.set(store, "last", 3600 * second);
        cluster_.pass(1 * second);
        cluster_.nodes.back()->limit_disk(0);
        const auto backup = cluster_.send(server::CreateBackup{}, store);
        require(backup->failure == server::Failure::none, "a backup fails: ", backup->error);
        std::string bytes;
        for (std::uint64_t number = 0; number < backup->answer->piece_count; ++number) {
            bytes += cluster_.send(server::ReadPiece{backup->answer, number}, store)->answer;
        }
        raft::test::MemoryFileSystem files;
        files.set_content("/backup", bytes);
        const auto loaded = server::read_backup(files, "/backup");
        require(loaded && loaded->state.applied_index() >= index &&
                    loaded->state.values().usage().values == names - in_tenant_ + 1,
                "the backup of a full disk lacks values");
    }

    IdleCluster cluster_;
    Random& random_ = cluster_.random;
    const std::size_t in_tenant_ = random_.pick<std::size_t>({0, 20, names});  // of the names
};

}  // namespace

std::string run_short_disk(std::uint64_t seed) {
    try {
        ShortDiskRun(seed).run();
    } catch (const Violation& violation) {
        return std::string("with a short disk: ") + violation.what();
    }
    return {};
}

}  // namespace cairn::sim
