#include "server/service/write_command.h"

#include <algorithm>
#include <string>

#include "fsm/transaction.h"
#include "server/base/duration.h"

namespace cairn::server {
namespace {

using v1::TransactionFailure;

std::string_view create_hint(const WriteSubject& subject) {
    return subject.has_prev_index_0 ? " \"prev_index\":0 means any existing value; to create a "
                                      "value only if it doesn't exist, use \"create\":true."
                                    : "";
}

Problem missing_for(const WriteSubject& subject) {
    Problem problem = missing_value(subject.name);
    problem.reason =
        subject.guard.is_conditional ? Reason::missing_for_guard : Reason::no_such_value;
    problem.detail += create_hint(subject);
    return problem;
}

Problem operation_problem(const TransactionFailure& failure, const WriteSubject& subject) {
    const std::string name = shown(fsm::any_name(failure));
    switch (failure.reason()) {
        case TransactionFailure::NO_LEASE:
            return {Reason::no_such_lease, "The lease " + name + " doesn't exist."};
        case TransactionFailure::LEASE_FULL:
            return {Reason::lease_full,
                    "The lease " + name + " has " +
                        std::to_string(fsm::tied_values_max_of(fsm::any_name(failure))) +
                        " values already."};
        case TransactionFailure::LEASE_TIED:
            return invalid("A lease can't have a lease itself: " + name + ".",
                           Reason::lease_has_lease);
        case TransactionFailure::TOO_MANY:
            return {
                Reason::too_many_deletes,
                "With " + name + ", the request deletes more than " +
                    std::to_string(fsm::deleted_together_max) +
                    " values, including those that end with their lease; delete fewer at once."};
        case TransactionFailure::NOT_A_COUNTER:
            return {
                Reason::not_a_counter,
                "The value " + name +
                    " isn't a whole number of 64 bits in decimal, without spaces or a line break."};
        case TransactionFailure::COUNTER_OVERFLOW:
            return {Reason::counter_overflow, "The sum for " + name + " doesn't fit into 64 bits."};
        case TransactionFailure::OUT_OF_RANGE:
            return {Reason::out_of_range, "The sum for " + name + " would be beyond its limit."};
        case TransactionFailure::IS_LEASE:
            return {Reason::condition_failed,
                    "Other values are tied to the lease " + name + ", and would end with it."};
        default:
            break;
    }
    if (failure.current_index() == 0) {
        return {Reason::condition_failed, "The condition failed: " + name + " doesn't exist." +
                                              std::string(create_hint(subject))};
    }
    return {.reason = Reason::condition_failed,
            .detail = "The condition failed: the current index of " + name + " is " +
                      std::to_string(failure.current_index()) + ".",
            .current_index = subject.name.empty() ? 0 : failure.current_index()};
}

// Invalid input is reported before limits, and limits before failed conditions.
int rank_of(const TransactionFailure& failure) {
    switch (failure.reason()) {
        case TransactionFailure::LEASE_TIED:
            return 2;
        case TransactionFailure::CONDITION:
        case TransactionFailure::NO_LEASE:
        case TransactionFailure::OUT_OF_RANGE:
            return 0;
        default:
            return 1;
    }
}

Problem transaction_problem(const v1::TransactionOutput& output, const WriteSubject& subject) {
    if (subject.needs_value && output.failed(0).current_index() == 0) {
        return missing_for(subject);
    }
    Problem problem =
        operation_problem(*std::ranges::max_element(output.failed(), {}, rank_of), subject);
    if (subject.name.empty()) {
        for (const TransactionFailure& failure : output.failed()) {
            problem.failed.push_back(
                {failure.operation(), fsm::any_name(failure), failure.current_index()});
        }
    }
    return problem;
}

}  // namespace

void set_ttl(std::int64_t ttl_ns, google::protobuf::Duration& message) {
    message.set_seconds(ttl_ns / ns_per_s);
    message.set_nanos(static_cast<std::int32_t>(ttl_ns % ns_per_s));
}

std::optional<Problem> check_value_size(std::size_t value_bytes, const Terms& terms) {
    if (value_bytes <= terms.max_value_bytes) {
        return std::nullopt;
    }
    return Problem{.reason = Reason::value_too_large,
                   .detail = "The value is too large; the limit is " +
                             std::to_string(terms.max_value_bytes) + " bytes (--max-value-bytes).",
                   .max_value_bytes = terms.max_value_bytes};
}

std::optional<Problem> check_idempotency_key(const Guard& guard) {
    constexpr std::size_t key_bytes_max = 255;
    const auto is_visible = [](char c) { return c > ' ' && c < '\x7f'; };
    const std::optional<std::string>& key = guard.idempotency_key;
    if (!key ||
        (!key->empty() && key->size() <= key_bytes_max && std::ranges::all_of(*key, is_visible))) {
        return std::nullopt;
    }
    return invalid(
        "An idempotency key must have 1 to 255 visible ASCII characters, without spaces.");
}

std::optional<Problem> check_comment(std::string_view comment) {
    if (fsm::is_valid_comment(comment)) {
        return std::nullopt;
    }
    return invalid(comment.size() > fsm::comment_bytes_max
                       ? "The comment has " + std::to_string(comment.size()) +
                             " bytes; the limit is " + std::to_string(fsm::comment_bytes_max) + "."
                       : "The comment must be text in UTF-8.");
}

std::optional<Problem> add_comment(const Guard& guard, Write& write) {
    std::optional<Problem> problem = check_comment(guard.comment);
    if (!problem) {
        fsm::append_comment(guard.comment, write.command);
    }
    return problem;
}

// FNV-1a.
std::uint64_t request_fingerprint(std::string_view command, bool is_conditional) {
    constexpr std::uint64_t prime = 0x100000001b3U;
    std::uint64_t hash = 0xcbf29ce484222325U;
    for (const char c : command) {
        hash = (hash ^ static_cast<unsigned char>(c)) * prime;
    }
    return (hash ^ (is_conditional ? 1U : 0U)) * prime;
}

Result<Write> encode_write(const v1::Transaction& transaction, const Guard& guard,
                           const Terms& terms, int operations_max) {
    for (const v1::TransactionOperation& operation : transaction.operations()) {
        if (auto problem = check_value_size(operation.put().value().size(), terms)) {
            return std::move(*problem);
        }
    }
    if (const std::string fault = fsm::transaction_fault(transaction, operations_max);
        !fault.empty()) {
        return invalid(fault);
    }
    Result<Write> write = encode_write(guard, [&](std::string& out, const auto& idempotency) {
        fsm::encode_transaction(transaction, out, idempotency);
    });
    if (write) {
        write->only_reads = fsm::only_reads(transaction);
        if (fsm::has_computed_puts(transaction) || fsm::checks_folder(transaction)) {
            write->needed_version = fsm::moves_version;
        }
    }
    return write;
}

Problem write_problem(const fsm::Output& output, const WriteSubject& subject) {
    switch (output.status) {
        case fsm::Status::not_found:
            return missing_for(subject);
        case fsm::Status::conflict:
            return wrong_index(output.index);
        case fsm::Status::already_exists:
            return {.reason = Reason::value_exists,
                    .detail = "The value " + shown(subject.name) + " already exists.",
                    .current_index = output.index};
        default:
            return problem_of(output, subject.guard.idempotency_key.value_or(""));
    }
}

Problem grant_problem(const fsm::Output& output, const std::vector<std::string_view>& put_names,
                      const Caller& caller) {
    Problem problem = problem_of(output, {});
    if (caller.token() == nullptr) {  // this node is behind, and knows no tokens yet
        return problem;
    }
    std::string limits;
    for (const fsm::Grant& grant : caller.token()->grants) {
        const auto is_covered = [&](std::string_view name) {
            return name.starts_with(grant.prefix);
        };
        if (grant.max_bytes != 0 && std::ranges::any_of(put_names, is_covered)) {
            limits += (limits.empty() ? "" : ", and ") + std::to_string(grant.max_bytes) +
                      " bytes under " + shown(grant.prefix);
        }
    }
    problem.detail += " The token " + shown(caller.token()->name) + " allows at most " + limits +
                      ". Delete values there, or ask an administrator for a higher limit.";
    return problem;
}

Result<v1::TransactionOutput> transaction_output(const fsm::Output& output, int operation_count,
                                                 const WriteSubject& subject) {
    if (output.kind == fsm::Output::Kind::transaction && output.status == fsm::Status::invalid) {
        return invalid("The transaction would return or move more than " +
                           std::to_string(fsm::returned_bytes_max) +
                           " bytes of values; get or move fewer at once.",
                       Reason::result_too_large);
    }
    v1::TransactionOutput message;
    const bool is_read =
        output.value && message.ParseFromArray(output.value->bytes.data(),
                                               static_cast<int>(output.value->bytes.size()));
    if (is_read && message.failed_size() > 0) {
        return transaction_problem(message, subject);
    }
    if (!is_read || message.results_size() != operation_count) {
        return problem_of(output, subject.guard.idempotency_key.value_or(""));
    }
    return message;
}

}  // namespace cairn::server
