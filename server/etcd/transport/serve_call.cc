#include "server/etcd/transport/serve_call.h"

#include <chrono>
#include <optional>
#include <utility>

#include "server/connections/http/http_problem.h"
#include "server/etcd/transport/json_routes.h"
#include "server/etcd/transport/json_stream.h"
#include "server/etcd/transport/transport.h"

namespace cairn::server::etcd {
namespace {

// The steps of serve_call(). A step that refuses the call sets the status of `reply`. The steps
// that can wait are coroutines of their own, so a call pays only for the frames that it needs.
struct CallSteps : IncomingCall {
    explicit CallSteps(const IncomingCall& incoming) : IncomingCall(incoming) {
        call.is_json = is_json();
    }

    bool is_ok() const { return reply.status.code == GrpcCode::ok; }
    bool is_json() const { return json_request != nullptr; }
    bool is_stream() const { return method->open != nullptr; }
    std::string_view request() const { return is_json() ? requests.front() : transport.body(); }

    Task authenticate() { reply.status = co_await require_token(call.service, call.context); }

    Task receive_body() {
        co_await transport.receive_body();
        reply.status = transport.early_end();
    }

    // The leader accepts only so many large writes at a time.
    Task wait_for_memory() {
        const TimePoint began = std::chrono::steady_clock::now();
        take_charge(Use::write);
        call.waiting->on_change = [weak = std::weak_ptr(charge), waiting = call.waiting] {
            if (const auto waiting_charge = weak.lock();
                waiting_charge && waiting->is_client_gone) {
                waiting_charge->cancel();
            }
        };
        // The parsed request and the command for the log each hold the value.
        const bool has_room = co_await charge->take(2 * transport.body().size());
        reply.status = has_room ? Status() : overloaded_status();
        add_waited(began, call.context);
    }

    Task convert_body() {
        JsonRequests converted = co_await convert_requests(call.service, *method, transport.body());
        reply.status = std::move(converted.status);
        requests = std::move(converted.messages);
    }

    // Makes the last checks before the method begins.
    Status admit() {
        if (Status status = transport.early_end(); status.code != GrpcCode::ok) {
            return status;
        }
        if (!apply_deadline(deadline, call.service, call.context)) {
            return deadline_status();
        }
        if (is_stream() && gateway.draining) {
            return stopped_status();
        }
        return method->traits.waits ? prepare_long_wait() : Status();
    }

    // The call counts like a watch from now on. Otherwise large writes would wait until it ends.
    Status prepare_long_wait() {
        transport.release_body();
        take_charge(Use::watch);
        if (!charge->try_set(call_charge_bytes + 3 * request().size())) {
            return overloaded_status();
        }
        call.waiting->deadline = deadline;
        if (call.waiting->watch_client) {
            call.waiting->watch_client();
        }
        return {};
    }

    void count_response() {
        const std::size_t bytes =
            is_json() ? json_factor * reply.message.size() : reply.message.capacity();
        // The client must learn that its write has happened.
        const bool has_written = call.context.receipt.timing.has_value();
        if (!transport.count_response(bytes) && !has_written) {
            reply = {overloaded_status()};
        }
    }

    Task convert_reply() {
        reply = co_await convert_response(call.service, *method, reply.message);
    }

    Task serve_stream() {
        std::shared_ptr<Stream> stream = std::move(reply.stream);
        if (!is_stream()) {  // the stream has one large response, and takes no requests
            requests.clear();
        }
        return transport.serve_stream(
            is_json() ? as_json_stream(std::move(stream), *method, call) : std::move(stream),
            std::move(requests));
    }

    // Writes the line in the audit log, unless the service has.
    Task fail() {
        const GrpcCode code = reply.status.code;
        // In the audit log, 429 means too many wrong tokens.
        const RequestEnd audited = code == GrpcCode::resource_exhausted
                                       ? end_of(Reason::overloaded)
                                       : end_of_response(http_status_of(code));
        const std::optional<Problem> unaudited =
            co_await call.service.settle(call.context, {}, audited, method->traits.is_change);
        Status status = unaudited ? status_for(*unaudited) : std::move(reply.status);
        if (status.code == GrpcCode::unavailable && std::chrono::steady_clock::now() >= deadline) {
            status = deadline_status();
        }
        transport.fail(std::move(status));
    }

    void take_charge(Use use) {
        charge = std::make_shared<WaitingCharge>(call.service.charges(), use,
                                                 call.service.open_account(call.context));
    }

    Reply reply;
    std::vector<std::string> requests;      // converted from JSON
    std::shared_ptr<WaitingCharge> charge;  // null unless the call is large or can wait for long
};

}  // namespace

Task serve_call(IncomingCall incoming) {
    using Input = CallTransport::Input;
    CallSteps steps(incoming);
    CallTransport& transport = steps.transport;
    if (steps.is_json()) {
        const std::optional<GrpcCode> code =
            co_await answer_without_method(steps.gateway, *steps.json_request, steps.method,
                                           steps.call.context, *steps.json_response);
        if (code) {
            co_return transport.respond_with_json(*code);
        }
    }
    // The service checks the token of other calls, together with their rights.
    if (steps.is_stream() && !steps.method->traits.is_open_to_all) {
        co_await steps.authenticate();
        if (steps.is_ok() && transport.upgrade()) {
            co_return;
        }
    }
    while (steps.is_ok()) {
        const Input input = transport.examine_body();
        if (input == Input::complete) {
            break;
        }
        auto step = input == Input::needs_token ? steps.authenticate() : steps.receive_body();
        co_await std::move(step);
    }
    if (steps.is_ok() && transport.body().size() > small_buffer_bytes_max) {
        co_await steps.wait_for_memory();
    }
    if (steps.is_ok() && steps.is_json()) {
        co_await steps.convert_body();
    }
    if (steps.is_ok()) {
        steps.reply.status = steps.admit();
    }
    // A client that left before its method began wasn't refused. If the node ended the call,
    // Pressure::evicts() has counted that.
    if (steps.reply.status.code == GrpcCode::cancelled) {
        co_return transport.fail(std::move(steps.reply.status));
    }

    if (steps.is_ok() && steps.is_stream()) {
        steps.reply.stream = steps.method->open(steps.call);
    } else if (steps.is_ok()) {
        steps.reply = co_await steps.method->call(steps.call, steps.request());
    }
    steps.charge = nullptr;

    if (steps.reply.stream) {
        co_return co_await steps.serve_stream();
    }
    if (steps.is_ok()) {
        steps.count_response();
    }
    if (steps.is_ok() && steps.is_json()) {
        co_await steps.convert_reply();
    }
    if (steps.is_ok()) {
        transport.respond(std::move(steps.reply.message));
    } else {
        co_await steps.fail();
    }
}

}  // namespace cairn::server::etcd
