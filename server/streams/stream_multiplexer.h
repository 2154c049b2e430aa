// Many subscriptions and commands on one WebSocket: GET /v1/stream, see server/http.md.
//
// Used on the gateway thread, owned by the WebSocket's session. The client sends ClientMessages
// (stream.proto), or the same in protobuf's JSON mapping. All replies carry the client's id. An
// error concerns only its own message or subscription. Commands work as in POST /v1/values/{name}
// (protobuf_api.h). Answers are sent first; subscriptions take turns.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "server/api/exchange.h"
#include "server/streams/stream_hub.h"
#include "server/streams/stream_source.h"

namespace cairn::server::v1 {
class ClientMessage;
class Subscribe;
}  // namespace cairn::server::v1

namespace cairn::server {

class Worker;

struct MultiplexLimits {
    std::size_t subscriptions_max = 1000;  // on one WebSocket
    std::size_t commands_max = 128;        // unfinished, on one WebSocket
    // Of unread answers. Beyond it, reads are refused and nothing more is received.
    std::size_t answer_bytes_max = std::size_t{4} << 20;
};

class StreamMultiplexer : public StreamSource {
 public:
    // Writes to the audit log, then calls the function with whether that succeeded.
    using Auditor =
        std::function<void(const Exchange&, const Operation&, std::function<void(bool)>)>;

    // The hub, the backend and the worker outlive every call but detach(). `auditor` is null
    // without an audit log.
    StreamMultiplexer(StreamHub& hub, Backend& backend, Worker& worker, const ApiOptions& api,
                      const MultiplexLimits& limits, StreamEncoding encoding, Caller caller,
                      Auditor auditor);
    ~StreamMultiplexer() override;

    bool take(StreamOutput& output) override;
    std::optional<CloseReason> receive(std::string_view message, bool is_text) override;
    FrameLimits frame_limits() const override;
    bool is_full() const override {
        return answer_bytes_ + formatting_bytes_ > limits_.answer_bytes_max;
    }
    bool can_receive() const override { return !is_full() && !parsing_; }
    bool is_busy() const override { return parsing_ || !commands_.empty() || !answers_.empty(); }
    std::size_t held_bytes() const override {
        return *held_bytes_ + (parsing_ ? parsing_->size() : 0) + formatting_bytes_;
    }
    void detach() override;

 private:
    using Id = std::optional<std::uint64_t>;  // none: the message has no valid id
    struct Channel {
        std::unique_ptr<Subscription> subscription;
        bool is_ready = false;  // is in ready_
    };
    struct Command {
        Exchange exchange;
        std::shared_ptr<Operation> operation;
        bool is_finished = false;  // the node has answered
        SharedMessage result;      // from the worker
    };
    struct Parsed;

    // Calls `work()` on the worker's thread, then `done()` on this one unless it is detached.
    // Neither may own large data: after detach(), no memory limit would count it.
    void run_on_worker(std::function<void()> work, std::function<void()> done);
    static Parsed parse(std::string_view bytes, StreamEncoding encoding);
    void handle(const Parsed& parsed);
    void subscribe(std::uint64_t id, const v1::Subscribe& subscribe);
    void unsubscribe(std::uint64_t id);
    void execute(std::uint64_t id, const v1::ClientMessage& message);
    bool refuse_id(std::uint64_t id);
    void finished(std::uint64_t id);
    void finish(std::uint64_t id, bool is_audited);
    void mark_ready(std::uint64_t id);
    bool take_from(std::uint64_t id, Channel& channel, StreamOutput& output);

    void signal() const;
    void answer(SharedMessage message);
    static SharedMessage error_message(Id id, const Exchange& exchange, std::string_view cursor,
                                       StreamEncoding encoding);
    static SharedMessage result_message(std::uint64_t id, const Command& command,
                                        StreamEncoding encoding);
    // Sends the error in `exchange`.
    void answer_error(Id id, const Exchange& exchange, std::string_view cursor = {});
    void answer_problem(Id id, Code code, std::string_view detail);

    StreamHub& hub_;
    Backend& backend_;
    const NodeView& view_;
    Worker& worker_;
    const ApiOptions& api_;
    MultiplexLimits limits_;
    StreamEncoding encoding_;
    Caller caller_;
    Auditor auditor_;
    // Null after detach(), for calls that come later.
    std::shared_ptr<StreamMultiplexer*> self_ = std::make_shared<StreamMultiplexer*>(this);
    // order-free: only iterated to end all of them.
    std::unordered_map<std::uint64_t, Channel> channels_;
    std::unordered_map<std::uint64_t, std::shared_ptr<Command>> commands_;
    std::deque<std::uint64_t> ready_;  // channels that may have a message, each once
    std::deque<SharedMessage> answers_;
    std::size_t answer_bytes_ = 0;
    std::size_t formatting_bytes_ = 0;            // of the results that the worker formats
    std::shared_ptr<const std::string> parsing_;  // the message that the worker parses
    // Of the answers until they are sent; their deleters decrease it.
    std::shared_ptr<std::size_t> held_bytes_ = std::make_shared<std::size_t>(0);
};

}  // namespace cairn::server
