#include "server/node/replica.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>
#include <variant>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "fsm/snapshot.h"
#include "server/base/byte_size.h"
#include "server/base/duration.h"
#include "server/node/apply_entry.h"

namespace cairn::server {

namespace {

constexpr std::int64_t sweep_interval_ns = 20 * ns_per_ms;
// The replicated time of day is corrected when the leader's wall clock differs by more than this.
constexpr std::int64_t utc_tolerance_ns = 500 * ns_per_ms;
// A clock command may get lost with its leader.
constexpr std::int64_t clock_retry_ns = 1000 * ns_per_ms;

}  // namespace

Replica::Replica(raft::Core core, fsm::StateMachine state, raft::Storage& storage,
                 raft::Transport& transport, SnapshotRunner& runner, const ReplicaOptions& options,
                 NodeView& view, Clock& clock, std::function<void()> request_turn)
    : storage_(storage),
      transport_(transport),
      options_(options),
      view_(view),
      clock_(clock),
      request_turn_(std::move(request_turn)),
      state_machine_(std::move(state)),
      node_(std::move(core), storage, transport, *this, clock.steady_ns()),
      log_room_(node_.core(), transport, options.snapshots.log_memory_bytes_max),
      writes_(node_, transport, state_machine_, log_room_, options.writes,
              options.random_seed >> 2U),
      history_keeper_(state_machine_, options.disk_history, clock, [this] { request_turn_(); }),
      history_reads_(state_machine_, history_keeper_),
      history_copier_(node_, transport, history_keeper_, history_reads_),
      reads_(node_, state_machine_, history_reads_, view, clock, options.reads,
             {.status = std::bind_front(&Replica::answer_status, this),
              .backup = std::bind_front(&Replica::open_backup, this),
              .on_backed_up = [this] { backups_.note_backed_up(); }},
             [this] { request_turn_(); }),
      snapshots_(node_, storage, state_machine_, runner, options.snapshots, options.cluster_id,
                 std::bind_front(&Replica::install, this), [this] { request_turn_(); }),
      backups_(snapshots_, runner, options.backups, options.cluster_id,
               [this] { request_turn_(); }),
      membership_(
          node_, transport, options.membership, [this] { return cluster_status(); },
          [this] { hand_over_leadership(); }, options.on_members),
      lineage_(node_, transport, options.lineage, clock.steady_ns()),
      limits_(node_.core(), transport, options.limits),
      versions_(node_, transport, state_machine_, limits_, writes_, options.supported_version),
      disk_(node_, storage, snapshots_, runner, options.disk, clock.steady_ns()),
      disks_(node_, transport),
      hand_overs_(options.disk.stall_ns),
      busy_(node_, transport),
      links_(transport, node_.core().id(), clock.steady_ns()),
      steady_ns_(clock.steady_ns()),
      leaderless_since_ns_(steady_ns_),
      started_utc_ns_(clock.utc_ns()) {
    adopt_state();
    visible_tokens_ = view_.tokens.get();
    recover_tokens();
    view_.node = node_.core().id();
    view_.cluster_id = options_.cluster_id;
    view_.founding_id = lineage_.founding_id();
    snapshots_.preparation = {.begin = [this] { history_keeper_.seal(); },
                              .is_running = [this] { return history_keeper_.is_sealing(); }};
    writes_.on_peers_write = options_.on_peers_write;
    if (options_.request_turn_in) {
        writes_.gathering().enable();
        reads_.gathering().enable();
    }
}

void Replica::turn() {
    steady_ns_ = clock_.steady_ns();
    maybe_propose_clock();
    log_room_.start_turn(steady_ns_, state_machine_.excess_bytes());
    disks_.update(disk_.state(), steady_ns_);
    writes_.start_turn(steady_ns_, disks_.lacks_room());
    // Not the turn's time: a lease is valid only for reads that came before.
    reads_.start_turn(clock_.steady_ns());
    applied_ = 0;
    const bool more = node_.process(!state_machine_.is_dropped() && log_room_.may_apply() &&
                                    history_keeper_.may_apply());
    if (apply_began_ns_ != 0) {
        statistics_.apply.observe(clock_.steady_ns() - std::exchange(apply_began_ns_, 0));
    }
    for (const fsm::Event& event : events_) {
        statistics_.changed_bytes += event.memory_bytes();
    }
    history_keeper_.append(reads_.publish(events_, steady_ns_));
    history_keeper_.turn(steady_ns_, node_.core().configuration().inherited_index,
                         storage_.is_full());
    disk_.turn();
    snapshots_.turn(steady_ns_);
    lineage_.turn(state_machine_.version(), steady_ns_);
    membership_.turn(steady_ns_);
    if (versions_.turn(steady_ns_)) {
        request_turn_();
    }
    view_.founding_id.store(lineage_.founding_id(), std::memory_order_relaxed);
    serve_reads();
    backups_.turn(steady_ns_);
    finish_transfers();
    expire_snapshot_requests();
    if (steady_ns_ - last_sweep_ns_ >= sweep_interval_ns) {
        last_sweep_ns_ = steady_ns_;
        writes_.sweep(steady_ns_, leaderless_ns());
        reads_.sweep(steady_ns_, leaderless_ns());
    }
    view_.leader.store(node_.core().leader_id(), std::memory_order_relaxed);
    view_.term.store(node_.core().term(), std::memory_order_relaxed);
    view_.revision.store(state_machine_.revision(), std::memory_order_relaxed);
    view_.applied_index.store(state_machine_.applied_index(), std::memory_order_relaxed);
    view_.freed_bytes.store(data_peak_.freed(state_machine_.values().usage().bytes, steady_ns_),
                            std::memory_order_relaxed);
    writes_.send_held_replies();
    transport_.flush();
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
    request_next_turn(more);
    if (membership_.removed() && !removal_told_) {
        removal_told_ = true;
        options_.on_removed();
    }
}

void Replica::serve_reads() {
    history_copier_.turn(state_machine_.version(), steady_ns_);
    reads_.serve(steady_ns_);
    if (history_reads_.turn(steady_ns_, history_copier_.is_copying()) || reads_.has_ranges()) {
        request_turn_();
    }
}

void Replica::request_next_turn(bool has_more) {
    const std::int64_t until_ns =
        std::min(writes_.gathering().until_ns(), reads_.gathering().until_ns());
    if (has_more || writes_.wants_turn()) {
        request_turn_();
    } else if (until_ns != INT64_MAX) {
        options_.request_turn_in(std::max<std::int64_t>(until_ns - clock_.steady_ns(), 0));
    }
}

void Replica::tick() {
    steady_ns_ = clock_.steady_ns();
    watch_disk();
    busy_.tick(steady_ns_);
    if (lineage_.tick(steady_ns_, clock_.utc_ns())) {
        node_.set_may_campaign(!disk_.is_stalled() && lineage_.may_lead() &&
                               !state_machine_.is_dropped());
        node_.on_tick(steady_ns_);
    }
    const bool is_due = links_.is_due(steady_ns_);
    if (is_due) {
        links_.tick(node_.core().configuration().members(), node_.core().log().stable_index(),
                    steady_ns_);
        limits_.tell_all();
        note_addresses();
        lineage_.report();
    }
    if (may_propose()) {
        versions_.maybe_raise(is_due, steady_ns_);
        versions_.maybe_change_limits(steady_ns_);
    }
    note_data_limit();
    confirm_tokens();
    maybe_create_operator_token();
    request_turn_();
}

void Replica::on_persisted(raft::Sequence sequence) {
    node_.on_persisted(sequence);
    request_turn_();
}

// A leader that still applies entries of earlier terms would answer to their state, with each one
// anew.
bool Replica::may_propose() const {
    const raft::Core& core = node_.core();
    return core.leads_with_commit() && !core.is_transferring() &&
           core.log().matches(state_machine_.applied_index(), core.term());
}

// Without writes, the leader advances log time when a value expires. It also replicates the time of
// day when it differs from its wall clock. A new leader does that at once: after an outage, the
// first writes would otherwise keep a wrong time.
void Replica::maybe_propose_clock() {
    const raft::Core& core = node_.core();
    const bool is_new_leader =
        core.is_leader() && std::exchange(clocked_term_, core.term()) != core.term();
    if (!is_new_leader && !may_propose()) {
        return;
    }
    const std::int64_t now_ns = node_.log_time_ns(steady_ns_);
    if (clock_pending_ && now_ns - clock_proposed_ns_ < clock_retry_ns) {
        return;
    }
    const std::int64_t offset_ns = clock_.utc_ns() - now_ns;
    const bool offset_changed =
        std::llabs(offset_ns - state_machine_.utc_offset_ns()) > utc_tolerance_ns;
    const std::int64_t deadline_ns = state_machine_.next_deadline_ns();
    const bool deadline_passed = deadline_ns != 0 && deadline_ns <= now_ns && may_propose();
    if (!offset_changed && !deadline_passed) {
        return;
    }
    clock_command_.clear();
    fsm::encode_clock(offset_changed ? std::optional(offset_ns) : std::nullopt, clock_command_);
    // If the log has no room for it, the next turn tries again.
    clock_pending_ = writes_.propose_internal(clock_command_, steady_ns_);
    clock_proposed_ns_ = now_ns;
}

void Replica::adopt_state() {
    state_machine_.limit_history(options_.history);
    state_machine_.set_progress_handler(
        [this] { busy_.on_progress(steady_ns_, clock_.steady_ns()); });
    note_version();
}

void Replica::note_version() {
    if (version_ == state_machine_.version()) {
        return;
    }
    if (version_ != 0) {
        spdlog::info("the cluster version is now {}", state_machine_.version());
    }
    version_ = state_machine_.version();
    if (version_ > options_.supported_version) {
        options_.on_unsupported("can't apply log entry " +
                                std::to_string(state_machine_.applied_index()) + ": " +
                                fsm::newer_version_text(version_));
    }
    transport_.set_cluster_version(version_);
    writes_.allow_batches(version_ >= fsm::short_turns_version);
}

void Replica::note_data_limit() {
    const std::uint64_t limit = state_machine_.limits().data_bytes_max;
    if (std::exchange(data_limit_bytes_, limit) == limit) {
        return;
    }
    const std::uint64_t used = state_machine_.usage().bytes;
    if (used <= limit) {
        spdlog::info("the cluster's limit for the data is {}", byte_size_text(limit));
    } else {
        spdlog::warn(
            "the data has {}, more than the cluster's limit of {}: writes that grow it fail; "
            "delete values, or raise the memory or --max-data-bytes of every voter",
            byte_size_text(used), byte_size_text(limit));
    }
}

void Replica::prefetch_from(raft::Index first) {
    const raft::Core& core = node_.core();
    std::array<std::string_view, fsm::StateMachine::prefetched_max> commands;
    prefetched_index_ = std::min(core.commit_index(), first + commands.size() - 1);
    std::size_t count = 0;
    for (raft::Index index = first; index <= prefetched_index_; ++index) {
        commands[count++] = core.log().at(index).payload.view();
    }
    state_machine_.prefetch(std::span(commands).first(count));
}

bool Replica::on_committed(const raft::Entry& entry) {
    if (apply_began_ns_ == 0) {
        apply_began_ns_ = clock_.steady_ns();
    }
    ++statistics_.applied_entries;
    if (entry.index > prefetched_index_) {
        prefetch_from(entry.index);
    }
    const bool command = entry.kind == raft::EntryKind::command;
    const std::size_t events_before = events_.size();
    if (entry.index > state_machine_.applied_index() + 1) {
        state_machine_.leap_to(entry.index);
        history_keeper_.skip_to(entry.index - 1, 0);
    }
    const fsm::Output output = apply_entry(entry, state_machine_, events_);
    history_keeper_.on_applied(entry.payload.view());
    note_version();
    note_tokens();
    if (command && output.kind == fsm::Output::Kind::none && entry.term == node_.core().term()) {
        clock_pending_ = false;
    }
    if (options_.on_applied) {
        options_.on_applied(entry, output, std::span(events_).subspan(events_before));
    }
    writes_.on_committed(entry, output);
    constexpr std::size_t unit_bytes = 4096;
    applied_ += 1 + events_.size() - events_before +
                (entry.payload.size() + output.value_bytes()) / unit_bytes;
    const bool was_cheap = output.kind == fsm::Output::Kind::set;  // saves reading the clock
    if (!was_cheap && clock_.steady_ns() - apply_began_ns_ > turn_ns_max) {
        return false;
    }
    return applied_ < options_.applied_per_turn_max;
}

void Replica::on_leadership_changed() {
    const raft::Core& core = node_.core();
    spdlog::info("{} in term {}; leader: {}", role_text(core.role()), core.term(),
                 core.leader_id() == 0 ? std::string("unknown") : std::to_string(core.leader_id()));
    // A new leader may have proposed one earlier in this turn.
    clock_pending_ = clock_pending_ && core.is_leader() && clocked_term_ == core.term();
    note_leader();
    membership_.on_change();
    // A failed election doesn't restart the wait for a leader.
    if (core.leader_id() != 0) {
        leaderless_since_ns_ = 0;
    } else if (leaderless_since_ns_ == 0) {
        leaderless_since_ns_ = steady_ns_;
    }
    request_turn_();
}

void Replica::install(std::optional<fsm::StateMachine> state, const std::string& error) {
    if (!state) {
        options_.on_unsupported("can't load the leader's snapshot: " + error);
        return;
    }
    const fsm::Index last = state_machine_.applied_index();
    state_machine_ = std::move(*state);
    adopt_state();
    note_tokens();
    history_keeper_.skip_to(state_machine_.applied_index(), state_machine_.utc_ns());
    reads_.on_installed(last);
    writes_.on_installed(state_machine_.applied_index());
}

std::shared_ptr<EventBatch> Replica::events_after(const fsm::Cursor& place,
                                                  std::size_t events_max) const {
    auto batch = std::make_shared<EventBatch>();
    batch->history_lost =
        !history().replay(place.index, place.position, "", true, batch->events, events_max);
    batch->is_late = true;
    batch->utc_offset_ns = state_machine_.utc_offset_ns();
    const bool has_all = batch->events.size() < events_max;
    // The entry of the last one may have more events.
    batch->applied_index =
        has_all ? state_machine_.applied_index() : batch->events.back().at_index - 1;
    return batch;
}

std::int64_t Replica::leaderless_ns() const {
    return leaderless_since_ns_ == 0 ? 0 : steady_ns_ - leaderless_since_ns_;
}

// Log time is synchronized from the exact arrival of a message.
void Replica::on_message(raft::Message message) {
    steady_ns_ = clock_.steady_ns();
    // Like a lost message. Heartbeats still arrive, and the leader then sends the entries again.
    const auto* const append = std::get_if<raft::AppendEntries>(&message);
    if (append != nullptr && !append->entries.empty() && log_room_.is_full()) {
        return;
    }
    node_.on_message(std::move(message), steady_ns_);
}

void Replica::on_application(raft::NodeId from, std::string_view bytes) {
    if (!note_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
        spdlog::warn("ignored an invalid message from node {}: can't decode its {} bytes", from,
                     bytes.size());
        return;
    }
    for (v1::ForwardRequest& request : *note_.mutable_forward_requests()) {
        writes_.on_forward_request(from, request, steady_ns_);
    }
    for (v1::ForwardReply& reply : *note_.mutable_forward_replies()) {
        writes_.on_forward_reply(from, reply, steady_ns_);
    }
    if (note_.has_membership_request()) {
        const v1::MembershipRequest& request = note_.membership_request();
        membership_.on_request(from, request, may_administrate(request.sender()), steady_ns_);
    } else if (note_.has_membership_reply()) {
        membership_.on_reply(from, note_.membership_reply());
    } else if (note_.has_transfer_request()) {
        const v1::TransferRequest& request = note_.transfer_request();
        if (may_administrate(request.sender())) {
            node_.transfer_leadership(request.target());
        }
    } else if (note_.has_ping()) {
        links_.on_ping(from, note_.ping(), clock_.steady_ns());
    } else if (note_.has_pong()) {
        links_.on_pong(from, note_.pong(), clock_.steady_ns());
    } else if (note_.has_limits()) {
        limits_.on_told(from, fsm::decode_limits(note_.limits()));
    } else if (note_.has_log_room() && !disks_.is_dispensable(from)) {
        log_room_.on_told(from, note_.log_room(), steady_ns_);
    } else if (note_.has_disk()) {
        disks_.on_report(from, note_.disk().state(), steady_ns_);
    } else if (note_.has_busy()) {
        busy_.on_report(from, clock_.steady_ns());
    } else if (note_.has_history_request() && !stopped_) {
        history_copier_.on_request(from, note_.history_request(), steady_ns_);
    } else if (note_.has_history_part()) {
        history_copier_.on_part(from, std::move(*note_.mutable_history_part()));
    }
}

void Replica::on_receiving(raft::NodeId peer, bool entries) {
    history_copier_.on_receiving(peer);
    if (node_.on_receiving(peer, entries, clock_.steady_ns())) {
        request_turn_();
    }
}

void Replica::on_peer_connected(raft::NodeId peer) {
    node_.on_peer_connected(peer);
    limits_.tell(peer);
    disks_.on_connected(peer);
    history_copier_.on_connected(peer);
    note_addresses();
    request_turn_();
}

void Replica::on_peer_disconnected(raft::NodeId peer) {
    node_.on_peer_disconnected(peer);
    busy_.on_disconnected(peer);
    history_copier_.on_disconnected(peer);
    writes_.on_peer_disconnected(peer);
    request_turn_();
}

void Replica::on_removed(raft::NodeId by) {
    membership_.on_removed(by);
    request_turn_();
}

void Replica::on_disk_replaced(raft::NodeId peer, std::uint64_t disk_id) {
    membership_.on_disk_replaced(peer, disk_id);
    request_turn_();
}

void Replica::stop() {
    stopped_ = true;
    writes_.fail_all();
    membership_.stop();
    versions_.stop();
    history_reads_.stop();
    reads_.stop();
    backups_.stop();
    for (Transfer& transfer : std::exchange(transfers_, {})) {
        answer(transfer.asked, Failure::draining);
    }
    for (AskedPointer<TakeSnapshot>& asked : std::exchange(snapshot_requests_, {})) {
        answer(asked, Failure::draining);
    }
    for (ReplyChannel* channel : channels_) {
        channel->flush();
    }
}

}  // namespace cairn::server
