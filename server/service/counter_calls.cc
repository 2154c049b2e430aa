#include "server/service/counter_calls.h"

#include "server/base/name_check.h"
#include "server/service/write_command.h"

namespace cairn::server {

void encode_add(const Add& add, v1::TransactionOperation::Add& operation) {
    fsm::set_any_name(add.name, operation);
    operation.set_by(add.addition.by);
    if (add.addition.min != INT64_MIN) {
        operation.set_min(add.addition.min);
    }
    if (add.addition.max != INT64_MAX) {
        operation.set_max(add.addition.max);
    }
    if (add.ttl_ns) {
        set_ttl(*add.ttl_ns, *operation.mutable_ttl());
    }
    if (add.prev_index) {
        operation.set_prev_index(*add.prev_index);
    }
}

Result<Write> query_of(Add& add, const Terms& terms) {
    if (!is_name(add.name, false)) {
        return invalid(name_rule);
    }
    v1::Transaction transaction;
    encode_add(add, *transaction.add_operations()->mutable_add());
    return encode_write(transaction, add.guard, terms);
}

Claim claim_of(const Add& add) {
    return write_claim(add.name, add.guard);
}

Result<Added> result_of(const Add& add, Write::Answer& answer, const Context& context) {
    if (answer.output.status == fsm::Status::grant_full) {
        return grant_problem(answer.output, {add.name}, context.caller);
    }
    const Result<v1::TransactionOutput> output = transaction_output(
        answer.output, 1,
        {.name = add.name, .guard = add.guard, .needs_value = add.prev_index.has_value()});
    if (!output) {
        return output.error();
    }
    return Added{output->results(0).add().value(), output->index()};
}

}  // namespace cairn::server
