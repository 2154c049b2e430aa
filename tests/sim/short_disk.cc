#include "tests/sim/short_disk.h"

#include <algorithm>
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
        const std::int64_t short_disks = random_.between(1, cluster_.swarm.nodes);
        const std::uint64_t least_segments = 20 + random_.below(4);
        const bool are_alike = random_.chance(5000);
        for (const auto& node : cluster_.choose(short_disks)) {
            node->limit_disk((least_segments + (are_alike ? 0 : random_.below(5))) *
                             cluster_.swarm.segment_bytes);
        }
        for (int round = 0; round < rounds; ++round) {
            overwrite();
            if (random_.chance(3000)) {
                cluster_.choose(1).front()->crash(SimNode::End::killed);
                cluster_.nodes.front()->start();
                cluster_.pass(4 * second);
            }
        }
        cluster_.pass(15 * second);
        const bool is_minority = 2 * short_disks < cluster_.swarm.nodes;
        const auto bad_disks = std::ranges::count_if(cluster_.nodes, &SimNode::has_bad_disk);
        require(is_minority || !are_alike ? 2 * bad_disks < cluster_.swarm.nodes : bad_disks == 0,
                bad_disks, " of ", short_disks, " short disks stay full");
        check_recovery();
        if (is_minority) {
            check_all_versions();
        }
        check_backup(cluster_.stores.front());
    }

 private:
    static constexpr int rounds = 6;
    static constexpr std::size_t names = 60;
    static constexpr std::size_t value_bytes = 5000;

    static Swarm swarm_of(Random random) {
        Swarm swarm;
        swarm.nodes = random.pick<int>({1, 3, 3});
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

    // A node with a bad disk says so, and catches up once it has space.
    void check_recovery() {
        for (const auto& node : cluster_.nodes) {
            const server::NodeProblems problems = node->status().problems;
            require(node->has_bad_disk() == (problems.has(server::ProblemKind::disk_full) ||
                                             problems.has(server::ProblemKind::disk_failing)),
                    "node ", node->id(), " lists the wrong problems");
            node->empty_disk();
        }
        cluster_.pass(25 * second);
        for (const auto& node : cluster_.nodes) {
            const server::NodeProblems problems = node->status().problems;
            for (const server::NodeProblem& problem : problems.all()) {
                require(problem.kind == server::ProblemKind::history_short, "node ", node->id(),
                        " doesn't recover: ", problem.detail);
            }
        }
    }

    void check_all_versions() {
        for (std::size_t name = 0; name < names; ++name) {
            const auto list = [&] {
                return cluster_.send(server::ListVersions{std::to_string(name), {}},
                                     cluster_.stores[name < in_tenant_]);
            };
            // The node may still be receiving a snapshot of megabytes, in small chunks.
            const std::int64_t deadline_ns = cluster_.queue.now_ns() + 120 * second;
            auto versions = list();
            while (versions->failure == server::Failure::timeout &&
                   cluster_.queue.now_ns() < deadline_ns) {
                versions = list();
            }
            require(versions->failure == server::Failure::none, "a read fails with ",
                    static_cast<int>(versions->failure));
            require(std::ssize(versions->answer) == rounds, "one short disk has left ",
                    versions->answer.size(), " versions of a value");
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
