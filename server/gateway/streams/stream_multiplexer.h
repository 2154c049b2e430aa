// Many subscriptions and commands on one WebSocket: GET /v1/stream, see server/docs/websocket.md.
//
// Used on the gateway thread, owned by the WebSocket's session. All replies carry the client's id.
// An error concerns only its own message or subscription. Each command is a coroutine of its own;
// they reach the node in the order in which they came. Answers are sent first; subscriptions take
// turns.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>

#include "server/connections/gateway_options.h"
#include "server/connections/streams/stream_source.h"
#include "server/gateway/formats/stream_message.h"
#include "server/service/service.h"

namespace cairn::server::v1 {
class ClientMessage;
class Subscribe;
}  // namespace cairn::server::v1

namespace cairn::server {

class StreamMultiplexer : public StreamSource {
 public:
    // `context` is that of the request that opened the WebSocket. The service outlives this.
    StreamMultiplexer(Service& service, Context context, const MultiplexLimits& limits,
                      StreamEncoding encoding);

    std::optional<Outgoing> take() override;
    void prefetch() const override;
    std::optional<CloseReason> end_reason() const override;
    Awaitable<std::optional<CloseReason>> receive(std::shared_ptr<void> owner,
                                                  std::string_view bytes, bool is_text) override;
    std::size_t message_bytes_max() const override;
    bool is_busy() const override {
        return !is_detached_ && (is_receiving_ || !commands_.empty() || !answers_.empty());
    }
    bool is_full() const override;
    void end_waits() override;
    void detach() override;

 private:
    struct Channel : AutoUnlinkHook {
        std::uint64_t id = 0;
        std::string id_prefix;
        std::unique_ptr<Subscription> subscription;
        bool needs_hint = false;  // its next message says how to follow a folder
    };

    struct Command {
        std::uint64_t id = 0;
        int timeout_ms = 0;
        int wait_ms = 0;
        bool gives_up = false;
        Charge call;
        Charge write;  // for the values of a large one, and the command for the log
    };

    Task handle(std::shared_ptr<void> owner, std::uint64_t id, v1::ClientMessage& message,
                std::size_t message_bytes);
    bool is_in_use(std::uint64_t id) const {
        return channels_.contains(id) || commands_.contains(id);
    }
    Task subscribe(std::uint64_t id, const v1::Subscribe& subscribe);
    void unsubscribe(std::uint64_t id);
    // A large one waits for room, and nothing more is received meanwhile.
    Awaitable<Result<Command>> admit_command(const v1::ClientMessage& message,
                                             std::size_t message_bytes);
    Task execute(std::shared_ptr<void> owner, Command command, v1::ClientMessage message);
    template <class Output>
    Task reply(std::uint64_t id, const Result<Output>& output, const Receipt& receipt);

    void mark_ready(Channel& channel);
    std::optional<Outgoing> take_from(Channel& channel);
    void answer(std::string message);
    void count_answer(const std::string& message, int change);

    Service& service_;
    Context context_;  // of the message that is being received
    const MultiplexLimits limits_;
    const StreamEncoding encoding_;
    // order-free: neither is iterated.
    std::unordered_map<std::uint64_t, Channel> channels_;
    std::unordered_set<std::uint64_t> commands_;  // unfinished
    std::map<std::uint64_t, Context*> waiting_;   // the commands with "wait"
    AutoUnlinkList<Channel> ready_;               // those that may have a message
    std::deque<SharedMessage> answers_;
    std::size_t answer_bytes_ = 0;
    std::size_t formatting_bytes_ = 0;  // of the results that the worker formats
    Charge answers_charge_;             // of the small ones
    bool is_receiving_ = false;
    bool has_ended_waits_ = false;
    std::atomic<bool> is_detached_ = false;  // the worker reads it
};

}  // namespace cairn::server
