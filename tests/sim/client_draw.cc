#include "tests/sim/client_draw.h"

#include <iterator>
#include <utility>

namespace cairn::sim {

OperationChoice draw_operation(const Swarm& swarm, Random& random) {
    using Kind = HistoryOperation::Kind;
    const std::pair<int, Kind> choices[] = {{swarm.weight_set, Kind::set},
                                            {swarm.weight_create, Kind::create},
                                            {swarm.weight_update, Kind::update},
                                            {swarm.weight_delete, Kind::remove},
                                            {swarm.weight_get, Kind::get},
                                            {swarm.weight_local, Kind::get},
                                            {swarm.weight_lease, Kind::get},
                                            {swarm.weight_list, Kind::get},
                                            {swarm.weight_transaction, Kind::transaction},
                                            {swarm.weight_etcd, Kind::transaction},
                                            {swarm.weight_counter, Kind::transaction}};
    int total = 0;
    for (const auto& [weight, kind] : choices) {
        total += weight;
    }
    auto drawn = static_cast<int>(random.below(static_cast<std::uint64_t>(total)));
    for (std::size_t i = 0; i < std::size(choices); ++i) {
        if (drawn < choices[i].first) {
            const bool uses_etcd = i == 9;
            const bool is_local = i == 5 || (uses_etcd && random.chance(2000));
            return {.kind = choices[i].second,
                    .consistency = is_local ? server::Consistency::local
                                   : i == 6 ? server::Consistency::lease
                                            : server::Consistency::linearizable,
                    .lists = i == 7,
                    .uses_etcd = uses_etcd,
                    .uses_counters = i == 10};
        }
        drawn -= choices[i].first;
    }
    return {};
}

void draw_write_options(const Swarm& swarm, Random& random,
                        const std::map<std::string, std::uint64_t>& known,
                        HistoryOperation& operation) {
    if (random.chance(swarm.ttl_of_10000)) {
        operation.ttl_ns = random.around(swarm.ttl_ns) + 1 * ms;
    }
    const auto found = known.find(operation.name);
    if (found != known.end() && random.chance(7000)) {
        operation.prev_index = found->second;
    }
}

void encode_operation(HistoryOperation& operation, const fsm::Idempotency& idempotency,
                      std::string& command) {
    using Kind = HistoryOperation::Kind;
    switch (operation.kind) {
        case Kind::set:
        case Kind::create:
            operation.prev_index = 0;
            fsm::encode_set(operation.name, operation.value, operation.ttl_ns,
                            operation.kind == Kind::create, command, idempotency);
            break;
        case Kind::update:
            fsm::encode_update(operation.name, operation.value, operation.ttl_ns,
                               operation.prev_index, command, idempotency);
            break;
        case Kind::remove:
            operation.ttl_ns.reset();
            fsm::encode_delete(operation.name, operation.prev_index, command, idempotency);
            break;
        case Kind::get:
        case Kind::touch:
        case Kind::transaction:
            break;
    }
}

}  // namespace cairn::sim
