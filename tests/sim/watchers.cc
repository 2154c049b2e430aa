#include "tests/sim/watchers.h"

#include <chrono>
#include <span>
#include <string>
#include <utility>

#include "cairn/server/v1/stream.pb.h"
#include "server/gateway/formats/stream_message.h"

namespace cairn::sim {

using server::StreamKind;
using State = server::Subscription::State;
using Told = checker::Received::Kind;

namespace {

constexpr std::int64_t tick_ns = 100 * ms;

// Small ones, so that streams catch up in many parts.
server::StreamLimits draw_limits(Random random) {
    server::StreamLimits limits;
    limits.part_items_max = static_cast<std::size_t>(random.between(1, 6));
    limits.part_bytes_max = static_cast<std::size_t>(random.around(1000));
    limits.progress_interval_ms = 100;
    return limits;
}

// Most nodes have room for only a few events, so that slow readers fall behind.
server::PoolLimits draw_pool_limits(Random random) {
    server::PoolLimits limits;
    if (random.chance(7000)) {
        limits.events_bytes_max = static_cast<std::size_t>(500 + random.around(4000));
    }
    return limits;
}

const server::StreamFormat& protobuf_format() {
    return server::stream_format(server::StreamEncoding::protobuf);
}

bool selects(const checker::StreamSelection& selection, const fsm::Event& event) {
    return !event.only_adds_ttl() && (selection.prefix ? event.name.starts_with(selection.name)
                                                       : event.name == selection.name);
}

bool is_unformatted(const std::unique_ptr<server::Subscription>& stream) {
    return stream && stream->request().format == nullptr;
}

template <class Event>
void tell_event(const Event& event, checker::EventKind kind, checker::Received& to) {
    to.kind = Told::event;
    to.event = kind;
    to.name = event.name();
    to.value = event.value();
    to.index = event.index();
}

checker::Received received(const server::v1::ServerMessage& message) {
    checker::Received to;
    const auto cursor = fsm::Cursor::parse(message.cursor());
    require(cursor.has_value(), "a message with the cursor ", message.cursor());
    to.cursor = {cursor->index, cursor->position};
    switch (message.message_case()) {
        case server::v1::ServerMessage::kValue:
            to.kind = Told::value;
            to.name = message.value().name();
            to.is_set = message.value().has_value();
            to.is_expired = message.value().expired();
            to.value = message.value().value();
            to.index = message.value().index();
            break;
        case server::v1::ServerMessage::kCreated:
            tell_event(message.created(), checker::EventKind::created, to);
            break;
        case server::v1::ServerMessage::kUpdated:
            tell_event(message.updated(), checker::EventKind::updated, to);
            to.previous_index = message.updated().prev_value().index();
            to.previous_value = message.updated().prev_value().value();
            break;
        case server::v1::ServerMessage::kDeleted:
            tell_event(message.deleted(),
                       message.deleted().expired() ? checker::EventKind::expired
                                                   : checker::EventKind::deleted,
                       to);
            to.deleted_index = message.deleted().deleted_index();
            break;
        case server::v1::ServerMessage::kSubscribed:
            to.kind = Told::subscribed;
            break;
        case server::v1::ServerMessage::kProgress:
        case server::v1::ServerMessage::kSynced:
            to.kind = Told::progress;
            break;
        case server::v1::ServerMessage::kGap:
            to.kind = Told::gap;
            break;
        default:
            require(false, "an unexpected message: ", message.ShortDebugString());
    }
    return to;
}

}  // namespace

Watchers::Watchers(Surroundings surroundings, Nodes& nodes) : world_(surroundings), nodes_(nodes) {
    watchers_.resize(static_cast<std::size_t>(world_.swarm.watchers));
    std::size_t number = 0;
    for (Watcher& watcher : watchers_) {
        watcher.number = number;
        watcher.random = world_.random.stream("watcher", number);
        static const std::vector<std::string> prefixes{"", "even/", "odd/"};
        checker::StreamSelection selection{prefixes[number % 3], true, watcher.random.chance(5000)};
        if (watcher.random.chance(2000)) {
            selection.name = "even/0";
            selection.prefix = false;
        }
        records_.push_back({selection, {}});
        ++number;
    }
}

void Watchers::start() {
    for (Watcher& watcher : watchers_) {
        connect_later(watcher);
    }
    if (!watchers_.empty()) {
        tick();
    }
}

// Without a format there are no progress messages, which have_seen() needs.
void Watchers::finish() {
    finishing_ = true;
    const bool has_rested = std::exchange(is_resting_, false);
    for (Watcher& watcher : watchers_) {
        if (has_rested || is_unformatted(watcher.stream)) {
            connect_later(watcher);
        }
    }
}

void Watchers::stop() {
    stopped_ = true;
    for (Watcher& watcher : watchers_) {
        connect_later(watcher);
    }
}

Watchers::Gateway::Gateway(SimNode& node, fsm::StoreId store, Trace& trace, Random random)
    : node_(node),
      trace_(trace),
      pool_(draw_pool_limits(random.stream("pool"))),
      hub_(*this, draw_limits(random), pool_, charges_, statistics_, node,
           server::unowned<server::StoreView>(view_)) {
    view_.id = store;
}

std::unique_ptr<server::Subscription> Watchers::Gateway::subscribe(server::StreamRequest request,
                                                                   server::UserId user) {
    require(hub_.size() > 0 || pool_.balance().total() == 0, "streams that have ended still hold ",
            pool_.balance().total(), " bytes");
    auto stream = hub_.subscribe(std::move(request), std::make_shared<server::Caller>(),
                                 pool_.account_of(user));
    require(stream != nullptr, "no room for a stream");
    return stream;
}

void Watchers::Gateway::on_events(const std::shared_ptr<const server::EventBatch>& batch) {
    hub_.on_events(batch);
    note_overflows(batch->history_lost ? "stream lost its history" : "stream reader fell behind");
}

void Watchers::Gateway::note_overflows(const char* reason) {
    const std::uint64_t overflows = statistics_.overflowed.value();
    if (overflows > noted_overflows_) {
        trace_.sometimes(reason, overflows - noted_overflows_);
        noted_overflows_ = overflows;
    }
}

void Watchers::Gateway::tick(std::chrono::steady_clock::time_point now) {
    if (const server::StoreView* const view = node_.view_of(view_.id)) {
        view_.founding_id = view->founding_id.load();
        view_.is_cut_off = view->is_cut_off.load();
        view_.current_until_ns = node_.view().current_until_ns_of(*view);
    }
    hub_.tick(now);
    note_overflows("stream reader fell behind");
    if (charges_.serve(now)) {
        trace_.sometimes("stream waited for room");
    }
}

void Watchers::tick() {
    if (stopped_) {
        return;
    }
    const auto now =
        std::chrono::steady_clock::time_point(std::chrono::nanoseconds(world_.queue.now_ns()));
    for (const auto& [node, gateway] : gateways_) {
        gateway->tick(now);
    }
    // Instead of signal_progress(), whose order depends on addresses.
    for (Watcher& watcher : watchers_) {
        if (is_unformatted(watcher.stream)) {
            read_later(watcher);
        }
    }
    world_.queue.after(tick_ns, [this] { tick(); });
}

void Watchers::connect_later(Watcher& watcher) {
    watcher.stream.reset();
    watcher.expects_more = false;
    if (std::exchange(watcher.is_open, false)) {
        checker::Received closed;
        closed.kind = Told::closed;
        records_[watcher.number].received.push_back(closed);
    }
    watcher.at = 0;
    const std::uint64_t attempt = ++watcher.attempt;
    world_.queue.after(watcher.random.around(50 * ms), [this, &watcher, attempt] {
        if (watcher.attempt == attempt && !stopped_) {
            connect(watcher);
        }
    });
}

// At the end readers ask who is ready (as /readyz would say), or the many that are no members would
// keep them from those that are.
bool Watchers::is_worth_a_try(const SimNode& node) const {
    const server::Replica* const replica = node.replica_of(world_.store());
    return node.is_running() && replica != nullptr &&
           (!finishing_ || replica->core().leader_id() != 0);
}

Watchers::Gateway& Watchers::gateway_of(raft::NodeId node) {
    std::unique_ptr<Gateway>& gateway = gateways_[node];
    if (!gateway) {
        const Random random = world_.random.stream("gateway", node);
        gateway = std::make_unique<Gateway>(*nodes_.at(node), world_.store(), world_.trace, random);
    }
    return *gateway;
}

void Watchers::connect(Watcher& watcher) {
    std::vector<raft::NodeId> ids;
    for (const auto& [id, node] : nodes_) {
        ids.push_back(id);
    }
    const raft::NodeId at = watcher.random.pick(ids);
    if (!is_worth_a_try(*nodes_.at(at))) {
        connect_later(watcher);
        return;
    }
    const checker::StreamSelection& selection = records_[watcher.number].selection;
    server::StreamRequest request;
    request.kind = selection.watch ? StreamKind::watch : StreamKind::events;
    request.name = selection.name;
    request.prefix = selection.prefix;
    request.cursor = watcher.cursor;
    const bool may_lack_format = !selection.watch && watcher.cursor && !finishing_;
    request.format = may_lack_format && watcher.random.chance(5000) ? nullptr : &protobuf_format();
    watcher.at = at;
    watcher.stream = gateway_of(at).subscribe(std::move(request), watcher.number % 2);
    watcher.stream->on_ready = [this, &watcher] { read_later(watcher); };
    const std::uint64_t attempt = ++watcher.attempt;
    const std::int64_t stays_ns = watcher.random.around(finishing_ ? second : 5 * second);
    world_.queue.after(stays_ns, [this, &watcher, attempt] {
        if (watcher.attempt == attempt && !is_resting_) {
            connect_later(watcher);
        }
    });
}

void Watchers::read_later(Watcher& watcher) {
    if (std::exchange(watcher.will_read, true)) {
        return;
    }
    const bool is_slow = !finishing_ && watcher.random.chance(300);
    world_.queue.after(watcher.random.around(is_slow ? second : 100 * us), [this, &watcher] {
        watcher.will_read = false;
        if (watcher.stream) {
            read(watcher);
        }
    });
}

void Watchers::read(Watcher& watcher) {
    for (std::int64_t left = watcher.random.around(10); left > 0; --left) {
        check_complete_index(watcher);
        if (!(is_unformatted(watcher.stream) ? take_event(watcher) : take_message(watcher))) {
            const State state = watcher.stream->state();
            if (state == State::failed || state == State::lost) {
                connect_later(watcher);
            }
            return;
        }
        if (watcher.random.chance(50) && !is_resting_) {  // the connection broke
            connect_later(watcher);
            return;
        }
    }
    read_later(watcher);
}

bool Watchers::take_message(Watcher& watcher) {
    const server::SharedMessage message = watcher.stream->next();
    if (message) {
        take(watcher, *message);
        require(watcher.cursor == watcher.stream->cursor(),
                "a stream that stands elsewhere than its last message says");
    }
    return message != nullptr;
}

// It makes the messages itself, so that the same checker judges them.
bool Watchers::take_event(Watcher& watcher) {
    const fsm::Event* const event = watcher.stream->peek();
    if (event == nullptr || (event->at_index > watcher.stream->received_index() &&
                             !watcher.stream->has_large_entry())) {
        return false;
    }
    check_unread_events(watcher);
    const server::StreamFormat& format = protobuf_format();
    if (!watcher.is_open) {
        take(watcher, *format.mark(server::StreamMark::subscribed, *watcher.cursor, 0));
    }
    take(watcher, *format.event(*event, StreamKind::events, 0, fsm::Cursor::after(*event), false));
    watcher.stream->pop();
    world_.trace.sometimes("event taken without a format");
    return true;
}

void Watchers::take(Watcher& watcher, const std::string& message) {
    std::vector<checker::Received>& all = records_[watcher.number].received;
    checker::Received next;
    next.node = watcher.at;
    if (!std::exchange(watcher.is_open, true)) {
        next.kind = Told::opened;
        if (watcher.cursor) {
            next.cursor = {watcher.cursor->index, watcher.cursor->position};
            world_.trace.sometimes("stream resumed");
        }
        all.push_back(next);
    }
    server::v1::ServerMessage parsed;
    require(parsed.ParseFromString(message), "a message that isn't one");
    next = received(parsed);
    next.node = watcher.at;
    // The node may have deleted the store since it made the message.
    const server::Replica* const replica = nodes_.at(watcher.at)->replica_of(world_.store());
    next.applied_index = replica != nullptr ? replica->summary().applied_index()
                                            : world_.observer.reference().last_index();
    if (next.kind == Told::gap) {
        world_.trace.sometimes("stream told of a gap");
    }
    watcher.cursor = fsm::Cursor::parse(parsed.cursor());
    if (!is_unformatted(watcher.stream)) {
        check_more(watcher, next, parsed.more());
    }
    all.push_back(std::move(next));
}

// Readers of overlapping prefixes share an event, but each needs its own `more`.
void Watchers::check_more(Watcher& watcher, const checker::Received& told, bool more) const {
    const checker::StreamSelection& selection = records_[watcher.number].selection;
    const Reference& reference = world_.observer.reference();
    const std::span<const fsm::Event> events = reference.events();
    const std::size_t next = reference.first_after(*watcher.cursor);
    const bool is_change = told.kind == Told::event || told.kind == Told::value;
    const bool was_expected = std::exchange(watcher.expects_more, is_change && more);
    // A node that has lost its history can't keep the promise. A watch may skip the rest.
    require(!was_expected || is_change || told.kind == Told::gap || selection.watch,
            "a stream has announced more changes, and sent none");
    if (!is_change || next == 0 || fsm::Cursor::after(events[next - 1]) != *watcher.cursor) {
        return;
    }
    const raft::Index index = events[next - 1].at_index;
    bool is_whole = true;  // each version of a single name is whole
    for (std::size_t at = next;
         selection.prefix && at < events.size() && events[at].at_index == index; ++at) {
        is_whole = is_whole && !selects(selection, events[at]);
    }
    require(more || is_whole, "a change at ", index, " lacks `more` for ", selection.name);
    // A watch also sets it if it has skipped a part of an earlier transaction.
    require(!more || !is_whole || (selection.watch && selection.prefix), "a change at ", index,
            " has `more` for ", selection.name, ", but none follows");
    if (is_whole && !events[next - 1].last_of_index) {
        world_.trace.sometimes("transaction whole for a stream before its last event");
    }
}

// The watches of the etcd API announce the size of whole revisions before they take the events.
void Watchers::check_unread_events(const Watcher& watcher) const {
    const raft::Index received = watcher.stream->received_index();
    std::vector<fsm::Cursor> unread;
    watcher.stream->for_each_unread([&](const fsm::Event& event) {
        if (event.at_index <= received) {
            unread.push_back(fsm::Cursor::after(event));
        }
        return true;
    });
    const Reference& reference = world_.observer.reference();
    std::vector<fsm::Cursor> expected;
    for (const fsm::Event& event :
         std::span(reference.events()).subspan(reference.first_after(*watcher.cursor))) {
        if (event.at_index > received) {
            break;
        }
        if (selects(records_[watcher.number].selection, event)) {
            expected.push_back(fsm::Cursor::after(event));
        }
    }
    require(unread == expected, "a stream has ", unread.size(), " unread events up to ", received,
            " that differ from the ", expected.size(), " that happened");
}

// The watches of the etcd API promise their clients progress up to this index.
void Watchers::check_complete_index(const Watcher& watcher) const {
    const checker::StreamSelection& selection = records_[watcher.number].selection;
    if (selection.watch || !watcher.cursor) {
        return;
    }
    const Reference& reference = world_.observer.reference();
    const raft::Index complete = watcher.stream->complete_index();
    require(complete <= reference.last_index(), "a stream claims to be complete up to ", complete);
    for (const fsm::Event& event :
         std::span(reference.events()).subspan(reference.first_after(*watcher.cursor))) {
        if (event.at_index > complete) {
            break;
        }
        require(!selects(selection, event), "the progress ", complete, " overtook an event at ",
                event.at_index);
    }
    if (complete > watcher.cursor->index) {
        world_.trace.sometimes("progress beyond the last message");
    }
}

void Watchers::on_batch(raft::NodeId node, const std::shared_ptr<const server::EventBatch>& batch) {
    const auto gateway = gateways_.find(node);
    if (gateway != gateways_.end()) {
        gateway->second->on_events(batch);
    }
}

void Watchers::on_down(raft::NodeId node) {
    for (Watcher& watcher : watchers_) {
        if (watcher.at == node) {
            connect_later(watcher);
        }
    }
    gateways_.erase(node);
}

bool Watchers::have_seen(raft::Index index) const {
    for (const Watcher& watcher : watchers_) {
        if (!watcher.cursor || watcher.cursor->index < index) {
            return false;
        }
    }
    return true;
}

}  // namespace cairn::sim
