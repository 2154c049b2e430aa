#include "tests/support/machine_node.h"

#include <algorithm>
#include <utility>

#include "fsm/command.h"
#include "fsm/transaction.h"
#include "fsm/values/list.h"
#include "tests/support/past_list.h"

namespace cairn::server {

MachineNode::MachineNode() {
    node_view.node = 1;
    node_view.leader = 2;
    std::string command;
    fsm::encode_version(fsm::latest_version, command);
    machine.apply(machine.applied_index() + 1, now_ns, command, events);
}

template <class Query>
void MachineNode::take(const AskedPointer<Query>& request) {
    request->failure = failure;
    request->error = error;
    if (failure == Failure::none) {
        carry_out(*request);
    }
    request->served = {machine.applied_index(), utc_offset_ns};
    if constexpr (requires { request->query.read; }) {
        const Consistency wanted = request->query.read.consistency;
        const bool falls_back = wanted == Consistency::lease && !has_lease;
        request->served.consistency = falls_back ? Consistency::linearizable : wanted;
    }
    answered_.push_back(request);
}

void MachineNode::take(const std::shared_ptr<StreamOpen>& open) {
    open->failure = failure;
    open->applied_index = machine.applied_index();
    answered_.push_back(open);
}

void MachineNode::submit(AnyRequest request) {
    std::visit([this](const auto& some) { take(some); }, request);
    node_view.applied_index = machine.applied_index();
    last = std::move(request);
}

bool MachineNode::deliver() {
    const std::vector<std::shared_ptr<Request>> requests = std::exchange(answered_, {});
    for (const std::shared_ptr<Request>& request : requests) {
        if (const auto on_done = std::exchange(request->on_done, nullptr)) {
            on_done();
        }
    }
    return !requests.empty();
}

void MachineNode::carry_out(Asked<Write>& write) {
    if (write.query.only_reads) {
        fsm::Reading reading = fsm::read_transaction(machine, write.query.command);
        write.answer.output = std::move(reading.output);
        write.answer.read_values = std::move(reading.values);
        return;
    }
    const fsm::SharedTokens before = machine.tokens();
    write.answer.output =
        machine.apply(machine.applied_index() + 1, now_ns, write.query.command, events);
    if (machine.tokens() != before) {
        show_tokens(machine.tokens());
    }
}

void MachineNode::carry_out(Asked<Get>& get) const {
    get.answer.value = machine.get(get.query.name);
    const fsm::Index index = get.answer.value ? get.answer.value->index : 0;
    get.answer.unchanged = get.query.wait_ms > 0 && index == get.query.known_index;
}

void MachineNode::carry_out(Asked<List>& list) const {
    const List& query = list.query;
    const fsm::ListQuery page{query.prefix,    query.after,  query.limit,
                              query.delimiter, query.search, query.details};
    std::optional<fsm::Page> found =
        query.at ? fsm::list_at(machine, page, std::min(query.at->index, machine.applied_index()))
                 : fsm::list(machine, page);
    if (found && (!query.at || has_history)) {
        list.answer = std::move(*found);
    } else {
        list.failure = Failure::too_old;
        list.error = "The history doesn't reach back that far.";
    }
}

void MachineNode::carry_out(Asked<ListVersions>& list) const {
    list.answer = machine.versions(list.query.name);
}

void MachineNode::carry_out(Asked<GetUsage>& usage) const {
    usage.answer.usage = machine.values().usage_of_prefix(usage.query.prefix);
    if (machine.limits().data_bytes_max != fsm::Limits::none) {
        usage.answer.max_bytes = machine.limits().data_bytes_max;
    }
}

void MachineNode::carry_out(Asked<ReadRanges>& ranges) const {
    fsm::TxnReader reader(*ranges.query.txn, machine);
    std::size_t work_left = SIZE_MAX;
    reader.step(machine, work_left);
    ranges.answer = std::move(reader.reading());
}

void MachineNode::carry_out(Asked<CreateBackup>& create) const {
    create.answer = std::make_shared<const Download>(download);
}

void MachineNode::carry_out(Asked<GetMetrics>& get) {
    get.answer = "# HELP cairn_a A.\ncairn_a 1\n# HELP cairn_ab B.\ncairn_ab 2\n";
}

void MachineNode::carry_out(Asked<TransferLeadership>& transfer) {
    if (transfer.query.member != 1) {
        transfer.failure = Failure::not_member;
        transfer.error = "There is no voter with this id.";
    }
}

void MachineNode::carry_out(Asked<ReadPiece>& read) {
    const Download& whole = *read.query.download;
    read.answer.assign(whole.bytes / whole.piece_count, static_cast<char>('a' + read.query.number));
}

}  // namespace cairn::server
