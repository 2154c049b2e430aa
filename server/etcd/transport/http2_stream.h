// One HTTP/2 stream: its buffers, their memory and deadlines, and the sending of its response as
// gRPC or JSON. GrpcCall adds the requests.
//
// Used on the gateway thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include <nghttp2/nghttp2.h>

#include "server/base/auto_unlink_hook.h"
#include "server/connections/connection.h"
#include "server/connections/http/http_response.h"
#include "server/etcd/methods/methods.h"
#include "server/etcd/transport/grpc_format.h"
#include "server/etcd/transport/serve_call.h"

namespace cairn::server::etcd {

class GrpcSession;

class Http2Stream : public AutoUnlinkHook, protected CallTransport {
 public:
    virtual ~Http2Stream();
    Http2Stream(const Http2Stream&) = delete;
    Http2Stream& operator=(const Http2Stream&) = delete;

    // Does what has become possible. Not within a callback of libnghttp2. May destroy the stream.
    virtual void proceed() = 0;
    // Appends the bytes of a data frame.
    void write_data(std::size_t bytes, std::string& out);
    // These destroy nothing.
    void check_deadlines();
    void evict(const Pressure& pressure);

 protected:
    // Bytes on their way, and where they are counted.
    struct Buffer {
        Buffer(ChargeQueue& queue, Use use, const SharedAccount& account)
            : charge(queue, use, account) {}

        std::string_view rest() const { return std::string_view(bytes).substr(used); }

        std::string bytes;
        std::size_t used = 0;
        WaitingCharge charge;
        // While it waits for the client: when that was last active, and when its time is over.
        TimePoint waiting_since = TimePoint::max();
        TimePoint deadline = TimePoint::max();
    };

    struct JsonExchange {
        HttpRequest request;
        HttpResponse response;
    };

    Http2Stream(GrpcSession& session, std::int32_t stream_id);

    Status early_end() const override;
    bool count_response(std::size_t bytes) override { return count(output_, bytes); }
    void respond(std::string message) override;
    void respond_with_json(GrpcCode code) override;
    void fail(Status status) override { finish(std::move(status)); }

    // Sends the status after what is buffered. Does nothing if it has one already.
    void finish(Status status);
    void finish_unless_ok(Status status);
    void submit_headers();
    // Moves messages of stream_ to the output, which is empty.
    void take_responses(std::size_t bytes_wanted);
    // Its responses are sent from now on.
    void attach_stream(std::shared_ptr<Stream> stream);
    void close_stream();

    // False if its account has too much, and had made no room; it is counted nevertheless.
    static bool count(Buffer& buffer, std::size_t bytes);
    static void clear(Buffer& buffer);
    void set_deadline(TimePoint& deadline, TimePoint time);
    void log(GrpcCode code, std::size_t bytes);
    bool is_stream() const { return head_.method != nullptr && head_.method->open != nullptr; }
    bool is_over() const;

    GrpcSession& session_;
    GatewayState& gateway_;
    const std::int32_t stream_id_;
    GrpcHead head_;
    std::unique_ptr<JsonExchange> json_;  // null: gRPC
    Context context_;
    std::shared_ptr<Stream> stream_;

    Buffer input_;
    Buffer output_;
    std::int64_t received_ns_ = 0;
    std::optional<Status> status_;
    TimePoint deadline_ = TimePoint::max();  // grpc-timeout
    bool has_client_ = true;                 // libnghttp2 has the stream
    bool has_sent_headers_ = false;

 private:
    static ssize_t read_data(nghttp2_session* http2, std::int32_t stream_id, std::uint8_t* unused,
                             std::size_t bytes_max, std::uint32_t* flags,
                             nghttp2_data_source* source, void* user) noexcept;

    void submit_json_headers(const nghttp2_data_provider& provider);
    void submit_status();
    ssize_t prepare_data(std::size_t bytes_max, std::uint32_t& flags);
    void wait_for_reader();
    // Breaks it off. Clients resume their watches after that.
    void reset();

    std::size_t prefix_bytes_left_ = 0;  // of a single response, which isn't moved to make room
    bool is_reset_ = false;
    bool is_logged_ = false;
};

}  // namespace cairn::server::etcd
