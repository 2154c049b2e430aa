// What a stream has yet to send, ready for one gathered write: messages that all clients share, and
// the bytes around them that are only for this client.
//
// Used on the gateway thread. Empty again once all is sent, and then without memory of its own.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/buffer.hpp>

#include "server/service/stream_request.h"

namespace cairn::server {

class StreamOutput {
 public:
    // Copies the bytes, unless they are a part of a long `message`, which may be null.
    void add(std::string_view bytes, const SharedMessage& message = nullptr);
    // Takes back the last bytes, which must be these, copied and unsent.
    void remove_suffix(std::string_view bytes);

    bool empty() const { return own_.empty() && shared_.empty(); }
    // Whether this is enough for one write.
    bool is_full() const;
    std::size_t unsent_bytes() const { return own_.size() + shared_bytes_ - sent_bytes_; }
    // All but the large messages, which have charges of their own.
    std::size_t small_bytes() const;
    // Makes small_bytes() its real size, before it waits for a slow client.
    void shrink() { own_.shrink_to_fit(); }
    // Replaces `buffers` by the unsent bytes.
    void get(std::vector<boost::asio::const_buffer>& buffers) const;
    // Marks the next bytes as sent.
    void consume(std::size_t bytes);

 private:
    struct Shared {
        std::size_t own_end;  // it comes after these bytes of own_
        SharedMessage message;
        std::string_view part;
    };

    std::string own_;
    std::vector<Shared> shared_;
    std::size_t shared_bytes_ = 0;
    std::size_t sent_bytes_ = 0;
};

}  // namespace cairn::server
