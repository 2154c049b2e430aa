#include "server/etcd/watch.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "server/etcd/method_support.h"

namespace cairn::server::etcd {
namespace {

// One poll gathers this much. New events are sent then.
constexpr std::size_t poll_events_max = 1000;
constexpr std::size_t poll_bytes_max = std::size_t{256} << 10;
// As in etcd, old events share a response, here up to these sizes. Most gRPC libraries refuse a
// message over 4 MiB by default, so only a single revision makes a larger one.
constexpr std::size_t replay_events_max = 10'000;
constexpr std::size_t unfragmented_bytes_max = (std::size_t{4} << 20) - 1024;
constexpr std::size_t fragmented_bytes_max = std::size_t{16} << 20;
constexpr std::size_t fragment_bytes_max = std::size_t{1536} << 10;
constexpr std::size_t revision_bytes_max = std::size_t{64} << 20;

// A message of the subscription starts with one of these. That of an event goes on with the size of
// its name in two bytes, the name, and the event as a field of a WatchResponse.
enum class Tag : char { put = 'p', deletion = 'd', gap = 'g', other = 'o' };
constexpr std::size_t event_head_bytes = 3;

std::string_view name_in(std::string_view message) {
    std::uint16_t bytes = 0;
    std::memcpy(&bytes, message.data() + 1, sizeof bytes);
    return message.substr(event_head_bytes, bytes);
}

std::string_view field_in(std::string_view message) {
    return message.substr(event_head_bytes + name_in(message).size());
}

class WatchFormat final : public StreamFormat {
 public:
    explicit WatchFormat(bool with_previous) : with_previous_(with_previous) {}

    SharedMessage event(const fsm::Event& event, StreamKind /*kind*/,
                        std::int64_t /*utc_offset_ns*/,
                        const fsm::Cursor& /*cursor*/) const override {
        const bool is_deletion = event.kind == fsm::Event::Kind::deleted;
        mvccpb::Event encoded;
        if (is_deletion) {
            encoded.set_type(mvccpb::Event::DELETE);
            encoded.mutable_kv()->set_key(event.name);
            encoded.mutable_kv()->set_mod_revision(static_cast<std::int64_t>(event.at_index));
        } else {
            fsm::encode_key_value(event.name, event.value, *encoded.mutable_kv());
        }
        if (with_previous_ && event.kind != fsm::Event::Kind::created) {
            fsm::encode_key_value(event.name, is_deletion ? event.value : *event.prev_value,
                                  *encoded.mutable_prev_kv());
        }
        constexpr std::size_t field_head_bytes_max = 6;
        const std::size_t bytes = encoded.ByteSizeLong();
        const auto name_bytes = static_cast<std::uint16_t>(event.name.size());
        std::string message;
        message.reserve(event_head_bytes + name_bytes + field_head_bytes_max + bytes);
        message += static_cast<char>(is_deletion ? Tag::deletion : Tag::put);
        message.append(reinterpret_cast<const char*>(&name_bytes), sizeof name_bytes);
        message += event.name;
        append_field_head(etcdserverpb::WatchResponse::kEventsFieldNumber, bytes, message);
        encoded.AppendToString(&message);
        return std::make_shared<const std::string>(std::move(message));
    }

    // Current values come only after a gap.
    SharedMessage present(const fsm::ListItem& /*item*/, std::int64_t /*utc_offset_ns*/,
                          const fsm::Cursor& /*cursor*/) const override {
        return tagged(Tag::gap);
    }

    SharedMessage mark(StreamMark mark, const fsm::Cursor& /*cursor*/,
                       std::uint64_t /*cluster*/) const override {
        return tagged(mark == StreamMark::gap ? Tag::gap : Tag::other);
    }

 private:
    static SharedMessage tagged(Tag tag) {
        return std::make_shared<const std::string>(1, static_cast<char>(tag));
    }

