// One gRPC call: an HTTP/2 stream, its buffers, and the coroutine that runs its method.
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

#include <nghttp2/nghttp2.h>

#include "server/base/auto_unlink_hook.h"
#include "server/etcd/grpc_format.h"
#include "server/etcd/methods.h"
#include "server/gateway/connection.h"
#include "server/gateway/message_memory.h"

namespace cairn::server::etcd {

class GrpcSession;

class GrpcCall : public AutoUnlinkHook {
 public:
    GrpcCall(GrpcSession& session, std::int32_t stream_id);
    ~GrpcCall();
    GrpcCall(const GrpcCall&) = delete;
    GrpcCall& operator=(const GrpcCall&) = delete;

    // What the client sends, in this order.
    void take_header(std::string_view name, std::string_view value) { head_.take(name, value); }
    void begin();
    void take_data(std::string_view bytes);
    void end_input();
    // The stream or the connection is closed. May destroy the call.
    void lose_client();

    // Does what has become possible. Not within a callback of libnghttp2. May destroy the call.
    void proceed();
    // Appends the bytes of a data frame.
    void write_data(std::size_t bytes, std::string& out);

    // These destroy nothing.
    void check_deadlines();
    void review_access();
    // Ends the waits of its coroutine, for a call that is over.
    void interrupt();

    std::list<GrpcCall>::iterator place;  // in its session

 private:
    // Bytes on their way, and where they are counted.
    struct Buffer {
        Buffer(GrpcCall& call, Budget& budget);

        std::string_view rest() const { return std::string_view(bytes).substr(used); }

        std::string bytes;
        std::size_t used = 0;
        MessageMemory memory;
        std::size_t uncounted_bytes = 0;        // of the session's
        TimePoint deadline = TimePoint::max();  // while it waits for the client
    };

    // The state of the first request in the input.
    enum class Input : std::uint8_t { incomplete, complete, needs_room, of_stranger, refused };

    static Task run(std::shared_ptr<GrpcSession> owner, GrpcCall& call);
    static ssize_t read_data(nghttp2_session* http2, std::int32_t stream_id, std::uint8_t* unused,
                             std::size_t bytes_max, std::uint32_t* flags,
                             nghttp2_data_source* source, void* user) noexcept;

    // The size of the first request in the input with its prefix, once that has come.
    std::optional<std::size_t> framed_bytes() const;
    // Also sets the deadline of the input, and finishes the call if it is `refused`.
    Input examine_input();
    // For `of_stranger`: confirms the token. For `needs_room`: gets memory, and lets the client
    // send the rest. Finishes the call if that fails.
    Task prepare_large(Input input);
    void add_waited(TimePoint began);
    void drop_request(std::size_t framed);
    Task call_method();
    Task serve_stream();

    void respond(std::string message);
    // Sends the status after what is buffered. Does nothing if it has one already.
    void finish(Status status);
    void finish_unless_ok(Status status);
    void submit_headers();
    void submit_status();
    ssize_t prepare_data(std::size_t bytes_max, std::uint32_t& flags);
    void take_responses(std::size_t bytes_wanted);
    void close_stream();

    // False if there is no room for it; it is counted nevertheless.
    bool count(Buffer& buffer, std::size_t bytes);
    void clear(Buffer& buffer);
    void set_deadline(TimePoint& deadline, TimePoint time);
    void wait_for_reader();
    bool evict(const Buffer& buffer);
    void log(GrpcCode code, std::size_t bytes);
    bool is_stream() const { return head_.method != nullptr && head_.method->open != nullptr; }
    bool is_over() const;

    GrpcSession& session_;
    GatewayState& gateway_;
    const std::int32_t stream_id_;
    GrpcHead head_;
    Context context_;
    SharedCount::Hold hold_;  // null: it wasn't admitted
    std::shared_ptr<Stream> stream_;
    Waiting waiting_;
    Event changed_;

    Buffer input_;
    TimePoint input_began_;  // of the first request in it
    std::int64_t received_ns_ = 0;
    bool has_room_ = false;  // for all of the first request
    bool has_all_input_ = false;

    Buffer output_;
    std::size_t prefix_bytes_left_ = 0;  // of a single response, which isn't moved to make room
    SharedCount::Hold overdraft_;
    bool is_counted_stream_ = false;  // in the session
    std::optional<Status> status_;
    TimePoint deadline_ = TimePoint::max();  // grpc-timeout

    bool has_begun_ = false;  // the coroutine
    bool is_running_ = false;
    bool has_client_ = true;  // libnghttp2 has the stream
    bool has_sent_headers_ = false;
    bool is_evicted_ = false;
    bool is_reset_ = false;
    bool is_logged_ = false;
};

}  // namespace cairn::server::etcd
