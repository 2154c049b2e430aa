#include "server/store/replica.h"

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
#include "server/store/apply_entry.h"

namespace cairn::server {

namespace {

constexpr std::int64_t sweep_interval_ns = 20 * ns_per_ms;
// The replicated time of day is corrected when the leader's wall clock differs by more than this.
constexpr std::int64_t utc_tolerance_ns = 500 * ns_per_ms;
// A clock command may get lost with its leader.
constexpr std::int64_t clock_retry_ns = 1000 * ns_per_ms;
// An idle store gets a turn this often, unless it is the default one.
constexpr std::int64_t idle_turn_interval_ns = 1000 * ns_per_ms;

}  // namespace

Replica::Replica(raft::Core core, fsm::StateMachine state, const ReplicaOptions& options,
                 ReplicaSurroundings surroundings)
    : storage_(surroundings.storage),
      transport_(surroundings.transport),
      options_(options),
      host_(surroundings.node),
      view_(surroundings.view),
      clock_(surroundings.clock),
      request_turn_(std::move(surroundings.request_turn)),
      state_machine_(std::move(state)),
      node_(std::move(core), storage_, transport_, *this, clock_.steady_ns()),
      log_room_(node_.core(), transport_, options.snapshots.log_memory_bytes_max),
      writes_(node_, transport_, state_machine_, log_room_, options.writes,
              options.random_seed >> 2U),
      history_keeper_(state_machine_, options.disk_history, clock_, request_turn_),
      history_reads_(state_machine_, history_keeper_, host_.permits),
      history_copier_(node_, transport_, history_keeper_, history_reads_),
      reads_(node_, state_machine_, history_reads_, view_, clock_, options.reads,
             {.status =
                  [this](AskedPointer<GetStatus> asked, Failure failure) {
                      host_.answer_status(*this, std::move(asked), failure);
                  },
              .backup = std::bind_front(&Replica::open_backup, this),
              .on_backed_up = [this] { backups_.note_backed_up(); },
              .on_tokens =
                  [this] {
                      knows_tokens_ = true;
                      note_tokens();
                  }},
             request_turn_, host_.permits),
      snapshots_(node_, storage_, state_machine_, surroundings.runner, options.snapshots,
                 options.cluster_id, std::bind_front(&Replica::install, this), request_turn_,
                 host_.permits),
      backups_(snapshots_, surroundings.runner, options.backups, options.cluster_id, request_turn_),
      lineage_(node_, transport_, options.lineage, clock_.steady_ns()),
      versions_(node_, transport_, state_machine_, writes_, options.supported_version),
      hand_overs_(surroundings.hand_over_pause_ns),
      steady_ns_(clock_.steady_ns()),
      leaderless_since_ns_(steady_ns_) {
    adopt_state();
    recover_tokens();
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
    take_share();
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

    snapshots_.turn(steady_ns_);
    lineage_.turn(state_machine_.version(), steady_ns_);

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
    show_state();
    writes_.send_held_replies();
    request_next_turn(more);
}

// Tells its parts what the other stores leave of the node's limits, and proposes what fits.
void Replica::take_share() {
    if (std::exchange(divisor_, host_.divisor) != divisor_) {
        adopt_state();
    }
    const MemoryUse& used = host_.used;
    const std::size_t others_log_bytes = used.log_bytes - reported_.log_bytes;
    snapshots_.set_share(divisor_, others_log_bytes);
    history_keeper_.set_share(divisor_, used.data_bytes - reported_.data_bytes);
    writes_.set_share(divisor_, used.write_bytes - reported_.write_bytes);
    // Each snapshot that the node takes may keep old values in the room that the data leaves.
    const std::uint64_t room_bytes =
        host_.data_bytes_max - std::min(used.data_bytes, host_.data_bytes_max);
    state_machine_.limit_memory(
        host_.data_bytes_max == fsm::Limits::none
            ? std::nullopt
            : std::optional(reported_.data_bytes + room_bytes / NodePermits::snapshots_max));
    log_room_.start_turn(steady_ns_, state_machine_.excess_bytes(), others_log_bytes, divisor_);
    const std::uint64_t taken_bytes =
        std::min(used.data_bytes + used.unapplied_bytes, host_.data_bytes_max);
    writes_.start_turn(steady_ns_, host_.lacks_disk_room, host_.data_bytes_max - taken_bytes);
}

void Replica::report_use(const MemoryUse& use) {
    for (const auto part : {&MemoryUse::data_bytes, &MemoryUse::unapplied_bytes,
                            &MemoryUse::log_bytes, &MemoryUse::write_bytes}) {
        host_.used.*part += use.*part - reported_.*part;
    }
    reported_ = use;
}

void Replica::show_state() {
    const raft::Core& core = node_.core();
    view_.leader.store(core.leader_id(), std::memory_order_relaxed);
    view_.term.store(core.term(), std::memory_order_relaxed);
    view_.revision.store(state_machine_.revision(), std::memory_order_relaxed);
    view_.applied_index.store(state_machine_.applied_index(), std::memory_order_relaxed);
    report_use({.data_bytes = state_machine_.usage().bytes,
                .unapplied_bytes = log_memory_bytes(core.log(), core.handed_out_commit()),
                .log_bytes = log_memory_bytes(core.log()) + state_machine_.excess_bytes(),
                .write_bytes = writes_.memory_bytes()});
    has_caught_up_ =
        has_caught_up_ || (core.leader_id() != 0 && knows_tokens_ && !core.has_more_committed() &&
                           core.log().matches(state_machine_.applied_index(), core.term()));
    idle_until_ns_ = core.options().shares_heartbeat ? next_turn_ns() : 0;
}

// The steady time at which it needs a turn although nothing has happened.
std::int64_t Replica::next_turn_ns() {
    const bool is_idle = writes_.idle() && writes_.reply_bytes() == 0 && snapshots_.is_idle() &&
                         backups_.size() == 0 && history_reads_.is_idle() && transfers_.empty() &&
                         snapshot_requests_.empty() && knows_tokens_ && known_leader_ != 0;
    const std::int64_t deadline_ns = leads() ? state_machine_.next_deadline_ns() : 0;
    const std::int64_t left_ns =
        deadline_ns == 0
            ? idle_turn_interval_ns
            : std::min(deadline_ns - node_.log_time_ns(steady_ns_), idle_turn_interval_ns);
    return is_idle ? std::min({reads_.next_turn_ns(), steady_ns_ + left_ns,
                               busy_tick_ns_ + idle_turn_interval_ns})
                   : 0;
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

void Replica::tick(std::int64_t steady_ns, std::int64_t utc_ns) {
    steady_ns_ = steady_ns;
    if (!host_.unhealthy.empty() || steady_ns >= idle_until_ns_) {
        watch_disk();
    }
    if (lineage_.tick(steady_ns, utc_ns)) {
        node_.set_may_campaign(!host_.is_disk_stalled && lineage_.may_lead() &&
                               !state_machine_.is_dropped());
        node_.on_tick(steady_ns);
    }
    const raft::Core& core = node_.core();
    if (steady_ns < idle_until_ns_ && !core.has_output() && core.leader_id() == known_leader_) {
        return;
    }
    busy_tick_ns_ = steady_ns;
    if (may_propose()) {
        versions_.maybe_raise(host_.have_peers_had_time, steady_ns);
        versions_.maybe_change_limits(steady_ns);
    }
    note_data_limit();
    confirm_tokens();
    maybe_create_operator_token();
    request_turn_();
}

void Replica::set_limits(const fsm::Limits& wanted) {
    versions_.set_limits(wanted);
    // A write that follows the change of a quota must not overtake it.
    if (id() != fsm::default_store_id && wanted != state_machine_.limits()) {
        if (may_propose()) {
            versions_.maybe_change_limits(steady_ns_);
        }
        request_turn_();
    }
}

void Replica::set_name(const std::string& name) {
    snapshots_.log_prefix = "store " + name + ": ";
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
    state_machine_.limit_history(
        {options_.history.events_max, options_.history.bytes_max / divisor_});
    state_machine_.set_progress_handler([this] { host_.on_progress(steady_ns_); });
    note_version();
}

void Replica::note_version() {
    if (version_ == state_machine_.version()) {
        return;
    }
    if (version_ != 0) {
        spdlog::info("{}the cluster version is now {}", log_prefix(), state_machine_.version());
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
    if (std::exchange(data_limit_bytes_, limit) == limit || id() != fsm::default_store_id) {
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
        options_.on_applied(id(), entry, output, std::span(events_).subspan(events_before));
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
    // Each node would write several lines for each of hundreds of stores.
    spdlog::log(id() == fsm::default_store_id || core.is_leader() ? spdlog::level::info
                                                                  : spdlog::level::debug,
                "{}{} in term {}; leader: {}", log_prefix(), role_text(core.role()), core.term(),
                core.leader_id() == 0 ? std::string("unknown") : std::to_string(core.leader_id()));
    // A new leader may have proposed one earlier in this turn.
    clock_pending_ = clock_pending_ && core.is_leader() && clocked_term_ == core.term();
    note_leader();
    has_configuration_changed_ = true;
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
    batch->store = id();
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
        // Beside other stores, its own log may be too short to cause a snapshot.
        if (divisor_ > 1) {
            snapshots_.release_log_until(node_.core().handed_out_commit());
        }
        return;
    }
    node_.on_message(std::move(message), steady_ns_);
}

void Replica::on_note(raft::NodeId from, v1::PeerNote& note) {
    for (v1::ForwardRequest& request : *note.mutable_forward_requests()) {
        writes_.on_forward_request(from, request, steady_ns_);
    }
    for (v1::ForwardReply& reply : *note.mutable_forward_replies()) {
        writes_.on_forward_reply(from, reply, steady_ns_);
    }
    if (note.has_transfer_request() && may_administrate(note.transfer_request().sender())) {
        node_.transfer_leadership(note.transfer_request().target());
    } else if (note.has_log_room() && std::ranges::count(host_.dispensable, from) == 0) {
        log_room_.on_told(from, note.log_room(), steady_ns_);
    } else if (note.has_history_request() && !stopped_) {
        history_copier_.on_request(from, note.history_request(), steady_ns_);
    } else if (note.has_history_part()) {
        history_copier_.on_part(from, std::move(*note.mutable_history_part()));
    }
}

void Replica::on_receiving(raft::NodeId peer, bool entries, std::int64_t steady_ns) {
    history_copier_.on_receiving(peer);
    if (node_.on_receiving(peer, entries, steady_ns)) {
        request_turn_();
    }
}

void Replica::on_peer_connected(raft::NodeId peer) {
    node_.on_peer_connected(peer);
    history_copier_.on_connected(peer);
    request_turn_();
}

void Replica::on_peer_disconnected(raft::NodeId peer) {
    node_.on_peer_disconnected(peer);
    history_copier_.on_disconnected(peer);
    writes_.on_peer_disconnected(peer);
    request_turn_();
}

void Replica::stop() {
    stopped_ = true;
    writes_.fail_all();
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
}

void Replica::close() {
    stop();
    snapshots_.close();
    report_use({});
}

std::string_view role_text(raft::RoleName role) {
    switch (role) {
        case raft::RoleName::follower:
            return "follower";
        case raft::RoleName::pre_candidate:
            return "pre_candidate";
        case raft::RoleName::candidate:
            return "candidate";
        case raft::RoleName::leader:
            break;
    }
    return "leader";
}

}  // namespace cairn::server
