// One watch of the etcd API: sends the events of a subscription as whole revisions.
//
// Owned by its stream, on the gateway thread. It subscribes to the longest prefix of its range and
// leaves the rest out. It keeps no events itself. If the client is too slow, the subscription goes
// on from the node's history; when that doesn't reach back far enough, the watch ends as compacted.
// A response begins with its size, so a large revision is read twice from the history: once to
// measure it, and once to send it.
//
// Some clients resume after the revision in a response's header, so the watch has no unsent event
// up to that revision, except in the response's later fragments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "etcdserverpb/rpc.pb.h"
#include "fsm/values/name_range.h"
#include "server/service/service.h"

namespace cairn::server::etcd {

class Watch {
 public:
    enum class Next : std::uint8_t {
        nothing,    // on_ready announces more
        later,      // it has done enough for now: ask again
        events,     // see choose_events()
        progress,   // it is quiet, and its client wants to know
        compacted,  // it is over
        failed,     // it is over, see problem()
    };
    // What is left of the events for one response. The stream must send nothing else before them.
    struct Rest {
        std::size_t bytes = 0;
        std::size_t message_bytes = 0;  // of those, in the fragment or response that has begun
    };

    explicit Watch(const etcdserverpb::WatchCreateRequest& request);

    fsm::NameRange names() const { return {bounds_->first, bounds_->end}; }
    // For the subscription. `revision` is that of a state with entry `applied_index`.
    StreamRequest request(fsm::Index revision, fsm::Index applied_index, bool needs_leader) const;
    void start(std::unique_ptr<Subscription> subscription, std::function<void()> on_ready);

    Next poll();
    // After Next::events: chooses those of the next response, and its sent_index(). `newest` is the
    // node's revision.
    Rest choose_events(fsm::Index newest);
    // After Next::events: appends the next piece of that response, as Stream::next() does.
    // `response` has its id and header.
    void append_piece(etcdserverpb::WatchResponse response, Rest& rest, std::string& out);
    Problem problem() const { return subscription_->problem(); }
    bool has_lost_right() const { return subscription_->has_lost_right(); }

    // The interval for progress messages is over. Returns whether it should be polled for one.
    bool end_interval();

    // It has sent everything up to this entry, and nothing after sent_index().
    fsm::Index complete_index() const;
    fsm::Index sent_index() const { return sent_index_; }
    // Calls on_ready when complete_index() may have grown.
    void signal_progress() { subscription_->signal_progress(); }
    // 0: the revision after its creation.
    fsm::Index start_revision() const { return start_revision_; }

 private:
    struct LargeRevision {
        fsm::Cursor begin;  // the place before the first event that the client wants
        std::size_t bytes = 0;
        bool is_measured = false;
        fsm::Cursor measured_to = begin;  // by measure_ahead()
    };

    Next measure_large_revision();
    // Measures a long revision in steps, without taking its events. All of them have come.
    Next measure_ahead(const fsm::Event& first);
    // Like the functions of key_value.h; 0 if the client doesn't want the event.
    std::size_t append(const fsm::Event& event, std::string* out) const;
    std::size_t next_fragment_bytes(std::size_t bytes_max) const;

    std::shared_ptr<const fsm::NameBounds> bounds_;
    fsm::Index start_revision_;
    std::unique_ptr<Subscription> subscription_;
    std::unique_ptr<LargeRevision> large_;  // null once its response has begun
    std::unique_ptr<LargeRevision> ahead_;  // becomes large_ once it is measured
    fsm::Index sent_index_ = 0;
    bool wants_puts_ = true;
    bool wants_deletes_ = true;
    const bool wants_previous_;
    const bool wants_progress_;
    const bool allows_fragments_;
    bool is_replaying_;     // it hasn't sent all events from before its creation
    bool is_quiet_ = true;  // it has sent no events in this interval
    bool owes_progress_ = false;
};

}  // namespace cairn::server::etcd
