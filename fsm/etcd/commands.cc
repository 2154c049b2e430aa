#include "fsm/etcd/commands.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "fsm/etcd/range_scan.h"
#include "fsm/etcd/txn_plan.h"
#include "fsm/invariant.h"
#include "fsm/wire_writer.h"

namespace cairn::fsm {

namespace {

Refusal refusal_for(Write::Rejection::Reason reason) {
    using Reason = Write::Rejection::Reason;
    switch (reason) {
        case Reason::lease_full:
            return Refusal::lease_full;
        case Reason::lease_tied:
            return Refusal::lease_tied;
        case Reason::too_many:
            return Refusal::too_many_keys;
        case Reason::no_lease:  // an earlier operation deletes the lease that a put keeps
        case Reason::condition:
        case Reason::is_lease:
        case Reason::not_a_counter:
        case Reason::counter_overflow:
        case Reason::out_of_range:
            break;
    }
    return Refusal::key_not_found;
}

// Appends the EtcdOutput of a transaction with a single put.
void append_put_output(Index revision, std::string& out) {
    using namespace etcdserverpb;
    const auto header = [&](std::string* to) {
        return append_number_field(ResponseHeader::kRevisionFieldNumber, revision, to);
    };
    const auto put = [&](std::string* to) {
        return append_message_field(PutResponse::kHeaderFieldNumber, header, to);
    };
    const auto operation = [&](std::string* to) {
        return append_message_field(ResponseOp::kResponsePutFieldNumber, put, to);
    };
    const auto txn = [&](std::string* to) {
        const std::size_t bytes = append_number_field(TxnResponse::kSucceededFieldNumber, 1, to);
        return bytes + append_message_field(TxnResponse::kResponsesFieldNumber, operation, to);
    };
    append_message_field(server::v1::EtcdOutput::kTxnFieldNumber, txn, &out);
}

Output etcd_output(std::string_view serialized, const StateMachine& machine) {
    return {.kind = Output::Kind::etcd,
            .index = machine.revision(),
            .value = Value{Bytes(serialized), machine.applied_index()}};
}

}  // namespace

Output StateMachine::EtcdCommands::run(const server::v1::EtcdCommand& command, bool is_awaited) {
    Status status = Status::invalid;
    if (command.has_txn()) {
        status = run_txn(command.txn(), is_awaited);
    } else if (command.has_grant_lease() && command.grant_lease().id() != 0) {
        status = grant_lease(command.grant_lease().id(), command.grant_lease().ttl_s());
    } else if (command.has_renew_lease()) {
        status = renew_lease(command.renew_lease());
    } else if (command.has_revoke_lease()) {
        status = revoke_lease(command.revoke_lease());
    } else if (command.has_compact()) {
        status = compact(command.compact());
    }
    if (status != Status::ok || !is_awaited) {
        return {.status = status, .kind = Output::Kind::etcd};
    }
    return etcd_output(output_.SerializeAsString(), machine_);
}

Output StateMachine::EtcdCommands::run_plain_put(StateMachine& machine, const Token* sender,
                                                 const PlainSet& put, std::vector<Event>& events,
                                                 bool is_awaited) {
    if (sender != nullptr && !sender->allows(NameUse::of_range(Access::write_only, {put.name}))) {
        return {.status = Status::forbidden, .kind = Output::Kind::etcd};
    }
    const Write write{
        .kind = Output::Kind::etcd,
        .operations = {{.action = Write::Action::put, .name = put.name, .value = put.value}},
        .sees_overdue = true};
    const Write::Outcome outcome =
        WriteEngine(machine, write, events).run(sender, [](const Write::Result& /*result*/) {});
    if (outcome.refusal != Status::ok || !is_awaited) {
        return {.status = outcome.refusal, .kind = Output::Kind::etcd};
    }
    std::string output;
    if (outcome.failures.empty()) {
        append_put_output(machine.revision_, output);
    } else {
        const Refusal refusal = refusal_for(outcome.failures.front().reason);
        append_number_field(server::v1::EtcdOutput::kRefusalFieldNumber,
                            static_cast<std::uint64_t>(refusal), &output);
    }
    return etcd_output(output, machine);
}

Status StateMachine::EtcdCommands::refuse(Refusal refusal) {
    output_.Clear();
    output_.set_refusal(static_cast<std::uint32_t>(refusal));
    return Status::ok;
}

Status StateMachine::EtcdCommands::carry_out(const Write& write,
                                             const WriteEngine::OnResult& on_result) {
    const Write::Outcome outcome = WriteEngine(machine_, write, events_).run(sender_, on_result);
    return outcome.failures.empty() ? outcome.refusal
                                    : refuse(refusal_for(outcome.failures.front().reason));
}

Status StateMachine::EtcdCommands::carry_out(const Write::Operation& operation) {
    return carry_out({.kind = Output::Kind::etcd, .operations = {operation}, .sees_overdue = true});
}

Status StateMachine::EtcdCommands::run_txn(const etcdserverpb::TxnRequest& txn, bool is_awaited) {
    if (const Refusal fault = txn_fault(txn, txn_ops_max(machine_.version_));
        fault != Refusal::none) {
        return refuse(fault);
    }
    const auto is_allowed = [this](const NameUse& use) { return sender_->allows(use); };
    if (sender_ != nullptr && !std::ranges::all_of(uses_of(txn), is_allowed)) {
        return Status::forbidden;
    }
    const TxnPlan plan(txn, machine_, sender_);
    if (plan.is_forbidden()) {
        return Status::forbidden;
    }
    if (plan.refusal() != Refusal::none) {
        return refuse(plan.refusal());
    }
    if (!is_awaited) {
        return carry_out(plan.write(), [](const Write::Result& /*result*/) {});
    }
    const std::vector<etcdserverpb::ResponseOp*> places =
        lay_out(txn, plan.path().successes, *output_.mutable_txn());
    std::size_t number = 0;
    std::size_t first_event = events_.size();
    const auto on_result = [&](const Write::Result& result) {
        respond(*plan.path().operations[number], result, first_event, *places[number]);
        ++number;
        first_event = events_.size();
    };
    return carry_out(plan.write(), std::cref(on_result));
}

// Right after the operation, whose events begin at `first_event`.
void StateMachine::EtcdCommands::respond(const etcdserverpb::RequestOp& operation,
                                         const Write::Result& result, std::size_t first_event,
                                         etcdserverpb::ResponseOp& response) const {
    etcdserverpb::ResponseHeader* header = nullptr;
    if (operation.has_request_put()) {
        etcdserverpb::PutResponse& put = *response.mutable_response_put();
        if (result.found && operation.request_put().prev_kv()) {
            encode_key_value(operation.request_put().key(), *result.found, *put.mutable_prev_kv());
        }
        header = put.mutable_header();
    } else if (operation.has_request_range()) {
        RangeScan scan(operation.request_range(), machine_.applied_index_);
        std::size_t work_left = SIZE_MAX;  // the plan has limited it
        const ScanProgress progress = scan.step(machine_, work_left);
        FSM_INVARIANT(progress == ScanProgress::done);
        encode_range(operation.request_range(), std::move(scan.result()),
                     *response.mutable_response_range());
        header = response.mutable_response_range()->mutable_header();
    } else {
        const etcdserverpb::DeleteRangeRequest& request = operation.request_delete_range();
        etcdserverpb::DeleteRangeResponse& remove = *response.mutable_response_delete_range();
        for (const Event& event : std::span(events_).subspan(first_event)) {
            if (request.prev_kv() && range_of(request).contains(event.name)) {
                encode_key_value(event.name, event.value, *remove.add_prev_kvs());
            }
        }
        // Keys that end with a named lease in the range came right after it.
        std::sort(remove.mutable_prev_kvs()->pointer_begin(),
                  remove.mutable_prev_kvs()->pointer_end(),
                  [](const auto* a, const auto* b) { return a->key() < b->key(); });
        remove.set_deleted(static_cast<std::int64_t>(result.deleted));
        header = remove.mutable_header();
    }
    header->set_revision(static_cast<std::int64_t>(machine_.revision_));
}

std::int64_t StateMachine::EtcdCommands::from_stamp_ns(std::int64_t ttl_s) const {
    const std::int64_t held_ns = std::min(stamp_ns_ - machine_.time_ns_, ttl_ns_max);
    return std::min(lease_ttl_ns(ttl_s) + held_ns, ttl_ns_max);
}

Status StateMachine::EtcdCommands::grant_lease(LeaseId id, std::int64_t ttl_s) {
    if (!may_grant_leases(sender_)) {
        return Status::forbidden;
    }
    const std::string name = lease_name(id);
    if (ttl_s > lease_ttl_s_max || machine_.values_.find(name) != nullptr) {
        return refuse(ttl_s > lease_ttl_s_max ? Refusal::ttl_too_large : Refusal::lease_exists);
    }
    if (sender_ != nullptr) {
        if (machine_.leases_.granted_by(sender_->name) >= leases_max(*sender_)) {
            return Status::grant_full;
        }
    }
    // A lease's author is its owner. As in etcd, a lease that a user grants has no owner.
    if (sender_ != nullptr && sender_->user) {
        machine_.attribution_ = {};
    }
    output_.set_ttl_s(std::max(ttl_s, lease_ttl_s_min));
    const std::string text = std::to_string(output_.ttl_s());
    return carry_out(Write::Operation{.action = Write::Action::put,
                                      .name = name,
                                      .ttl_ns = from_stamp_ns(output_.ttl_s()),
                                      .value = text});
}

Status StateMachine::EtcdCommands::renew_lease(LeaseId id) {
    const std::string name = lease_name(id);
    const Stored* const lease = machine_.values_.find(name);
    if (lease != nullptr && !may_change_lease(sender_, *lease, false, machine_)) {
        return Status::forbidden;
    }
    if (lease == nullptr || (lease->deadline_ns() != 0 && lease->deadline_ns() <= stamp_ns_)) {
        return refuse(Refusal::lease_not_found);
    }
    output_.set_ttl_s(granted_ttl_s(*lease));
    return carry_out(Write::Operation{
        .action = Write::Action::touch, .name = name, .ttl_ns = from_stamp_ns(output_.ttl_s())});
}

Status StateMachine::EtcdCommands::revoke_lease(LeaseId id) {
    const std::string name = lease_name(id);
    const Stored* const lease = machine_.values_.find(name);
    if (lease == nullptr) {
        return refuse(Refusal::lease_not_found);
    }
    return may_change_lease(sender_, *lease, true, machine_)
               ? carry_out(Write::Operation{.action = Write::Action::remove, .name = name})
               : Status::forbidden;
}

// It ends the reads and watches of every user, but frees nothing: the history has its own limits.
Status StateMachine::EtcdCommands::compact(std::int64_t revision) {
    if (sender_ != nullptr && !sender_->allows(Access::write)) {
        return Status::forbidden;
    }
    if (revision == 0 && machine_.compact_index_ == 0) {
        return Status::ok;
    }
    if (std::cmp_less_equal(revision, machine_.compact_index_)) {
        return refuse(Refusal::compacted);
    }
    if (std::cmp_greater(revision, machine_.revision_)) {
        return refuse(Refusal::future_revision);
    }
    machine_.compact_index_ = static_cast<Index>(revision);
    return Status::ok;
}

}  // namespace cairn::fsm
