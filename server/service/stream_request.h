// What a front end asks for when it opens a watch or an event stream.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "fsm/access/rights.h"
#include "fsm/history/history.h"
#include "server/observe/gateway_statistics.h"

namespace cairn::server {

enum class StreamKind : std::uint8_t { watch, events };

// A message never changes, so all clients share it.
using SharedMessage = std::shared_ptr<const std::string>;

// Messages that say how far a stream has come.
enum class StreamMark : std::uint8_t {
    subscribed,
    synced,  // after the current values of a prefix
    progress,
    gap,
};

// How a front end writes the messages of streams. Each carries the cursor to resume from after it.
// Streams share their messages if they have the same format object.
class StreamFormat {
 public:
    virtual ~StreamFormat() = default;

    // Formats an event for a stream of this kind. `more`: further messages complete
    // its transaction.
    virtual SharedMessage event(const fsm::Event& event, StreamKind kind,
                                std::int64_t utc_offset_ns, const fsm::Cursor& cursor,
                                bool more) const = 0;
    // A current value. An item without bytes isn't set.
    virtual SharedMessage present(const fsm::ListItem& item, std::int64_t utc_offset_ns,
                                  const fsm::Cursor& cursor) const = 0;
    // Names the cluster, unless its id is 0.
    virtual SharedMessage mark(StreamMark mark, const fsm::Cursor& cursor,
                               std::uint64_t cluster) const = 0;
};

// What a client may choose for a stream.
struct StreamParameters {
    bool is_local = false;  // stays open on a node that is cut off
    int heartbeat_ms = 0;   // 0: not set
    // The founding id of the cluster that gave out the cursor; 0: the client knows none. If set,
    // `progress` and `gap` name the cluster.
    std::optional<std::uint64_t> cluster;
};

struct StreamRequest {
    // Returns the right that the stream needs. The result points into this request.
    fsm::NameUse needed_right() const {
        return bounds   ? fsm::NameUse::of_range(fsm::Access::read, {bounds->first, bounds->end})
               : prefix ? fsm::NameUse::of_prefix(fsm::Access::read, name)
                        : fsm::NameUse{fsm::Access::read, name};
    }

    StreamKind kind = StreamKind::watch;
    std::string name;
    bool prefix = false;
    std::optional<fsm::Cursor> cursor;  // resume after this position; none: start now
    // Outlives the service. Null: the reader takes the events themselves, and has a cursor.
    const StreamFormat* format = nullptr;
    StreamTransport transport = StreamTransport::websocket;  // for metrics
    StreamParameters parameters;
    // Otherwise the values that events from the disk replaced or deleted are empty.
    bool needs_ended_values = true;
    // If set, the reader must ignore the other names under the prefix, and all reserved ones. It
    // needs no right for those, and a replay may omit them.
    std::shared_ptr<const fsm::NameBounds> bounds = {};
};

}  // namespace cairn::server
