// One client's watch or event stream: what it asked for and how far it has come.
//
// Used on the gateway thread. Owned by the connection, which takes the messages; destroying it
// unsubscribes. First it catches up: it asks the node for missed events and current values, in
// parts, each when the client has taken the one before. After the last part come the messages of
// the topic (topic.h). The first message always says that the subscription has started.
//
// A client that resumes from the cursor of any message misses nothing and gets nothing twice. While
// it is being sent the current values of a prefix, the cursor is "0", from which it starts over.
// Each part also brings the names that were already sent up to date, so at the end the client has
// the state at one index: that of the message `synced` that follows.
//
// `progress` also says that the node is in touch with its cluster (server/node/freshness.h). If it
// is cut off, the subscription fails, unless it is local. It also fails when its token is gone.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "fsm/history.h"
#include "server/base/auto_unlink_hook.h"
#include "server/node/backend.h"
#include "server/service/caller.h"
#include "server/service/fair_count.h"
#include "server/service/problem.h"
#include "server/service/stream_request.h"

namespace cairn::server {

class StreamHub;
class Topic;

struct StreamLimits {
    // Of all hubs that have copies of these limits.
    std::size_t subscriptions_max = 20'000;
    SharedCount subscriptions = {};
    std::size_t queued_bytes_max = std::size_t{512} << 20;  // of all clients together
    // Unread messages of one client. One request can cause 10,000 at once.
    std::size_t events_queue_messages_max = 100'000;
    std::size_t events_queue_bytes_max = std::size_t{64} << 20;
    std::size_t watch_queue_names_max = 100'000;
    std::size_t watch_queue_bytes_max = std::size_t{64} << 20;
    // One part of what a client has to catch up with. The last message may exceed the bytes.
    std::size_t part_items_max = 500;
    std::size_t part_bytes_max = std::size_t{256} << 10;
    int progress_interval_ms = 9000;  // of quiet streams that don't choose a heartbeat
};

class Subscription : public AutoUnlinkHook {
 public:
    enum class State : std::uint8_t {
        opening,
        open,
        failed,      // see problem(); no more messages
        overflowed,  // the client is too slow: subscribe again from cursor()
    };

    ~Subscription();
    Subscription(const Subscription&) = delete;
    Subscription& operator=(const Subscription&) = delete;

    const StreamRequest& request() const { return request_; }
    State state() const;
    const Caller& caller() const { return caller_; }
    User user() const { return user_; }
    // Why it has failed or overflowed.
    Problem problem() const;
    Failure failure() const { return failure_; }  // none if its token is gone
    // The node replaced its state by a snapshot, so this stream missed events.
    bool history_lost() const { return history_lost_; }

    // The next message to send; null if there is none now. After null, on_ready announces more.
    SharedMessage next();
    bool has_next() const;
    // More of what happened before now is on its way.
    bool is_catching_up() const { return !owed_.empty() || (!topic_ && !is_undecided_); }

    // Where to resume: the place after the last message taken. None before the first message of a
    // stream that began without a cursor.
    const std::optional<fsm::Cursor>& cursor() const { return cursor_; }

    // Of a stream of events: all messages about the entries up to this one have been taken. An
    // entry's events can arrive in several steps.
    fsm::Index complete_index() const;
    // Calls on_ready once more when that may have grown without a message.
    void signal_progress();

    // Called when there is a message or the state has changed. It must not take messages, nor
    // create or destroy subscriptions.
    std::function<void()> on_ready;
    void signal();

 private:
    friend class StreamHub;

    struct Owed {
        // Called when the client is ready: one client can ask for a large value many times at once.
        std::function<SharedMessage()> format;
        std::size_t bytes = 0;  // that it keeps in memory
        fsm::Cursor place;
    };

    struct Beat {
        std::chrono::steady_clock::time_point now;
        std::chrono::steady_clock::time_point before;  // of the last one
        fsm::Cursor newest;
        std::uint64_t founding_id = 0;
        bool is_current = false;
        bool is_cut_off = false;
    };
    static constexpr std::chrono::milliseconds beat_interval_max{250};

    Subscription(StreamHub& hub, StreamRequest request, Caller caller, User user,
                 SharedCount::Hold hold);

    void ask();
    void cancel_question();
    void take_part(StreamOpen& part);
    void owe_beginning(const StreamOpen& part, bool is_first);
    void owe_mark(StreamMark mark, const fsm::Cursor& place);
    // Both return false if the rest has to come with the next part.
    bool owe_events(StreamOpen& part);
    bool owe_values(StreamOpen& part);
    void owe(Owed owed);
    void release_owed(std::size_t bytes);
    void fail(Failure failure);
    // Fails, without another message, if its token is gone.
    void check_access();
    void overflow();
    // Overflows, without the messages that it owes.
    void give_up();
    void lose_history();
    // Tells the topic what it still needs; overflows if that was dropped.
    void review();
    // Sends a progress message if the stream has been quiet for long enough.
    void beat(const Beat& beat);
    std::chrono::milliseconds heartbeat() const;
    // The time between beats that keeps the heartbeat.
    std::chrono::milliseconds beat_interval() const;

    SharedMessage take_owed();
    SharedMessage take_new();

    StreamHub* hub_;  // null once it is gone
    StreamRequest request_;
    Caller caller_;
    const User user_;
    const SharedCount::Hold hold_;          // as one of all subscriptions
    std::shared_ptr<StreamOpen> question_;  // for the next part, until it is answered
    std::shared_ptr<Topic> topic_;          // once it has caught up
    State state_ = State::opening;
    Failure failure_ = Failure::none;
    bool history_lost_ = false;
    bool was_opened_ = false;
    bool is_undecided_ = false;  // see StreamOpen
    bool is_active_ = true;      // since the last beat
    std::uint64_t cluster_ = 0;  // the founding id that its messages name; 0: none
    std::chrono::steady_clock::time_point quiet_since_{};
    std::optional<fsm::Cursor> cursor_;
    // What comes next is after this place. None: a new stream.
    std::optional<fsm::Cursor> seen_;
    // While current values are sent: the last name that has come.
    std::optional<std::string> listed_;
    std::uint64_t message_number_ = 0;  // Topic::Entry::number at seen_

    std::vector<Owed> owed_;  // of the last part
    std::size_t owed_taken_ = 0;
    std::size_t owed_bytes_ = 0;
    std::uint64_t owed_tick_ = 0;  // of the hub, when one of them was last added or taken
};

}  // namespace cairn::server
