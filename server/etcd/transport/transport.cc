#include "server/etcd/transport/transport.h"

#include <algorithm>
#include <array>
#include <charconv>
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

struct CodeMeaning {
    GrpcCode code;
    int http_status;
    std::optional<Code> problem_code;  // for metrics
};

constexpr auto code_meanings = std::to_array<CodeMeaning>({
    {GrpcCode::ok, 200, std::nullopt},
    {GrpcCode::cancelled, 408, Code::invalid},
    {GrpcCode::unknown, 500, Code::conflict},  // the refusals of locks and elections
    {GrpcCode::invalid_argument, 400, Code::invalid},
    {GrpcCode::deadline_exceeded, 504, Code::timeout},
    {GrpcCode::not_found, 404, Code::not_found},
    {GrpcCode::permission_denied, 403, Code::forbidden},
    {GrpcCode::resource_exhausted, 429, Code::overloaded},
    {GrpcCode::failed_precondition, 400, Code::conflict},
    {GrpcCode::out_of_range, 400, Code::invalid},
    {GrpcCode::unimplemented, 501, Code::method_not_allowed},
    {GrpcCode::unavailable, 503, Code::unavailable},
    {GrpcCode::unauthenticated, 401, Code::unauthorized},
});

CodeMeaning meaning_of(GrpcCode code) {
    const auto* const found = std::ranges::find(code_meanings, code, &CodeMeaning::code);
    return found != code_meanings.end() ? *found : CodeMeaning{code, 500, Code::internal};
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
    std::optional<Problem> problem = co_await confirm_caller(service, context);
    if (!problem && !context.caller.is_admitted()) {
        problem = context.caller.refusal();
        std::optional<Problem> unaudited =
            co_await service.settle(context, {}, end_of(problem->reason), false);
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
    return meaning_of(code).http_status;
}

void log_call(Connection& connection, const Context& context, const CallRecord& record) {
    const std::int64_t duration_ns =
        record.received_ns == 0 ? 0 : system_clock().steady_ns() - record.received_ns;
    log_request(connection, context,
                {.target = record.target,
                 .status = record.status,
                 .bytes = record.bytes,
                 .duration_ns = duration_ns},
                meaning_of(record.code).problem_code);
}

}  // namespace cairn::server::etcd
