// What the calls that write values have in common: their command for the log, and the problems in
// its output. Internal to the service.
//
// Pure functions for any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "fsm/command.h"
#include "server/service/value_calls.h"

namespace cairn::server {

inline Claim write_claim(std::string_view name, const Guard& guard, bool is_prefix = false) {
    return {.is_change = true,
            .uses = {use_of(fsm::Access::write, name, is_prefix)},
            .name = std::string(name),
            .comment = guard.comment};
}

void set_ttl(std::int64_t ttl_ns, google::protobuf::Duration& message);

std::optional<Problem> check_value_size(std::size_t value_bytes, const Terms& terms);

// Identifies what a write does, so that a key can't be used for two different ones. Kept in the
// replicated state: it must be the same in all versions.
std::uint64_t request_fingerprint(std::string_view command, bool is_conditional);

// Adds the guard's comment to a complete command.
std::optional<Problem> add_comment(const Guard& guard, Write& write);

// `encode(out, idempotency)` appends the command.
template <class Encode>
Result<Write> encode_write(const Guard& guard, const Encode& encode) {
    if (auto problem = check_idempotency_key(guard)) {
        return std::move(*problem);
    }
    Write write;
    if (!guard.fingerprint || !guard.idempotency_key) {
        encode(write.command, fsm::Idempotency{});
    }
    if (guard.idempotency_key) {
        const auto fingerprint = guard.fingerprint.value_or(
            request_fingerprint(write.command.append(guard.comment), guard.is_conditional));
        write.command.clear();
        encode(write.command, fsm::Idempotency{*guard.idempotency_key, fingerprint});
        // The node repeats a waiting write itself.
        write.repeat = guard.wait_ms == 0 ? WriteRepeat::after_leader_change : WriteRepeat::never;
        write.wait_ms = guard.wait_ms;
        write.gives_up = guard.gives_up;
    }
    if (auto problem = guard.comment.empty() ? std::nullopt : add_comment(guard, write)) {
        return std::move(*problem);
    }
    return write;
}

Result<Write> encode_write(const v1::Transaction& transaction, const Guard& guard,
                           const Terms& terms,
                           int operations_max = fsm::transaction_operations_max);

// What the problems of a write say about it.
struct WriteSubject {
    std::string_view name;  // empty: a transaction of the client, whose problems list operations
    const Guard& guard;
    bool has_prev_index_0 = false;  // people mistake it for "create"
    bool needs_value = false;       // of a transaction: a missing value is not a failed condition
};

// For a single write whose status isn't ok, or whose output lacks something.
Problem write_problem(const fsm::Output& output, const WriteSubject& subject);
// For Status::grant_full. The output doesn't say which grant it was, so this names each of the
// caller's that has max_bytes and covers one of the names that the write puts.
Problem grant_problem(const fsm::Output& output, const std::vector<std::string_view>& put_names,
                      const Caller& caller);
// Of a transaction with this many operations.
Result<v1::TransactionOutput> transaction_output(const fsm::Output& output, int operation_count,
                                                 const WriteSubject& subject);

}  // namespace cairn::server
