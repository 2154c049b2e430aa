#include "server/service/value_calls.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "fsm/transaction.h"
#include "server/base/duration.h"
#include "server/base/name_check.h"
#include "server/base/random_number.h"
#include "server/service/write_command.h"

namespace cairn::server {
namespace {

static_assert(duration_max_ns == fsm::ttl_ns_max, "a ttl that is accepted must not fail to apply");

Claim read_claim(std::string_view name, bool is_prefix) {
    return {.uses = {use_of(fsm::Access::read, name, is_prefix)}, .name = std::string(name)};
}

// The AtomicValue protocol has neither leases nor keep_expiry.
bool needs_transaction(const Put& put) {
    return !put.lease.empty() || put.keep_expiry;
}

// Returns the result of a transaction with one put or touch.
Result<Written> written_by_transaction(const fsm::Output& output, const WriteSubject& subject) {
    const Result<v1::TransactionOutput> message = transaction_output(output, 1, subject);
    if (!message) {
        return message.error();
    }
    const v1::TransactionResult::Put& put = message->results(0).put();
    Written written{put.index(), put.created(), std::nullopt};
    if (put.has_prev_value()) {
        written.prev_value = {fsm::Bytes(put.prev_value().value()), put.prev_value().index(), 0,
                              fsm::Bytes::or_null(fsm::any_prev_lease(put))};
    }
    return written;
}

AuditedOperation audited(const v1::TransactionOperation& operation) {
    const std::string_view name = fsm::operation_name(operation);
    switch (operation.operation_case()) {
        case v1::TransactionOperation::kPut:
            return {"put", name};
        case v1::TransactionOperation::kDelete:
            return {"delete", name};
        case v1::TransactionOperation::kCheck:
            return {"check", name};
        case v1::TransactionOperation::kGet:
            return {"get", name};
        case v1::TransactionOperation::kTouch:
            return {"touch", name};
        case v1::TransactionOperation::kDeletePrefix:
            return {"delete_prefix", name};
        case v1::TransactionOperation::kAdd:
            return {"add", name};
        case v1::TransactionOperation::kMove:
            return {"move", name};
        case v1::TransactionOperation::OPERATION_NOT_SET:
            break;
    }
    return {"none", {}};
}

std::vector<std::string_view> put_names(const v1::Transaction& transaction) {
    std::vector<std::string_view> names;
    for (const v1::TransactionOperation& operation : transaction.operations()) {
        if (operation.has_put() || operation.has_move() || operation.has_add()) {
            names.push_back(fsm::operation_name(operation));
        }
    }
    return names;
}

// A waiting write is sent again after a change of the leader, which is safe only with a key.
void add_key_for_wait(Guard& guard) {
    if (!guard.idempotency_key) {
        guard.idempotency_key = std::to_string(random_number()) + std::to_string(random_number());
    }
}

// `command` is a set or an update.
template <class Command>
std::optional<Problem> check_input(const Command& command, const Terms& terms) {
    if (command.has_ttl() && !fsm::ttl_ns_of(command.ttl())) {
        return invalid("ttl must be a positive duration of at most 100 years.");
    }
    return check_value_size(command.value().size(), terms);
}

}  // namespace

// ---- reads

Result<Get> query_of(Get& get, const Terms& /*terms*/) {
    return get.is_prefix || is_name(get.name, false) ? Result<Get>(get) : invalid(name_rule);
}

Claim claim_of(const Get& get) {
    return read_claim(get.name, get.is_prefix);
}

Claim claim_of(const List& list) {
    return read_claim(list.prefix, true);
}

Result<ListVersions> query_of(ListVersions& list, const Terms& /*terms*/) {
    return is_name(list.name, false) ? Result<ListVersions>(list) : invalid(name_rule);
}

Claim claim_of(const ListVersions& list) {
    return read_claim(list.name, false);
}

Result<ListVersions::Answer> result_of(const ListVersions& /*list*/, ListVersions::Answer& answer,
                                       const Context& context) {
    for (fsm::PastValue& version : answer) {
        hide_unreadable_move(context.caller, version.notes.attribution);
    }
    return std::move(answer);
}

void hide_unreadable_move(const Caller& caller, fsm::Attribution& attribution) {
    const auto if_readable = [&caller](std::string_view name) {
        return !name.empty() && caller.allows({fsm::Access::read, name}) ? name
                                                                         : std::string_view();
    };
    const fsm::Move move = attribution.move();
    const fsm::Move readable{if_readable(move.from), if_readable(move.to)};
    if (readable.from != move.from || readable.to != move.to) {
        attribution = attribution.with(readable);
    }
}

Claim claim_of(const GetUsage& usage) {
    return read_claim(usage.prefix, true);
}

Claim claim_of(const ListWaiters& list) {
    return read_claim(list.prefix, true);
}

Claim claim_of(const GetOutcome& /*get*/) {
    return {};
}

// ---- Put

void move_put(Put& put, v1::TransactionOperation::Put& operation) {
    fsm::set_any_name(put.name, operation);
    operation.set_value(std::move(put.value));
    operation.set_create(put.create);
    operation.set_keep_expiry(put.keep_expiry);
    fsm::set_any_lease(put.lease, operation);
    fsm::set_wanted_marks(put.marks, operation);
    if (put.ttl_ns) {
        set_ttl(*put.ttl_ns, *operation.mutable_ttl());
    }
    if (put.prev_index) {
        operation.set_prev_index(*put.prev_index);
    }
}

std::size_t bytes_of(const Put& put) {
    return put.value.size();
}

Result<Write> query_of(Put& put, const Terms& terms) {
    if (!is_name(put.name, false)) {
        return invalid(name_rule);
    }
    if (put.guard.wait_ms != 0) {
        if (!put.create) {
            return invalid(
                "Only a write that creates the value can wait for its name; add If-None-Match: * "
                "or \"create\":true.");
        }
        add_key_for_wait(put.guard);
    }
    if (needs_transaction(put)) {
        v1::Transaction transaction;
        move_put(put, *transaction.add_operations()->mutable_put());
        return encode_write(transaction, put.guard, terms);
    }
    if (auto problem = check_value_size(put.value.size(), terms)) {
        return std::move(*problem);
    }
    return encode_write(put.guard, [&](std::string& out, const auto& idempotency) {
        if (put.prev_index) {
            fsm::encode_update(put.name, put.value, put.ttl_ns, *put.prev_index, out, idempotency,
                               put.marks);
        } else {
            fsm::encode_set(put.name, put.value, put.ttl_ns, put.create, out, idempotency,
                            put.marks);
        }
    });
}

Claim claim_of(const Put& put) {
    Claim claim = write_claim(put.name, put.guard);
    if (!put.lease.empty()) {
        claim.uses.push_back({fsm::Access::write, put.lease});
    }
    return claim;
}

Result<Written> result_of(const Put& put, Write::Answer& answer, const Context& context) {
    if (answer.output.status == fsm::Status::grant_full) {
        return grant_problem(answer.output, {put.name}, context.caller);
    }
    const bool has_prev_index_0 = !put.guard.is_conditional && put.prev_index == fsm::Index{0};
    const WriteSubject subject{put.name, put.guard, has_prev_index_0, put.keep_expiry};
    fsm::Output& output = answer.output;
    if (needs_transaction(put)) {
        return written_by_transaction(output, subject);
    }
    if (output.status != fsm::Status::ok) {
        return write_problem(output, subject);
    }
    return Written{output.index, output.created, std::move(output.prev_value)};
}

int success_status(const Written& written) {
    return written.created ? 201 : 200;
}

// ---- Touch

Result<Write> query_of(Touch& touch, const Terms& terms) {
    if (!is_name(touch.name, false)) {
        return invalid(name_rule);
    }
    v1::Transaction transaction;
    v1::TransactionOperation::Touch& operation = *transaction.add_operations()->mutable_touch();
    fsm::set_any_name(touch.name, operation);
    operation.set_prev_index(touch.prev_index);
    set_ttl(touch.ttl_ns, *operation.mutable_ttl());
    return encode_write(transaction, touch.guard, terms);
}

Claim claim_of(const Touch& touch) {
    return write_claim(touch.name, touch.guard);
}

Result<Written> result_of(const Touch& touch, Write::Answer& answer, const Context& /*context*/) {
    return written_by_transaction(answer.output,
                                  {.name = touch.name, .guard = touch.guard, .needs_value = true});
}

// ---- Delete and DeletePrefix

Result<Write> query_of(Delete& remove, const Terms& /*terms*/) {
    if (!is_name(remove.name, false)) {
        return invalid(name_rule);
    }
    return encode_write(remove.guard, [&](std::string& out, const auto& idempotency) {
        fsm::encode_delete(remove.name, remove.prev_index, out, idempotency);
    });
}

Claim claim_of(const Delete& remove) {
    return write_claim(remove.name, remove.guard);
}

Result<RemovedValue> result_of(const Delete& remove, Write::Answer& answer,
                               const Context& context) {
    if (answer.output.status != fsm::Status::ok || !answer.output.value) {
        return write_problem(answer.output, {remove.name, remove.guard});
    }
    return RemovedValue{std::move(*answer.output.value), answer.output.replayed
                                                             ? answer.output.first_applied_index
                                                             : context.receipt.served->index};
}

Result<Write> query_of(DeletePrefix& remove, const Terms& terms) {
    v1::Transaction transaction;
    fsm::set_any_prefix(remove.prefix, *transaction.add_operations()->mutable_delete_prefix());
    return encode_write(transaction, remove.guard, terms);
}

Claim claim_of(const DeletePrefix& remove) {
    return write_claim(remove.prefix, remove.guard, true);
}

Result<Deleted> result_of(const DeletePrefix& remove, Write::Answer& answer,
                          const Context& /*context*/) {
    const auto output = transaction_output(answer.output, 1, {remove.prefix, remove.guard});
    if (!output) {
        return output.error();
    }
    return Deleted{output->results(0).delete_().deleted(), output->index()};
}

// ---- Transact

std::size_t bytes_of(const Transact& call) {
    const std::size_t working_bytes = working_bytes_of(call);
    return working_bytes != 0 ? working_bytes : call.transaction.ByteSizeLong();
}

// Each operation and its result are several objects.
std::size_t working_bytes_of(const Transact& call) {
    constexpr std::size_t operation_bytes = 512;
    const int count = call.transaction.operations_size();
    return count > fsm::small_transaction_operations_max
               ? operation_bytes * static_cast<std::size_t>(count)
               : 0;
}

Result<Write> query_of(Transact& call, const Terms& terms) {
    if (call.guard.wait_ms != 0) {
        const auto& operations = call.transaction.operations();
        if (operations.size() != 1 || !operations[0].put().create()) {
            return invalid(only_creates_wait);
        }
        add_key_for_wait(call.guard);
        call.transaction.clear_omits_prev_values();  // a create has none
        call.transaction.clear_spares_leases();
    }
    return encode_write(call.transaction, call.guard, terms, call.operations_max);
}

Claim claim_of(const Transact& call) {
    Claim claim{.is_change = true, .comment = call.guard.comment};
    if (call.transaction.operations_size() > call.operations_max) {
        return claim;  // it is invalid
    }
    for (const fsm::NameUse& use : fsm::uses_of(call.transaction)) {
        claim.uses.push_back(use);
    }
    for (const v1::TransactionOperation& operation : call.transaction.operations()) {
        if (call.audits_checks || !operation.has_check()) {
            claim.operations.push_back(audited(operation));
        }
        if (operation.has_move()) {
            claim.operations.push_back({"delete", fsm::any_from(operation.move())});
        }
    }
    claim.name = main_name_of(claim);
    return claim;
}

Result<v1::TransactionOutput> result_of(const Transact& call, Write::Answer& answer,
                                        const Context& context) {
    if (answer.output.status == fsm::Status::grant_full) {
        return grant_problem(answer.output, put_names(call.transaction), context.caller);
    }
    const bool has_prev_index_0 =
        std::ranges::any_of(call.transaction.operations(), [](const auto& operation) {
            return operation.put().has_prev_index() && operation.put().prev_index() == 0;
        });
    Result<v1::TransactionOutput> output = transaction_output(
        answer.output, call.transaction.operations_size(), {{}, call.guard, has_prev_index_0});
    for (int i = 0; output && i < std::ssize(answer.read_values); ++i) {
        if (const fsm::Bytes& bytes = answer.read_values[static_cast<std::size_t>(i)]) {
            auto& value = *output->mutable_results(i)->mutable_get()->mutable_value();
            value.set_value(bytes.data(), bytes.size());
        }
    }
    return output;
}

// ---- TryTransact

namespace {

Result<Forecast> forecast_of(const TryTransact& call, std::vector<fsm::QuotaUse>& quotas,
                             const Caller& caller) {
    std::uint64_t& store_free_bytes = quotas.back().free_bytes;
    store_free_bytes = std::min(store_free_bytes, caller.store().view->cluster_free_bytes.load());
    Forecast forecast{call.earlier};
    forecast.growths.resize(quotas.size());
    for (std::size_t i = 0; i < quotas.size(); ++i) {
        const fsm::QuotaUse& use = quotas[i];
        fsm::Growth& growth = forecast.growths[i];
        growth.added_bytes += use.growth.added_bytes;
        growth.freed_bytes += use.growth.freed_bytes;
        forecast.needs_freed_space =
            forecast.needs_freed_space || growth.added_bytes > use.free_bytes;
        if (call.is_last && !growth.fits(use.free_bytes)) {
            return i + 1 == quotas.size()
                       ? problem_of({.status = fsm::Status::store_full}, {})
                       : grant_problem({.status = fsm::Status::grant_full}, {use.prefix}, caller);
        }
    }
    return forecast;
}

}  // namespace

std::size_t bytes_of(const TryTransact& call) {
    return bytes_of(call.transact);
}

Result<Write> query_of(TryTransact& call, const Terms& terms) {
    Result<Write> write = Write();
    if (call.transact.transaction.operations().empty()) {
        fsm::encode_transaction({}, write->command, {});
    } else {
        write = encode_write(call.transact.transaction, {.comment = call.transact.guard.comment},
                             terms, call.transact.operations_max);
    }
    if (write) {
        write->only_reads = write->is_trial = true;
    }
    return write;
}

Claim claim_of(const TryTransact& /*call*/) {
    return {};
}

Result<Forecast> result_of(const TryTransact& call, Write::Answer& answer, const Context& context) {
    const v1::Transaction& transaction = call.transact.transaction;
    if (answer.output.status == fsm::Status::ok) {
        return forecast_of(call, answer.quotas, context.caller);
    }
    if (answer.output.status == fsm::Status::forbidden) {
        for (const fsm::NameUse& use : fsm::uses_of(transaction)) {
            if (!context.caller.allows(use)) {
                return Problem{Reason::not_permitted, "Your token doesn't allow writing " +
                                                          shown(use.common_prefix()) + "."};
            }
        }
    }
    return problem_of(answer.output, {});
}

// ---- WriteInput

std::size_t bytes_of(const WriteInput& call) {
    return call.input.set().value().size() + call.input.update().value().size();
}

Result<Write> query_of(WriteInput& call, const Terms& terms) {
    const auto& input = call.input;
    if (!is_name(call.name, false)) {
        return invalid(name_rule);
    }
    if (!input.has_set() && !input.has_update() && !input.has_delete_()) {
        return invalid("The command is empty; it must be get, set, update or delete.");
    }
    if (auto problem = input.has_set() ? check_input(input.set(), terms)
                                       : check_input(input.update(), terms)) {
        return std::move(*problem);
    }
    const std::string bytes = input.SerializeAsString();
    return encode_write(call.guard, [&](std::string& out, const auto& idempotency) {
        fsm::encode_input(call.name, bytes, out, idempotency);
    });
}

Claim claim_of(const WriteInput& call) {
    const auto& input = call.input;
    Claim claim = write_claim(call.name, call.guard);
    claim.operations = {{input.has_set()       ? "set"
                         : input.has_update()  ? "update"
                         : input.has_delete_() ? "delete"
                                               : "none",
                         call.name}};
    return claim;
}

Result<fsm::Output> result_of(const WriteInput& call, Write::Answer& answer,
                              const Context& context) {
    if (answer.output.status == fsm::Status::grant_full) {
        return grant_problem(answer.output, {call.name}, context.caller);
    }
    using Kind = fsm::Output::Kind;
    const Kind kind = answer.output.kind;
    if (answer.output.status != fsm::Status::ok ||
        (kind != Kind::set && kind != Kind::update && kind != Kind::remove)) {
        const bool has_prev_index_0 =
            call.input.has_update() && call.input.update().prev_index() == 0;
        return write_problem(answer.output, {call.name, call.guard, has_prev_index_0});
    }
    return std::move(answer.output);
}

}  // namespace cairn::server
