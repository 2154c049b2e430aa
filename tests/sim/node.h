// One simulated process and its machine: the real replica with the real core, log, snapshots and
// state machine, on a disk, a network, clocks and a scheduler of the simulation's.
//
// It can crash, stand still, stop, start again and find its disk damaged; its clocks run at a rate
// of their own. Everything it does happens in events of the world's queue; while it stands still
// they gather, and happen when it goes on.
#pragma once

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/node/node_host.h"
#include "server/node/stored_data.h"
#include "server/store/replica.h"
#include "tests/sim/disk.h"
#include "tests/sim/forget_check.h"
#include "tests/sim/history_check.h"
#include "tests/sim/history_files.h"
#include "tests/sim/network.h"
#include "tests/sim/observers.h"
#include "tests/sim/transport.h"

namespace cairn::sim {

inline constexpr const char* data_directory = "/data";
inline constexpr const char* wal_directory = "/data/wal";
inline constexpr const char* snapshot_directory = "/data/snapshot";
inline constexpr const char* history_directory = "/data/history";
inline constexpr const char* stores_directory = "/data/stores";

template <class Query>
server::AskedPointer<Query> make_asked(Query query, fsm::StoreId store = fsm::default_store_id) {
    auto asked = std::make_shared<server::Asked<Query>>(std::move(query));
    asked->store = store;
    return asked;
}

// What all nodes and clients share.
struct Surroundings {
    EventQueue& queue;
    Trace& trace;
    const Swarm& swarm;
    Network& network;
    Observers& observers;
    Random random;
    Observer& observer = observers.of_default();  // for clients, that of their store

