#include "server/service/problem.h"

#include <cstddef>
#include <iterator>

namespace cairn::server {
namespace {

struct CauseNames {
    Code code;
    int status;
    Reason::Name usual_reason;
};

// In the order of Cause.
constexpr CauseNames cause_names[] = {
    {Code::invalid, 400, Reason::invalid_request},
    {Code::unauthorized, 401, Reason::invalid_token},
    {Code::unauthorized, 429, Reason::too_many_attempts},
    {Code::forbidden, 403, Reason::not_permitted},
    {Code::not_found, 404, Reason::no_such_value},
    {Code::not_found, 410, Reason::index_too_old},
    {Code::conflict, 412, Reason::condition_failed},
    {Code::not_found, 412, Reason::no_such_value},
    {Code::already_exists, 412, Reason::value_exists},
    {Code::conflict, 409, Reason::wrong_state},
    {Code::too_large, 413, Reason::body_too_large},
    {Code::unsupported_media_type, 415, Reason::unsupported_media_type},
    {Code::idempotency_mismatch, 422, Reason::idempotency_key_reused},
    {Code::overloaded, 503, Reason::overloaded},
    {Code::unavailable, 503, Reason::not_ready},
    {Code::timeout, 504, Reason::timeout},
    {Code::disk_full, 507, Reason::disk_full},
    {Code::quota_exceeded, 507, Reason::store_full},
    {Code::internal, 500, Reason::internal_error},
};
static_assert(std::size(cause_names) == static_cast<std::size_t>(Cause::internal) + 1);

// Until somebody frees space, or the next snapshot does.
constexpr int disk_full_retry_after_s = 10;

Problem failure_problem(Failure failure, std::string_view error) {
    switch (failure) {
        case Failure::no_leader:
            return passing(
                Cause::unavailable,
                error.empty()
                    ? "There is no leader, or it can't be reached; retry, or use another node."
                    : error,
                Reason::no_leader);
        case Failure::overloaded:
            return passing(Cause::overloaded,
                           "This node or the leader is overloaded; retry later.");
        case Failure::dropped:
            if (!error.empty()) {
                return passing(Cause::unavailable, error);
            }
            return passing(Cause::unavailable,
                           "The leader changed before the write was committed; retry it.",
                           Reason::leader_changed);
        case Failure::interrupted:
            return passing(Cause::unavailable, "The leader was lost before it responded.",
                           Reason::leader_changed);
        case Failure::draining:
            return passing(Cause::unavailable, "This node is shutting down; use another node.",
                           Reason::shutting_down);
        case Failure::disk_full:
            return {
                .cause = Cause::disk_full,
                .detail =
                    !error.empty()
                        ? std::string(error)
                        : "A disk is full. Reads and deletes still work; writes need a majority of "
                          "nodes with free space.",
                .retry_after_s = disk_full_retry_after_s};
        case Failure::unknown:
            return {Cause::timeout, "The request timed out."};
        case Failure::unsupported:
            return passing(Cause::unavailable, error, Reason::cluster_too_old);
        case Failure::conflict:
            return {Cause::conflict, std::string(error), Reason::membership_conflict};
        case Failure::not_member:
            return {Cause::not_found, std::string(error), Reason::no_such_member};
        case Failure::disk_error:
            return {Cause::internal, std::string(error), Reason::disk_error};
        case Failure::invalid:
            return invalid(std::string(error));
        case Failure::too_old:
            return {Cause::too_old, std::string(error)};
        case Failure::suspended:
            return passing(Cause::unavailable,
                           "The store is suspended, or has moved to another cluster. An "
                           "administrator sees which with cairn store list.",
                           Reason::store_suspended);
        case Failure::timeout:
        case Failure::none:
            break;
    }
    return {Cause::timeout, "The request timed out; retry, or set a longer timeout (at most 60s)."};
}

}  // namespace

Code code_of(Cause cause) {
    return cause_names[static_cast<std::size_t>(cause)].code;
}

int status_of(Cause cause) {
    return cause_names[static_cast<std::size_t>(cause)].status;
}

Reason::Name reason_of(const Problem& problem) {
    return problem.reason == Reason::none
               ? cause_names[static_cast<std::size_t>(problem.cause)].usual_reason
               : problem.reason;
}

std::string shown(std::string_view text) {
    constexpr std::size_t shown_bytes_max = 64;
    std::string result = "\"";
    result += text.substr(0, shown_bytes_max);
    result += text.size() > shown_bytes_max ? "…\"" : "\"";
    return result;
}

Problem invalid(std::string_view detail, Reason::Name reason) {
    return {Cause::invalid, std::string(detail), reason};
}

Problem passing(Cause cause, std::string_view detail, Reason::Name reason) {
    return {.cause = cause, .detail = std::string(detail), .reason = reason, .retry_after_s = 1};
}

Problem unknown_store_tokens() {
    return passing(
        Cause::unavailable,
        "This node doesn't know the access tokens of every store yet; retry, or use another node.");
}

Problem invalid_token() {
    return {Cause::unauthorized,
            "The token is not valid; it may have been revoked or have expired."};
}

Problem missing_value(std::string_view name) {
    return {Cause::not_found, "The value " + shown(name) + " does not exist."};
}

Problem wrong_index(fsm::Index current_index) {
    return {.cause = Cause::wrong_index,
            .detail =
                "The condition failed: the current index is " + std::to_string(current_index) + ".",
            .current_index = current_index};
}

Problem problem_of(Failure failure, std::string_view error, std::uint64_t leader, bool is_change) {
    Problem problem = failure_problem(failure, error);
    problem.failure = failure;
    problem.leader = failure < Failure::unsupported ? leader : 0;
    if (is_change && (failure == Failure::interrupted || failure == Failure::unknown)) {
        problem.outcome = Outcome::unknown;
        problem.detail +=
            " The write may have been applied. If you sent an Idempotency-Key, retry with it; "
            "otherwise check the current state first.";
    }
    return problem;
}

Problem problem_of(const fsm::Output& output, std::string_view idempotency_key) {
    switch (output.status) {
        case fsm::Status::idempotency_mismatch:
            return {Cause::idempotency_mismatch,
                    "The idempotency key " + shown(idempotency_key) +
                        " was used for another request; use a new one."};
        case fsm::Status::invalid:
            return invalid("The cluster rejected the command as invalid.");
        case fsm::Status::unauthorized:
            return invalid_token();
        case fsm::Status::forbidden:
            return {Cause::forbidden, "Your token doesn't allow this."};
        case fsm::Status::store_full:
            return {.cause = Cause::quota_exceeded,
                    .detail = "The store is full.",
                    .lacks_limit = true};
        case fsm::Status::grant_full:
            return {Cause::quota_exceeded,
                    "The write would exceed the max_bytes of your token's grant.",
                    Reason::grant_full};
        default:  // another node broke the protocol
            return {Cause::internal,
                    "The leader's response doesn't match the request; check that all nodes run the "
                    "same version.",
                    Reason::internal_error, Outcome::unknown};
    }
}

}  // namespace cairn::server
