// One client's watch or event stream: what it asked for and how far it has come.
//
// Used on the gateway thread. Owned by the connection, which takes the messages; destroying it
// unsubscribes. First it catches up (catch_up.h), then it reads its topic (topic.h). A reader that
// falls behind catches up again, and notices only a delay, or a gap if the history is too short.
// The first message always says that the subscription has started.
//
// A client that resumes from the cursor of any message misses nothing and gets nothing twice. While
// it is being sent the current values of a prefix, the cursor is "0", from which it starts over.
// At the end the client has the state at one index: that of the message `synced` that follows.
//
// `progress` also says that the node is in touch with its cluster (server/store/read/freshness.h).
// If it is cut off, the subscription fails, unless it is local. It also fails when its token or
// its right to read is gone.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "fsm/history/history.h"
#include "server/base/auto_unlink_hook.h"
#include "server/service/caller.h"
#include "server/service/catch_up.h"
#include "server/service/problem.h"
#include "server/service/stream_request.h"
#include "server/service/topic.h"

namespace cairn::server {

struct StreamLimits {
    // One part of what a client has to catch up with. The last message may exceed the bytes.
    std::size_t part_items_max = 500;
    std::size_t part_bytes_max = std::size_t{256} << 10;
    int progress_interval_ms = 9000;  // of quiet streams that don't choose a heartbeat
};

// A node can have 100,000, so it is kept small.
class Subscription : public AutoUnlinkHook {
 public:
    enum class State : std::uint8_t {
        opening,
        open,
        failed,  // see problem(); no more messages
        lost,    // only without a format: events are missing, and no more come
    };

    ~Subscription();
    Subscription(const Subscription&) = delete;
    Subscription& operator=(const Subscription&) = delete;

    const StreamRequest& request() const { return request_; }
    State state() const { return state_; }
    const Caller& caller() const { return *caller_; }
    const SharedAccount& account() const { return charge_.account(); }
    // Why it has failed.
    Problem problem() const;
    Failure failure() const { return failure_; }  // none if its token or its right is gone
    // Whether it has failed because its user, who is still admitted, may no longer read its names.
    bool has_lost_right() const { return has_lost_right_; }

    // With a format: the next message to send; null if there is none now. After null, on_ready
    // announces more.
    SharedMessage next();
    // Whether there is no message until on_ready announces one.
    bool is_drained() const { return is_drained_; }
    // Where to resume: the place after the last message taken. None before the first message of a
    // stream that began without a cursor.
    const std::optional<fsm::Cursor>& cursor() const { return cursor_; }

    // Without a format: the next event; null like next(). It is valid until pop(), or until the
    // thread does something else.
    const fsm::Event* peek();
    // Both take that event. Only pop() counts it as a message that was sent.
    void pop();
    void skip();
    // Calls `use` for the events that have come and weren't taken, until it returns false. Later
    // they may have to come again.
    template <class UseEvent>
    void for_each_unread(UseEvent use) const {
        for (const CatchUp::Unsent& unsent : caught_up()) {
            if (!use(std::get<fsm::Event>(unsent.content))) {
                return;
            }
        }
        if (topic_ != nullptr) {
            topic_->for_each_after(seen_, use);
        }
    }
    // The same for those after `place`, but none while it has events from the history.
    template <class UseEvent>
    void for_each_queued(const fsm::Cursor& place, UseEvent use) const {
        if (topic_ != nullptr && caught_up().empty()) {
            topic_->for_each_after(place, use);
        }
    }
    // All events of the entries up to this one have come. An entry's events can arrive in steps.
    fsm::Index received_index() const;
    // The entry of the next event doesn't fit into one part. The rest of it comes only after the
    // reader has taken what is there.
    bool has_large_entry() const { return catch_up_ && catch_up_->has_large_entry(); }
    // Makes the events after `place` come again, from the history. The subscription must be open.
    void rewind(const fsm::Cursor& place);
    // More of what happened before now is on its way.
    bool is_catching_up() const { return catch_up_ && !catch_up_->is_undecided(); }

