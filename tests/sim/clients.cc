#include "tests/sim/clients.h"

#include <algorithm>
#include <sstream>
#include <type_traits>
#include <utility>

#include "fsm/command.h"
#include "fsm/transaction.h"
#include "tests/sim/administrator.h"
#include "tests/sim/client_draw.h"
#include "tests/sim/client_transaction.h"
#include "tests/sim/counters.h"
#include "tests/sim/reading_check.h"

namespace cairn::sim {

namespace {

using Kind = HistoryOperation::Kind;
using Outcome = HistoryOperation::Outcome;
using server::Failure;

constexpr int timeout_ms = 2000;
constexpr int slow_read_timeout_ms = 8000;
constexpr std::int64_t patience_ns = 1 * second;  // after its timeout; then the client hangs up
constexpr int times_full_max = 3;

bool is_write(Kind kind) {
    return kind != Kind::get;
}

}  // namespace

Clients::Clients(Surroundings surroundings, Nodes& nodes, const Administrator& administrator)
    : world_(surroundings), nodes_(nodes), administrator_(administrator) {
    clients_.resize(static_cast<std::size_t>(world_.swarm.clients));
    for (Client& client : clients_) {
        client.id = ++next_id_;
        client.random = world_.random.stream("client", client.id);
    }
}

void Clients::start() {
    for (Client& client : clients_) {
        think(client);
    }
}

void Clients::finish() {
    finishing_ = true;
}

void Clients::think(Client& client) {
    world_.queue.after(client.random.around(world_.swarm.think_ns),
                       [this, &client] { next(client); });
}

void Clients::next(Client& client) {
    if (client.last || stopped_) {
        client.done = true;
        ++finished_;
        return;
    }
    if (is_resting_ && !finishing_) {
        world_.queue.after(200 * ms, [this, &client] { next(client); });
        return;
    }
    client.last = finishing_;
    HistoryOperation operation;
    const OperationChoice choice =
        client.last ? OperationChoice{} : draw_operation(world_.swarm, client.random);
    client.lists = choice.lists;
    client.uses_counters = choice.uses_counters;
    client.etcd = nullptr;
    operation.kind = choice.kind;
    operation.client = client.id;
    operation.name = name_of(client.random.below(static_cast<std::uint64_t>(world_.swarm.names)));
    operation.invoke_ns = world_.queue.now_ns();
    client.maybe_applied = false;
    client.only_reads = client.is_slow_read = false;
    client.times_full = 0;
    client.floor_index = newest_told_index_;
    client.consistency = choice.consistency;
    const bool may_set_min_index =
        choice.consistency == server::Consistency::local && !choice.uses_etcd;
    client.min_index = may_set_min_index && client.random.chance(7000) ? client.seen_index : 0;
    sent_.emplace_back();
    if (choice.uses_etcd) {
        begin_etcd(client, operation);
    } else if (is_write(operation.kind)) {
        begin_write(client, operation);
    }
    client.operation = history_.size();
    history_.push_back(std::move(operation));
    attempt(client);
}

void Clients::begin_write(Client& client, HistoryOperation& operation) {
    const Swarm& swarm = world_.swarm;
    client.keyed = client.last || client.random.chance(swarm.keyed_of_10000);
    client.misuses_key =
        client.keyed && !client.last && !client.used_key.empty() && client.random.chance(500);
    const std::string key = client.misuses_key ? client.used_key
                            : client.keyed     ? "key-" + std::to_string(world_.store()) + "-" +
                                                     std::to_string(history_.size())
                                               : std::string();
    const fsm::Idempotency idempotency{key, client.misuses_key ? history_.size() + 2 : 1};
    client.key = key;
    client.command.clear();
    if (client.uses_counters) {
        draw_counters(client, operation, idempotency);
    } else if (operation.kind == Kind::transaction) {
        draw_transaction(client, operation, idempotency);
    } else {
        draw_write(client, operation, idempotency);
    }
    if (client.uses_counters && !client.keyed) {  // only the comment makes the command unique
        fsm::append_comment(std::to_string(world_.store()) + "-" + std::to_string(history_.size()),
                            client.command);
    } else if (!client.last && !client.misuses_key && history_.size() % 7 == 0) {
        fsm::append_comment("operation " + std::to_string(history_.size()), client.command);
    }
    client.sender = client.last          ? operator_in(world_.store())
                    : client.misuses_key ? client.used_sender
                                         : administrator_.pick(client.random);
    if (client.sender != 0) {
        fsm::append_sender(client.sender, client.command);
    }
    if (client.uses_counters) {
        world_.observer.reference().note_asked(client.command, operation.invoke_ns);
    }
    const bool unique =
        !client.only_reads && (client.keyed || client.uses_counters || !operation.value.empty());
    sent_.back() = {unique ? hash_of(client.command) : 0, key};
}

std::string Clients::next_value(Client& client, std::size_t bytes_max) {
    std::string value =
        "v" + std::to_string(world_.store()) + "-" + std::to_string(++values_) + "-";
    value.resize(value.size() + client.random.below(bytes_max), 'x');
    world_.observer.reference().note_asked(value, world_.queue.now_ns());
    return value;
}

void Clients::draw_transaction(Client& client, HistoryOperation& operation,
                               const fsm::Idempotency& idempotency) {
    const std::size_t bytes_max = world_.swarm.value_bytes_max / transaction_operations_max;
    TransactionDraw draw(world_.swarm, client.random, client.known_indexes,
                         [&] { return next_value(client, bytes_max); });
    fsm::encode_transaction(draw.transaction, client.command, idempotency);
    // Earlier programs put it into the log.
    client.only_reads = fsm::only_reads(draw.transaction) && client.random.chance(8000);
    operation.name = "several names";
    operation.parts = std::move(draw.parts);
    const auto put = std::ranges::find(operation.parts, Kind::set, &HistoryOperation::kind);
    operation.value = put == operation.parts.end() ? "" : put->value;
}

void Clients::draw_counters(Client& client, HistoryOperation& operation,
                            const fsm::Idempotency& idempotency) {
    const bool is_sequence = client.random.chance(4000);
    operation.name = is_sequence ? sequence_name : "counters";
    fsm::encode_transaction(
        is_sequence ? next_in_sequence()
                    : draw_counter_transaction(world_.swarm, client.random, client.seen_index),
        client.command, idempotency);
}

void Clients::draw_write(Client& client, HistoryOperation& operation,
                         const fsm::Idempotency& idempotency) {
    const Swarm& swarm = world_.swarm;
    operation.value =
        operation.kind == Kind::remove ? "" : next_value(client, swarm.value_bytes_max);
    draw_write_options(swarm, client.random, client.known_indexes, operation);
    encode_operation(operation, idempotency, client.command);
}

void Clients::attempt_later(Client& client, std::int64_t mean_ns) {
    world_.queue.after(client.random.around(mean_ns), [this, &client] { attempt(client); });
}

void Clients::attempt(Client& client) {
    if (stopped_) {
        return;
    }
    const HistoryOperation& operation = history_[client.operation];
    const server::ReadOptions read{client.consistency, client.min_index};
    if (client.etcd && client.only_reads && client.etcd->has_txn()) {
        send(client, server::ReadRanges{{client.etcd, &client.etcd->txn()}, read});
    } else if (client.etcd && client.only_reads) {
        send(client, server::GetLease{client.etcd->renew_lease(), true, client.sender});
    } else if (is_write(operation.kind)) {
        const fsm::Version version =
            client.uses_counters ? fsm::counters_version : fsm::oldest_served_version;
        send(client, server::Write{.command = client.command,
                                   .needed_version = version,
                                   .only_reads = client.only_reads});
    } else if (client.lists && client.operation % 3 == 1 && newest_told_index_ != 0) {
        const raft::Index first = world_.observer.reference().first_index();
        const server::Moment at{first + client.random.below(newest_told_index_ - first + 1)};
        send(client, server::List{.prefix = operation.name.substr(0, 4), .at = at});
    } else if (client.lists && client.operation % 3 == 0) {
        send(client, server::GetUsage{.prefix = operation.name.substr(0, 4), .read = read});
    } else if (client.lists) {
        send(client, server::List{.prefix = operation.name.substr(0, 4), .read = read});
    } else {
        send(client, server::Get{.name = operation.name, .read = read});
    }
}

template <class Query>
void Clients::send(Client& client, Query query) {
    std::vector<raft::NodeId> ids;
    for (const auto& [id, node] : nodes_) {
        ids.push_back(id);
    }
    const auto asked = make_asked(std::move(query), world_.store());
    asked->timeout_ms = client.is_slow_read ? slow_read_timeout_ms : timeout_ms;
    asked->on_done = [this, &client, &answered = *asked, number = ++client.attempt] {
        if (!client.waits || client.attempt != number) {
            return;
        }
        const std::shared_ptr<server::Request> kept = std::exchange(client.asked, nullptr);
        client.waits = false;
        ++answered_;
        world_.trace.note(client.at, "answer", static_cast<std::uint64_t>(answered.failure),
                          answered.served.index);
        if constexpr (std::is_same_v<Query, server::Write>) {
            if (!client.only_reads) {
                return on_answer(client, answered);
            }
        }
        if constexpr (std::is_same_v<Query, server::List>) {
            if (answered.query.at) {
                return on_past_list(client, answered);
            }
        }
        on_read(client, answered);
    };
    client.at = client.random.pick(ids);
    client.asked = asked;
    client.waits = true;
    if (!nodes_.at(client.at)->submit(asked)) {  // connection refused
        client.waits = false;
        client.asked = nullptr;
        attempt_later(client, 30 * ms);
        return;
    }
    const std::int64_t hang_up_ns = asked->timeout_ms * ms + patience_ns;
    world_.queue.after(hang_up_ns, [this, &client, number = client.attempt] {
        if (client.waits && client.attempt == number) {
            world_.trace.sometimes("client hung up");
            on_no_answer(client);
        }
    });
}

void Clients::on_down(raft::NodeId node) {
    for (Client& client : clients_) {
        if (client.waits && client.at == node) {
            world_.queue.after(client.random.around(2 * ms),
                               [this, &client, number = client.attempt] {
                                   if (client.waits && client.attempt == number) {
                                       on_no_answer(client);
                                   }
                               });
        }
    }
}

// Hung up, or the connection is lost.
void Clients::on_no_answer(Client& client) {
    client.asked->on_done = nullptr;
    client.asked = nullptr;
    client.waits = false;
    const HistoryOperation& operation = history_[client.operation];
    if (!is_write(operation.kind) || client.only_reads) {
        attempt_later(client, 20 * ms);
        return;
    }
    client.maybe_applied = true;
    if (client.keyed) {
        attempt_later(client, 20 * ms);
    } else {
        end(client, Outcome::unknown);
    }
}

void Clients::on_answer(Client& client, const server::Asked<server::Write>& write) {
    switch (write.failure) {
        case Failure::none:
            on_result(client, write);
            return;
        case Failure::unsupported:
            world_.trace.sometimes("transaction refused, cluster version");
            // After a refusal for lack of room, that remains the answer.
            end(client, client.maybe_applied    ? Outcome::unknown
                        : client.times_full > 0 ? Outcome::ok
                                                : Outcome::not_applied);
            return;
        case Failure::interrupted:
        case Failure::unknown:
            world_.trace.sometimes("write unknown");
            client.maybe_applied = true;
            break;
        case Failure::disk_full:
            world_.trace.sometimes("write refused, disk full");
            break;
        case Failure::overloaded:
            world_.trace.sometimes("write refused, overloaded");
            break;
        case Failure::suspended:
            world_.trace.sometimes("write refused, suspended");
            break;
        case Failure::dropped:
            world_.trace.sometimes("write dropped");
            break;
        case Failure::stuck:
        case Failure::no_leader:
        case Failure::draining:
            world_.trace.sometimes("write refused, no leader");
            break;
        case Failure::timeout:
        case Failure::conflict:
        case Failure::not_member:
        case Failure::disk_error:
        case Failure::invalid:
        case Failure::too_old:
            require(false, "a write failed with ", static_cast<int>(write.failure));
    }
    if (client.keyed) {
        attempt_later(client, 20 * ms);
    } else {
        end(client, client.maybe_applied ? Outcome::unknown : Outcome::not_applied);
    }
}

void Clients::on_result(Client& client, const server::Asked<server::Write>& write) {
    check_write(client, write);
    const fsm::Output& output = write.answer.output;
    if (is_full(output) && client.keyed && ++client.times_full < times_full_max) {
        attempt_later(client, 2 * world_.swarm.think_ns);
        return;
    }
    if (client.times_full > 0 && output.status == fsm::Status::ok) {
        world_.trace.sometimes("refused write found room later");
    }
    // A refused retry says nothing of the first attempt. Nor does one whose key was forgotten, but
    // history() adds that attempt.
    const bool is_open = (is_refused(output) || is_full(output)) && client.maybe_applied;
    end(client, is_open ? Outcome::unknown : Outcome::ok);
}

void Clients::check_write(Client& client, const server::Asked<server::Write>& write) {
    const server::Write::Answer& answer = write.answer;
    HistoryOperation& operation = history_[client.operation];
    const Reference& reference = world_.observer.reference();
    const raft::Index index = write.served.index;
    check_acknowledged(reference, client.command, write);
    require(index > client.floor_index, "a write at ", index, " began after something at ",
            client.floor_index, " had been told");
    const bool refused = is_refused(answer.output);
    const bool is_mismatch = answer.output.status == fsm::Status::idempotency_mismatch;
    const bool is_key_free = client.misuses_key && reference.times_forgotten(client.key) > 0;
    require(refused ? !client.last : is_mismatch == client.misuses_key || is_key_free,
            "a write at ", index, " with the key ", client.key, " was answered with ",
            static_cast<int>(answer.output.status));
    if (client.keyed && !client.misuses_key && !refused && !is_full(answer.output)) {
        client.used_key = client.key;
        client.used_sender = client.sender;
    }
    if (client.etcd) {
        take_etcd_result(client, answer.output, index);
    }
    if (client.uses_counters) {
        const std::optional<std::int64_t> sum = take_sum(answer.output, world_.trace);
        operation.sum = operation.name == sequence_name ? sum : std::nullopt;
        if (sum && answer.output.replayed &&
            reference.at(answer.output.first_applied_index).term != reference.at(index).term) {
            world_.trace.sometimes("add replayed in a later term");
        }
    }
    operation.status = static_cast<int>(answer.output.status);
    operation.index = answer.output.index;
    operation.log_index = answer.output.replayed ? answer.output.first_applied_index : index;
    newest_told_index_ = std::max(newest_told_index_, index);
    client.seen_index = std::max(client.seen_index, index);
    if (operation.kind != Kind::transaction && answer.output.index != 0) {
        client.known_indexes[operation.name] = answer.output.index;
    }
    for (const HistoryOperation& part : operation.parts) {
        if (answer.output.status == fsm::Status::ok && part.kind == Kind::set) {
            client.known_indexes[part.name] = answer.output.index;
        }
    }
}

template <class Query>
void Clients::on_read(Client& client, const server::Asked<Query>& read) {
    if (read.failure != Failure::none) {
        world_.trace.sometimes("read failed");
        // With the smallest limits on the work of a step, a read of the past can take seconds.
        client.is_slow_read = finishing_ && client.etcd && read.failure == Failure::timeout;
        attempt_later(client, 20 * ms);
        return;
    }
    HistoryOperation& operation = history_[client.operation];
    const Reference& reference = world_.observer.reference();
    const raft::Index index = read.served.index;
    require(index <= reference.last_index(), "a read was served at ", index, " of ",
            reference.last_index());
    if (read.served.consistency == server::Consistency::local &&
        (!client.only_reads || client.etcd)) {
        require(index >= client.min_index, "a read at ", index, " needed ", client.min_index);
    } else {
        require(index >= client.floor_index, "a stale read at node ", client.at, ": ", index,
                ", though ", client.floor_index, " had been told before",
                read.served.consistency == server::Consistency::lease ? " (lease)" : "");
        newest_told_index_ = std::max(newest_told_index_, index);
    }
    if (read.served.consistency == server::Consistency::lease) {
        world_.trace.sometimes("lease read served");
    }
    client.seen_index = std::max(client.seen_index, index);
    operation.log_index = index;
    check(client, read);
    end(client, Outcome::ok);
}

void Clients::check(Client& client, const server::Asked<server::Get>& get) {
    HistoryOperation& operation = history_[client.operation];
    check_get(world_.observer.reference(), get, operation);
    if (operation.exists) {
        client.known_indexes[operation.name] = operation.found_index;
    }
}

void Clients::check(Client& /*client*/, const server::Asked<server::List>& list) const {
    check_list(world_.observer.reference(), list);
}

void Clients::on_past_list(Client& client, const server::Asked<server::List>& list) {
    const SimNode& node = *nodes_.at(client.at);
    const fsm::Index index = list.served.index;
    if (list.failure == Failure::none) {
        require(list.query.at == server::Moment{index}, "a list of the past is at ", index);
        check(client, list);
        const server::Replica* const replica = node.replica_of(world_.store());
        if (replica != nullptr && fsm::Cursor{index} < replica->state().oldest_in_memory().place) {
            world_.trace.sometimes(node.has_skipped(world_.store(), index)
                                       ? "list from copied history"
                                       : "list from the disk");
        }
    } else if (list.failure == Failure::too_old) {
        world_.trace.sometimes("list too old");
    }
    end(client, Outcome::not_applied);
}

void Clients::check(Client& /*client*/, const server::Asked<server::GetUsage>& usage) const {
    check_usage(world_.observer.reference(), usage);
    world_.trace.sometimes("usage read");
}

void Clients::check(Client& client, const server::Asked<server::Write>& transaction) {
    const Reference& reference = world_.observer.reference();
    HistoryOperation& operation = history_[client.operation];
    operation.parts =
        check_reading(reference, client.command, transaction.answer, transaction.served.index);
    operation.status = static_cast<int>(transaction.answer.output.status);
    require(!client.keyed || reference.times_committed(hash_of(client.command)) == 0,
            "a read-only transaction is in the log");
    world_.trace.sometimes("read-only transaction");
}

void Clients::end(Client& client, Outcome outcome) {
    HistoryOperation& operation = history_[client.operation];
    operation.outcome = outcome;
    if (outcome == Outcome::unknown) {
        client.id = ++next_id_;  // the operation stays open, so it continues as another client
    } else {
        operation.return_ns = world_.queue.now_ns();
    }
    if (client.lists ||
        (!is_write(operation.kind) && client.consistency == server::Consistency::local)) {
        operation.outcome = Outcome::not_applied;  // no part of the linear history
    }
    think(client);
}

void Clients::check_at_end() const {
    check_lease_promises();
    check_outcomes(world_.observer.reference(), history_, sent_, world_.trace);
}

History Clients::history() const {
    return with_repeated_writes(world_.observer.reference(), history_, sent_, next_id_);
}

std::string Clients::describe_waiting() const {
    std::ostringstream text;
    for (const Client& client : clients_) {
        if (!client.done) {
            text << " client " << client.id << (client.waits ? " waits at node " : " tries node ")
                 << client.at << ";";
        }
    }
    return text.str();
}

}  // namespace cairn::sim
