#include "server/service/auditor.h"

#include <algorithm>
#include <string>

#include "server/base/clock.h"

namespace cairn::server {
namespace {

// Of a name in the line of a client without a valid token.
constexpr std::size_t strangers_name_bytes_max = 100;

bool has_only_read_operations(const Claim& claim) {
    const auto reads = [](const AuditedOperation& operation) {
        return operation.type == "get" || operation.type == "check";
    };
    return !claim.operations.empty() && std::ranges::all_of(claim.operations, reads);
}

// Completes on the executor, with whether the line is on disk.
auto write_line(AuditLog& log, std::string text, bool is_kept, const Executor& executor) {
    return net::async_initiate<const net::deferred_t, void(bool)>(
        [&log, is_kept, executor](auto handler, std::string line) {
            // std::function must be copyable.
            auto shared = std::make_shared<decltype(handler)>(std::move(handler));
            log.write(std::move(line), is_kept,
                      [executor, shared = std::move(shared)](bool is_written) mutable {
                          net::post(executor, [shared = std::move(shared), is_written] {
                              std::move (*shared)(is_written);
                          });
                      });
        },
        net::deferred, std::move(text));
}

}  // namespace

Problem Auditor::unwritable() const {
    Problem problem =
        passing(Reason::audit_log_failed,
                "The audit log of this node can't be written; retry, or use another node.");
    problem.outcome = Outcome::not_applied;
    problem.has_ready_peer = view_.has_ready_peer;
    return problem;
}

std::optional<Problem> Auditor::refusal(const Claim& claim) const {
    if (!log_ || !is_audited(claim) || log_->is_ready()) {
        return std::nullopt;
    }
    return unwritable();
}

Awaitable<std::optional<Problem>> Auditor::write(const Context& context, const Claim& claim,
                                                 int status, bool has_no_effect, Worker& worker) {
    const std::optional<Served>& served = context.receipt.served;
    const bool was_carried_out = served && is_audited(claim);
    const bool is_stranger = !context.caller.is_admitted() && !was_carried_out;
    if (is_stranger && !log_->admits_stranger(context.address_key)) {
        co_return std::nullopt;
    }
    AuditLine line{.utc_ns = system_clock().utc_ns(),
                   .remote = context.address,
                   .method = context.method,
                   .route = context.route,
                   .name = claim.name,
                   .operations = {claim.operations.data(), claim.operations.size()},
                   .branch = claim.branch,
                   .comment = fsm::is_valid_comment(claim.comment) ? claim.comment : "",
                   .index = served && claim.is_change ? served->index : 0,
                   .status = status};
    line.store = context.caller.store_name();
    line.target = claim.target;
    line.is_bounded = has_no_effect || has_only_read_operations(claim);
    if (is_stranger) {
        line.operations = {};
        line.comment = {};
        line.name_bytes_max = strangers_name_bytes_max;
    }
    if (const fsm::Token* const token = context.caller.owner()) {
        line.token = token->id;
        line.token_name = token->name;
    }
    constexpr std::size_t few_operations_max = 2'000;  // about a millisecond
    const bool is_large = !line.is_bounded && line.operations.size() > few_operations_max;
    std::string text = co_await worker.run(is_large, [&line] { return audit_text(line); });
    const bool is_written = co_await write_line(*log_, std::move(text), was_carried_out, executor_);
    if (is_written) {
        co_return std::nullopt;
    }
    if (!was_carried_out) {
        co_return unwritable();
    }
    Problem problem = passing(
        Reason::audit_log_failed,
        "The audit log of this node can't be written; the request may have been carried out.");
    problem.outcome = Outcome::unknown;
    co_return problem;
}

}  // namespace cairn::server