    // The reader of a stream of events has taken all those of the entries up to this one.
    fsm::Index complete_index() const;
    // Calls on_ready once more when that may have grown without a message.
    void signal_progress();

    // Called when there is a message or the state has changed. It must not take messages, nor
    // create or destroy subscriptions.
    std::function<void()> on_ready;
    void signal();

    static constexpr std::chrono::milliseconds beat_interval_max{250};

 private:
    friend class CatchUp;
    friend class StreamHub;
    friend class Topic;

    using Hook = boost::intrusive::list_member_hook<
        boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
    struct Beat {
        std::chrono::steady_clock::time_point now;
        bool is_first = false;  // the hub's first beat, from which quiet times count
        std::uint64_t founding_id = 0;
        bool is_current = false;
        bool is_cut_off = false;
        bool is_stuck = false;
    };

    Subscription(StreamHub& hub, StreamRequest request, std::shared_ptr<Caller> caller,
                 Charge charge);

    std::span<const CatchUp::Unsent> caught_up() const {
        return catch_up_ ? catch_up_->unsent() : std::span<const CatchUp::Unsent>();
    }
    // Before the reader takes something. False if it can't.
    bool prepare();
    void take_part(StreamOpen& part);
    void add_first_marks(const StreamOpen& part, bool is_first);
    // A part found no room in time.
    void give_up_waiting();
    // Null if the reader has taken all of its topic, or has none.
    const Topic::Entry* next_in_topic();
    // Whether further messages complete its transaction. None: on_ready announces when that is
    // known.
    std::optional<bool> has_more_after(const Topic::Entry& entry);
    SharedMessage format_next();
    SharedMessage format_mark(StreamMark mark, const fsm::Cursor& cursor) const;
    // For the message of a name and values of this size. Otherwise on_ready announces room.
    bool has_room_for(std::size_t content_bytes);

    // These go on from the node's history: before the next unread event, or after `place`.
    void catch_up_again();
    void fall_behind(const fsm::Cursor& place);
    void leave_topic();
    void end(State state, Failure failure);
    // Fails, without another message, if its token or its right is gone.
    void check_access();
    // Sends a progress message if the stream has been quiet for long enough.
    void beat(const Beat& beat);
    // Until then, a beat has nothing to do, unless the tokens or the node's health change.
    std::chrono::steady_clock::time_point next_beat_at() const;
    std::chrono::milliseconds heartbeat() const;
    // The time between beats that keeps the heartbeat.
    std::chrono::milliseconds beat_interval() const;

    Hook in_hub_;
    StreamHub* hub_;  // null once it is gone
    StreamRequest request_;
    const std::shared_ptr<Caller> caller_;
    const Charge charge_;
    // While it is opening or open, it has one of these two, or both.
    std::unique_ptr<CatchUp> catch_up_;
    Topic* topic_ = nullptr;
    std::unique_ptr<WaitingCharge> room_;  // for the next message, if that is large
    fsm::Cursor seen_;                     // in the topic
    std::uint64_t event_number_ = 0;       // Topic::Entry::number at seen_
    fsm::Index whole_index_ = 0;           // see Topic::whole_index()
    std::optional<fsm::Cursor> cursor_;
    std::uint64_t cluster_ = 0;  // the founding id that its messages name; 0: none
    // When it last had a message or a signal, as the time of the hub's beat before that.
    std::chrono::steady_clock::time_point quiet_since_;
    std::uint64_t checked_tokens_ = UINT64_MAX;  // the TokenView::version() at which it had access
    State state_ = State::opening;
    Failure failure_ = Failure::none;
    bool has_lost_right_ = false;
    bool was_opened_ = false;
    bool is_drained_ = false;
    bool owes_progress_ = false;
};

}  // namespace cairn::server
