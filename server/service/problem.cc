#include "server/service/problem.h"

#include <cstddef>

namespace cairn::server {
namespace {

// Until somebody frees space, or the next snapshot does.
constexpr int disk_full_retry_after_s = 10;

Problem failure_problem(Failure failure, std::string_view error) {
    switch (failure) {
        case Failure::no_leader:
            return passing(
                Reason::no_leader,
                error.empty()
                    ? "There is no leader, or it can't be reached; retry, or use another node."
                    : error);
        case Failure::overloaded:
            return passing(Reason::overloaded,
                           "This node or the leader is overloaded; retry later.");
        case Failure::dropped:
            if (!error.empty()) {
                return passing(Reason::not_ready, error);
            }
            return passing(Reason::leader_changed,
                           "The leader changed before the write was committed; retry it.");
        case Failure::interrupted:
            return passing(Reason::leader_changed, "The leader was lost before it responded.");
        case Failure::draining:
            return passing(Reason::shutting_down, "This node is shutting down; use another node.");
        case Failure::disk_full:
            return {
                .reason = Reason::disk_full,
                .detail =
                    !error.empty()
                        ? std::string(error)
                        : "A disk is full. Reads and deletes still work; writes need a majority of "
                          "nodes with free space.",
                .retry_after_s = disk_full_retry_after_s};
        case Failure::unknown:
            return {Reason::timeout, "The request timed out."};
        case Failure::unsupported:
            return passing(Reason::cluster_too_old, error);
        case Failure::conflict:
            return {Reason::membership_conflict, std::string(error)};
        case Failure::not_member:
            return {Reason::no_such_member, std::string(error)};
        case Failure::disk_error:
            return {Reason::disk_error, std::string(error)};
        case Failure::invalid:
            return invalid(std::string(error));
        case Failure::too_old:
            return {Reason::index_too_old, std::string(error)};
        case Failure::suspended:
            return passing(Reason::store_suspended,
                           "The store is suspended, or has moved to another cluster. An "
                           "administrator sees which with cairn store list.");
        case Failure::stuck:
            return passing(Reason::not_ready, error.empty() ? stuck_text({}) : error);
        case Failure::timeout:
        case Failure::none:
            break;
    }
    return {Reason::timeout,
            "The request timed out; retry, or set a longer timeout (at most 60s)."};
}

}  // namespace

RequestEnd end_of_response(int status) {
    if (status == 401 || status == 403 || status == 429) {
        return {RequestEnd::Kind::denied, status};
    }
    // After a timeout, the request may have been carried out.
    const bool is_answer = status < 400 || status == 404 || status == 409 || status == 410 ||
                           status == 412 || status == 504;
    return {is_answer ? RequestEnd::Kind::answered : RequestEnd::Kind::refused, status};
}

RequestEnd end_of(Reason reason) {
    return end_of_response(row_of(reason).status);
}

std::string shown(std::string_view text) {
    constexpr std::size_t shown_bytes_max = 64;
    std::string result = "\"";
    result += text.substr(0, shown_bytes_max);
    result += text.size() > shown_bytes_max ? "…\"" : "\"";
    return result;
}

Problem invalid(std::string_view detail, Reason reason) {
    return {reason, std::string(detail)};
}

Problem passing(Reason reason, std::string_view detail) {
    return {.reason = reason, .detail = std::string(detail), .retry_after_s = 1};
}

Problem unknown_store_tokens() {
    return passing(
        Reason::not_ready,
        "This node doesn't know the access tokens of every store yet; retry, or use another node.");
}

Problem invalid_token() {
    return {Reason::invalid_token,
            "The token is not valid; it may have been revoked or have expired."};
}

Problem missing_value(std::string_view name) {
    return {Reason::no_such_value, "The value " + shown(name) + " does not exist."};
}

Problem wrong_index(fsm::Index current_index) {
    return {.reason = Reason::condition_failed,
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
            return {Reason::idempotency_key_reused,
                    "The idempotency key " + shown(idempotency_key) +
                        " was used for another request; use a new one."};
        case fsm::Status::invalid:
            return invalid("The cluster rejected the command as invalid.");
        case fsm::Status::unauthorized:
            return invalid_token();
        case fsm::Status::forbidden:
            return {Reason::not_permitted, "Your token doesn't allow this."};
        case fsm::Status::store_full:
            return {
                .reason = Reason::store_full, .detail = "The store is full.", .lacks_limit = true};
        case fsm::Status::grant_full:
            return {Reason::grant_full,
                    "The write would exceed the max_bytes of your token's grant."};
        case fsm::Status::ok:
        case fsm::Status::not_found:
        case fsm::Status::conflict:
        case fsm::Status::already_exists:
        case fsm::Status::frozen:
        case fsm::Status::suspended:
            break;
    }
    // Another node broke the protocol.
    return {Reason::internal_error,
            "The leader's response doesn't match the request; check that all nodes run the "
            "same version.",
            Outcome::unknown};
}

}  // namespace cairn::server
