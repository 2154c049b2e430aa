// The clients' use of the etcd API, on the same names as everything else.
#include <algorithm>
#include <span>
#include <utility>

#include "fsm/etcd/txn.h"
#include "tests/sim/administrator.h"
#include "tests/sim/client_transaction.h"
#include "tests/sim/clients.h"
#include "tests/support/etcd_draw.h"

namespace cairn::sim {

namespace {

using etcdserverpb::RangeRequest;
using etcdserverpb::RequestOp;
using Kind = HistoryOperation::Kind;
using Parts = std::vector<HistoryOperation>;

std::vector<std::string> all_names(const Swarm& swarm) {
    std::vector<std::string> names;
    names.reserve(static_cast<std::size_t>(swarm.names));
    for (int number = 0; number < swarm.names; ++number) {
        names.push_back(name_of(static_cast<std::uint64_t>(number)));
    }
    return names;
}

void add_parts_for(const auto& range, Kind kind, const Swarm& swarm, Parts& parts) {
    for (const std::string& name : all_names(swarm)) {
        if (fsm::test::is_in_range(name, range.key(), range.range_end())) {
            parts.emplace_back().kind = kind;
            parts.back().name = name;
        }
    }
}

void add_writes(const RequestOp& operation, const Swarm& swarm, Parts& parts) {
    if (operation.has_request_delete_range()) {
        add_parts_for(operation.request_delete_range(), Kind::remove, swarm, parts);
    } else if (operation.has_request_put()) {
        const etcdserverpb::PutRequest& put = operation.request_put();
        HistoryOperation& part = parts.emplace_back();
        part.kind = Kind::set;
        part.name = put.key();
        part.value = put.value();
        if (put.lease() != 0 || put.ignore_lease()) {
            part.ttl_ns = 1;  // it may end at any time
        }
    }
}

// Only a whole range of the present says what each of its names has.
void add_gets(const RangeRequest& range, const etcdserverpb::RangeResponse& response,
              const Swarm& swarm, Parts& parts) {
    if (range.revision() > 0 || range.keys_only() || response.count() != response.kvs_size()) {
        return;
    }
    Parts gets;
    add_parts_for(range, Kind::get, swarm, gets);
    for (HistoryOperation& get : gets) {
        const auto found = std::ranges::find(response.kvs(), get.name, &mvccpb::KeyValue::key);
        if (found != response.kvs().end()) {
            get.exists = true;
            get.found = found->value();
            get.found_index = static_cast<std::uint64_t>(found->mod_revision());
        }
        parts.push_back(std::move(get));
    }
}

// Calls `use` with each operation that was carried out, and its response.
void for_each_done(const etcdserverpb::TxnRequest& txn, const etcdserverpb::TxnResponse& response,
                   const auto& use) {
    const auto& branch = response.succeeded() ? txn.success() : txn.failure();
    for (int i = 0; i < response.responses_size(); ++i) {
        if (branch.at(i).has_request_txn()) {
            for_each_done(branch[i].request_txn(), response.responses(i).response_txn(), use);
        } else {
            use(branch[i], response.responses(i));
        }
    }
}

bool reads_before(const etcdserverpb::TxnRequest& txn, raft::Index revision) {
    bool is_earlier = false;
    fsm::for_each_request_op(txn, [&](const RequestOp& operation) {
        const std::int64_t wanted = operation.request_range().revision();
        is_earlier = is_earlier || (wanted > 0 && std::cmp_less(wanted, revision));
    });
    return is_earlier;
}

}  // namespace

fsm::test::EtcdDraw Clients::etcd_draw(Client& client) {
    const auto revision = [&client](const std::string& name) {
        const auto known = client.known_indexes.find(name);
        const bool is_known = known != client.known_indexes.end() && client.random.chance(8000);
        return static_cast<std::int64_t>(is_known ? known->second : client.seen_index);
    };
    const std::size_t bytes_max = world_.swarm.value_bytes_max / 16;
    return {.below = [&client](std::uint64_t bound) { return client.random.below(bound); },
            .value = [this, &client, bytes_max] { return next_value(client, bytes_max); },
            .revision = revision,
            .keys = all_names(world_.swarm),
            .bounds = {std::string(1, '\0'), "even/", "even0", "odd/", "odd0"},
            .may_ignore_values = false};  // the checker needs unique ones
}

void Clients::begin_etcd(Client& client, HistoryOperation& operation) {
    const fsm::test::EtcdDraw draw = etcd_draw(client);
    server::v1::Command command;
    server::v1::EtcdCommand& etcd = *command.mutable_etcd();
    client.only_reads = client.random.chance(4000);
    client.keyed = client.misuses_key = false;
    client.key.clear();
    operation.name = "etcd";
    if (client.only_reads && client.random.chance(1500)) {
        etcd.set_renew_lease(draw.lease());  // it only asks
    } else if (client.only_reads) {
        *etcd.mutable_txn() = draw.reading();
    } else {
        do {  // the service refuses these
            etcd = draw.command();
        } while (fsm::txn_fault(etcd.txn()) != fsm::Refusal::none);
    }
    // The reference doesn't know who may use a lease.
    bool uses_leases = !etcd.has_txn();
    fsm::for_each_request_op(etcd.txn(), [&](const RequestOp& each) {
        add_writes(each, world_.swarm, operation.parts);
        uses_leases = uses_leases || each.request_put().lease() != 0;
        operation.value = each.has_request_put() ? each.request_put().value() : operation.value;
    });
    client.sender = uses_leases ? operator_in(world_.store()) : administrator_.pick(client.random);
    client.command = command.SerializeAsString();
    if (client.sender != 0) {
        fsm::append_sender(client.sender, client.command);
    }
    sent_.back().payload_hash = operation.value.empty() ? 0 : hash_of(client.command);
    client.etcd = std::make_shared<const server::v1::EtcdCommand>(std::move(etcd));
}

// Its parts are now what it says it has done.
void Clients::take_etcd_result(Client& client, const fsm::Output& output, raft::Index index) {
    HistoryOperation& operation = history_[client.operation];
    server::v1::EtcdOutput result;
    if (output.status != fsm::Status::ok) {
        return;
    }
    require(result.ParseFromString(std::string(*output.value->bytes)), "no result at ", index);
    operation.parts.clear();
    for_each_done(client.etcd->txn(), result.txn(), [&](const RequestOp& each, const auto&) {
        add_writes(each, world_.swarm, operation.parts);
    });
    if (result.ttl_s() > 0) {
        const std::int64_t id = client.etcd->grant_lease().id() + client.etcd->renew_lease();
        lease_promises_.push_back(
            {fsm::test::name_of_lease(id), index, operation.invoke_ns, result.ttl_s() * second});
    }
}

void Clients::check(Client& client, const server::Asked<server::ReadRanges>& ranges) {
    const fsm::test::EtcdModel& model = world_.observer.reference().etcd();
    const fsm::TxnReading& reading = ranges.answer;
    const etcdserverpb::TxnRequest& txn = *ranges.query.txn;
    // One that had to wait begins later.
    const raft::Index index = std::max(ranges.served.index, reading.revision);
    require(reading.revision == model.revision_at(index), "a range at ", index, " has revision ",
            reading.revision);
    if (reading.refusal == fsm::Refusal::compacted && reads_before(txn, reading.revision)) {
        world_.trace.sometimes("etcd range compacted");  // also if only this node has forgotten
        return;
    }
    const server::v1::EtcdOutput output = fsm::test::output_of(txn, reading);
    require(output.SerializeAsString() == model.read(txn, index).SerializeAsString(),
            "another range was read at ", index, " for ", txn.ShortDebugString(), ": ",
            output.ShortDebugString(), " instead of ", model.read(txn, index).ShortDebugString());
    for_each_done(txn, output.txn(), [&](const RequestOp& operation, const auto& response) {
        const RangeRequest& range = operation.request_range();
        const bool is_past =
            range.revision() > 0 && std::cmp_less(range.revision(), reading.revision);
        world_.trace.sometimes(is_past ? "etcd range of the past" : "etcd range");
        if (client.consistency != server::Consistency::local) {
            add_gets(range, response.response_range(), world_.swarm,
                     history_[client.operation].parts);
        }
    });
}

void Clients::check(Client& /*client*/, const server::Asked<server::GetLease>& get) const {
    const auto keys = world_.observer.reference().etcd().keys_at(get.served.index);
    const std::string lease = fsm::test::name_of_lease(get.query.id);
    std::vector<std::string> names;
    for (const auto& [name, key] : keys) {
        if (key.lease == lease) {
            names.push_back(name);
        }
    }
    const server::GetLease::Answer& answer = get.answer;
    require(answer.exists == keys.contains(lease) && answer.names == names &&
                (!answer.exists || std::to_string(answer.granted_ttl_s) == keys.at(lease).bytes),
            "another ", lease, " was read at ", get.served.index);
    world_.trace.sometimes("etcd lease read");
}

// A client counts the TTL from when it asked, by its own clock.
void Clients::check_lease_promises() const {
    const Reference& reference = world_.observer.reference();
    const std::vector<fsm::Event>& events = reference.events();
    for (const LeasePromise& promise : lease_promises_) {
        const auto later = std::span(events).subspan(reference.first_after({promise.index}));
        const auto end = std::ranges::find(later, promise.name, &fsm::Event::name);
        if (end != later.end() && end->expired) {
            const std::int64_t lasted_ns = reference.at(end->at_index).seen_ns - promise.asked_ns;
            require(
                lasted_ns >= promise.ttl_ns / 1000 * (1000 - world_.swarm.drift_per_mille) - 1 * ms,
                promise.name, " with a ttl of ", promise.ttl_ns, " ns was gone after ", lasted_ns);
            world_.trace.sometimes("etcd lease expired");
        }
    }
}

}  // namespace cairn::sim
