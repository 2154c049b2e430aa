// Service: the memory for the operations of a large transaction.
#include <utility>

#include "server/service/service.h"

namespace cairn::server {

Awaitable<Result<v1::TransactionOutput>> Service::call(Context& context, Transact&& transaction) {
    return working_bytes_of(transaction) == 0 ? call<Transact>(context, std::move(transaction))
                                              : call_large(context, std::move(transaction));
}

// It doesn't wait for the memory, because it would hold its parsed operations meanwhile.
Awaitable<Result<v1::TransactionOutput>> Service::call_large(Context& context,
                                                             Transact transaction) {
    Charge working(Use::call, open_account(context));
    if (working.try_set(working_bytes_of(transaction))) {
        co_return co_await call<Transact>(context, std::move(transaction));
    }
    Problem problem = no_room(false);
    problem.outcome = Outcome::not_applied;
    context.receipt = {};
    const std::optional<Problem> unaudited =
        co_await settle(context, {}, end_of(problem.reason), true);
    co_return unaudited.value_or(problem);
}

}  // namespace cairn::server