    bool with_previous_;
};

const WatchFormat plain_watch_format(false);
const WatchFormat previous_watch_format(true);

// One byte more than any name has compares with all names like the whole.
std::string shortened(const std::string& key) {
    return key.substr(0, fsm::any_name_bytes_max + 1);
}

}  // namespace

// As in etcd, no key means the smallest one.
Watch::Watch(const etcdserverpb::WatchCreateRequest& request)
    : first_(request.key().empty() ? std::string(1, '\0') : shortened(request.key())),
      end_(shortened(request.range_end())),
      start_revision_(static_cast<fsm::Index>(std::max<std::int64_t>(request.start_revision(), 0))),
      wants_previous_(request.prev_kv()),
      wants_progress_(request.progress_notify()),
      allows_fragments_(request.fragment()),
      is_replaying_(start_revision_ != 0) {
    for (const int filter : request.filters()) {
        wants_puts_ = wants_puts_ && filter != etcdserverpb::WatchCreateRequest::NOPUT;
        wants_deletes_ = wants_deletes_ && filter != etcdserverpb::WatchCreateRequest::NODELETE;
    }
}

// A cursor can't be in the future, so a watch that starts there leaves out the events until then.
StreamRequest Watch::request(fsm::Index revision, fsm::Index applied_index,
                             bool needs_leader) const {
    const bool is_past = start_revision_ != 0 && start_revision_ <= revision;
    return {.kind = StreamKind::events,
            .name = std::string(names().prefix().substr(0, fsm::any_name_bytes_max)),
            .prefix = !names().is_one(),
            .cursor = fsm::Cursor{is_past ? start_revision_ - 1 : applied_index},
            .format = wants_previous_ ? &previous_watch_format : &plain_watch_format,
            .transport = StreamTransport::etcd,
            .parameters = {.is_local = !needs_leader}};
}

void Watch::start(std::unique_ptr<Subscription> subscription, std::function<void()> on_ready) {
    subscription_ = std::move(subscription);
    subscription_->on_ready = on_ready_ = std::move(on_ready);
}

Watch::Next Watch::poll(Service& service) {
    std::size_t taken = 0;
    const std::size_t enough_bytes =
        poll_bytes_max + (waits_for_more(service) ? gathered_bytes_ : 0);
    bool has_more = true;
    while (has_more && taken++ < poll_events_max && !is_in_fragments() &&
           !(gathered_bytes_ >= enough_bytes && has_whole_revision()) && !holds_too_much(service)) {
        has_more = gather_one(service);
    }
    const bool has_failed = !subscription_ || subscription_->state() == Subscription::State::failed;
    if (!has_failed && !has_gap_) {
        whole_index_ = std::max(whole_index_, subscription_->complete_index());
    }
    if (has_failed && !has_more) {
        return Next::failed;
    }
    if (has_whole_revision()) {
        if (!waits_for_more(service) || !(has_more || is_catching_up())) {
            return Next::events;
        }
        return has_more ? Next::later : Next::nothing;
    }
    if (has_gap_ || holds_too_much(service)) {
        return Next::compacted;
    }
    if (has_more) {
        return Next::later;
    }
    if (!gathered_.empty()) {
        subscription_->signal_progress();
    }
    const bool has_sent_all = gathered_.empty() && !is_catching_up();
    is_replaying_ = is_replaying_ && !has_sent_all;
    return std::exchange(owes_progress_, false) && has_sent_all ? Next::progress : Next::nothing;
}

// As in etcd, only events that the client gets put off progress.
bool Watch::end_interval() {
    owes_progress_ = std::exchange(is_quiet_, true) && wants_progress_;
    return owes_progress_;
}

bool Watch::gather_one(Service& service) {
    if (has_gap_ || !subscription_) {
        return false;
    }
    SharedMessage message = subscription_->next();
    if (!message && subscription_->state() == Subscription::State::overflowed) {
        subscription_ = service.resume(std::move(subscription_));
        if (subscription_) {
            subscription_->on_ready = on_ready_;
        }
        return subscription_ != nullptr;
    }
    if (!message) {
        return false;
    }
    const auto tag = static_cast<Tag>(message->front());
    has_gap_ = tag == Tag::gap;
    if (tag != Tag::put && tag != Tag::deletion) {
        return !has_gap_;
    }
    const fsm::Index index = subscription_->cursor()->index;
    whole_index_ = std::max(whole_index_, index - 1);
    if ((tag == Tag::put ? wants_puts_ : wants_deletes_) && index >= start_revision_ &&
        names().contains(name_in(*message))) {
        gathered_bytes_ += message->size();
        gathered_.push_back({std::move(message), index});
    }
    return true;
}

bool Watch::has_whole_revision() const {
    return !gathered_.empty() && gathered_.front().index <= whole_index_;
}

// What it holds counts as queued, but the hub can't take it away.
bool Watch::holds_too_much(const Service& service) const {
    const StreamStatistics& all = service.statistics()->streams;
    return gathered_bytes_ > revision_bytes_max ||
           (gathered_bytes_ > fragment_bytes_max && gathered_.size() > 1 &&
            all.queued_bytes.value() > all.queued_bytes_max.value() + revision_bytes_max);
}

bool Watch::is_in_fragments() const {
    return !gathered_.empty() && gathered_.front().index <= sent_index_;
}

bool Watch::is_catching_up() const {
    return subscription_ && subscription_->is_catching_up();
}

// The hub can't take gathered events away, so they get only a small part of its memory.
bool Watch::waits_for_more(const Service& service) const {
    const StreamStatistics& all = service.statistics()->streams;
    return is_replaying_ && !has_gap_ && !is_in_fragments() &&
           gathered_.size() < replay_events_max &&
           gathered_bytes_ < (allows_fragments_ ? fragmented_bytes_max : unfragmented_bytes_max) &&
           all.queued_bytes.value() < all.queued_bytes_max.value() / 4;
}

// etcd gives old events the newest revision, even if more of them follow. Here only the last do.
fsm::Index Watch::choose_revision(fsm::Index newest) const {
    fsm::Index last = gathered_.front().index;
    std::size_t bytes = 0;
    fsm::Index fitting = last;  // the one before `last`, or the first, which always fits
    for (const Gathered& event : gathered_) {
        if (event.index > whole_index_) {
            break;
        }
        fitting = event.index == last ? fitting : std::exchange(last, event.index);
        bytes += event.message->size();
        if (!allows_fragments_ && bytes > unfragmented_bytes_max) {
            return fitting;
        }
    }
    return is_replaying_ ? std::max(last, std::min(whole_index_, newest)) : last;
}

bool Watch::take_events(etcdserverpb::WatchResponse& response, std::string& out) {
    if (!is_in_fragments()) {
        sent_index_ = choose_revision(static_cast<fsm::Index>(response.header().revision()));
    }
    is_quiet_ = owes_progress_ = false;
    auto end = gathered_.begin();
    std::size_t bytes = 0;
    for (; end != gathered_.end() && end->index <= sent_index_; ++end) {
        if (allows_fragments_ && bytes > 0 && bytes + end->message->size() > fragment_bytes_max) {
            break;
        }
        bytes += end->message->size();
    }
    response.mutable_header()->set_revision(static_cast<std::int64_t>(sent_index_));
    response.set_fragment(end != gathered_.end() && end->index <= sent_index_);
    response.AppendToString(&out);
    for (auto event = gathered_.begin(); event != end; ++event) {
        out += field_in(*event->message);
    }
    gathered_.erase(gathered_.begin(), end);
    gathered_bytes_ -= bytes;
    is_replaying_ = is_replaying_ && (!gathered_.empty() || is_catching_up());
    if (gathered_.empty() && gathered_.capacity() > poll_events_max / 10) {
        gathered_.shrink_to_fit();  // most watches are idle most of the time
    }
    return response.fragment();
}

Problem Watch::problem() const {
    return subscription_ ? subscription_->problem()
                         : passing(Cause::unavailable, "This node has too many streams.");
}

fsm::Index Watch::complete_index() const {
    if (!gathered_.empty()) {
        return std::min(whole_index_, gathered_.front().index - 1);
    }
    return has_gap_ || !subscription_ ? whole_index_
                                      : std::max(whole_index_, subscription_->complete_index());
}

}  // namespace cairn::server::etcd
