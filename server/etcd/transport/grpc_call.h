// One call over HTTP/2: receives its requests, as gRPC or JSON, for serve_call().
//
// Used on the gateway thread. Its session owns it until the stream is closed and the coroutine has
// ended, so a method runs to its end even if the client is gone.
#pragma once

#include <cstddef>
#include <cstdint>
#include <exception>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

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
    void start();
    // Follows serve_call(). May destroy the call.
    void end(const std::exception_ptr& error);

    Input examine_body() override;
    Task receive_body() override;
    std::string_view body() const override;
    void release_body() override;
    Task serve_stream(std::shared_ptr<Stream> stream, std::vector<std::string> requests) override;

    // The size of the first request in the input with its prefix, once that has come.
    std::optional<std::size_t> framed_bytes() const;
    std::string_view first_message() const;
    // These two also set wanted_bytes_ and the deadline of the input. If the input is invalid, they
    // finish the call and return `incomplete`.
    Input examine_first_message();
    Input examine_json();
    // Gets memory for wanted_bytes_ of input, and lets the client send it. Finishes the call if
    // that fails.
    Task make_room();
    void expect_more_input();
    // The content of the first request, which is compressed, counted in `charge`. Finishes the call
    // if that fails.
    Awaitable<std::string> decompress_request(WaitingCharge& charge);
    void begin_json();
    void drop_request(std::size_t framed);
    Task send_pieces();
    Task exchange_messages();
    Task pass_request();

    std::optional<Charge> charge_;  // none: it wasn't admitted
    Waiting waiting_;
    Event changed_;

    TimePoint input_began_;         // when the first request in the input began to arrive
    std::size_t wanted_bytes_ = 0;  // 0: the request can go on without more memory
    bool has_room_ = false;         // for all of the first request
    bool has_all_input_ = false;

    bool has_begun_ = false;  // the coroutine
    bool is_running_ = false;
};

}  // namespace cairn::server::etcd
