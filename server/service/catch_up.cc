#include "server/service/catch_up.h"

#include <algorithm>
#include <functional>
#include <unordered_map>
#include <utility>

#include "fsm/values/name_hash.h"
#include "raft/core/invariant.h"
#include "server/service/stream_hub.h"

namespace cairn::server {
namespace {

// As in etcd, old events share a response, here up to this size while memory is plentiful.
constexpr std::size_t unformatted_part_bytes_max = std::size_t{16} << 20;

// Keeps the last event of each name, in order: all that a watch needs. Raises `whole_index` as a
// Topic does.
void keep_newest_per_name(std::vector<fsm::Event>& replay, fsm::Index& whole_index) {
    const fsm::Index earlier_whole_index = whole_index;
    std::unordered_map<std::string, fsm::Index, fsm::NameHash, std::equal_to<>> indexes;
    std::vector<fsm::Event> newest;
    for (auto event = replay.rbegin(); event != replay.rend(); ++event) {
        if (const auto [kept, is_newest] = indexes.try_emplace(event->name, event->at_index);
            is_newest) {
            newest.push_back(std::move(*event));
        } else if (is_part_of_transaction(*event, earlier_whole_index)) {
            whole_index = std::max(whole_index, kept->second);
        }
    }
    std::reverse(newest.begin(), newest.end());
    replay = std::move(newest);
}

}  // namespace

CatchUp::CatchUp(Subscription& owner, Position from)
    : owner_(owner),
      charge_(owner.hub_->charges_, Use::events, owner.account()),
      end_(from),
      resumed_(std::move(from)) {}

CatchUp::~CatchUp() {
    cancel_question();
}

bool CatchUp::starts_with_part_of_entry() const {
    return owner_.request_.format == nullptr && !unsent().empty() &&
           unsent().front().cursor.index > last_whole_entry(*end_.seen);
}

bool CatchUp::awaits_next_event() const {
    return owner_.request_.format != nullptr && owner_.request_.prefix && unsent().size() == 1 &&
           !end_.listed && std::holds_alternative<fsm::Event>(unsent_.back().content) &&
           !unsent_.back().more && unsent_.back().cursor.index > last_whole_entry(*end_.seen);
}

bool CatchUp::wants_part() const {
    return !is_complete_ && !question_ && !charge_.is_waiting() &&
           (unsent().empty() || awaits_next_event() ||
            (starts_with_part_of_entry() && !has_large_entry_));
}

void CatchUp::ask() {
    if (awaits_next_event()) {  // it goes on with the memory that its last part had
        unsent_.erase(unsent_.begin(), unsent_.end() - 1);
        taken_ = 0;
        charge_.set(bytes_ + std::max(owner_.hub_->limits_.part_bytes_max, dropped_bytes_));
        return submit();
    }
    // Readers that kept their parts while they waited for more room could wait for each other.
    if (!unsent().empty()) {
        drop();
    }
    // A new stream has nothing to get.
    const std::size_t bytes = end_.seen || end_.listed
                                  ? std::max(owner_.hub_->limits_.part_bytes_max, dropped_bytes_)
                                  : 0;
    const auto on_done = [this, bytes] {
        if (charge_.bytes() >= bytes) {
            submit();
        } else {
            owner_.give_up_waiting();
        }
    };
    if (charge_.take_or_wait(bytes, on_done)) {
        submit();
    }
}

void CatchUp::submit() {
    const StreamRequest& request = owner_.request_;
    question_ = std::make_shared<StreamOpen>();
    question_->user = owner_.account()->user;
    question_->store = owner_.hub_->store_->id;
    question_->administrator = owner_.caller().administrator();
    question_->name = request.name;
    question_->prefix = request.prefix;
    question_->bounds = request.bounds;
    question_->listed = end_.listed;
    question_->cluster = request.parameters.cluster.value_or(0);
    question_->is_first = owner_.state() == Subscription::State::opening;
    question_->is_local = request.parameters.is_local;
    question_->items_max = owner_.hub_->limits_.part_items_max;
    question_->bytes_max = owner_.hub_->limits_.part_bytes_max;
    question_->reserved_bytes = charge_.bytes();
    question_->is_watch = request.kind == StreamKind::watch;
    question_->needs_ended_values = request.needs_ended_values;
    question_->after = end_.seen;
    question_->on_done = [this] {
        const std::shared_ptr<StreamOpen> part = std::exchange(question_, nullptr);
        owner_.take_part(*part);
    };
    owner_.hub_->backend_->submit(question_);
}

void CatchUp::cancel_question() {
    if (const std::shared_ptr<StreamOpen> question = std::exchange(question_, nullptr)) {
        question->on_done = nullptr;
        question->is_cancelled = true;
    }
}

void CatchUp::add_mark(StreamMark mark, const fsm::Cursor& cursor) {
    add({mark, cursor});
}

void CatchUp::add(Unsent unsent) {
    bytes_ += sizeof unsent + unsent.content_bytes;
    unsent_.push_back(std::move(unsent));
}

void CatchUp::take(StreamOpen& part) {
    if (part.gap) {
        // An event that has waited for this part is of no use now.
        if (!unsent().empty() && std::holds_alternative<fsm::Event>(unsent().front().content)) {
            pop();
        }
        owner_.whole_index_ = 0;
        resumed_ = end_ = {std::nullopt, ""};  // the cursor of another cluster can be ahead
    }
    dropped_bytes_ = part.is_dropped ? part.disk_bytes : 0;
    part.memory.reset();  // from here on, charge_ counts all of it
    applied_index_ = part.applied_index;
    utc_offset_ns_ = part.utc_offset_ns;
    kind_ = end_.listed ? StreamKind::watch : owner_.request_.kind;
    is_undecided_ = part.is_undecided;

    StreamHub& hub = *owner_.hub_;
    const std::size_t plenty_bytes = hub.pool_.limits().events_bytes_max / 4;
    const bool takes_more =
        owner_.request_.format == nullptr && hub.pool_.balance().of(Use::events) < plenty_bytes;
    const std::size_t bytes_max = takes_more ? std::min(unformatted_part_bytes_max, plenty_bytes)
                                             : hub.limits_.part_bytes_max;
    is_complete_ = add_events(part, bytes_max) && add_values(part, bytes_max) && !is_undecided_;

    has_large_entry_ = !is_complete_ && starts_with_part_of_entry();
    charge_.set(bytes_);
    if (unsent().empty()) {
        resumed_ = end_;
    } else {
        unlink();  // the newest part stays, however large it is
        hub.review_unread_events();
        hub.note_active(*this);
    }
}

bool CatchUp::add_events(StreamOpen& part, std::size_t bytes_max) {
    const bool has_all = part.replay.size() < part.items_max && !part.replayed_to;
    if (kind_ == StreamKind::watch) {
        keep_newest_per_name(part.replay, owner_.whole_index_);
    }
    for (fsm::Event& event : part.replay) {
        const fsm::Cursor place = fsm::Cursor::after(event);
        // Names that come later will come with their current values.
        if (!end_.listed || event.name <= *end_.listed) {
            const bool has_event = !unsent().empty() && unsent_.back().content_bytes > 0;
            const bool marks = owner_.request_.prefix && !end_.listed;
            if (marks && has_event &&
                (unsent_.back().cursor.index == place.index ||
                 unsent_.back().cursor.index < owner_.whole_index_)) {
                unsent_.back().more = true;
            }
            if (has_event && bytes_ > bytes_max) {
                if (place.index > end_.seen->index) {  // the entries before it are whole
                    end_.seen = fsm::Cursor{place.index - 1};
                }
                return false;
            }
            const std::size_t bytes = content_bytes_of(event);
            add({std::move(event), end_.listed ? before_everything : place, bytes,
                 marks && place.index < owner_.whole_index_});
        }
        end_.seen = place;
    }
    if (part.replayed_to) {
        end_.seen = part.replayed_to;
    } else if (has_all) {
        end_.seen = std::max(end_.seen.value_or(before_everything), fsm::Cursor{applied_index_});
    }
    return has_all;
}

bool CatchUp::add_values(StreamOpen& part, std::size_t bytes_max) {
    if (!end_.listed) {
        return true;
    }
    const StreamRequest& request = owner_.request_;
    const fsm::Cursor applied{applied_index_};
    if (!request.prefix && part.present.items.empty()) {
        part.present.items.push_back({request.name, {}});
    }
    for (fsm::ListItem& item : part.present.items) {
        if (bytes_ > bytes_max && unsent_.back().content_bytes > 0) {
            return false;
        }
        end_.listed = item.name;
        const std::size_t bytes = item.name.size() + item.value.bytes.or_empty().size();
        add({std::move(item), request.prefix ? before_everything : applied, bytes});
    }
    if (!part.present.next.empty()) {
        end_.listed = std::move(part.present.next);
        return false;
    }
    if (request.prefix) {
        add_mark(StreamMark::synced, applied);
    }
    end_.listed.reset();
    return true;
}

void CatchUp::continue_after(const fsm::Cursor& seen) {
    end_.seen = seen;
    is_complete_ = false;
}

SharedMessage CatchUp::format_first() const {
    const Unsent& first = unsent().front();
    const StreamFormat& format = *owner_.request_.format;
    if (const auto* const event = std::get_if<fsm::Event>(&first.content)) {
        return format.event(*event, kind_, utc_offset_ns_, first.cursor, first.more);
    }
    if (const auto* const item = std::get_if<fsm::ListItem>(&first.content)) {
        return format.present(*item, utc_offset_ns_, first.cursor);
    }
    return owner_.format_mark(std::get<StreamMark>(first.content), first.cursor);
}

void CatchUp::pop() {
    RAFT_ASSERT(taken_ < unsent_.size());
    Unsent first = std::move(unsent_[taken_++]);
    if (const auto* const event = std::get_if<fsm::Event>(&first.content)) {
        resumed_.seen = fsm::Cursor::after(*event);
    } else if (auto* const item = std::get_if<fsm::ListItem>(&first.content)) {
        resumed_ = {fsm::Cursor{applied_index_}, std::move(item->name)};
    }
    bytes_ -= sizeof first + first.content_bytes;
    charge_.set(bytes_);
    if (unsent().empty()) {
        unsent_ = std::vector<Unsent>();
        taken_ = 0;
        resumed_ = end_;
        unlink();
    } else {
        owner_.hub_->note_active(*this);
    }
}

// The marks at the beginning of a part wouldn't come again.
void CatchUp::drop() {
    unlink();
    std::vector<Unsent> marks;
    for (const Unsent& each : unsent()) {
        const auto* const mark = std::get_if<StreamMark>(&each.content);
        if (mark == nullptr || *mark == StreamMark::synced) {
            break;
        }
        marks.push_back(each);
    }
    if (marks.size() == unsent().size()) {
        return;
    }
    // The history may lose other events before this one meanwhile, and passing them takes time.
    if (const auto* const next = std::get_if<fsm::Event>(&unsent()[marks.size()].content)) {
        resumed_.seen = fsm::Cursor::before(*next);
    }
    cancel_question();
    unsent_ = std::move(marks);
    taken_ = 0;
    bytes_ = unsent_.size() * sizeof(Unsent);
    charge_.set(bytes_);
    end_ = resumed_;
    is_complete_ = has_large_entry_ = false;
    owner_.leave_topic();
    owner_.signal();
}

}  // namespace cairn::server
