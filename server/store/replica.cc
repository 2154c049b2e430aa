#include "server/store/replica.h"

#include <algorithm>
#include <utility>
#include <variant>

#include <spdlog/spdlog.h>

#include "fsm/command.h"
#include "fsm/snapshot/snapshot.h"
#include "raft/core/invariant.h"
#include "server/base/duration.h"
#include "server/store/replay.h"

namespace cairn::server {

namespace {

constexpr std::int64_t sweep_interval_ns = 20 * ns_per_ms;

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
      state_(std::move(state)),
      node_(std::move(core), storage_, transport_, *this, clock_.steady_ns()),
      admission_(node_.core(), transport_, state_, options.writes,
                 options.snapshots.log_memory_bytes_max),
      writes_(node_, transport_, state_, admission_, options.writes, options.random_seed >> 2U),
      waits_(
          {node_.core(), transport_, state_, host_, view_, clock_},
          [this](AskedPointer<Write> write) {
              start(std::move(write));
              request_turn_();
          },
          options.random_seed >> 2U),
      history_keeper_(state_, options.disk_history, clock_, request_turn_,
                      history_start(node_.core(), summary())),
      history_reads_(state_, history_keeper_, procedures_, host_.permits),
      history_copier_(node_, transport_, history_keeper_, history_reads_, procedures_),
      reads_(
          node_, state_, lender_, history_reads_, view_, clock_, options.reads,
          {.status =
               [this](AskedPointer<GetStatus> asked, Failure failure) {
                   host_.answer_status(*this, std::move(asked), failure);
               },
           .backup = [this](AskedPointer<CreateBackup> asked) { backups_.open(std::move(asked)); },
           .on_tokens = [this] { tokens_.on_confirmed(); }},
          request_turn_, host_.permits),
      snapshot_dependencies_{procedures_,   surroundings.runner, surroundings.snapshots,
                             request_turn_, host_.log_reader,    options.release_free_memory},
      snapshots_(node_, storage_, state_, snapshot_dependencies_, options.snapshots,
                 options.cluster_id, std::bind_front(&Replica::install, this), host_.permits),
      log_sender_(node_, snapshot_dependencies_, host_.permits.log_reads, snapshots_.log_prefix),
      backups_(snapshots_, snapshot_dependencies_, options.cluster_id, host_.permits),
      lineage_(node_, transport_, options.lineage),
      versions_(node_, transport_, state_, writes_, options.supported_version),
      clock_keeper_(node_, state_, writes_, clock_),
      applier_(node_.core(), history_keeper_, lender_, clock_, options.applied_per_turn_max),
      leadership_(node_, transport_, host_, clock_, snapshots_.log_prefix,
                  options.hand_over_pause_ns, options.reads.hold_ns, request_turn_, procedures_),
      tokens_(node_.core(), state_, options.operator_token, options.needs_tokens,
              options.accepts_plain_peers, std::bind_front(&Replica::submit, this)),
      steady_ns_(clock_.steady_ns()) {
    procedures_.set_time(steady_ns_);
    adopt_state(*state_.data());
    view_.founding_id = lineage_.founding_id();
    view_.loaded = loaded_values();
    snapshots_.preparation = {.begin = [this] { history_keeper_.seal(); },
                              .is_running = [this] { return history_keeper_.is_sealing(); }};
    writes_.on_peers_write = options_.on_peers_write;
    if (options_.request_turn_in) {
        writes_.gathering().enable();
        reads_.gathering().enable();
    }
}

void Replica::replay(raft::WalEntryReader& reader, std::span<const raft::EntryRange> stored) {
    // The node can't share the memory for recent changes among its stores yet.
    data_to_apply().limit_history({.events_max = 0});
    const auto read = reader.read_all(id(), stored, [this](std::span<const raft::Entry> rest) {
        for (; !rest.empty(); rest = rest.subspan(1)) {
            if (!on_committed(rest.front()) || rest.size() == 1) {
                publish_events();
            }
        }
    });
    if (!read) {
        return options_.on_unsupported(
            fmt::format("can't read log entry {} of store {}: {}; check the data with cairn verify",
                        summary().applied_index() + 1, id(), read.error().message()));
    }
    RAFT_ASSERT(summary().applied_index() == core().log().base().index);
    history_keeper_.end_replay();
    adopt_state(data_to_apply());
    view_.loaded = loaded_values();
}

// ---- requests

void Replica::submit(AnyRequest request, ReplyChannel& channel) {
    request_turn_();
    idle_turns_.on_activity(steady_ns_);
    std::visit([&](auto& some) { admit(std::move(some), channel); }, request);
}

void Replica::admit(const EndWait& end, ReplyChannel& /*channel*/) {
    if (!waits_.end_wait(end)) {
        reads_.end_wait(end);
    }
}

void Replica::admit(const EndStreams& /*end*/, ReplyChannel& channel) {
    reads_.end_streams(channel);
}

template <class SomeRequest>
void Replica::admit(std::shared_ptr<SomeRequest> request, ReplyChannel& channel) {
    request->accept(channel, steady_ns_);
    if constexpr (requires { request->query.read; }) {
        request->served.consistency = request->query.read.consistency;
    }
    if (is_damaged_ && node_.core().leader_id() == 0) {
        request->error = store_is_damaged;  // in case no leader comes
    }
    if (stopped_) {
        answer(request, Failure::draining);
    } else if (!lineage_.may_lead() && !std::is_same_v<SomeRequest, Asked<GetStatus>>) {
        request->error = lineage_.refusal();  // even a local read would be of the wrong cluster
        answer(request, Failure::no_leader);
    } else if (const fsm::Version needed = versions_.needed_by(*request);
               summary().version() < needed) {
        const auto start_later = [this, request] {
            start(request);
            request_turn_();
        };
        versions_.hold(request, needed, start_later, steady_ns_);
    } else {
        start(std::move(request));
    }
}

template <class SomeRead>
void Replica::start(std::shared_ptr<SomeRead> read) {
    if constexpr (requires { reads_.submit(read); }) {
        reads_.submit(std::move(read));
    } else {
        RAFT_ASSERT(!"the node answers this request itself");
    }
}

void Replica::start(AskedPointer<Write> write) {
    if (write->query.only_reads) {
        reads_.submit(write);
    } else if (write->query.wait_ms != 0) {
        waits_.submit(std::move(write));
    } else if (!has_memory_for(write->query)) {
        write->answer.output = {.status = fsm::Status::store_full,
                                .kind = fsm::Output::Kind::tokens};
        answer(write);
    } else {
        if (fsm::changes_tokens(write->query.command)) {
            write->served.now_utc_ns = reads_.now_utc_ns();
        }
        writes_.submit(std::move(write), steady_ns_);
    }
}

// Whatever the tenants hold, the cluster's administrators must be able to sign in.
bool Replica::has_memory_for(const Write& write) const {
    return !fsm::grows_tokens(write.command) || !summary().tokens()->is_of_store() ||
           is_fair_share(reported_.token_bytes, host_.used.token_bytes, 0, options_.token_bytes_max,
                         3);
}

void Replica::start(const AskedPointer<GetStatus>& asked) {
    if (host_.is_surely_unready(*this)) {  // so it needn't wait for a leader that may be away
        host_.answer_status(*this, asked, Failure::none);
    } else {
        reads_.submit(asked);
    }
}

// A node that the others reject never learns of the stores, so their clients get the reason here.
void Replica::start(AskedPointer<ConfirmTokens> asked) {
    asked->error = lineage_.refusal();
    if (asked->error.empty()) {
        reads_.submit(asked);
    } else {
        answer(asked, Failure::no_leader);
    }
}

void Replica::start(AskedPointer<ReadPiece> asked) {
    backups_.read(std::move(asked), steady_ns_);
}

void Replica::start(const AskedPointer<ReadRanges>& asked) {
    reads_.submit(asked, writes_.answered_index());
}

// ---- turns

// The order matters in three places. The lender comes first, because it may return the data. Writes
// and reads start before apply_committed(), which sends them. The other parts need its result.
void Replica::turn() {
    steady_ns_ = clock_.steady_ns();
    procedures_.set_time(steady_ns_);
    lender_.turn();
    clock_keeper_.turn(may_propose(), history_keeper_.awaits_clock(), steady_ns_);
    history_keeper_.set_share(host_.used.backlog_bytes - reported_.backlog_bytes);
    state_.limit_memory(host_.state_bytes_max(reported_));
    admission_.start_turn(steady_ns_, host_, reported_, storage_.used_bytes());
    writes_.start_turn(steady_ns_, host_.lacks_disk_room);
    // Not the turn's time: a lease is valid only for reads that came before.
    reads_.start_turn(clock_.steady_ns());
    const bool more = apply_committed();
    waits_.turn();
    reads_.set_has_waiters(waits_.own_waiter_count() != 0);
    history_keeper_.turn(steady_ns_, node_.core().configuration().inherited_index);

    snapshots_.turn(steady_ns_, !lender_.is_busy(), host_.disk_plan);
    log_sender_.turn(steady_ns_);
    lineage_.turn(steady_ns_);
    versions_.turn(steady_ns_, leadership_.leaderless_ns(steady_ns_) > options_.writes.hold_ns);
    view_.founding_id.store(lineage_.founding_id(), std::memory_order_relaxed);
    serve_reads();
    procedures_.turn(steady_ns_);
    backups_.turn();
    if (steady_ns_ - last_sweep_ns_ >= sweep_interval_ns) {
        last_sweep_ns_ = steady_ns_;
        writes_.sweep(steady_ns_, leadership_.leaderless_ns(steady_ns_));
        reads_.sweep(steady_ns_, leadership_.leaderless_ns(steady_ns_), host_);
    }
    show_state();
    writes_.send_held_replies();
    request_next_turn(more);
}

bool Replica::apply_committed() {
    const bool has_more = node_.process(
        applier_.has_long_result() ||
        (state_.data() != nullptr && admission_.may_apply() && history_keeper_.may_apply()));
    RAFT_ASSERT(!applier_.has_long_result());
    publish_events();
    return has_more;
}

void Replica::publish_events() {
    const std::size_t event_bytes = applier_.end_turn();
    waits_.on_events(applier_.events());
    auto events = reads_.publish(applier_.events(), steady_ns_);
    if (events && !is_replaying(core(), summary()) && lender_.is_long(events->size())) {
        lender_.dispose(events);
    }
    history_keeper_.append(std::move(events), event_bytes);
}

void Replica::report_use(const MemoryUse& use) {
    host_.used.replace(reported_, use);
    reported_ = use;
}

void Replica::show_state() {
    const raft::Core& core = node_.core();
    RAFT_ASSERT(!core.is_leader() || !state_.is_discarded());
    view_.leader.store(core.leader_id(), std::memory_order_relaxed);
    view_.term.store(core.term(), std::memory_order_relaxed);
    view_.revision.store(summary().revision(), std::memory_order_relaxed);
    view_.applied_index.store(summary().applied_index(), std::memory_order_relaxed);
    const fsm::StateSizes size = sizes();
    report_use({.data_bytes = size.usage.bytes,
                .peak_data_bytes = snapshots_.peak_data_bytes(),
                .unapplied_bytes = log_memory_bytes(core.log(), core.handed_out_commit()),
                .log_bytes = log_memory_bytes(core.log()) + state_.excess_bytes(),
                .write_bytes = writes_.memory_bytes(),
                .event_bytes = size.event_bytes,
                .backlog_bytes = history_keeper_.backlog_bytes(),
                .token_bytes = summary().tokens()->memory_bytes(),
                .versions_bytes = size.versions_bytes,
                .outcomes = size.outcomes,
                .outcome_bytes = size.outcome_bytes,
                .changed_bytes = statistics().changed_bytes,
                .snapshot_bytes = std::max(size.snapshot_bytes(), snapshots_.incoming_bytes()),
                .history_disk_bytes = history_keeper_.status().bytes,
                .refused_history_writes = history_keeper_.status().refused_writes,
                .short_histories = history_keeper_.status().short_ns ? 1U : 0U,
                .blocked_writes = admission_.blocked_writes()});
    const std::uint64_t quota_bytes = summary().limits().data_bytes_max;
    const bool is_quota_nearer = host_.data_bytes_max != fsm::Limits::none &&
                                 quota_bytes < host_.data_bytes_max &&
                                 quota_bytes <= reported_.data_bytes + host_.free_data_bytes();
    view_.nearer_quota_bytes.store(is_quota_nearer ? quota_bytes : 0, std::memory_order_relaxed);
    view_.cluster_free_bytes.store(std::max(host_.free_data_bytes(), admission_.reserve_bytes()),
                                   std::memory_order_relaxed);
    view_.version.store(summary().version(), std::memory_order_relaxed);
    has_caught_up_ = has_caught_up();
    view_.loaded.store(loaded_values(), std::memory_order_relaxed);
    if (is_damaged_ && has_caught_up_) {
        is_damaged_ = false;
        spdlog::warn("{}repaired with the data of the leader", log_prefix());
    }
}

LoadedValues Replica::loaded_values() const {
    if (has_caught_up_ || began_empty_) {
        return has_caught_up_ ? LoadedValues::all : LoadedValues::none;
    }
    const raft::Core& core = node_.core();
    const bool has_more = core.leader_id() != 0 || core.has_more_committed() ||
                          summary().applied_index() < core.log().last_index();
    return has_more ? LoadedValues::some : LoadedValues::all;
}

bool Replica::has_caught_up() const {
    const raft::Core& core = node_.core();
    return has_caught_up_ || (core.leader_id() != 0 && tokens_.are_known() &&
                              !core.has_more_committed() && !core.lacks_lost_entries() &&
                              core.log().matches(summary().applied_index(), core.term()));
}

std::optional<std::int64_t> Replica::earliest_deadline_ns() const {
    if (state_.data() == nullptr ||
        (core().leader_id() == 0 && summary().applied_index() < core().log().last_index())) {
        return summary().time_ns();
    }
    const std::int64_t deadline_ns = state_.data()->earliest_deadline_ns();
    return deadline_ns != 0 ? std::optional(deadline_ns) : std::nullopt;
}

std::int64_t Replica::next_turn_ns() {
    std::int64_t next_ns = next_turn::never;
    for_each_part([&](const auto& part) { next_ns = std::min(next_ns, part.next_turn_ns()); });
    return next_ns;
}

std::int64_t Replica::quiescent_until_ns() {
    // The node's sweeps finish a freeze, and record a missing name.
    if (core().needs_ticks_for(core().id()) || !has_caught_up_ || summary().freeze().is_frozen() ||
        summary().store_name().empty()) {
        return 0;
    }
    return std::min(next_turn_ns(), idle_turns_.next_quiescent_turn_ns(steady_ns_));
}

std::int64_t Replica::idle_until_ns() {
    return idle_turns_.is_active(steady_ns_) ? 0 : std::min(next_turn_ns(), reads_.next_probe_ns());
}

void Replica::wake() {
    steady_ns_ = clock_.steady_ns();
    procedures_.set_time(steady_ns_);
    for (const auto& [member, ticks] : host_.silent_ticks) {
        node_.set_silence(member, ticks, steady_ns_);
    }
    on_confirmed();
    view_.is_quiescent = false;
}

void Replica::serve_reads() {
    history_copier_.turn(steady_ns_);
    reads_.serve(steady_ns_);
    if (state_.is_lent()) {
        reads_.serve_without_values(applier_.same_tokens_index(*summary().tokens()));
    }
    history_reads_.turn(steady_ns_, history_copier_.is_copying());
}

void Replica::request_next_turn(bool has_more) {
    const std::int64_t until_ns =
        std::min(writes_.gathering().until_ns(), reads_.gathering().until_ns());
    const std::int64_t next_ns = next_turn_ns();
    idle_turns_.idle_until(
        core().options().shares_heartbeat ? std::min(next_ns, reads_.next_probe_ns()) : 0);
    if (has_more || next_ns == next_turn::at_once) {
        request_turn_();
    } else if (until_ns != INT64_MAX) {
        options_.request_turn_in(std::max<std::int64_t>(until_ns - clock_.steady_ns(), 0));
    }
}

void Replica::tick(std::int64_t steady_ns, std::int64_t utc_ns) {
    steady_ns_ = steady_ns;
    if (!host_.unhealthy.empty() || !idle_turns_.is_idle(steady_ns)) {
        leadership_.watch_disk(steady_ns);
    }
    lineage_.tick(steady_ns, utc_ns);
    node_.set_may_campaign(!host_.is_disk_stalled && lineage_.may_lead() && !state_.is_discarded());
    node_.on_tick(steady_ns);
    const raft::Core& core = node_.core();
    if (idle_turns_.is_idle(steady_ns) && !core.has_output() &&
        core.leader_id() == leadership_.leader()) {
        return;
    }
    idle_turns_.on_busy_tick(steady_ns);
    if (may_propose()) {
        versions_.maybe_raise(host_.have_peers_had_time, host_.is_upgrade_due, steady_ns);
        versions_.maybe_change_limits(steady_ns);
    }
    tokens_.tick(steady_ns);
    request_turn_();
}

void Replica::follow_version(fsm::Version cluster_version) {
    versions_.follow(cluster_version);
    if (summary().version() < cluster_version) {
        request_turn_();
    }
}

void Replica::set_limits(const fsm::Limits& wanted) {
    // A write that follows the change of a quota must not overtake it.
    if (versions_.set_limits(wanted) && wanted != summary().limits()) {
        request_turn_();
        if (may_propose()) {
            versions_.maybe_change_limits(steady_ns_);
        }
    }
}

void Replica::shrink_history(std::size_t bytes) {
    if (fsm::StateMachine* const data = state_.data()) {
        data->limit_history({options_.history.events_max, bytes});
        data->limit_history(options_.history);
    }
    MemoryUse use = reported_;
    use.event_bytes = sizes().event_bytes;
    report_use(use);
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
           core.log().matches(summary().applied_index(), core.term());
}

void Replica::adopt_state(fsm::StateMachine& data) {
    data.limit_history(options_.history);
    note_version();
}

void Replica::note_version() {
    if (version_ == summary().version()) {
        return;
    }
    if (version_ != 0) {
        spdlog::info("{}the cluster version is now {}", log_prefix(), summary().version());
    }
    version_ = summary().version();
    if (version_ > options_.supported_version) {
        options_.on_unsupported("can't apply log entry " +
                                std::to_string(summary().applied_index()) + ": " +
                                fsm::newer_version_text(version_));
    }
}

bool Replica::on_committed(const raft::Entry& entry) {
    const fsm::Output output =
        applier_.apply(data_to_apply(), entry, writes_.awaits_outputs() || options_.on_applied);
    RAFT_ASSERT(summary().version() >= version_);
    idle_turns_.on_activity(steady_ns_);
    note_version();
    tokens_.on_applied(entry.payload.view());
    snapshots_.on_applied(replay_bytes_of(entry, applier_.last_events().size()));
    if (options_.on_applied) {
        options_.on_applied(id(), entry, output, applier_.last_events());
    }
    writes_.on_committed(entry, output);
    waits_.on_applied(entry, output);
    return applier_.may_continue(output);
}

void Replica::on_leadership_changed() {
    leadership_.on_change(steady_ns_);
    has_configuration_changed_ = true;
    request_turn_();
}

void Replica::install(std::optional<fsm::StateMachine> state, const std::string& error) {
    if (!state) {
        options_.on_unsupported("can't load the leader's snapshot: " + error);
        return;
    }
    const fsm::Index last = summary().applied_index();
    state_.put(std::move(*state));
    adopt_state(*state_.data());
    tokens_.on_applied();
    history_keeper_.skip_to(summary().applied_index(), summary().utc_ns());
    reads_.on_installed(*state_.data(), last);
    writes_.on_installed(summary().applied_index());
    waits_.on_installed();
}

std::shared_ptr<EventBatch> Replica::events_after(const fsm::Cursor& place,
                                                  std::size_t events_max) const {
    return state_.data() == nullptr ? nullptr : late_batch(*state_.data(), id(), place, events_max);
}

// ---- other nodes

// Log time is synchronized from the exact arrival of a message.
void Replica::on_message(raft::Message message) {
    steady_ns_ = clock_.steady_ns();
    // Like a lost message. Heartbeats still arrive, and the leader then sends the entries again.
    const auto* const append = std::get_if<raft::AppendEntries>(&message);
    if (append != nullptr && append->header.from == core().leader_id()) {
        reads_.on_leader_commit(append->leader_commit);
    }
    if (append != nullptr && !append->entries.empty() && admission_.is_log_full()) {
        // Beside other stores, its own log may be too short to cause a snapshot.
        if (host_.used.log_bytes > reported_.log_bytes) {
            snapshots_.free_log_memory();
        }
        return;
    }
    node_.on_message(std::move(message), steady_ns_);
}

void Replica::on_note(raft::NodeId from, v1::PeerNote& note) {
    writes_.on_note(from, note, steady_ns_);
    waits_.on_note(from, note);
    if (note.has_transfer_request() && tokens_.may_administrate(note.transfer_request().sender())) {
        leadership_.choose(note.transfer_request().target());
    } else if (note.has_leader_choice()) {
        leadership_.on_choice(note.leader_choice());
    } else if (note.has_log_room()) {
        admission_.on_report(from, note.log_room(), steady_ns_);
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
    request_turn_();
    idle_turns_.on_activity(steady_ns_);
    node_.on_peer_connected(peer);
    history_copier_.on_connected(peer);
}

void Replica::on_peer_disconnected(raft::NodeId peer) {
    request_turn_();
    node_.on_peer_disconnected(peer);
    history_copier_.on_disconnected(peer);
    writes_.on_peer_disconnected(peer);
    waits_.on_peer_disconnected(peer);
}

void Replica::stop() {
    stopped_ = true;
    for_each_part([](auto& part) {
        if constexpr (requires { part.stop(); }) {
            part.stop();
        }
    });
}

void Replica::close() {
    stop();
    for_each_part([](auto& part) {
        if constexpr (requires { part.close(); }) {
            part.close();
        }
    });
    report_use({});
}

}  // namespace cairn::server
