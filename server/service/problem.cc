#include "server/service/problem.h"

#include <cstddef>

namespace cairn::server {
namespace {

struct CauseNames {
    Code code;
    int status;
    Reason usual_reason;
};

constexpr CauseNames names_of_cause(Cause cause) {
    switch (cause) {
        case Cause::invalid:
            return {Code::invalid, 400, Reason::invalid_request};
        case Cause::unauthorized:
            return {Code::unauthorized, 401, Reason::invalid_token};
        case Cause::too_many_attempts:
            return {Code::unauthorized, 429, Reason::too_many_attempts};
        case Cause::forbidden:
            return {Code::forbidden, 403, Reason::not_permitted};
        case Cause::not_found:
            return {Code::not_found, 404, Reason::no_such_value};
        case Cause::too_old:
            return {Code::not_found, 410, Reason::index_too_old};
        case Cause::wrong_index:
            return {Code::conflict, 412, Reason::condition_failed};
        case Cause::missing_for_guard:
            return {Code::not_found, 412, Reason::no_such_value};
        case Cause::already_exists:
            return {Code::already_exists, 412, Reason::value_exists};
        case Cause::conflict:
            return {Code::conflict, 409, Reason::wrong_state};
        case Cause::too_large:
            return {Code::too_large, 413, Reason::body_too_large};
        case Cause::unsupported_media_type:
            return {Code::unsupported_media_type, 415, Reason::unsupported_media_type};
        case Cause::idempotency_mismatch:
            return {Code::idempotency_mismatch, 422, Reason::idempotency_key_reused};
        case Cause::overloaded:
            return {Code::overloaded, 503, Reason::overloaded};
        case Cause::unavailable:
            return {Code::unavailable, 503, Reason::not_ready};
        case Cause::timeout:
            return {Code::timeout, 504, Reason::timeout};
        case Cause::disk_full:
            return {Code::disk_full, 507, Reason::disk_full};
        case Cause::quota_exceeded:
            return {Code::quota_exceeded, 507, Reason::store_full};
        case Cause::internal:
            break;
    }
    return {Code::internal, 500, Reason::internal_error};
}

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
        case Failure::stuck:
            return passing(Cause::unavailable, error.empty() ? stuck_text({}) : error);
        case Failure::timeout:
        case Failure::none:
            break;
    }
    return {Cause::timeout, "The request timed out; retry, or set a longer timeout (at most 60s)."};
}

}  // namespace

Code code_of(Cause cause) {
    return names_of_cause(cause).code;
}

int status_of(Cause cause) {
    return names_of_cause(cause).status;
}

Reason reason_of(const Problem& problem) {
    return problem.reason == Reason::none ? names_of_cause(problem.cause).usual_reason
                                          : problem.reason;
}

RequestEnd end_of(Cause cause) {
    switch (cause) {
        case Cause::unauthorized:
        case Cause::too_many_attempts:
        case Cause::forbidden:
            return {RequestEnd::Kind::denied, status_of(cause)};
        case Cause::not_found:
        case Cause::too_old:
        case Cause::wrong_index:
        case Cause::missing_for_guard:
        case Cause::already_exists:
        case Cause::conflict:
        case Cause::timeout:  // the request may have been carried out
            return {RequestEnd::Kind::answered, status_of(cause)};
        case Cause::invalid:
        case Cause::too_large:
        case Cause::unsupported_media_type:
        case Cause::idempotency_mismatch:
        case Cause::overloaded:
        case Cause::unavailable:
        case Cause::disk_full:
        case Cause::quota_exceeded:
        case Cause::internal:
            break;
    }
    return {RequestEnd::Kind::refused, status_of(cause)};
}

std::string shown(std::string_view text) {
    constexpr std::size_t shown_bytes_max = 64;
    std::string result = "\"";
    result += text.substr(0, shown_bytes_max);
    result += text.size() > shown_bytes_max ? "…\"" : "\"";
    return result;
}

Problem invalid(std::string_view detail, Reason reason) {
    return {Cause::invalid, std::string(detail), reason};
}

Problem passing(Cause cause, std::string_view detail, Reason reason) {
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
    problem.has_ready_peer = failure == Failure::stuck;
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
        case fsm::Status::ok:
        case fsm::Status::not_found:
        case fsm::Status::conflict:
        case fsm::Status::already_exists:
        case fsm::Status::frozen:
        case fsm::Status::suspended:
            break;
    }
    // Another node broke the protocol.
    return {Cause::internal,
            "The leader's response doesn't match the request; check that all nodes run the "
            "same version.",
            Reason::internal_error, Outcome::unknown};
}

}  // namespace cairn::server
