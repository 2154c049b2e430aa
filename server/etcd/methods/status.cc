// The errors of the etcd API. Clients recognize etcd's by their exact text; those that only Cairn
// has start with "cairn: ".
#include <algorithm>
#include <array>
#include <cctype>
#include <iterator>
#include <string>

#include "server/etcd/methods/method_support.h"

namespace cairn::server::etcd {
namespace {

struct Error {
    GrpcCode code;
    std::string_view text;
};

// In the order of fsm::Refusal.
constexpr Error refusal_errors[] = {
    {GrpcCode::ok, ""},
    {GrpcCode::invalid_argument, "etcdserver: key is not provided"},
    {GrpcCode::invalid_argument, "cairn: a key can have at most 4096 bytes"},
    {GrpcCode::invalid_argument, "cairn: keys that start with .etcd-leases/ are reserved"},
    {GrpcCode::invalid_argument, "etcdserver: key not found"},
    {GrpcCode::invalid_argument, "etcdserver: value is provided"},
    {GrpcCode::invalid_argument, "etcdserver: lease is provided"},
    {GrpcCode::invalid_argument, "etcdserver: invalid sort option"},
    {GrpcCode::invalid_argument, "etcdserver: too many operations in txn request"},
    {GrpcCode::invalid_argument, "etcdserver: duplicate key given in txn request"},
    {GrpcCode::out_of_range, "etcdserver: too large lease TTL"},
    {GrpcCode::invalid_argument,
     "cairn: a txn that can write can't read a past revision; read it with a separate request"},
    {GrpcCode::invalid_argument, "etcdserver: key not found"},
    {GrpcCode::not_found, "etcdserver: requested lease not found"},
    {GrpcCode::failed_precondition, "etcdserver: lease already exists"},
    {GrpcCode::failed_precondition,
     "cairn: a lease can have at most 1000000 keys (10000 before cluster version 11); use another"},
    {GrpcCode::failed_precondition,
     "cairn: a key that is the lease of other values can't have a lease itself"},
    {GrpcCode::out_of_range, "etcdserver: mvcc: required revision has been compacted"},
    {GrpcCode::out_of_range, "etcdserver: mvcc: required revision is a future revision"},
    {GrpcCode::failed_precondition,
     "cairn: one request can delete at most 1000000 keys, and compare or read 2000000 if it can "
     "write (10000 before cluster version 11); use smaller ranges"},
    {GrpcCode::failed_precondition,
     "cairn: the response would be too large (4 MiB of values for a request that can write, "
     "a part of the memory for other txns and sorted ranges, 2 GB for a range); use a limit, "
     "smaller ranges or "
     "no prev_kv"},
};
static_assert(std::size(refusal_errors) ==
              static_cast<std::size_t>(fsm::Refusal::result_too_large) + 1);

// Without a text if etcd has no such error.
Error error_for(const Problem& problem) {
    switch (problem.cause) {
        case Cause::unauthorized:
            return {GrpcCode::unauthenticated, "etcdserver: invalid auth token"};
        case Cause::forbidden:
            return {GrpcCode::permission_denied, "etcdserver: permission denied"};
        case Cause::too_large:
            return {GrpcCode::invalid_argument, "etcdserver: request is too large"};
        case Cause::too_many_attempts:
        case Cause::overloaded:
            // Clients may take this for a request that had no effect.
            return problem.outcome == Outcome::unknown
                       ? Error{GrpcCode::unavailable, "etcdserver: request timed out"}
                       : Error{GrpcCode::resource_exhausted, "etcdserver: too many requests"};
        case Cause::timeout:
            return {GrpcCode::unavailable, "etcdserver: request timed out"};
        case Cause::disk_full:
        case Cause::quota_exceeded:
            return {GrpcCode::resource_exhausted, "etcdserver: mvcc: database space exceeded"};
        case Cause::unavailable:
            return {GrpcCode::unavailable,
                    problem.failure == Failure::no_leader     ? "etcdserver: no leader"
                    : problem.failure == Failure::dropped     ? "etcdserver: leader changed"
                    : problem.failure == Failure::draining    ? "etcdserver: server stopped"
                    : problem.failure == Failure::interrupted ? "etcdserver: request timed out, "
                                                                "possibly due to previous leader "
                                                                "failure"
                                                              : ""};
        case Cause::invalid:
            return {GrpcCode::invalid_argument, ""};
        default:
            return {problem.reason == Reason::no_such_store ? GrpcCode::failed_precondition
                                                            : GrpcCode::internal,
                    ""};
    }
}

struct Hint {
    std::string_view word;  // in the path of gRPC or JSON, in lower case
    std::string_view text;
};

// The first that matches counts.
constexpr auto hints = std::to_array<Hint>({
    {"auth", "Cairn has tokens instead of users and roles: see cairn token --help"},
    {"member", "change the members with cairn serve --join and cairn members"},
    {"hash", "cairn verify checks a node's data"},
    {"alarm", "Cairn has no alarms: writes work again as soon as there is room"},
    {"leader", "move the leadership with cairn members lead"},
    {"rangestream", "use Range"},
});

}  // namespace

Status status_for(const Problem& problem) {
    const Error error = problem.refusal == fsm::Refusal::none
                            ? error_for(problem)
                            : refusal_errors[static_cast<std::size_t>(problem.refusal)];
    return {error.code, error.text.empty() ? "cairn: " + problem.detail : std::string(error.text)};
}

Status status_for(const Problem& problem, const Caller& caller) {
    if (problem.cause == Cause::unauthorized && caller.state() == Caller::State::missing) {
        return {GrpcCode::invalid_argument, "etcdserver: user name is empty"};
    }
    // After "invalid auth token", clients sign in and try again, which can't help a certificate.
    if (problem.cause == Cause::unauthorized && caller.state() == Caller::State::unknown &&
        !caller.has_sent_token()) {
        return status_for({.cause = Cause::forbidden});
    }
    return status_for(problem);
}

// The stream may have begun before authentication was turned on. Clients sign in and resume only
// after this code; one that has no password is refused then.
Status stream_status_for(const Problem& problem, const Caller& caller) {
    if (problem.cause == Cause::unauthorized && !caller.has_sent_token()) {
        return {GrpcCode::unavailable, "etcdserver: user name is empty"};
    }
    return status_for(problem);
}

Status unimplemented(std::string_view path) {
    constexpr std::size_t path_bytes_max = 100;
    std::string words(path.substr(0, path_bytes_max));
    std::ranges::transform(words, words.begin(), [](unsigned char each) {
        return static_cast<char>(std::tolower(each));
    });
    const auto* const hint = std::ranges::find_if(
        hints, [&words](const Hint& each) { return words.find(each.word) != std::string::npos; });
    return {
        GrpcCode::unimplemented,
        "cairn: this method of etcd is not implemented; " +
            std::string(hint == hints.end() ? "see the page etcd.md of the manual" : hint->text)};
}

}  // namespace cairn::server::etcd
