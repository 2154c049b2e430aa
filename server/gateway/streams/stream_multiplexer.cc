#include "server/gateway/streams/stream_multiplexer.h"

#include <iterator>
#include <utility>

#include "fsm/transaction.h"
#include "server/base/prefetch.h"
#include "server/gateway/formats/atomic_value.h"
#include "server/gateway/formats/parameters.h"
#include "server/gateway/formats/socket_message.h"

namespace cairn::server {
namespace {

constexpr std::string_view id_in_use =
    "The id is already in use on this WebSocket; choose another.";

Result<StreamRequest> parse_subscribe(const v1::Subscribe& subscribe, StreamEncoding encoding) {
    if (subscribe.kind() != v1::Subscribe::watch && subscribe.kind() != v1::Subscribe::events) {
        return invalid("\"kind\" must be \"watch\" or \"events\".");
    }
    Parameters parameters;
    for (const QueryParameter& given : {QueryParameter{"cursor", subscribe.cursor()},
                                        {"consistency", subscribe.consistency()},
                                        {"heartbeat", subscribe.heartbeat()},
                                        {"cluster", subscribe.cluster()}}) {
        constexpr std::uint64_t inputs = Input::cursor | Input::stream_parameters;
        if (const auto error =
                given.value.empty() ? std::nullopt : parse_parameter(given, inputs, parameters)) {
            return invalid(*error);
        }
    }
    const bool is_watch = subscribe.kind() == v1::Subscribe::watch;
    return StreamRequest{.kind = is_watch ? StreamKind::watch : StreamKind::events,
                         .name = fsm::any_name(subscribe),
                         .prefix = subscribe.prefix(),
                         .cursor = parameters.cursor,
                         .format = &stream_format(encoding),
                         .parameters = parameters.stream};
}

}  // namespace

StreamMultiplexer::StreamMultiplexer(Service& service, Context context,
                                     const MultiplexLimits& limits, StreamEncoding encoding)
    : service_(service),
      context_(std::move(context)),
      limits_(limits),
      encoding_(encoding),
      answers_charge_(Use::response, service.open_account(context_)) {
    context_.method = "COMMAND";
    context_.room = {};  // each command has its own
}

bool StreamMultiplexer::is_full() const {
    return answer_bytes_ + formatting_bytes_ > limits_.answer_bytes_max ||
           (answer_bytes_ > small_buffer_bytes_max && context_.account->is_over(Use::call));
}

// Room for the largest value in base64.
std::size_t StreamMultiplexer::message_bytes_max() const {
    return 2 * service_.options().max_value_bytes + (std::size_t{64} << 10);
}

void StreamMultiplexer::detach() {
    is_detached_ = true;
    channels_.clear();
    answers_.clear();
    answer_bytes_ = 0;
    answers_charge_.set(0);
    end_waits();
}

void StreamMultiplexer::end_waits() {
    has_ended_waits_ = true;
    while (!waiting_.empty()) {
        service_.cancel(*waiting_.extract(waiting_.begin()).mapped());
    }
}

Awaitable<std::optional<CloseReason>> StreamMultiplexer::receive(std::shared_ptr<void> owner,
                                                                 std::string_view bytes,
                                                                 bool is_text) {
    if (is_text != (encoding_ == StreamEncoding::json)) {
        co_return CloseReason{close_code::unsupported_data,
                              is_text ? "cairn.v1.proto requires binary messages"
                                      : "cairn.v1.json requires text messages"};
    }
    is_receiving_ = true;
    const bool is_large = bytes.size() > Worker::small_request_bytes_max;
    const auto parse = [this, bytes] { return parse_client_message(bytes, encoding_); };
    ParsedMessage parsed;
    if (is_large) {
        parsed = co_await service_.worker().run(true, parse);
    } else {
        parsed = parse();
    }
    if (parsed.error) {
        answer(error_message(parsed.id, *parsed.error, encoding_));
    } else if (!is_detached_) {
        co_await handle(std::move(owner), *parsed.id, parsed.message, bytes.size());
        // The service has a large command encoded by the worker. The next must not overtake it.
        if (is_large) {
            co_await service_.worker().run(true, [] { return true; });
        }
    }
    is_receiving_ = false;
    on_ready();
    co_return std::nullopt;
}

Task StreamMultiplexer::handle(std::shared_ptr<void> owner, std::uint64_t id,
                               v1::ClientMessage& message, std::size_t message_bytes) {
    if (message.has_unsubscribe()) {
        unsubscribe(id);
        co_return;
    }
    if (message.has_subscribe()) {
        co_await subscribe(id, message.subscribe());
        co_return;
    }
    Result<Command> command = co_await admit_command(message, message_bytes);
    if (command) {
        commands_.insert(id);
        spawn(service_.executor(),
              execute(std::move(owner), std::move(*command), std::move(message)), "command");
    } else {
        Problem problem = command.error();
        problem.outcome = Outcome::not_applied;
        context_.receipt = {};
        const std::string_view name =
            message.has_txn() ? std::string_view() : fsm::any_name(message);
        const std::optional<Problem> unaudited = co_await service_.settle(
            context_, name, end_of(problem.reason), !message.input().has_get());
        answer(error_message(id, unaudited.value_or(problem), encoding_));
    }
}

// ---- subscriptions

Task StreamMultiplexer::subscribe(std::uint64_t id, const v1::Subscribe& subscribe) {
    Result<StreamRequest> request =
        is_in_use(id) ? invalid(id_in_use) : parse_subscribe(subscribe, encoding_);
    if (request && channels_.size() >= limits_.subscriptions_max) {
        context_.account->count_rejection(ClientLimit::subscriptions);
        request = Problem{Reason::too_many_streams, "A WebSocket can have at most " +
                                                        std::to_string(limits_.subscriptions_max) +
                                                        " subscriptions; open another."};
    }
    if (!request) {
        answer(error_message(id, request.error(), encoding_));
        co_return;
    }
    // A value's name can end with a slash, so this is no error.
    const bool needs_hint =
        encoding_ == StreamEncoding::json && !subscribe.prefix() && subscribe.name().ends_with('/');
    context_.method = "SUBSCRIBE";
    auto subscription = co_await service_.subscribe(context_, std::move(*request));
    context_.method = "COMMAND";
    if (!subscription) {
        answer(error_message(id, subscription.error(), encoding_));
        co_return;
    }
    Channel& channel = channels_[id];
    channel.id = id;
    channel.id_prefix = id_prefix(id, encoding_);
    channel.subscription = std::move(*subscription);
    channel.needs_hint = needs_hint;
    channel.subscription->on_ready = [this, &channel] { mark_ready(channel); };
    mark_ready(channel);
}

void StreamMultiplexer::unsubscribe(std::uint64_t id) {
    const auto found = channels_.find(id);
    if (found == channels_.end()) {
        const Problem problem{Reason::no_such_subscription,
                              "There is no subscription with the id " + std::to_string(id) + "."};
        answer(error_message(id, problem, encoding_));
        return;
    }
    const auto cursor = found->second.subscription->cursor();
    channels_.erase(found);
    answer(unsubscribed_message(id, cursor, encoding_));
}

void StreamMultiplexer::mark_ready(Channel& channel) {
    if (!channel.is_linked()) {
        ready_.push_back(channel);
    }
    on_ready();
}

// ---- commands

Awaitable<Result<StreamMultiplexer::Command>> StreamMultiplexer::admit_command(
    const v1::ClientMessage& message, std::size_t message_bytes) {
    if (is_in_use(message.id())) {
        co_return invalid(id_in_use);
    }
    if (commands_.size() >= limits_.commands_max) {
        co_return Problem{Reason::overloaded, "A WebSocket can have at most " +
                                                  std::to_string(limits_.commands_max) +
                                                  " unfinished commands; wait for responses."};
    }
    Parameters parameters;
    for (const auto& [name, value] :
         {std::pair("timeout", &message.timeout()), std::pair("wait", &message.wait())}) {
        if (const auto error =
                value->empty()
                    ? std::nullopt
                    : parse_parameter({name, *value}, Input::timeout | Input::wait, parameters)) {
            co_return invalid(*error);
        }
    }
    const bool is_large = message_bytes > small_buffer_bytes_max;
    Charge call(Use::call, context_.account);
    if (!call.try_set(call_charge_bytes + (is_large ? 0 : 2 * message_bytes))) {
        co_return passing(Reason::overloaded,
                          "This node has too many unfinished commands; wait for responses.");
    }
    WaitingCharge write(service_.charges(), Use::write, context_.account);
    if (is_large) {
        const bool has_room = co_await write.take(2 * message_bytes);
        if (!has_room) {
            co_return passing(Reason::overloaded, too_much_buffered);
        }
    }
    co_return Command{message.id(),       parameters.timeout_ms,
                      parameters.wait_ms, parameters.gives_up,
                      std::move(call),    Charge(std::move(static_cast<Charge&>(write)))};
}

Task StreamMultiplexer::execute(std::shared_ptr<void> /*owner*/, Command command,
                                v1::ClientMessage message) {
    const std::uint64_t id = command.id;
    WaitingCharge room(service_.charges(), Use::response, context_.account);
    Context context = context_;
    context.timeout_ms = command.timeout_ms;
    context.room.charge = &room;
    Guard guard{.comment = message.comment()};
    if (!message.idempotency_key().empty()) {
        guard.idempotency_key = message.idempotency_key();
    }
    if (command.wait_ms != 0) {
        guard.wait_ms = command.wait_ms;
        guard.gives_up = command.gives_up;
        command.write.set(0);  // the service charges a wait itself
        context.is_client_gone = has_ended_waits_;
        waiting_.emplace(id, &context);
    }
    if (message.has_txn()) {
        Transact transaction{std::move(*message.mutable_txn()), std::move(guard)};
        const auto output = co_await service_.call(context, std::move(transaction));
        waiting_.erase(id);
        co_await reply(id, output, context.receipt);
        co_return;
    }
    const bool is_read = message.input().has_get();
    WriteInput input{fsm::any_name(message), std::move(*message.mutable_input()), std::move(guard)};
    Result<fsm::Output> output = co_await call_input(service_, context, std::move(input));
    if (is_read && is_full()) {
        output = Problem{Reason::overloaded,
                         "Too many unread responses on this WebSocket; read them, then retry."};
    }
    co_await reply(id, output, context.receipt);
}

template <class Output>
Task StreamMultiplexer::reply(std::uint64_t id, const Result<Output>& output,
                              const Receipt& receipt) {
    const bool is_large = output && receipt.answer_bytes > Worker::small_result_bytes_max;
    const std::size_t bytes = is_large ? receipt.answer_bytes : 0;
    formatting_bytes_ += bytes;
    const auto format = [&] {
        return is_detached_ ? std::string()
               : output     ? result_message(id, *output, receipt, encoding_)
                            : error_message(id, output.error(), encoding_);
    };
    std::string message = co_await service_.worker().run(is_large, format);
    formatting_bytes_ -= bytes;
    commands_.erase(id);
    answer(std::move(message));
}

// ---- what the client gets

void StreamMultiplexer::answer(std::string message) {
    if (!is_detached_) {
        message.shrink_to_fit();  // it may wait for a slow client
        count_answer(message, 1);
        answers_.push_back(charged_message(std::make_shared<const std::string>(std::move(message)),
                                           context_.account));
    }
    on_ready();
}

void StreamMultiplexer::count_answer(const std::string& message, int change) {
    const std::size_t bytes = static_cast<std::size_t>(change) * message.size();
    answer_bytes_ += bytes;
    answers_charge_.set(answers_charge_.bytes() +
                        (message.size() <= small_buffer_bytes_max ? bytes : 0));
}

std::optional<Outgoing> StreamMultiplexer::take() {
    // The service would refuse each command and end each subscription, but the client has to learn
    // that the whole connection is of no use.
    context_.caller.refresh(service_.view().tokens);
    // If only its store is gone, each subscription says so first.
    if (!context_.caller.is_admitted() && !context_.caller.has_wrong_store()) {
        detach();
    }
    while (answers_.empty() && !ready_.empty()) {
        Channel& channel = ready_.front();
        ready_.pop_front();
        prefetch();
        if (std::optional<Outgoing> next = take_from(channel)) {
            return next;
        }
    }
    if (answers_.empty()) {
        return std::nullopt;
    }
    Outgoing next{{}, *answers_.front(), answers_.front()};
    answers_.pop_front();
    count_answer(*next.shared, -1);
    return next;
}

// A subscription's address is in its channel, so channels are loaded one step earlier.
void StreamMultiplexer::prefetch() const {
    if (ready_.empty()) {
        return;
    }
    if (const auto second = std::next(ready_.begin()); second != ready_.end()) {
        prefetch_object(*second);
    }
    prefetch_object(*ready_.front().subscription);
}

std::optional<Outgoing> StreamMultiplexer::take_from(Channel& channel) {
    Subscription& subscription = *channel.subscription;
    if (SharedMessage message = subscription.next()) {
        if (!channel.is_linked() && !subscription.is_drained()) {
            ready_.push_back(channel);
        }
        const std::string_view rest =
            std::string_view(*message).substr(encoding_ == StreamEncoding::json ? 1 : 0);
        std::string head = channel.id_prefix;
        if (std::exchange(channel.needs_hint, false)) {
            head +=
                R"("hint":"This follows one value. To follow the folder, set prefix to true.",)";
        }
        return Outgoing{std::move(head), rest, std::move(message)};
    }
    if (subscription.state() == Subscription::State::failed) {
        const std::uint64_t id = channel.id;
        std::string error =
            error_message(id, subscription.problem(), encoding_, subscription.cursor());
        channels_.erase(id);
        answer(std::move(error));
    }
    return std::nullopt;
}

std::optional<CloseReason> StreamMultiplexer::end_reason() const {
    if (context_.caller.has_wrong_store()) {
        return channels_.empty() && answers_.empty() ? std::optional(lost_store) : std::nullopt;
    }
    if (context_.caller.is_undecided()) {
        return undecided_access;
    }
    return context_.caller.is_admitted() ? std::nullopt : std::optional(lost_access);
}

}  // namespace cairn::server
