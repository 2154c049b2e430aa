#include "server/etcd/transport/transport.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <string>
#include <utility>

#include "server/base/clock.h"
#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

const Method* find_method_by(std::string_view Method::* member, std::string_view path) {
    const std::span<const Method> all = methods();
    const auto found = std::ranges::find(all, path, member);
    return found == all.end() || path.empty() ? nullptr : &*found;
}

// After the routes of the HTTP API.
std::size_t route_number_of(std::string_view route) {
    const std::size_t first = first_etcd_route;
    if (const Method* const method = find_grpc_method(route)) {
        return first + 2 + static_cast<std::size_t>(method - methods().data());
    }
    return route == version_path ? first : route == health_path ? first + 1 : 0;
}

Code problem_code_of(GrpcCode code) {
    switch (code) {
        case GrpcCode::invalid_argument:
        case GrpcCode::out_of_range:
        case GrpcCode::cancelled:
            return Code::invalid;
        case GrpcCode::deadline_exceeded:
            return Code::timeout;
        case GrpcCode::not_found:
            return Code::not_found;
        case GrpcCode::permission_denied:
            return Code::forbidden;
        case GrpcCode::resource_exhausted:
            return Code::overloaded;
        case GrpcCode::failed_precondition:
        case GrpcCode::unknown:  // the refusals of locks and elections
            return Code::conflict;
        case GrpcCode::unimplemented:
            return Code::method_not_allowed;
        case GrpcCode::unavailable:
            return Code::unavailable;
        case GrpcCode::unauthenticated:
            return Code::unauthorized;
        default:
            return Code::internal;
    }
}

}  // namespace

const Method* find_grpc_method(std::string_view path) {
    return find_method_by(&Method::grpc_path, path);
}

const Method* find_json_method(std::string_view path) {
    for (const std::string_view version : {"/v3/", "/v3beta/"}) {
        if (path.starts_with(version)) {
            return find_method_by(&Method::json_path, path.substr(version.size() - 1));
        }
    }
    return nullptr;
}

std::optional<std::string_view> token_in(std::string_view value) {
    constexpr std::string_view bearer = "Bearer ";
    if (equal_ignoring_case(value.substr(0, bearer.size()), bearer)) {
        value.remove_prefix(bearer.size());
    }
    return value.empty() ? std::nullopt : std::optional(value);
}

// At most 8 digits and a unit.
std::optional<std::chrono::nanoseconds> parse_timeout(std::string_view value) {
    if (value.size() < 2 || value.size() > 9) {
        return std::nullopt;
    }
    std::uint32_t digits = 0;
    const auto [end, error] = std::from_chars(value.data(), &value.back(), digits);
    if (error != std::errc() || end != &value.back()) {
        return std::nullopt;
    }
    using namespace std::chrono_literals;
    constexpr std::string_view unit_letters = "HMSmun";
    constexpr auto units = std::to_array<std::chrono::nanoseconds>({1h, 1min, 1s, 1ms, 1us, 1ns});
    constexpr std::chrono::nanoseconds timeout_max = std::chrono::years(100);
    const std::size_t place = unit_letters.find(value.back());
    if (place == std::string_view::npos) {
        return std::nullopt;
    }
    return units[place] * std::min<std::int64_t>(digits, timeout_max / units[place]);
}

TimePoint deadline_after(std::optional<std::chrono::nanoseconds> timeout) {
    return timeout ? std::chrono::steady_clock::now() + *timeout : TimePoint::max();
}

bool apply_deadline(TimePoint deadline, const Service& service, Context& context) {
    if (deadline == TimePoint::max()) {
        return true;
    }
    const std::int64_t left_ms =
        std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now())
            .count();
    if (left_ms > 0 && left_ms < service.options().default_timeout_ms) {
        context.timeout_ms = static_cast<int>(left_ms);
        context.waited_ms = 0;  // that time is deducted already
    }
    return left_ms > 0;
}

void add_waited(TimePoint began, Context& context) {
    const auto waited = std::chrono::steady_clock::now() - began;
    context.waited_ms += static_cast<int>(waited / std::chrono::milliseconds(1));
}

Awaitable<Status> require_token(Service& service, Context& context) {
    std::optional<Problem> problem;
    if (context.caller.needs_confirmation()) {
        problem = co_await confirm_caller(service, context);
    }
    if (!problem && !context.caller.is_admitted()) {
        problem = context.caller.refusal();
        std::optional<Problem> unaudited =
            co_await service.settle(context, {}, status_of(problem->cause), false);
        problem = unaudited ? std::move(unaudited) : std::move(problem);
    }
    co_return problem ? status_for(*problem, context.caller) : Status();
}

Status review_token(const Service& service, Caller& caller) {
    caller.refresh(service.view().tokens);
    const std::optional<Problem> refusal = caller.refusal();
    return refusal ? stream_status_for(*refusal, caller) : Status();
}

int http_status_of(GrpcCode code) {
    switch (code) {
        case GrpcCode::ok:
            return 200;
        case GrpcCode::invalid_argument:
        case GrpcCode::failed_precondition:
        case GrpcCode::out_of_range:
            return 400;
        case GrpcCode::unauthenticated:
            return 401;
        case GrpcCode::permission_denied:
            return 403;
        case GrpcCode::not_found:
            return 404;
        case GrpcCode::cancelled:
            return 408;
        case GrpcCode::resource_exhausted:
            return 429;
        case GrpcCode::unimplemented:
            return 501;
        case GrpcCode::unavailable:
            return 503;
        case GrpcCode::deadline_exceeded:
            return 504;
        default:
            return 500;
    }
}

void log_call(Connection& connection, const Context& context, const CallRecord& record) {
    GatewayState& gateway = connection.gateway();
    const std::int64_t duration_ns =
        record.received_ns == 0 ? 0 : system_clock().steady_ns() - record.received_ns;
    gateway.statistics->count_request(route_number_of(context.route), context.route,
                                      method_number(context.method), record.status, duration_ns);
    if (record.code != GrpcCode::ok) {
        gateway.statistics->count_problem(problem_code_of(record.code));
    }
    if (gateway.options.access_log) {
        const std::string id =
            context.request_id.empty() ? gateway.request_ids.next() : context.request_id;
        write_access_line(connection,
                          {.method = context.method,
                           .target = record.target,
                           .route = context.route,
                           .bytes = record.bytes,
                           .duration_ns = duration_ns,
                           .index = context.receipt.served ? context.receipt.served->index : 0,
                           .request_id = id,
                           .trace_id = context.trace_id},
                          record.status, context.caller);
    }
}

}  // namespace cairn::server::etcd
