#include "server/service/etcd_calls.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "fsm/arena_message.h"
#include "fsm/etcd/txn.h"
#include "fsm/serialize.h"
#include "fsm/wire_format.h"
#include "server/base/worker.h"
#include "server/service/write_command.h"

namespace cairn::server {
namespace {

void add_txn(const etcdserverpb::TxnRequest& txn, Claim& claim) {
    for (const fsm::NameUse& use : fsm::uses_of(txn)) {
        claim.uses.push_back(use);
    }
    claim.name = main_name_of(claim);
}

void add_operation(const etcdserverpb::RequestOp& operation, Claim& claim) {
    if (operation.has_request_put()) {
        claim.operations.push_back({"put", operation.request_put().key()});
    } else if (operation.has_request_range()) {
        claim.operations.push_back({"get", operation.request_range().key()});
    } else {
        const fsm::NameRange names = fsm::range_of(operation.request_delete_range());
        claim.operations.push_back({names.is_one() ? "delete" : "delete_range", names.first});
        if (!names.is_one()) {
            claim.operations.push_back({"range_end", names.end});
        }
    }
}

bool has_txn_succeeded(std::string_view response) {
    return fsm::find_field(response, etcdserverpb::TxnResponse::kSucceededFieldNumber).varint != 0;
}

// The serialized response has one part for each operation of the branch that ran.
void add_operations_that_ran(const etcdserverpb::TxnRequest& txn, std::string_view response,
                             Claim& claim) {
    const auto& branch = has_txn_succeeded(response) ? txn.success() : txn.failure();
    for (auto operation = branch.begin(); operation != branch.end();) {
        const fsm::Field part = fsm::take_field(response);
        if (part.number == 0) {
            return;
        }
        if (part.number != etcdserverpb::TxnResponse::kResponsesFieldNumber) {
            continue;
        }
        if (operation->has_request_txn()) {
            add_operations_that_ran(operation->request_txn(), fsm::first_field(part.bytes).bytes,
                                    claim);
        } else {
            add_operation(*operation, claim);
        }
        ++operation;
    }
}

}  // namespace

Problem refused(fsm::Refusal refusal) {
    using fsm::Refusal;
    const bool is_missing =
        refusal == Refusal::key_not_found || refusal == Refusal::lease_not_found;
    const Reason reason = refusal <= Refusal::writes_and_reads_past ? Reason::invalid_request
                          : is_missing                              ? Reason::no_such_value
                          : refusal == Refusal::compacted           ? Reason::index_too_old
                          : refusal == Refusal::result_too_large    ? Reason::body_too_large
                                                                    : Reason::wrong_state;
    return {.reason = reason, .detail = "The request was refused.", .refusal = refusal};
}

std::shared_ptr<v1::Command> make_command() {
    const auto owner = std::make_shared<fsm::ArenaMessage<v1::Command, 576>>();
    return {owner, &owner->get()};
}

bool EtcdWritten::has_succeeded() const {
    return has_txn_succeeded(txn);
}

std::size_t bytes_of(const WriteEtcd& call) {
    return call.bytes;
}

Result<Write> query_of(WriteEtcd& call, const Terms& terms) {
    const etcdserverpb::TxnRequest& txn = call.command->etcd().txn();
    std::size_t largest_bytes = 0;
    fsm::for_each_request_op(txn, [&](const etcdserverpb::RequestOp& operation) {
        largest_bytes = std::max(largest_bytes, operation.request_put().value().size());
    });
    if (const fsm::Refusal fault = fsm::txn_fault(txn, call.ops_max); fault != fsm::Refusal::none) {
        call.command->clear_etcd();  // it can have any size, too much for a claim
        return refused(fault);
    }
    if (call.command->etcd().grant_lease().ttl_s() > fsm::lease_ttl_s_max) {
        return refused(fsm::Refusal::ttl_too_large);
    }
    if (std::optional<Problem> problem = check_value_size(largest_bytes, terms)) {
        return std::move(*problem);
    }
    Result<Write> write =
        Write{.repeat = call.command->etcd().has_renew_lease() ? WriteRepeat::until_leader
                                                               : WriteRepeat::never};
    if (largest_bytes > Worker::small_request_bytes_max) {
        write->command.reserve(call.command->ByteSizeLong() + fsm::command_envelope_bytes);
    }
    fsm::append_serialized(*call.command, write->command);
    return write;
}

Claim claim_of(const WriteEtcd& call) {
    const v1::EtcdCommand& command = call.command->etcd();
    Claim claim{.is_change = true};
    if (command.has_txn()) {
        add_txn(command.txn(), claim);
        fsm::for_each_request_op(command.txn(),
                                 [&claim](const auto& each) { add_operation(each, claim); });
    } else if (command.has_compact()) {
        claim.uses.push_back(fsm::NameUse::of_prefix(fsm::Access::write, {}));
        claim.name = std::to_string(command.compact());
    } else if (command.command_case() != v1::EtcdCommand::COMMAND_NOT_SET) {
        claim.who = Claim::Who::writer;  // the state machine knows whose lease it is
        claim.name = fsm::lease_name(command.has_grant_lease()   ? command.grant_lease().id()
                                     : command.has_renew_lease() ? command.renew_lease()
                                                                 : command.revoke_lease());
    }
    return claim;
}

void amend_claim(const WriteEtcd& call, const EtcdWritten& written, Claim& claim) {
    const etcdserverpb::TxnRequest& txn = call.command->etcd().txn();
    claim.operations.clear();
    add_operations_that_ran(txn, written.txn, claim);
    if (txn.compare_size() > 0) {
        claim.branch = written.has_succeeded() ? "success" : "failure";
    }
    const auto write = std::ranges::find_if(
        claim.operations, [](const AuditedOperation& each) { return each.type != "get"; });
    if (write != claim.operations.end()) {
        const bool is_range = write->type == "delete_range";  // its end follows it
        claim.name = fsm::NameRange{write->name, is_range ? write[1].name : ""}.prefix();
    } else if (txn.compare_size() > 0) {
        claim.name = fsm::range_of(txn.compare(0)).prefix();
    }
}

Result<EtcdWritten> result_of(const WriteEtcd& /*call*/, Write::Answer& answer,
                              const Context& /*context*/) {
    return etcd_result_of(answer.output);
}

Result<EtcdWritten> etcd_result_of(const fsm::Output& output) {
    if (output.kind != fsm::Output::Kind::etcd || !output.value) {
        return problem_of(output, {});
    }
    const std::string_view bytes = output.value->bytes.or_empty();
    const std::uint64_t refusal =
        fsm::find_field(bytes, v1::EtcdOutput::kRefusalFieldNumber).varint;
    if (refusal != 0) {
        const bool is_known = refusal <= static_cast<std::uint64_t>(fsm::last_refusal);
        return is_known ? refused(static_cast<fsm::Refusal>(refusal)) : problem_of(output, {});
    }
    const std::uint64_t ttl_s = fsm::find_field(bytes, v1::EtcdOutput::kTtlSFieldNumber).varint;
    return EtcdWritten{.revision = output.index,
                       .ttl_s = static_cast<std::int64_t>(ttl_s),
                       .txn = fsm::find_field(bytes, v1::EtcdOutput::kTxnFieldNumber).bytes,
                       .output = output.value->bytes};
}

std::size_t bytes_of(const ReadEtcd& call) {
    return call.bytes;
}

Result<ReadRanges> query_of(ReadEtcd& call, const Terms& /*terms*/) {
    if (const fsm::Refusal fault = fsm::txn_fault(*call.txn, call.ops_max);
        fault != fsm::Refusal::none) {
        call.txn = nullptr;
        return refused(fault);
    }
    return ReadRanges{call.txn, {call.consistency}, call.is_page};
}

Claim claim_of(const ReadEtcd& call) {
    Claim claim{.is_continuation = call.is_later_page};
    if (call.txn) {
        add_txn(*call.txn, claim);
    }
    return claim;
}

Result<fsm::TxnReading> result_of(const ReadEtcd& /*call*/, fsm::TxnReading& reading,
                                  const Context& /*context*/) {
    if (reading.refusal != fsm::Refusal::none) {
        return refused(reading.refusal);
    }
    return std::move(reading);
}

Claim claim_of(const GetLease& call) {
    return {.name = fsm::lease_name(call.id)};
}

Result<GetLease::Answer> result_of(const GetLease& /*call*/, GetLease::Answer& answer,
                                   const Context& /*context*/) {
    if (answer.is_forbidden) {
        return Problem{Reason::not_permitted, "The lease belongs to another token."};
    }
    return std::move(answer);
}

Claim claim_of(const ListLeases& /*call*/) {
    return {};
}

}  // namespace cairn::server
