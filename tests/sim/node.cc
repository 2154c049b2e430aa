#include "tests/sim/node.h"

#include <algorithm>
#include <utility>

#include "fsm/stores/catalog.h"
#include "raft/core/read_lease.h"
#include "tests/sim/administrator.h"

namespace cairn::sim {

namespace {

constexpr std::int64_t begin_of_utc_ns = 1'800'000'000LL * second;

}  // namespace

raft::Identity identity_of(raft::NodeId id, const std::vector<raft::NodeId>& members, bool joined) {
    raft::Identity identity;
    identity.cluster_id = sim_cluster_id;
    identity.node_id = id;
    identity.joined = joined;
    for (const raft::NodeId member : members) {
        identity.members.emplace_back(member, raft_address_of(member));
    }
    if (!joined) {
        identity.founders = identity.members;
    }
    return identity;
}

SimNode::SimNode(Surroundings surroundings, raft::NodeId id, raft::Identity identity,
                 BatchListener& listener)
    : world_(surroundings),
      id_(id),
      identity_(std::move(identity)),
      listener_(listener),
      random_(world_.random.stream("node", id)),
      files_(std::make_unique<raft::test::MemoryFileSystem>()),
      drift_per_mille_(
          random_.between(-world_.swarm.drift_per_mille, world_.swarm.drift_per_mille)),
      clock_base_ns_(random_.between(1, 100) * second) {
    identity_.disk_id = random_.next() | 1;
    files_->set_tells_free_bytes(true);
}

SimNode::~SimNode() = default;

std::vector<raft::NodeId> SimNode::peers() const {
    std::vector<raft::NodeId> others;
    for (const auto& [member, address] : identity_.members) {
        if (member != id_) {
            others.push_back(member);
        }
    }
    return others;
}

std::int64_t SimNode::rated(std::int64_t virtual_ns) const {
    return virtual_ns + virtual_ns / 1000 * drift_per_mille_;
}

std::int64_t SimNode::steady_ns() {
    return clock_base_ns_ + rated(world_.queue.now_ns());
}

std::int64_t SimNode::utc_ns() {
    return begin_of_utc_ns + world_.queue.now_ns() + utc_offset_ns_;
}

void SimNode::schedule(std::int64_t delay_ns, std::function<void()> action) {
    world_.queue.after(delay_ns, [this, generation = generation_, act = std::move(action)] {
        if (generation == generation_) {
            run(act);
        }
    });
}

void SimNode::run(const std::function<void()>& action) {
    if (paused_) {
        deferred_.push_back(action);
        return;
    }
    const std::uint64_t generation = generation_;
    action();
    if (generation == generation_ && replica_ != nullptr) {
        host_->stores().for_each([this](const server::Replica& replica) { observe(replica); });
        require(host_->membership().waiting() <= server::MembershipOptions{}.requests_max,
                "too many changes of members wait");
    }
}

void SimNode::pause() {
    paused_ns_ = std::exchange(paused_, true) ? paused_ns_ : world_.queue.now_ns();
}

void SimNode::resume() {
    if (!std::exchange(paused_, false)) {
        return;
    }
    // A node gives up on a history job after three seconds, also if a pause has delayed that job.
    may_lose_history_ = may_lose_history_ ||
                        (!history_jobs_.empty() && world_.queue.now_ns() - paused_ns_ > 3 * second);
    const std::uint64_t generation = generation_;
    std::deque<std::function<void()>> deferred = std::exchange(deferred_, {});
    for (const std::function<void()>& action : deferred) {
        if (generation == generation_) {
            run(action);
        }
    }
}

// As server/program/raft_thread.cc: from the last deadline; after a pause the missed ones are
// skipped.
void SimNode::arm_tick() {
    const std::int64_t interval_ns =
        std::int64_t{world_.swarm.tick_ms} * ms * 1000 / (1000 + drift_per_mille_);
    const std::int64_t now_ns = world_.queue.now_ns();
    tick_due_ns_ += interval_ns;
    if (tick_due_ns_ < now_ns) {
        tick_due_ns_ = now_ns + interval_ns;
    }
    schedule(tick_due_ns_ - now_ns, [this] {
        host_->tick();
        check_quiescent_stores();
        arm_tick();
    });
}

void SimNode::request_turn_in(std::int64_t delay_ns) {
    world_.trace.sometimes("a round waited for more requests");
    const std::int64_t at_ns = steady_ns() + delay_ns;
    if (std::exchange(turn_at_ns_, at_ns) != at_ns || delay_ns == 0) {
        schedule(delay_ns * 1000 / (1000 + drift_per_mille_) + 1 * us, [this] { request_turn(); });
    }
}

void SimNode::request_turn() {
    if (!std::exchange(turn_requested_, true)) {
        schedule(random_.between(0, 30 * us), [this] {
            turn_requested_ = false;
            for (auto& [store, each] : tracked_) {
                each.applied_in_turn = 0;
            }
            host_->turn();
        });
    }
}

raft::CoreOptions SimNode::core_options() const {
    const Swarm& swarm = world_.swarm;
    raft::CoreOptions options;
    options.id = id_;
    options.group = fsm::default_store_id;
    options.disk_id = identity_.disk_id;
    options.joined = identity_.joined;
    options.heartbeat_ticks = swarm.heartbeat_ticks;
    options.election_timeout_ticks = swarm.election_ticks;
    options.append_entries_max = swarm.append_entries_max;
    options.append_bytes_max = swarm.append_bytes_max;
    options.inflight_messages_max = swarm.inflight_messages_max;
    options.uncommitted_entries_max = swarm.uncommitted_entries_max;
    options.uncommitted_bytes_max = swarm.uncommitted_bytes_max;
    options.pending_reads_max = swarm.pending_reads_max;
    options.committed_entries_max = swarm.committed_entries_max;
    if (swarm.lease_reads) {
        options.vote_promise_ns =
            raft::duration_of_ticks_ns(swarm.election_ticks, std::int64_t{swarm.tick_ms} * ms);
    }
    options.refuse_votes_at_start = true;
    options.random_seed = random_.stream("core", starts_).next();
    return options;
}

// Some founders begin with an older program and are upgraded with their first restart.
fsm::Version SimNode::supported_version() const {
    Random random = random_of_program_;
    const bool is_old = random.chance(world_.swarm.store_names == 0 ? 3000 : 1000);
    const bool begins_old = is_old && starts_ <= 1 && !identity_.joined && !world_.swarm.forgets &&
                            !world_.swarm.rejoins;
    return begins_old ? fsm::oldest_served_version : fsm::latest_version;
}

void SimNode::upgrade_for(fsm::Version cluster_version) {
    if (is_running() && supported_version() < cluster_version) {
        world_.trace.sometimes("old program left behind");
        die();
    }
}

server::NodeOptions SimNode::replica_options() {
    const Swarm& swarm = world_.swarm;
    server::NodeOptions options;
    options.cluster_id = sim_cluster_id;
    options.http_address = http_address_of(id_);
    options.raft_address = raft_address_of(id_);
    options.applied_per_turn_max = swarm.applied_per_turn_max;
    options.request_turn_in = [this](std::int64_t delay_ns) { request_turn_in(delay_ns); };
    options.writes.held_max = swarm.writes_held_max;
    options.writes.held_bytes_max = swarm.writes_held_bytes_max;
    options.writes.work_max = swarm.writes_work_max;
    options.snapshots.log_memory_bytes_max = swarm.log_memory_bytes_max;
    options.writes.forwarded_max = swarm.writes_forwarded_max;
    options.writes.large_bytes_min = swarm.large_write_bytes;
    options.writes.large_bytes_max = 4 * swarm.large_write_bytes;
    options.reads.waiting_max = swarm.reads_waiting_max;
    options.history.events_max = swarm.history_events_max;
    options.history.bytes_max = swarm.history_bytes_max;
    options.disk_history = history_options();
    options.snapshots.entries_between = swarm.snapshot_entries;
    options.snapshots.entries_kept = swarm.snapshot_entries / 10;
    options.snapshots.trimmed_per_turn_max = swarm.snapshot_entries / 4 + 1;
    if (swarm.checkpoint_bytes != 0) {
        options.snapshots.log_bytes_max = options.snapshots.kept_bytes_max = swarm.checkpoint_bytes;
        options.snapshots.log_per_data = 200;  // the data is tiny
    }
    // Smaller chunks and slices take minutes where the disk is slow.
    options.snapshots.chunk_bytes = std::max<std::size_t>(swarm.snapshot_chunk_bytes, 1024);
    options.snapshots.window_bytes =
        std::max<std::uint64_t>(swarm.snapshot_window_bytes, options.snapshots.chunk_bytes);
    options.snapshots.slice_bytes =
        swarm.write_ns >= 10 * ms ? options.snapshots.chunk_bytes : swarm.snapshot_chunk_bytes;
    // As many pieces at a time as a real node has: one that took its snapshots in small pieces
    // would keep its disk from everything else.
    options.snapshots.unwritten_bytes_max = 64 * options.snapshots.slice_bytes;
    options.disk.stall_ns = std::max<std::int64_t>(
        1 * second, std::int64_t{2} * swarm.election_ticks * swarm.tick_ms * ms);
    options.disk.directory = directory_.get();
    options.disk.checked_snapshot_bytes = 8U << 10;
    options.disk.on_lost = [this](const std::string& why) {
        require(false, "node ", id_, " gives up its data directory: ", why);
    };
    options.random_seed = random_.stream("replica", starts_).next();
    options.records.rejoins = identity_.rejoins;
    options.records.disk_id = identity_.disk_id;
    options.lineage.founding_id = random_.stream("founding", starts_).next() | 1;
    options.save_interval_ns = 500 * ms;
    options.erase_pause_ns = 2000 * ms;
    options.upgrade_delay_ns = 2000 * ms;
    options.snapshot_files = storage_options().snapshots;
    options.log_disk_bytes_max = swarm.log_segments_max * swarm.segment_bytes;
    options.snapshots.short_disk_log_bytes = swarm.segment_bytes;
    options.stores_max = 5;
    options.supported_version = supported_version();
    options.limits = limits();
    if (swarm.tokens_every_ns != 0) {
        options.operator_token = operator_token();
    }
    add_handlers(options);
    return options;
}

void SimNode::add_handlers(server::NodeOptions& options) {
    options.records.on_members = [this](const auto& members) {
        save([members](raft::DataDirectory& directory) { return directory.note_members(members); });
    };
    options.long_jobs.short_values_max = world_.swarm.short_values_max;
    options.long_jobs.runner.run = [this](std::function<void()> work, std::function<void()> done) {
        const bool is_slow = mischief_ && random_.chance(300);
        schedule(random_.around(is_slow ? 1 * second : 500 * us),
                 [work = std::move(work), done = std::move(done)] {
                     work();
                     done();
                 });
        return true;
    };
    options.on_applied = std::bind_front(&SimNode::on_applied, this);
    // A new cluster doesn't wait for founders that never started. It is upgraded then.
    options.on_unsupported = [this, version = options.supported_version](const std::string& why) {
        const bool is_unreadable =
            (flipped_ || has_failing_disk_) &&
            (!host_ || has_replica([](const auto& each) { return each.state().is_discarded(); }));
        require(version < fsm::latest_version || is_unreadable, "node ", id_, " stops: ", why);
        world_.trace.sometimes(is_unreadable ? "snapshot unreadable" : "old program left behind");
        die();
    };
    options.records.on_retired = [this](const server::Retirement& retirement) {
        retirement_ = retirement;
        world_.trace.note(id_, "removed");
        world_.trace.sometimes("removed node ended");
        retired_ = true;
        schedule(20 * ms, [this] { world_.queue.after(0, [this] { stop(); }); });
    };
}

// As server/program/raft_thread.cc. Saving a hint may fail, or be late.
void SimNode::save(std::function<std::string(raft::DataDirectory&)> write) {
    (void)runner_->run(
        [this, act = std::move(write)] {
            (void)act(*directory_);
            identity_ = *directory_->identity();
        },
        [] {});
}

server::StorageOptions SimNode::storage_options() const {
    server::StorageOptions options;
    Random random = random_.stream("salt", starts_);
    options.snapshots.salt = random.next();
    options.snapshots.chunk_bytes = 1024;
    options.snapshots.sync_interval_bytes = 16U << 10;
    options.wal.record_bytes_max = world_.swarm.record_bytes_max;
    options.wal.segment_bytes = world_.swarm.segment_bytes;
    options.wal.salt = random.next();
    options.wal.sync = world_.swarm.syncs;
    options.next_disk_id = random.next() | 1;
    options.log_reading = std::launch::deferred;
    return options;
}

// Returns why the node can't start, or an empty string.
std::string SimNode::open_data(server::StoredData& data) {
    std::string error;
    directory_ = raft::DataDirectory::open(*files_, data_directory, error);
    if (directory_ != nullptr && !directory_->identity()) {
        error = directory_->rejoin(identity_);
    }
    if (!error.empty()) {
        return error;
    }
    const std::optional<std::string> newest = newest_segment();
    const std::string before = newest ? files_->content(*newest) : std::string();
    server::Lifecycle life({.id = id_}, directory_->identity(), steady_ns());
    life.start();
    const auto failure = server::open_or_start_afresh(*directory_, storage_options(), data, life);
    if (newest && newest == newest_segment() && files_->content(*newest) != before) {
        world_.trace.sometimes("torn tail cut");
    }
    if (data.was_damaged || (failure && failure->kind == server::Error::Kind::damaged)) {
        require(flipped_, "node ", id_, " finds damage that nobody did");
        world_.trace.note(id_, "damaged");
        world_.trace.sometimes("damage found at start");
        files_->remove_all(std::string(data_directory) + "/damaged-1");  // as the manual says
    }
    if (std::exchange(identity_, *directory_->identity()).disk_id != identity_.disk_id) {
        for (const auto& [store, durable] : durable_.stores) {
            world_.observers.of(store).on_disk_lost(id_, durable);
        }
        durable_ = {};
    }
    if (!failure && on_open) {
        on_open(identity_, server::newest_configuration(data));
    }
    return failure ? failure->text : std::string();
}

void SimNode::put_back(const DirectoryCopy& copy) {
    directory_.reset();
    files_ = copy.files->clone();
    identity_ = copy.identity;
    durable_ = {};
}

void SimNode::start() {
    if (replica_ != nullptr || kept_down_) {
        return;
    }
    ++generation_;
    ++starts_;
    server::StoredData data;
    if (const std::string detail = open_data(data); !detail.empty()) {
        world_.trace.note(id_, "start refused", hash_of(detail));
        world_.trace.sometimes("start refused");
        schedule(500 * ms, [this] { start(); });
        return;
    }
    for (const auto& [store, stored] : data.stores) {
        if (stored.damage) {
            on_damaged(store, *stored.damage);
        }
    }
    delete_replayable_history(data);
    flipped_ = false;
    tampered_.reset();
    world_.trace.note(
        id_, "starts", data.metadata().log.start.hard_state.term,
        data.metadata().log.start.base.index + data.metadata().log.start.entries.size());
    build(std::move(data));
}

void SimNode::build(server::StoredData data) {
    const auto in_process = [this](std::int64_t delay_ns, std::function<void()> action) {
        schedule(delay_ns, std::move(action));
    };
    for (const auto& [store, stored] : data.stores) {
        on_opened(store, stored.log.start, stored.state);
    }
    transport_ = std::make_unique<SimTransport>(
        world_.network, world_.trace, world_.swarm, random_.stream("transport", starts_),
        TransportOptions{id_, identity_.disk_id, identity_.replaced_disk_id, supported_version(),
                         peers(), identity_.rejoins},
        in_process, std::bind_front(&SimNode::on_send, this));
    storage_ = std::make_unique<SimStorage>(
        std::move(data.wal), durable_, world_.trace, world_.swarm,
        random_.stream("storage", starts_), in_process,
        [this](raft::GroupId group, raft::Sequence sequence) {
            host_->on_persisted(group, sequence);
        },
        *this);
    if (broken_storage_) {
        storage_->report_too_early();
    }
    runner_ = std::make_unique<SimRunner>(data.metadata().snapshots,
                                          durable_.stores[fsm::default_store_id], world_.swarm,
                                          random_.stream("runner", starts_), in_process);
    if (data.metadata().log.log_replaced) {
        world_.trace.sometimes("log on disk replaced at start");
    }
    turn_requested_ = false;
    host_ = std::make_unique<server::NodeHost>(
        core_options(), std::move(data), replica_options(),
        server::NodeSurroundings{*storage_,
                                 *transport_,
                                 {std::bind_front(&SimRunner::run, runner_.get())},
                                 view_,
                                 *this,
                                 [this] { request_turn(); }});
    replica_ = host_->stores().replica_of(fsm::default_store_id);
    host_->add_channel(*this);
    if (!mischief_) {
        transport_->stop_mischief();
    }
    transport_->start(*host_);
    world_.network.attach(id_, *this);
    tick_due_ns_ = world_.queue.now_ns();
    arm_tick();
    request_turn();
}

void SimNode::crash(End end) {
    if (replica_ == nullptr) {
        return;
    }
    world_.trace.note(id_, end == End::killed ? "killed" : "power lost");
    world_.trace.sometimes(end == End::killed ? "process killed" : "power lost");
    if (random_.chance(7000)) {  // in the middle of what the disk does
        files_->power_off_at(files_->operations() + 1 + random_.below(5));
    }
    if (random_.chance(5000)) {
        storage_->run_what_is_under_way();
        runner_->run_what_is_under_way();
    } else {
        runner_->run_what_is_under_way();
        storage_->run_what_is_under_way();
    }
    if (!history_jobs_.empty() && history_jobs_.front().work) {
        history_jobs_.front().work();
    }
    end_process();
    using Crash = raft::test::MemoryFileSystem::Crash;
    Crash kept = Crash::keep;
    if (end == End::power_lost) {
        kept = random_.chance(7000) ? Crash::tear : Crash::drop;
        clock_base_ns_ = random_.between(1, 100) * second - rated(world_.queue.now_ns());
        ++boots_;
    }
    files_->crash(kept, random_.next());
    make_loss_evident();
    world_.network.detach(id_, end == End::killed);
    listener_.on_down(id_);
}

void SimNode::stop() {
    if (replica_ == nullptr || dying_) {
        return;
    }
    world_.trace.note(id_, "stops");
    host_->stop();
    end_process();
    files_->crash(raft::test::MemoryFileSystem::Crash::keep, random_.next());
    make_loss_evident();
    world_.network.detach(id_, true);
    listener_.on_down(id_);
}

void SimNode::end_process() {
    ++generation_;
    world_.observers.on_stop(id_);
    for (auto& [store, each] : tracked_) {
        each.forget_check.on_stop();
        each.history_check.on_stop();
        each.skipped.clear();
    }
    paused_ = false;
    dying_ = false;
    deferred_.clear();
    answers_.clear();
    replica_ = nullptr;
    host_.reset();
    history_jobs_.clear();
    storage_.reset();
    runner_.reset();
    transport_.reset();
    identity_ = *directory_->identity();
    directory_.reset();
}

void SimNode::on_disk_failed() {
    world_.trace.note(id_, "disk failed");
    world_.trace.sometimes("disk failed");
    die();
}

void SimNode::die() {
    dying_ = true;
    ++generation_;  // nothing more happens in the process
    world_.queue.after(0, [this] { crash(End::power_lost); });
    world_.queue.after(random_.around(1 * second), [this] { start(); });
}

void SimNode::stop_mischief() {
    mischief_ = false;
    if (transport_ != nullptr) {
        transport_->stop_mischief();
    }
}

bool SimNode::submit(server::AnyRequest request) {
    if (!is_running()) {
        return false;
    }
    run([this, sent = std::move(request)] {
        on_request(sent);
        host_->submit(sent, *this);
    });
    return true;
}

raft::HelloReply SimNode::reply_to_probe(const raft::Hello& hello) const {
    return transport_->reply_to_probe(hello, replica_->core().is_blank());
}

void SimNode::on_dialled(ConnectionId connection) {
    run([this, connection] { transport_->on_dialled(connection); });
}

void SimNode::on_bytes(ConnectionId connection, const std::string& bytes) {
    run([this, connection, bytes] { transport_->on_bytes(connection, bytes); });
}

void SimNode::on_writable(ConnectionId connection) {
    run([this, connection] { transport_->on_writable(connection); });
}

void SimNode::on_closed(ConnectionId connection) {
    run([this, connection] { transport_->on_closed(connection); });
}

void SimNode::finished(std::shared_ptr<server::Request> request) {
    tracked(request->store).forget_check.on_answer(*request);
    tracked(request->store).history_check.on_answer(*request);
    ++responses_;
    answers_.emplace_back([answered = std::move(request)] {
        if (const auto done = std::exchange(answered->on_done, nullptr)) {
            in_store(answered->store, done);
        }
    });
}

void SimNode::published(const std::shared_ptr<const server::EventBatch>& batch) {
    answers_.emplace_back([this, batch] { listener_.on_batch(id_, batch); });
}

void SimNode::installed(fsm::StoreId store, fsm::Index last) {
    published(replica_of(store)->events_after({last}, SIZE_MAX));
}

// All answers of a turn reach the clients at once, in order.
void SimNode::flush() {
    if (!answers_.empty()) {
        world_.queue.after(100 * us, [answers = std::exchange(answers_, {})] {
            for (const auto& answer : answers) {
                answer();
            }
        });
    }
}

}  // namespace cairn::sim
