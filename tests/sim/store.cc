#include "tests/sim/store.h"

#include <algorithm>
#include <sstream>

#include "tests/sim/counters.h"

namespace cairn::sim {

namespace {

bool has_overdue_values(const server::Replica& leading) {
    const std::int64_t deadline_ns = leading.state().next_deadline_ns();
    return deadline_ns != 0 && deadline_ns + 1 * second < leading.core().clock_ns();
}

}  // namespace

SimStore::SimStore(Surroundings surroundings, Nodes& nodes, const Faults& faults)
    : character_(surroundings.swarm.stores_differ
                     ? Character::draw(surroundings.swarm, surroundings.random.stream("character"))
                     : Character()),
      swarm_(surroundings.swarm.stores_differ ? character_.applied_to(surroundings.swarm)
                                              : surroundings.swarm),
      world_{surroundings.queue,   surroundings.trace,     swarm_,
             surroundings.network, surroundings.observers, surroundings.random,
             surroundings.observer},
      nodes_(nodes),
      faults_(faults),
      administrator_(world_, nodes),
      clients_(world_, nodes, administrator_),
      watchers_(world_, nodes),
      history_client_(world_, nodes) {
    administrator_.start();
    clients_.start();
    watchers_.start();
    history_client_.start();
    if (swarm_.stores_differ) {
        take_on_character(5 + world_.random.stream("first requests").below(20));
    }
}

void SimStore::take_on_character(std::uint64_t after_answers) {
    if (is_deleted_) {
        return;
    }
    if (clients_.answered() < after_answers) {
        world_.queue.after(100 * ms, [=, this] { take_on_character(after_answers); });
        return;
    }
    is_in_character_ = true;
    if (character_.is_idle) {
        administrator_.finish();
        history_client_.finish();
        clients_.rest();
        watchers_.rest();
        note_quiescence();
    }
    if (!character_.has_checkpoint) {
        for (const auto& [id, node] : nodes_) {
            (void)node->submit(make_asked(server::TakeSnapshot{}, world_.store()));
        }
    }
}

void SimStore::note_quiescence() {
    if (is_quiescent()) {
        world_.trace.sometimes("idle store quiescent everywhere");
    } else if (!is_deleted_ && world_.store() != fsm::default_store_id) {
        world_.queue.after(100 * ms, [this] { note_quiescence(); });
    }
}

bool SimStore::is_quiescent() const {
    bool is_running = false;
    for (const auto& [id, node] : nodes_) {
        if (node->is_running()) {
            const server::StoreView* const view = node->view_of(world_.store());
            if (view == nullptr || !view->is_quiescent) {
                return false;
            }
            is_running = true;
        }
    }
    return is_running;
}

void SimStore::on_down(raft::NodeId node) {
    clients_.on_down(node);
    watchers_.on_down(node);
}

void SimStore::on_deleted() {
    is_deleted_ = true;
    world_.queue.after(world_.random.stream("deletion").around(300 * ms), [this] {
        finish();
        clients_.stop();
        watchers_.stop();
    });
}

void SimStore::finish() {
    administrator_.finish();
    clients_.finish();
    watchers_.finish();
    history_client_.finish();
}

const server::Replica* SimStore::leader() const {
    const server::Replica* found = nullptr;
    for (const auto& [id, node] : nodes_) {
        const server::Replica* const replica = node->replica_of(world_.store());
        if (node->is_running() && replica != nullptr && faults_.may_lead(id) && replica->leads() &&
            (found == nullptr || replica->core().term() > found->core().term())) {
            found = replica;
        }
    }
    return found;
}

// Each store has the smallest limits of the voters, and its quota.
fsm::Limits SimStore::expected_limits() const {
    constexpr std::uint64_t none = fsm::Limits::none;
    const fsm::StateMachine& first = world_.observers.of_default().reference().machine();
    if (first.version() < fsm::limits_version) {
        return first.limits();
    }
    const fsm::StoreEntry* const entry = first.catalog()->find(world_.store());

    fsm::Limits smallest{entry != nullptr && entry->max_bytes != 0 ? entry->max_bytes : none, none,
                         none, none};
    for (const raft::NodeId id : cluster().voters) {
        // A voter that stays away may be the reason for lower ones.
        smallest = fsm::smallest_of(
            smallest, faults_.is_aside(id) ? first.limits() : nodes_.at(id)->limits());
    }
    return smallest;
}

std::string SimStore::what_is_not_at_rest() const {
    if (is_deleted_) {
        return {};
    }
    const server::Replica* const leading = leader();
    if (leading == nullptr) {
        return "nobody leads; ";
    }
    if (reference().successor() != 0) {
        return "it stays frozen; ";
    }
    if (reference().is_suspended()) {
        return "it stays suspended; ";
    }
    if (!clients_.is_done()) {
        return "clients wait:" + clients_.describe_waiting();
    }
    const raft::Core& core = leading->core();
    std::ostringstream unrest;
    if (core.configuration().is_joint() || core.commit_index() < core.log().last_index()) {
        unrest << "the leader's log is not all committed; ";
    }
    for (const raft::NodeId id : core.configuration().members()) {
        if (!cluster().contains(id)) {
            unrest << "node " << id << " is no member of the cluster; ";
        }
    }
    for (const raft::NodeId id : cluster().members()) {
        if (!faults_.is_aside(id)) {
            describe_unrest(id, core, unrest);
        }
    }
    if (reference().machine().limits() != expected_limits()) {
        unrest << "the limits are not the smallest of the voters; ";
    }
    if (has_overdue_values(*leading)) {
        unrest << "values are overdue; ";
    }
    if (!watchers_.have_seen(reference().last_index())) {
        unrest << "streams lag behind; ";
    }
    return unrest.str();
}

void SimStore::describe_unrest(raft::NodeId id, const raft::Core& leading,
                               std::ostream& unrest) const {
    const SimNode& node = *nodes_.at(id);
    const server::Replica* const replica = node.replica_of(world_.store());
    if (!node.is_running() || replica == nullptr) {
        unrest << "node " << id << " is down or lacks the store; ";
        return;
    }
    const fsm::StateSummary& state = replica->summary();
    if (replica->state().data() == nullptr || state.applied_index() < reference().last_index()) {
        unrest << "node " << id << " has applied " << state.applied_index() << " of "
               << reference().last_index() << "; ";
    }
    if (replica->core().leader_id() != leading.id()) {
        unrest << "node " << id << " follows " << replica->core().leader_id() << "; ";
    }
    const raft::Configuration& configuration = leading.committed_configuration();
    const raft::Member* const member = configuration.detail(id);
    if (member == nullptr || member->disk_id != node.disk_id()) {
        unrest << "node " << id << " is not known with its disk; ";
    } else if (configuration.is_learner(id) && !member->stays_learner) {
        unrest << "node " << id << " is still a learner; ";
    } else if (configuration.is_voter(id) != cluster().is_voter(id)) {
        unrest << "node " << id << " has another role in the cluster; ";
    }
    if (node.visible_tokens(world_.store()) != state.tokens()) {
        unrest << "node " << id << " doesn't know the access tokens; ";
    }
    if (replica->writes().held_bytes() != 0 || replica->writes().reply_bytes() != 0) {
        unrest << "node " << id << " still counts memory for writes; ";
    }
}

void SimStore::check_at_end() const {
    for (const raft::NodeId id : cluster().members()) {
        if (!is_deleted_ && !faults_.is_aside(id)) {
            world_.observer.check_same_state(id, *nodes_.at(id)->replica_of(world_.store()));
        }
    }
    clients_.check_at_end();
    const auto end =
        is_deleted_ ? std::nullopt : std::optional(checker::Place{reference().last_index()});
    for (const std::string& problem :
         {judge_streams(reference().events(), streams(), end), judge_keyed(reference().keyed())}) {
        require(problem.empty(), problem);
    }
    if (swarm_.weight_etcd == 0) {  // else clients can delete the sequence
        const fsm::Value* const first =
            reference().value_at(sequence_name, reference().origin_index());
        const std::string problem = judge_sequence(
            clients_.history(), first == nullptr ? 0 : std::stoll(std::string(*first->bytes)));
        require(problem.empty(), problem);
    }
}

History SimStore::history() const {
    History all;
    const raft::Index origin = reference().origin_index();
    for (const std::string& name : reference().names_at("", origin)) {
        const fsm::Value& value = *reference().value_at(name, origin);
        HistoryOperation& write = all.emplace_back();
        write.client = UINT32_MAX - all.size();
        write.kind = HistoryOperation::Kind::transaction;  // values may share an index
        write.return_ns = 1;
        write.outcome = HistoryOperation::Outcome::ok;
        write.index = value.index;
        HistoryOperation& put = write.parts.emplace_back();
        put.kind = HistoryOperation::Kind::set;
        put.name = name;
        put.value = *value.bytes;
        if (value.deadline_ns != 0 || value.lease) {
            put.ttl_ns = 1;  // it may end at any time
        }
    }
    std::ranges::move(clients_.history(), std::back_inserter(all));
    return all;
}

}  // namespace cairn::sim
