#include "server/streams/stream_multiplexer.h"

#include <algorithm>
#include <utility>

#include <google/protobuf/util/json_util.h>

#include "cairn/server/v1/stream.pb.h"
#include "fsm/transaction.h"
#include "server/api/json_body.h"
#include "server/api/protobuf_api.h"
#include "server/api/router.h"
#include "server/api/transaction_api.h"
#include "server/api/value_json.h"
#include "server/base/duration.h"
#include "server/base/json_text.h"
#include "server/base/name_check.h"
#include "server/base/worker.h"
#include "server/http/http_types.h"

namespace cairn::server {
namespace {

namespace protobuf_json = google::protobuf::util;

// Precedes the other members or fields of a message.
std::string id_prefix(std::uint64_t id, StreamEncoding encoding) {
    if (encoding == StreamEncoding::json) {
        return "{\"id\":" + std::to_string(id) + ",";
    }
    v1::ServerMessage message;
    message.set_id(id);
    return message.SerializeAsString();
}

// Sets the timeout of a command; true if it is invalid.
bool refuse_timeout(const std::string& text, Exchange& exchange) {
    constexpr std::int64_t ns_per_ms = 1'000'000;
    exchange.parameters = {};
    if (text.empty()) {
        return false;
    }
    const auto timeout_ns = parse_duration(text);
    if (!timeout_ns || *timeout_ns > timeout_ms_max * ns_per_ms) {
        respond_invalid(exchange,
                        "timeout must be a positive duration of at most 60s, such as 2s, not " +
                            shown(text) + ".");
        return true;
    }
    exchange.parameters.timeout_ms = static_cast<int>((*timeout_ns + ns_per_ms - 1) / ns_per_ms);
    return false;
}

// Errors are never large, so the status of such an operation is 200 before it is rendered.
bool has_large_result(const Operation& operation) {
    return result_bytes(operation) > Worker::small_result_bytes_max;
}

}  // namespace

struct StreamMultiplexer::Parsed {
    v1::ClientMessage message;
    std::string error;  // empty: none
    Id error_id;
};

StreamMultiplexer::StreamMultiplexer(StreamHub& hub, Backend& backend, Worker& worker,
                                     const ApiOptions& api, const MultiplexLimits& limits,
                                     StreamEncoding encoding, Caller caller, Auditor auditor)
    : hub_(hub),
      backend_(backend),
      view_(backend.view()),
      worker_(worker),
      api_(api),
      limits_(limits),
      encoding_(encoding),
      caller_(std::move(caller)),
      auditor_(std::move(auditor)) {}

StreamMultiplexer::~StreamMultiplexer() {
    *self_ = nullptr;
}

FrameLimits StreamMultiplexer::frame_limits() const {
    FrameLimits limits;
    // Room for the largest value in base64.
    limits.message_bytes_max = 2 * api_.max_value_bytes + (std::size_t{64} << 10);
    // Clients cut messages into pieces of some KiB.
    limits.fragments_max =
        std::max(limits.fragments_max, static_cast<std::uint32_t>(limits.message_bytes_max / 2048));
    return limits;
}

void StreamMultiplexer::detach() {
    on_ready = nullptr;
    *self_ = nullptr;
    channels_.clear();
    for (auto& [id, command] : commands_) {
        Operation& operation = *command->operation;
        operation.on_done = nullptr;
        if (command->is_finished || !auditor_ || !command->exchange.is_write) {
            continue;
        }
        // A client can't keep a write out of the audit log by disconnecting.
        operation.on_done = [&operation, &view = view_, auditor = auditor_,
                             exchange = std::move(command->exchange)]() mutable {
            if (!has_large_result(operation)) {
                render(operation, view, exchange);
            }
            auditor(exchange, operation, [](bool /*is_audited*/) {});
        };
    }
    commands_.clear();
    ready_.clear();
    answers_.clear();
    parsing_.reset();
    answer_bytes_ = formatting_bytes_ = 0;
}

void StreamMultiplexer::run_on_worker(std::function<void()> work, std::function<void()> done) {
    worker_.async_run(std::move(work),
                      [self = self_, done = std::move(done)](const std::exception_ptr& exception) {
                          if (exception) {
                              std::rethrow_exception(exception);
                          }
                          if (*self != nullptr) {
                              done();
                          }
                      });
}

std::optional<CloseReason> StreamMultiplexer::receive(std::string_view bytes, bool is_text) {
    if (is_text != (encoding_ == StreamEncoding::json)) {
        return CloseReason{close_code::unsupported_data,
                           is_text ? "cairn.v1.proto requires binary messages"
                                   : "cairn.v1.json requires text messages"};
    }
    if (bytes.size() <= Worker::small_request_bytes_max) {
        handle(parse(bytes, encoding_));
        return std::nullopt;
    }
    const auto parsed = std::make_shared<Parsed>();
    parsing_ = std::make_shared<const std::string>(bytes);
    run_on_worker(
        [parsed, waiting = std::weak_ptr(parsing_), encoding = encoding_] {
            if (const auto message = waiting.lock()) {
                *parsed = parse(*message, encoding);
            }
        },
        [this, parsed] {
            handle(*parsed);
            parsing_.reset();
            signal();
        });
    return std::nullopt;
}

void StreamMultiplexer::handle(const Parsed& parsed) {
    const v1::ClientMessage& message = parsed.message;
    if (!parsed.error.empty()) {
        return answer_problem(parsed.error_id, Code::invalid, parsed.error);
    }
    if (!message.has_id()) {
        return answer_problem(std::nullopt, Code::invalid,
                              "The message must have an \"id\", a whole number that you choose.");
    }
    switch (message.request_case()) {
        case v1::ClientMessage::kSubscribe:
            subscribe(message.id(), message.subscribe());
            break;
        case v1::ClientMessage::kUnsubscribe:
            unsubscribe(message.id());
            break;
        case v1::ClientMessage::kInput:
        case v1::ClientMessage::kTxn:
            execute(message.id(), message);
            break;
        case v1::ClientMessage::REQUEST_NOT_SET:
            answer_problem(message.id(), Code::invalid,
                           "The message must have one of \"subscribe\", \"unsubscribe\", \"input\" "
                           "and \"txn\".");
            break;
    }
}

StreamMultiplexer::Parsed StreamMultiplexer::parse(std::string_view bytes,
                                                   StreamEncoding encoding) {
    Parsed parsed;
    if (encoding == StreamEncoding::protobuf) {
        if (!parsed.message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
            return {.error = "The message is not a valid ClientMessage."};
        }
        parsed.message.DiscardUnknownFields();
        // One operation too many is enough for the error, and freeing a million takes long.
        const int excess = parsed.message.txn().operations_size() - fsm::transaction_operations_max;
        if (excess > 1) {
            parsed.message.mutable_txn()->mutable_operations()->DeleteSubrange(0, excess - 1);
        }
        return parsed;
    }
    const CheckedJson checked = check_json(bytes, transaction_json_values_max);
    if (!checked.fault.empty()) {
        return {.error = "The message " + checked.fault + ".", .error_id = checked.id};
    }
    const auto status =
        protobuf_json::JsonStringToMessage({bytes.data(), bytes.size()}, &parsed.message);
    if (status.ok()) {
        return parsed;
    }
    constexpr std::size_t reason_bytes_max = 200;
    const std::string reason(status.message().data(), status.message().size());
    return {.error = "The message is invalid: " + reason.substr(0, reason_bytes_max),
            .error_id = checked.id};
}

bool StreamMultiplexer::refuse_id(std::uint64_t id) {
    if (channels_.count(id) == 0 && commands_.count(id) == 0) {
        return false;
    }
    answer_problem(id, Code::invalid,
                   "The id is already in use on this WebSocket; choose another.");
    return true;
}

void StreamMultiplexer::subscribe(std::uint64_t id, const v1::Subscribe& subscribe) {
    if (refuse_id(id)) {
        return;
    }
    StreamRequest request;
    request.encoding = encoding_;
    request.name = subscribe.name();
    request.prefix = subscribe.prefix();
    if (subscribe.kind() == v1::Subscribe::watch) {
        request.kind = StreamKind::watch;
    } else if (subscribe.kind() == v1::Subscribe::events) {
        request.kind = StreamKind::events;
    } else {
        return answer_problem(id, Code::invalid, "\"kind\" must be \"watch\" or \"events\".");
    }
    if (!is_name(request.name, request.prefix)) {
        return answer_problem(id, Code::invalid, name_rule);
    }
    Parameters parameters;
    for (const QueryParameter& given : {QueryParameter{"cursor", subscribe.cursor()},
                                        {"consistency", subscribe.consistency()},
                                        {"heartbeat", subscribe.heartbeat()},
                                        {"cluster", subscribe.cluster()}}) {
        if (given.value.empty()) {
            continue;
        }
        constexpr std::uint32_t inputs = Input::cursor | Input::stream_parameters;
        if (const auto error = parse_parameter(given, inputs, parameters)) {
            return answer_problem(id, Code::invalid, *error);
        }
    }
    request.cursor = parameters.cursor;
    request.parameters = parameters.stream;
    Exchange exchange;
    exchange.caller = &caller_;
    if (!authorize(request, exchange)) {
        return answer_error(id, exchange);
    }
    if (channels_.size() >= limits_.subscriptions_max) {
        return answer_problem(id, Code::overloaded,
                              "A WebSocket can have at most " +
                                  std::to_string(limits_.subscriptions_max) +
                                  " subscriptions; open another.");
    }
    auto subscription = hub_.subscribe(std::move(request));
    if (!subscription) {
        return answer_problem(id, Code::overloaded, too_many_streams);
    }
    subscription->on_ready = [this, id] { mark_ready(id); };
    const bool is_opening = subscription->state() == Subscription::State::opening;
    channels_.emplace(id, Channel{std::move(subscription)});
    if (!is_opening) {
        mark_ready(id);
    }
}

void StreamMultiplexer::unsubscribe(std::uint64_t id) {
    const auto found = channels_.find(id);
    if (found == channels_.end()) {
        return answer_problem(id, Code::not_found,
                              "There is no subscription with the id " + std::to_string(id) + ".");
    }
    const auto cursor = found->second.subscription->cursor();
    channels_.erase(found);  // ready_ may still name it
    answer(StreamMessage::make(encoding_, [&](std::string& out) {
        if (encoding_ == StreamEncoding::protobuf) {
            v1::ServerMessage message;
            message.set_id(id);
            message.mutable_unsubscribed();
            message.set_cursor(cursor ? cursor->format() : "");
            message.AppendToString(&out);
            return;
        }
        out += id_prefix(id, encoding_);
        out += "\"type\":\"unsubscribed\"";
        if (cursor) {
            out += ",\"cursor\":";
            append_json_string(cursor->format(), out);
        }
        out += '}';
    }));
}

void StreamMultiplexer::execute(std::uint64_t id, const v1::ClientMessage& message) {
    if (refuse_id(id)) {
        return;
    }
    auto command = std::make_shared<Command>();
    command->operation = std::make_shared<Operation>();
    Exchange& exchange = command->exchange;
    exchange.reset();
    exchange.caller = &caller_;
    exchange.is_write = true;  // unless the input is a read
    exchange.is_binary = encoding_ == StreamEncoding::protobuf;
    exchange.name = message.name();
    if (commands_.size() >= limits_.commands_max) {
        respond_problem(exchange, Code::overloaded,
                        "A WebSocket can have at most " + std::to_string(limits_.commands_max) +
                            " unfinished commands; wait for responses.");
        return answer_error(id, exchange);
    }
    if (!message.has_txn() && !is_name(exchange.name, false)) {
        respond_invalid(exchange, name_rule);
        return answer_error(id, exchange);
    }
    const std::string& key = message.idempotency_key();
    const auto decide_command = [&] {
        return message.has_txn()
                   ? begin_transaction(message.txn(), api_, *command->operation, exchange)
                   : decide_input(message.input(), api_, *command->operation, exchange);
    };
    if (refuse_timeout(message.timeout(), exchange) ||
        (!key.empty() && refuse_idempotency_key(key, exchange)) ||
        decide_command() == Decision::respond || !authorize(*command->operation, exchange)) {
        return answer_error(id, exchange);
    }
    exchange.caller = &Caller::unready();  // the command may outlive caller_
    const std::shared_ptr<Operation> operation = command->operation;
    operation->on_done = [this, id] { finished(id); };
    commands_.emplace(id, std::move(command));
    backend_.submit(operation);
}

void StreamMultiplexer::finished(std::uint64_t id) {
    Command& command = *commands_.at(id);
    Exchange& exchange = command.exchange;
    command.is_finished = true;
    if (!exchange.is_write && !caller_.stays(view_.tokens)) {
        caller_ = {};
        respond_problem(exchange, Code::unauthorized,
                        "The token is not valid; it may have been revoked or have expired.");
    } else if (exchange.is_read && is_full()) {
        respond_problem(exchange, Code::overloaded,
                        "Too many unread responses on this WebSocket; read them, then retry.");
    } else if (!has_large_result(*command.operation)) {
        render(*command.operation, view_, exchange);
    }
    if (!auditor_ || !exchange.is_write) {
        finish(id, true);
        return;
    }
    auditor_(exchange, *command.operation, [self = self_, id](bool is_audited) {
        if (*self != nullptr) {
            (*self)->finish(id, is_audited);
        }
    });
}

void StreamMultiplexer::finish(std::uint64_t id, bool is_audited) {
    const std::shared_ptr<Command> command = commands_.at(id);
    Exchange& exchange = command->exchange;
    if (!is_audited) {
        ProblemExtras extras;
        extras.outcome = Outcome::unknown;
        respond_problem(exchange, Code::unavailable,
                        "The audit log of this node can't be written; the command may have been "
                        "carried out.",
                        extras);
    }
    if (exchange.response.status != 200 || !has_large_result(*command->operation)) {
        commands_.erase(id);
        return answer(result_message(id, *command, encoding_));
    }
    const std::size_t bytes = result_bytes(*command->operation);
    formatting_bytes_ += bytes;
    signal();  // so that the session counts the memory
    run_on_worker(
        [id, waiting = std::weak_ptr(command), encoding = encoding_] {
            if (const auto large = waiting.lock()) {
                large->exchange.render(*large->operation, large->exchange);
                large->result = result_message(id, *large, encoding);
            }
        },
        [this, id, bytes] {
            formatting_bytes_ -= bytes;
            answer(std::move(commands_.extract(id).mapped()->result));
        });
}

void StreamMultiplexer::mark_ready(std::uint64_t id) {
    Channel& channel = channels_.at(id);
    if (!std::exchange(channel.is_ready, true)) {
        ready_.push_back(id);
    }
    signal();
}

bool StreamMultiplexer::take(StreamOutput& output) {
    while (answers_.empty() && !ready_.empty()) {
        const std::uint64_t id = ready_.front();
        ready_.pop_front();
        const auto found = channels_.find(id);
        // The id may be gone, or belong to a newer subscription, which has its own place.
        if (found != channels_.end() && std::exchange(found->second.is_ready, false) &&
            take_from(id, found->second, output)) {
            return true;
        }
    }
    if (answers_.empty()) {
        return false;
    }
    SharedMessage message = std::move(answers_.front());
    answers_.pop_front();
    answer_bytes_ -= message->size();
    output.add_frame(std::move(message));
    return true;
}

bool StreamMultiplexer::take_from(std::uint64_t id, Channel& channel, StreamOutput& output) {
    Subscription& subscription = *channel.subscription;
    if (SharedMessage message = subscription.next()) {
        channel.is_ready = true;  // until it has none
        ready_.push_back(id);
        const std::string prefix = id_prefix(id, encoding_);
        std::string_view rest = message->payload();
        rest.remove_prefix(encoding_ == StreamEncoding::json ? 1 : 0);  // its {
        output.add(frame_header(opcode_of(encoding_), prefix.size() + rest.size()));
        output.add(prefix);
        output.add(std::move(message), rest);
        return true;
    }
    Exchange exchange;
    if (subscription.state() == Subscription::State::failed) {
        render_failure(subscription.failure(), view_.leader.load(), exchange);
    } else if (subscription.state() == Subscription::State::overflowed) {
        respond_problem(
            exchange, Code::overloaded,
            subscription.history_lost()
                ? "This node received a snapshot and missed changes; subscribe again with the "
                  "cursor."
                : "The client reads too slowly; subscribe again with the cursor.");
    } else {
        return false;
    }
    const std::string cursor = subscription.cursor() ? subscription.cursor()->format() : "";
    channels_.erase(id);
    answer_error(id, exchange, cursor);
    return false;
}

void StreamMultiplexer::signal() const {
    if (on_ready) {
        on_ready();
    }
}

void StreamMultiplexer::answer(SharedMessage message) {
    const std::size_t bytes = message->size();
    const StreamMessage* const plain = message.get();
    answer_bytes_ += bytes;
    *held_bytes_ += bytes;
    answers_.emplace_back(plain, [held = held_bytes_, bytes, message = std::move(message)](
                                     const StreamMessage* /*gone*/) { *held -= bytes; });
    signal();
}

SharedMessage StreamMultiplexer::result_message(std::uint64_t id, const Command& command,
                                                StreamEncoding encoding) {
    if (command.exchange.response.status != 200) {
        return error_message(id, command.exchange, {}, encoding);
    }
    const bool is_replayed = command.operation->output.replayed;
    const std::string& body = command.exchange.response.body;
    // The AtomicValue protocol has no place for these.
    const Operation& operation = *command.operation;
    const fsm::Value found = operation.kind == Operation::Kind::get
                                 ? operation.output.value.value_or(fsm::Value())
                                 : fsm::Value();
    return StreamMessage::make(encoding, [&](std::string& out) {
        out += id_prefix(id, encoding);
        if (encoding == StreamEncoding::json) {
            out += is_replayed ? "\"replayed\":true,\"output\":" : "\"output\":";
            out += body;
            append_expire_member(found, operation.utc_offset_ns, out);
            append_lease_member(found.lease, out);
            out += '}';
            return;
        }
        v1::ServerMessage message;
        message.set_replayed(is_replayed);
        message.set_lease(std::string(found.lease.or_empty()));
        if (found.deadline_ns != 0) {
            fsm::set_timestamp(fsm::utc_of(found.deadline_ns, operation.utc_offset_ns),
                               *message.mutable_expire());
        }
        if (command.operation->kind == Operation::Kind::transaction) {
            message.mutable_txn()->ParseFromString(body);
        } else {
            message.mutable_output()->ParseFromString(body);
        }
        message.AppendToString(&out);
    });
}

SharedMessage StreamMultiplexer::error_message(Id id, const Exchange& exchange,
                                               std::string_view cursor, StreamEncoding encoding) {
    const std::string& body = exchange.response.body;
    return StreamMessage::make(encoding, [&](std::string& out) {
        if (encoding == StreamEncoding::json) {
            out += id ? id_prefix(*id, encoding) : "{\"id\":null,";
            if (!cursor.empty()) {
                out += "\"cursor\":";
                append_json_string(cursor, out);
                out += ',';
            }
            out += "\"error\":";
            out += body;
            out += '}';
            return;
        }
        v1::ServerMessage message;
        if (id) {
            message.set_id(*id);
        }
        message.set_cursor(cursor.data(), cursor.size());
        // Problems are written as JSON only.
        protobuf_json::JsonParseOptions options;
        options.ignore_unknown_fields = true;
        if (!protobuf_json::JsonStringToMessage(body, message.mutable_error(), options).ok()) {
            message.mutable_error()->set_status(exchange.response.status);
        }
        message.AppendToString(&out);
    });
}

void StreamMultiplexer::answer_error(Id id, const Exchange& exchange, std::string_view cursor) {
    answer(error_message(id, exchange, cursor, encoding_));
}

void StreamMultiplexer::answer_problem(Id id, Code code, std::string_view detail) {
    Exchange exchange;
    respond_problem(exchange, code, detail);
    answer_error(id, exchange);
}

}  // namespace cairn::server