    fsm::StoreId store() const { return observer.store(); }
};

// For a new data directory, without its disk id. Unless it `joined`, the members found the cluster.
raft::Identity identity_of(raft::NodeId id, const std::vector<raft::NodeId>& members, bool joined);

// Hears what streams are told.
class BatchListener {
 public:
    virtual ~BatchListener() = default;
    virtual void on_batch(raft::NodeId node,
                          const std::shared_ptr<const server::EventBatch>& batch) = 0;
    virtual void on_down(raft::NodeId node) = 0;
};

class SimNode final : public Host,
                      public DiskFailure,
                      public server::Clock,
                      public server::ReplyChannel {
 public:
    // How a process ends: killed (what it wrote stays), or with its machine's power.
    enum class End : std::uint8_t { killed, power_lost };

    SimNode(Surroundings surroundings, raft::NodeId id, raft::Identity identity,
            BatchListener& listener);
    ~SimNode() override;

    // If set, it is called at each start with what the node has read from its disk.
    std::function<void(const raft::Identity&, const raft::Configuration&)> on_open;

    raft::NodeId id() const { return id_; }
    bool is_running() const { return replica_ != nullptr && !dying_; }
    bool is_paused() const { return paused_; }
    // Ended because its cluster removed it.
    bool is_retired() const { return retired_; }
    const server::Retirement& retirement() const { return retirement_; }
    const raft::Identity& identity() const { return identity_; }
    // While it runs.
    raft::HelloReply reply_to_probe(const raft::Hello& hello) const;
    std::uint64_t disk_id() const { return identity_.disk_id; }
    bool has_joined() const { return identity_.joined; }
    // While it runs.
    server::ClusterStatus status() const { return host_->cluster_status(); }
    // Returns the default store's replica.
    const server::Replica& replica() const { return *replica_; }
    // Null if the node is down, hasn't opened the store or has deleted it.
    const server::Replica* replica_of(fsm::StoreId store) const {
        return host_ ? host_->stores().replica_of(store) : nullptr;
    }
    // While it runs.
    const server::NodeHost& host() const { return *host_; }
    bool has_lost_store() const {
        return has_replica(
            [this](const server::Replica& each) { return host_->health().is_lost(each.id()); });
    }
    // While it runs: whether any of its replicas is like that.
    bool has_replica(const std::function<bool(const server::Replica&)>& is_wanted) const;
    const server::NodeView& view() const { return view_; }
    // Null unless the gateways see the store.
    const server::StoreView* view_of(fsm::StoreId store) const;
    // What the gateways take for the store's tokens; null: they don't know them.
    fsm::SharedTokens visible_tokens(fsm::StoreId store) const;
    // Whether its data directory has a file with this name that contains the text.
    bool has_in_file(const std::string& name, const std::string& text) const;
    // The stores that have a folder on its disk, besides the default one.
    std::vector<fsm::StoreId> stores_on_disk() const;
    // While it is down: whether the store has forgotten more since it stopped.
    bool has_missed_forget(fsm::StoreId store) const;
    // Whether this process has installed a snapshot instead of applying the entry after that one.
    bool has_skipped(fsm::StoreId store, fsm::Index index) const;
    // What it has memory for since its last start.
    fsm::Limits limits() const {
        return draw_limits(world_.swarm, random_of_limits_.stream("start", starts_));
    }

    void start();
    void forget_retirement() { retired_ = false; }
    // While it is down: its next start has to repair the disk.
    void lose_log();
    // It never starts again.
    void keep_down() { kept_down_ = true; }
    // After keep_down(): starts once more.
    void start_on_old_disk();
    // Ends keep_down(), and a removal.
    void start_on_empty_disk(const raft::Identity& identity);
    void crash(End end);
    // As by a signal that asks it to end: what waits is answered.
    void stop();
    // While it runs: what the program does first after such a signal.
    void hand_over() {
        run([this] { host_->hand_over_leadership(); });
    }
    void pause();
    void resume();

    void jump_clock(std::int64_t ns) { utc_offset_ns_ += ns; }
    void jump_steady_clock(std::int64_t ns) { clock_base_ns_ += ns; }
    std::int64_t drift_per_mille() const { return drift_per_mille_; }
    void limit_disk(std::uint64_t bytes) {
        may_lose_history_ = true;
        files_->set_capacity_bytes(bytes);
    }
    void stall_disk(std::int64_t ns);
    void fail_disk_soon();
    void fill_disk() { leave_disk_space(random_.below(world_.swarm.segment_bytes)); }
    void leave_disk_space(std::uint64_t free_bytes);
    void forbid_snapshots();
    // Ends both.
    void empty_disk();
    // While it runs: whether it has run into one of them.
    bool has_bad_disk() const;
    // While it runs: a file or a directory is deleted, truncated or corrupted.
    void tamper();
    bool awaits_repair();
    // The other members, as its data directory lists them.
    std::vector<raft::NodeId> peers() const;
    // While it is down: a bit of what is durable flips. False when there is none that may.
    bool flip_bit(const std::string& folder = data_directory);
    // For an operator, while it is down.
    struct DirectoryCopy {
        std::shared_ptr<raft::test::MemoryFileSystem> files;
        raft::Identity identity;  // for a start that finds none
    };
    DirectoryCopy copy_directory() const { return {files_->clone(), identity_}; }
    void put_back(const DirectoryCopy& copy);
    // While it is down: it goes on with this copy of its files, on a disk that a test lets fail.
    void use_failing_disk(std::unique_ptr<raft::test::MemoryFileSystem> files);
    // After such a failure, the next start may find damage, or the history may get shorter.
    void excuse_damage() { flipped_ = true; }
    void excuse_history() { may_lose_history_ = true; }
    void stop_mischief();
    // Restarts it with the current program if the members refuse its old one.
    void upgrade_for(fsm::Version cluster_version);
    // For a test of the simulation itself: a storage that reports what isn't durable.
    void break_storage() { broken_storage_ = true; }

    // From clients; false when nobody listens. The request's `on_done` is called when the answer
    // has reached the client; on_down of the listener when it never will.
    bool submit(server::AnyRequest request);

    // Host
    void on_dialled(ConnectionId connection) override;
    void on_bytes(ConnectionId connection, const std::string& bytes) override;
    void on_writable(ConnectionId connection) override;
    void on_closed(ConnectionId connection) override;
    // DiskFailure
    void on_disk_failed() override;
    // server::Clock
    std::int64_t steady_ns() override;
    std::int64_t utc_ns() override;
    std::uint64_t boot_id() override { return boots_; }
    // server::ReplyChannel
    void finished(std::shared_ptr<server::Request> request) override;
    void published(const std::shared_ptr<const server::EventBatch>& batch) override;
    void installed(fsm::StoreId store, fsm::Index last) override;
    void flush() override;

 private:
    enum class Files : std::uint8_t { intact, damaged, incomplete };
    struct Checks {
        std::uint64_t of_directory = 0;
        std::uint64_t of_log = 0;
    };
    struct HistoryJob {
        std::function<void()> work;
        std::function<void()> done;
    };

    // What the node keeps track of for each store.
    struct Tracked {
        ForgetCheck forget_check;
        HistoryCheck history_check;
        std::size_t applied_in_turn = 0;  // entries and events
        fsm::Index applied_index = 0;
        std::vector<std::pair<fsm::Index, fsm::Index>> skipped = {};
        bool is_damaged = false;  // from the start that finds it until the repair
    };

    // In node_stores.cc.
    Tracked& tracked(fsm::StoreId store);
    void on_damaged(fsm::StoreId store, const std::string& damage);
    void on_opened(fsm::StoreId store, const raft::CoreStart& start,
                   const fsm::StateMachine& state);
    void observe(const server::Replica& replica);
    void on_applied(fsm::StoreId store, const raft::Entry& entry, const fsm::Output& output,
                    std::span<const fsm::Event> events);
    void check_quiescent_stores();
    void on_send(const raft::Message& message);
    void on_request(const server::AnyRequest& request);

    std::int64_t rated(std::int64_t virtual_ns) const;
    void schedule(std::int64_t delay_ns, std::function<void()> action);
    void run(const std::function<void()>& action);
    void arm_tick();
    void request_turn();
    void request_turn_in(std::int64_t delay_ns);
    server::StorageOptions storage_options() const;
    std::string open_data(server::StoredData& data);
    void build(server::StoredData data);
    Files examine_files() const;
    void make_loss_evident();
    raft::CoreOptions core_options() const;
    fsm::Version supported_version() const;
    server::NodeOptions replica_options();
    void add_handlers(server::NodeOptions& options);
    server::DiskHistoryOptions history_options();
    void begin_history_job();
    void delete_replayable_history(const server::StoredData& data);
    void save(std::function<std::string(raft::DataDirectory&)> write);
    // Ends by itself, and is started again.
    void die();
    void end_process();
    std::optional<std::string> newest_segment() const;

    Surroundings world_;
    const raft::NodeId id_;
    raft::Identity identity_;  // as last saved
    BatchListener& listener_;
    Random random_;
    const Random random_of_program_ = random_.stream("program");
    const Random random_of_limits_ = random_.stream("limits");
    Random random_of_checks_ = random_.stream("checks");
    std::unique_ptr<raft::test::MemoryFileSystem> files_;
    std::unique_ptr<raft::DataDirectory> directory_;
    DurableDisk durable_;
    std::optional<Checks> tampered_;  // the counts at that time; empty: repaired
    bool flipped_ = false;
    bool has_failing_disk_ = false;
    bool may_lose_history_ = false;  // because of an injected fault
    bool broken_storage_ = false;
    bool mischief_ = true;

    const std::int64_t drift_per_mille_;
    std::int64_t clock_base_ns_ = 0;
    std::int64_t utc_offset_ns_ = 0;
    std::uint64_t boots_ = 1;

    std::uint64_t generation_ = 0;
    std::uint64_t starts_ = 0;
    bool paused_ = false;
    std::int64_t paused_ns_ = 0;  // since when
    bool dying_ = false;
    bool retired_ = false;
    server::Retirement retirement_;
    bool kept_down_ = false;
    std::deque<std::function<void()>> deferred_;
    std::int64_t tick_due_ns_ = 0;
    bool turn_requested_ = false;
    std::int64_t turn_at_ns_ = 0;  // the last steady time for which a turn was scheduled
    std::vector<std::function<void()>> answers_;
    std::uint64_t responses_ = 0;

    std::optional<HistoryFiles> history_files_;
    std::deque<HistoryJob> history_jobs_;  // the first one is running
    std::map<fsm::StoreId, Tracked> tracked_;

    server::NodeView view_;
    std::unique_ptr<SimStorage> storage_;
    std::unique_ptr<SimRunner> runner_;
    std::unique_ptr<SimTransport> transport_;
    std::unique_ptr<server::NodeHost> host_;
    server::Replica* replica_ = nullptr;  // its default store
};

}  // namespace cairn::sim
