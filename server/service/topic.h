// The unread events about one name or prefix, shared by all subscriptions to it.
//
// Used on the gateway thread. Each reader takes events at its own pace, and stands in the list of
// the next one that it needs. An event goes when no reader stands at it or before it. A topic of a
// watch keeps only the newest event of each name, so slow readers skip the others.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string_view>
#include <unordered_map>

#include "fsm/history/history.h"
#include "fsm/values/name_hash.h"
#include "server/service/queued_event.h"
#include "server/service/unread_events.h"

namespace cairn::server {

class StreamHub;
class Subscription;

class Topic {
 public:
    struct Entry {
        Entry(const std::shared_ptr<QueuedEvent>& shared, Charge& charge, std::uint64_t count)
            : queued(shared), holder(shared->bytes, charge), number(count) {}

        const std::shared_ptr<QueuedEvent> queued;
        SharedBytes::Holder holder;
        const std::uint64_t number;  // in the order of put()
        // The slowest is last, and pays for the queue if this is the first entry. A broadcast
        // begins at the front, so the charge doesn't move with each delivery.
        AutoUnlinkList<Subscription> readers;
    };
    using Entries = std::map<fsm::Cursor, Entry>;

    Topic(StreamHub& hub, bool is_watch);
    ~Topic();
    Topic(const Topic&) = delete;
    Topic& operator=(const Topic&) = delete;

    // Adds an event and tells the readers that wait for one. Places only grow. It has a reader.
    void put(const std::shared_ptr<QueuedEvent>& queued);
    // The first event after a place; null: none yet.
    const Entry* after(const fsm::Cursor& place) const;
    // Calls `use` for the events after a place, in order, until it returns false.
    template <class UseEvent>
    void for_each_after(const fsm::Cursor& place, UseEvent use) const {
        if (queue_) {
            for (auto next = queue_->entries.upper_bound(place);
                 next != queue_->entries.end() && use(next->second.queued->event); ++next) {
            }
        }
    }
    std::uint64_t event_count() const { return event_count_; }  // all that were ever put
    // A reader that has skipped events has whole transactions again after this entry.
    fsm::Index whole_index() const { return queue_ ? queue_->whole_index : 0; }

    void join(Subscription& reader, const fsm::Cursor& seen);
    // The reader needs only what comes after `seen`. Returns whether there is no such event yet.
    bool advance(Subscription& reader, const fsm::Cursor& seen);
    // Returns whether it has other readers.
    bool leave(Subscription& reader);

 private:
    // Most topics have none most of the time.
    struct Queue final : UnreadEvents {
        explicit Queue(const SharedAccount& account) : bytes(Use::events, account) {}
        const Charge& charge() const override { return bytes; }
        void drop() override;

        Charge bytes;
        Entries entries;  // the first one has a reader
        fsm::Index whole_index = 0;
        // Only a watch has this, and it may lack a single entry. order-free: never iterated.
        std::unordered_map<std::string_view, Entries::iterator, fsm::NameHash> newest;
    };

    void erase(Entries::iterator entry);
    // Frees what no reader needs. Returns whether there was any.
    bool trim();

    StreamHub& hub_;
    std::unique_ptr<Queue> queue_;
    AutoUnlinkList<Subscription> waiting_;  // they have taken everything
    std::uint64_t event_count_ = 0;
    std::uint32_t reader_count_ = 0;
    const bool is_watch_;
};

}  // namespace cairn::server
