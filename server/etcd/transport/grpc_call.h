// One call over HTTP/2: its requests, and the coroutine that runs its method. The body of a JSON
// request is converted first, and then served like gRPC.
//
// Used on the gateway thread. Its session owns it until the stream is closed and the coroutine has
// ended, so a method runs to its end even if the client is gone.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/etcd/transport/http2_stream.h"

namespace cairn::server::etcd {

class GrpcCall final : public Http2Stream {
 public:
    GrpcCall(GrpcSession& session, std::int32_t stream_id);
    ~GrpcCall() override;
    GrpcCall(const GrpcCall&) = delete;
    GrpcCall& operator=(const GrpcCall&) = delete;

    // What the client sends, in this order.
    void take_header(std::string_view name, std::string_view value) { head_.take(name, value); }
    void begin();
    void take_data(std::string_view bytes);
    void end_input();
    // The stream or the connection is closed. May destroy the call.
    void lose_client();

    void proceed() override;

    // These destroy nothing.
    void review_access();
    // Ends the waits of its coroutine, for a call that is over.
    void interrupt();

    std::list<GrpcCall>::iterator place;  // in its session

 private:
    // The state of the first request in the input.
    enum class Input : std::uint8_t { incomplete, complete, needs_room, of_stranger, refused };

    static Task run(std::shared_ptr<GrpcSession> owner, GrpcCall& call);

    // The size of the first request in the input with its prefix, once that has come.
    std::optional<std::size_t> framed_bytes() const;
    // Also sets the deadline of the input, and finishes the call if it is `refused`.
    Input examine_input();
    // For `of_stranger`: confirms the token. For `needs_room`: makes room.
    Task prepare_large(Input input);
    // Gets memory for this much input, and lets the client send it. Finishes the call if that
    // fails.
    Task make_room(std::size_t bytes);
    void expect_more_input();
    // The content of the first request, which is compressed, counted in `charge`. Finishes the call
    // if that fails.
    Awaitable<std::string> decompress_request(WaitingCharge& charge);
    void begin_json();
    Task read_json_body();
    // Replaces the body by the requests in it, or finishes the call.
    Task convert_json_body();
    void add_waited(TimePoint began);
    void drop_request(std::size_t framed);
    Task call_method();
    Task respond_to(Reply reply);
    Task respond_in_pieces(std::shared_ptr<Stream> stream);
    Task open_stream();
    Task serve_stream();
    Task pass_request();

    std::optional<Charge> charge_;  // none: it wasn't admitted
    Waiting waiting_;
    Event changed_;

    TimePoint input_began_;  // of the first request in the input
    bool has_room_ = false;  // for all of the first request
    bool has_all_input_ = false;

    bool has_begun_ = false;  // the coroutine
    bool is_running_ = false;
};

}  // namespace cairn::server::etcd
