// One HTTP/2 connection, for gRPC and JSON: moves bytes between the socket and libnghttp2, and owns
// the calls.
//
// Used on the gateway thread and owned by its coroutines and those of its calls. Calls never run
// within a callback of libnghttp2, and never make it read or write: they ask for a turn. All that
// is ready in a turn goes out in one write.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>

#include <nghttp2/nghttp2.h>

#include "server/connections/connection.h"
#include "server/etcd/transport/grpc_call.h"
#include "server/etcd/transport/http2_memory.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {

class GrpcSession final : public Connection,
                          public Sender,
                          public std::enable_shared_from_this<GrpcSession> {
 public:
    // Unfinished calls of one connection, without streams. One that its client has cancelled counts
    // until the node is done with it.
    static constexpr std::size_t calls_max = 4096;

    // `received` is what has been read from the socket.
    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket,
                      std::string_view received);

    GrpcSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    ~GrpcSession() override;

    void close() override;
    void expire() override;
    void evict(const Pressure& pressure) override;
    void drain() override;
    void review_access() override;
    void take_turn() override;

 private:
    friend class GrpcCall;
    friend class Http2Stream;
    struct Callbacks;

    static Task read_all(std::shared_ptr<GrpcSession> self, std::string input);

    std::size_t buffer_bytes() const override;
    void trim() override;
    // Whether its certificate or last token is valid. Either can have become so since it was sent,
    // and then the connection moves to that user's account.
    bool review_user();

    // Whether so much waits for the client that nothing more is read from it.
    bool is_backed_up() const;
    // Takes what the socket has now, without waiting.
    void read_more();
    void take_input(std::string_view bytes);
    void note_frame(const nghttp2_frame_hd& frame);
    // Lets the calls go on that can, and moves frames to the output.
    void serve();
    void write_output();
    void count_output();
    // Data frames go into the output up to this size.
    std::size_t output_bytes_max() const;
    bool is_output_full() const { return output_.size() >= full_output_bytes_; }
    // Accepts no more calls. The connection ends with the last one.
    void go_away();
    void begin_idling();

    // For the calls.
    // Prepares the context of a call, and counts it. Not ok if it is one too many.
    Status admit(const GrpcHead& head, Context& context, std::optional<Charge>& charge);
    // For the result of a function of libnghttp2: an error ends the connection.
    void check(int result);
    void wake();
    // The call gets proceed() in the next turn.
    void touch(Http2Stream& call);
    // Destroys the call.
    void remove(GrpcCall& call);
    // expire() is called soon after this time, if not before.
    void check_at(TimePoint time);

    Context context_;        // what all calls have in common; with the token of the last one
    bool has_user_ = false;  // the connection counts for an admitted caller

    std::size_t call_count_ = 0;  // for calls_max
    AutoUnlinkList<Http2Stream> touched_;
    std::list<GrpcCall> calls_;
    Http2Memory http2_memory_;
    std::unique_ptr<nghttp2_session, void (*)(nghttp2_session*)> http2_;

    // For frames that do no work: pings, settings, priorities and the like.
    std::int64_t frame_credit_;
    TimePoint credited_at_;
    std::size_t header_block_bytes_ = 0;
    bool is_flooded_ = false;

    std::string output_;
    std::size_t full_output_bytes_ = 0;            // no data frames are added beyond it
    Charge output_charge_;                         // of what the socket hasn't taken
    Event output_taken_;                           // the reader waits while too much is left
    TimePoint write_deadline_ = TimePoint::max();  // while the socket takes nothing
    TimePoint idle_deadline_;                      // for review_user(), while there are no calls
    bool has_preface_ = false;
    bool is_blocked_ = false;  // it waits for the socket
    bool is_going_away_ = false;
    bool is_finished_ = false;  // it sends no more, and waits for the client to disconnect
};

}  // namespace cairn::server::etcd
