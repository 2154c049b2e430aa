// One HTTP/1.1 connection: receives requests, passes them to the router and the node, and responds.
//
// Used on the gateway thread and owned by its coroutine run(), which receives, sends and waits. The
// logic is in advance(), which never waits. Pipelined requests are handled one after the other, and
// their responses are sent together. The router only gets requests that are valid and complete. If
// it is unclear where a request ends, the connection ends after the response.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/api/exchange.h"
#include "server/gateway/connection.h"
#include "server/http/chunked_body.h"
#include "server/http/input_buffer.h"
#include "server/http/request_gate.h"
#include "server/streams/stream_multiplexer.h"

namespace cairn::server {

class HttpSession : public Connection {
 public:
    // Each connection may use this much memory. More is counted in GatewayState::memory, and freed
    // between requests.
    static constexpr std::size_t input_bytes_kept = 64 * 1024;
    static constexpr std::string_view too_much_buffered =
        "This node has too many large requests and unread responses (--max-buffered-bytes); retry "
        "later.";
    static constexpr std::string_view too_many_large_bodies =
        "This node has too many large requests (--max-buffered-bytes); retry later.";

    static void start(std::shared_ptr<GatewayState> gateway, ClientSocket socket);

    HttpSession(std::shared_ptr<GatewayState> gateway, ClientSocket socket);
    ~HttpSession() override;

    void close() override;
    void expire() override;
    void drain() override;
    void review_access() override;

 private:
    enum class Stage : std::uint8_t {
        head,   // of the next request
        body,   // the head is accepted
        ready,  // the request is complete
    };
    enum class Step : std::uint8_t {
        read,     // receive more of the request
        write,    // send the responses
        enter,    // wait until the node can work on a large request, and parse it
        operate,  // ask the node
        stream,   // become a stream
        finish,   // send the responses, then end the connection
    };

    static Task run(std::shared_ptr<HttpSession> self);
    static net::awaitable<bool, Executor> send_rest(HttpSession& session, std::size_t sent);
    static net::awaitable<bool, Executor> send_download(HttpSession& session);
    static net::awaitable<bool, Executor> become_stream(HttpSession& session);
    void become_websocket(std::unique_ptr<StreamSource> source);
    StreamMultiplexer::Auditor make_auditor();
    static Task enter(HttpSession& session);
    static net::awaitable<bool, Executor> answer_slowly(std::shared_ptr<HttpSession> self);
    static Task linger(HttpSession& session);
    static net::awaitable<bool, Executor> wait_for(HttpSession& session, Budget::Share& share,
                                                   std::size_t bytes);
    static Task watch_client(std::shared_ptr<HttpSession> self);
    static net::awaitable<bool, Executor> write_audit(std::shared_ptr<HttpSession> self);

    // Goes as far as possible with the bytes received so far. The others return false if they need
    // more.
    Step advance();
    bool take_head();
    bool take_body();
    bool take_chunks();
    void accept_head(std::size_t head_bytes);

    void identify_caller();
    // Whether to ask the node first: the token may be newer than this node's state.
    bool must_confirm_caller();
    void end_confirmation();
    bool refuse_body();
    bool refuse_lost_access();
    bool refuse_without_audit();
    void refuse_unaudited();
    void note_audit(const Operation* asked, int status);

    void ask_node();
    // False for large results and downloads, which need answer_slowly().
    bool answer_at_once();
    void respond_rendered();
    void end_wait(Failure failure);
    void start_watching(const std::shared_ptr<HttpSession>& self);
    void stop_watching();
    void refuse(HttpResponse response);
    void respond(const Operation* asked);
    void count_answer(int status);
    // Adds the request's id to the response and logs the request, if that is wanted.
    void trace_answer(const Operation* asked, int status);
    void log_answer(const Operation* asked, int status, std::string_view request_id);
    std::string_view remote_address();
    void end_request();
    // Returns how much of the output the socket accepted at once; none if the connection is lost.
    std::optional<std::size_t> send_some();
    void clear_output();

    std::size_t memory_wanted() const;
    void refuse_overloaded();
    void respond_overloaded();
    bool prepare_read();
    bool charge();
    void set_read_deadline();
    void set_write_deadline();
    std::chrono::milliseconds time_for(std::size_t bytes) const;

    Event wake_;  // the operation is done, the stream is open, or there is room in a budget
    bool closed_ = false;
    bool idle_ = false;  // waiting for the first byte of a request
    bool has_answered_ = false;
    bool finishing_ = false;   // accepts no more requests
    bool polling_ = false;     // the operation is a long poll, which may be ended
    bool is_watched_ = false;  // by watch_client()

    InputBuffer input_;
    std::string output_;
    std::string large_body_;  // of the last response in output_; saves a copy
    Budget::Share memory_;
    Budget::Share work_;                  // of a large request, until the response
    std::chrono::milliseconds waited_{};  // for both

    Stage stage_ = Stage::head;
    std::size_t scanned_bytes_ = 0;
    bool skipped_line_ = false;
    RequestHead head_;
    std::size_t head_bytes_ = 0;
    std::size_t body_bytes_ = 0;      // with Content-Length
    std::size_t received_bytes_ = 0;  // of the body, while it is waited for
    TimePoint stage_began_{};
    bool stage_is_timed_ = false;
    std::int64_t received_ns_ = 0;  // when the request was complete, by the replica's clock
    std::int64_t answered_ns_ = 0;
    RequestTrace trace_;           // of the complete request, until the response
    std::string remote_;           // once it is needed
    bool wants_continue_ = false;  // 100 Continue, before the body
    bool head_is_stale_ = false;   // the buffer has moved since the head was parsed
    std::string chunked_head_;     // the head, while chunks use the buffer
    std::unique_ptr<ChunkedBody> chunked_body_;

    Caller caller_;               // of the current request
    bool is_confirming_ = false;  // the operation only confirms the caller
    bool is_confirmed_ = false;
    std::string audit_lines_;  // to be written before output_ is sent
    Event audited_;
    bool is_audited_ = false;

    std::optional<Decision> decision_;  // of a large request, from the worker
    Exchange exchange_;
    std::shared_ptr<Operation> operation_;
    std::unique_ptr<Subscription> subscription_;  // while it is being opened
    std::shared_ptr<const Download> download_;    // the source of the response's body
};

}  // namespace cairn::server
