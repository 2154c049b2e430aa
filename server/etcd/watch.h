// One watch of the etcd API: gathers the events of a subscription into whole revisions.
//
// Owned by its stream, on the gateway thread. It subscribes to the longest prefix of its range and
// leaves the rest out. If the client is too slow for the subscription, it goes on from the node's
// history; when that doesn't reach back far enough, it ends as compacted.
//
// Some clients resume after the revision in a response's header, so the watch has no unsent event
// up to that revision, except in the response's later fragments.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "etcdserverpb/rpc.pb.h"
#include "fsm/name_range.h"
#include "server/service/service.h"

namespace cairn::server::etcd {

class Watch {
 public:
    enum class Next : std::uint8_t {
        nothing,    // on_ready announces more
        later,      // it has done enough for now: ask again
        events,     // see take_events()
        progress,   // it is quiet, and its client wants to know
        compacted,  // it is over
        failed,     // it is over, see problem()
    };

    explicit Watch(const etcdserverpb::WatchCreateRequest& request);

    fsm::NameRange names() const { return {first_, end_}; }
    // For the subscription. `revision` is that of a state with entry `applied_index`.
    StreamRequest request(fsm::Index revision, fsm::Index applied_index, bool needs_leader) const;
    void start(std::unique_ptr<Subscription> subscription, std::function<void()> on_ready);

    Next poll(Service& service);
    // After Next::events: appends a response with them. `response` has its id, and the node's
    // revision. If it is a fragment, which this returns, the stream must send nothing else before
    // the rest.
    bool take_events(etcdserverpb::WatchResponse& response, std::string& out);
    Problem problem() const;

    // Ends an interval of progress messages. Returns whether one is due; poll() then says so.
    bool end_interval();

    // It has sent everything up to this entry, and nothing after sent_index().
    fsm::Index complete_index() const;
    fsm::Index sent_index() const { return sent_index_; }
    // Calls on_ready when complete_index() may have grown.
    void signal_progress() {
        if (subscription_) {
            subscription_->signal_progress();
        }
    }
    // 0: the revision after its creation.
    fsm::Index start_revision() const { return start_revision_; }

 private:
    struct Gathered {
        SharedMessage message;
        fsm::Index index = 0;
    };

    // False if there is no message now.
    bool gather_one(Service& service);
    bool has_whole_revision() const;
    bool holds_too_much(const Service& service) const;
    bool is_in_fragments() const;
    bool is_catching_up() const;
    // Whether old events wait for more, to share a response with them.
    bool waits_for_more(const Service& service) const;
    // For the next response's header. `newest` is the node's revision.
    fsm::Index choose_revision(fsm::Index newest) const;

    std::string first_;
    std::string end_;
    fsm::Index start_revision_;
    bool wants_puts_ = true;
    bool wants_deletes_ = true;
    const bool wants_previous_;
    const bool wants_progress_;
    const bool allows_fragments_;

    std::unique_ptr<Subscription> subscription_;  // null if it couldn't be resumed
    std::function<void()> on_ready_;
    std::vector<Gathered> gathered_;
    std::size_t gathered_bytes_ = 0;
    fsm::Index whole_index_ = 0;  // gathered_ lacks nothing up to this entry
    fsm::Index sent_index_ = 0;
    bool is_replaying_;     // it hasn't sent all events from before its creation
    bool is_quiet_ = true;  // it has sent no events in this interval
    bool owes_progress_ = false;
    bool has_gap_ = false;
};

}  // namespace cairn::server::etcd
