// A connection that has become a stream. It sends when it is this connection's turn. A coroutine of
// the derived class reads all the time.
//
// Used on the gateway thread. Owned by that coroutine, by commands in progress, and by a wait until
// the socket is writable. Idle connections have no output buffers, since there may be thousands.
#pragma once

#include <chrono>
#include <memory>

#include "server/connections/connection.h"
#include "server/connections/streams/stream_output.h"

namespace cairn::server {

class StreamSession : public Connection,
                      public Sender,
                      private PreparedWrite,
                      public std::enable_shared_from_this<StreamSession> {
 public:
    void take_turn() override;
    bool prepares_writes() const override { return true; }

 protected:
    // A client that takes nothing for `write_timeout` is disconnected.
    StreamSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                  std::chrono::milliseconds write_timeout);

    // Fills output_, which is empty. Returns whether there may be more.
    virtual bool gather() = 0;
    // The socket has taken all of output_, which may have been nothing.
    virtual void all_sent() = 0;
    virtual void update_deadline() = 0;

    // While its account is short of memory, output_ gets one message at a time.
    bool is_output_full() const { return output_.is_full() || (!output_.empty() && is_short_); }
    // Call this before gather().
    void check_memory();
    // Lines up to send.
    void wake();
    // Sends no more. The client closes first, or it might lose the last bytes.
    void finish();
    bool is_finished() const { return is_finished_; }

    StreamOutput output_;
    TimePoint heard_at_;                           // the last sign of life
    TimePoint write_deadline_ = TimePoint::max();  // for output_

 private:
    void write(SendRing* ring) override;
    void on_submitted() override;
    void after_write() override;
    template <class Step>
    void guarded(Step step);
    // Sends what the socket takes at once.
    void write_some();
    void end_turn();
    void wait_until_writable();
    bool can_send() const { return !is_closed() && !is_blocked_ && !is_finished_; }

    const std::chrono::milliseconds write_timeout_;
    Charge output_charge_;
    std::size_t ring_sent_bytes_ = 0;
    bool is_in_ring_ = false;
    bool is_blocked_ = false;  // until the socket takes more
    bool has_more_ = false;    // after output_
    bool is_short_ = false;
    bool is_finished_ = false;
};

}  // namespace cairn::server
