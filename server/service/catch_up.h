// What a subscription gets from the node instead of from its topic: missed events and current
// values, in parts, each when the reader has taken the one before and there is room for it.
//
// Owned by its subscription, on the gateway thread. While the current values of a prefix are sent,
// each part also brings the names that were already sent up to date.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "server/budget/charge_queue.h"
#include "server/service/stream_request.h"
#include "server/service/unread_events.h"
#include "server/store/backend.h"

namespace cairn::server {

class Subscription;

// No node can continue from here, unless it has all events there ever were.
inline constexpr fsm::Cursor before_everything{0};

// The last entry that has no events after a place.
inline fsm::Index last_whole_entry(const fsm::Cursor& place) {
    return place.position == fsm::Cursor::whole_entry ? place.index : place.index - 1;
}

class CatchUp final : public UnreadEvents {
 public:
    struct Position {
        std::optional<fsm::Cursor> seen = {};    // none: the stream is new, or starts over
        std::optional<std::string> listed = {};  // while current values come: the last name
    };
    struct Unsent {
        std::variant<StreamMark, fsm::Event, fsm::ListItem> content;
        fsm::Cursor cursor;             // for the client
        std::size_t content_bytes = 0;  // of its name and values
        bool more = false;              // see StreamFormat::event()
    };

    CatchUp(Subscription& owner, Position from);
    ~CatchUp() override;
    CatchUp(const CatchUp&) = delete;
    CatchUp& operator=(const CatchUp&) = delete;

    // A reader without a format prefers whole entries: it also asks if only the beginning of one is
    // left, unless that fills the part.
    bool wants_part() const;
    // Only one event is unsent, and the next part must show whether its transaction goes on.
    bool awaits_next_event() const;
    // The answer goes to the owner, perhaps within this call.
    void ask();
    // Marks are for the beginning of a part, before take().
    void add_mark(StreamMark mark, const fsm::Cursor& cursor);
    void take(StreamOpen& part);
    // The last part has come: events after end() are for the topic.
    bool is_complete() const { return is_complete_; }
    // The topic has lost what comes after `seen`.
    void continue_after(const fsm::Cursor& seen);
    // The last part has events of only one entry, and more of them may follow.
    bool has_large_entry() const { return has_large_entry_; }
    bool is_undecided() const { return is_undecided_; }  // see StreamOpen

    std::span<const Unsent> unsent() const { return std::span(unsent_).subspan(taken_); }
    SharedMessage format_first() const;
    void pop();
    // Where the reader is once it has taken all that is unsent.
    const Position& end() const { return end_; }

    const Charge& charge() const override { return charge_; }
    void drop() override;

 private:
    void submit();
    void cancel_question();
    // Both return false if the rest has to come with the next part.
    bool add_events(StreamOpen& part, std::size_t bytes_max);
    bool add_values(StreamOpen& part, std::size_t bytes_max);
    void add(Unsent unsent);
    bool starts_with_part_of_entry() const;

    Subscription& owner_;
    WaitingCharge charge_;
    std::shared_ptr<StreamOpen> question_;  // until it is answered
    std::vector<Unsent> unsent_;
    std::size_t taken_ = 0;  // how many of unsent_ the reader has taken
    std::size_t bytes_ = 0;  // the size of the others
    Position end_;
    Position resumed_;  // after the last event or value that was taken
    // These describe the last part.
    std::size_t dropped_bytes_ = 0;  // its size, if the pool had no room for it
    fsm::Index applied_index_ = 0;
    std::int64_t utc_offset_ns_ = 0;
    StreamKind kind_ = StreamKind::events;
    bool is_complete_ = false;
    bool is_undecided_ = false;
    bool has_large_entry_ = false;
};

}  // namespace cairn::server
