// Why a call has no result. Each front end renders it in its own way.
//
// Plain values, for any thread. `detail` may contain anything that a client sent.
#pragma once

#include <cstddef>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include <boost/system/result.hpp>

#include "fsm/types.h"
#include "server/base/error_table.h"
#include "server/store/backend.h"

namespace cairn::server {

// Whether a failed write was applied.
enum class Outcome : std::uint8_t { none, not_applied, unknown };

// An operation of a transaction whose condition failed.
struct FailedOperation {
    std::uint32_t number = 0;
    std::string name;
    fsm::Index current_index = 0;  // 0: the value doesn't exist
};

struct Problem {
    int status() const { return row_of(reason).status; }
    Code code() const { return row_of(reason).code; }

    Reason reason = Reason::internal_error;
    std::string detail;  // for people
    Outcome outcome = Outcome::none;
    int retry_after_s = 0;         // 0: a retry doesn't help, or needn't wait
    fsm::Index current_index = 0;  // of the value whose condition failed; 0: none
    std::uint64_t leader = 0;      // 0: not known, or of no use
    std::vector<FailedOperation> failed = {};
    std::size_t max_value_bytes = 0;  // the limit, if a value or body is too large; otherwise 0
    // More exactly than `reason`, for the errors of the etcd API.
    Failure failure = Failure::none;
    fsm::Refusal refusal = fsm::Refusal::none;
    // This node has a problem of its own and has done nothing, while another node is ready.
    bool has_ready_peer = false;
    bool lacks_limit = false;  // true until the service has added the limit to `detail`
};

// Boost calls this if a program takes the value of a result that has none, which is a bug.
[[noreturn]] inline void throw_exception_from_error(const Problem& problem,
                                                    const boost::source_location& /*where*/) {
    throw std::logic_error(problem.detail);
}

template <class T>
using Result = boost::system::result<T, Problem>;

// How a request ended, for the audit log and the report of clients.
struct RequestEnd {
    enum class Kind : std::uint8_t {
        answered,  // also with a missing value or a failed condition, or with a timeout
        refused,
        denied,  // for its credentials or rights; it is audited even if it is a read
    };

    Kind kind = Kind::answered;
    int status = 200;  // the service only records it
};

// For a response with this HTTP status.
RequestEnd end_of_response(int status);
RequestEnd end_of(Reason reason);

// At most 64 bytes of what a client sent, in quotes, for a detail.
std::string shown(std::string_view text);

Problem invalid(std::string_view detail, Reason reason = Reason::invalid_request);
// Something that passes: the client should retry after a second.
Problem passing(Reason reason, std::string_view detail);
Problem invalid_token();
// For a token that may be valid.
Problem unknown_store_tokens();
Problem missing_value(std::string_view name);
Problem wrong_index(fsm::Index current_index);

// Returns the problem for a request that the node didn't carry out. `error` is Request::error.
Problem problem_of(Failure failure, std::string_view error, std::uint64_t leader, bool is_change);
// For a command that the state machine rejected for a reason that any command can have, or whose
// output isn't of the expected kind.
Problem problem_of(const fsm::Output& output, std::string_view idempotency_key);

}  // namespace cairn::server
