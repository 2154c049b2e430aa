#include "tests/sim/world.h"

#include <algorithm>
#include <set>
#include <sstream>

#include "fsm/work_limit.h"
#include "server/store/snapshot/new_cluster.h"
#include "tests/sim/idle_watch.h"

namespace cairn::sim {

namespace {

// After the faults: how long it may take to come to rest, in virtual time.
constexpr std::int64_t rest_bound_ns = 120 * second;
// With the smallest slices, a snapshot of a megabyte takes minutes. So the time counts from the
// last chunk of a transfer, up to this bound.
constexpr std::int64_t transfer_bound_ns = 600 * second;
constexpr std::int64_t look_every_ns = 100 * ms;
// So many operations are enough for one run.
constexpr std::int64_t operations_max = 6000;
constexpr std::uint64_t events_max = 20'000'000;

Swarm swarm_of(std::uint64_t seed, const Overrides& overrides) {
    Swarm swarm = Swarm::of(seed);
    swarm.faults_until_ns = std::min(
        swarm.faults_until_ns, std::max<std::int64_t>(operations_max * (swarm.think_ns + 2 * ms) /
                                                          (swarm.clients * (1 + swarm.store_names)),
                                                      5 * second));
    if (overrides.change_swarm) {
        swarm.stores_differ = false;
        swarm.weight_counter = 0;
        overrides.change_swarm(swarm);
    }
    return swarm;
}

std::string describe(const server::Replica& replica) {
    const raft::Core& core = replica.core();
    std::ostringstream line;
    line << " role " << static_cast<int>(core.role()) << " term " << core.term() << " leader "
         << core.leader_id() << " log " << core.log().base().index << ".."
         << core.log().last_index() << " (term " << core.log().last_term() << ") commit "
         << core.commit_index() << " applied " << replica.summary().applied_index()
         << " configuration";
    const raft::Configuration& configuration = core.configuration();
    for (const raft::NodeId member : configuration.members()) {
        const raft::Member* detail = configuration.detail(member);
        line << ' ' << (configuration.is_learner(member) ? "learner " : "") << member << ':'
             << std::hex << (detail == nullptr ? 0 : detail->disk_id % 0x10000) << std::dec;
    }
    line << (configuration.is_joint() ? " joint" : "");
    for (const raft::Progress& progress : core.progress()) {
        line << "; of " << progress.id << " match " << progress.match_index << " next "
             << progress.next_index << " inflight " << progress.inflight_messages() << " state "
             << static_cast<int>(progress.state);
    }
    return line.str();
}

}  // namespace

World::World(std::uint64_t seed, const Overrides& overrides)
    : overrides_(overrides),
      swarm_(swarm_of(seed, overrides)),
      random_(seed),
      network_(queue_, trace_, swarm_, random_.stream("network")),
      faults_(surroundings(), nodes_, *this),
      operator_(surroundings(), nodes_) {
    fsm::WorkLimit::shrink_all(swarm_.work_limit_factor);
}

World::~World() {
    fsm::WorkLimit::shrink_all(0);
}

void World::found_cluster() {
    std::vector<raft::NodeId> founders;
    for (int id = 1; id <= swarm_.nodes; ++id) {
        founders.push_back(static_cast<raft::NodeId>(id));
    }
    cluster_.found(raft::configuration_of(founders));
    for (const raft::NodeId id : founders) {
        nodes_[id] =
            std::make_unique<SimNode>(surroundings(), id, identity_of(id, founders, false), *this);
        if (overrides_.break_storage) {
            nodes_[id]->break_storage();
        }
        if (id == founders.back() && swarm_.last_founder_delay_ns != 0) {
            queue_.after(swarm_.last_founder_delay_ns, [this, id] { nodes_[id]->start(); });
        } else {
            nodes_[id]->start();
        }
    }
}

void World::run_until(std::int64_t time_ns) {
    bool over = false;
    queue_.after(time_ns - queue_.now_ns(), [&over] { over = true; });
    while (!over && queue_.run_next()) {
        require(queue_.events() < events_max, "it goes on for ever");
        follow_catalog();
    }
}

void World::run_faults() {
    faults_.start();
    bool has_struck = false;
    while (!has_struck && queue_.now_ns() < swarm_.faults_until_ns) {
        run_until(queue_.now_ns() + 10 * ms);
        has_struck = faults_.watch_status();
    }
    swarm_.faults_until_ns = queue_.now_ns();
    trace_.note(0, "faults stop");
    faults_.stop(!overrides_.mischief_goes_on);
    if (swarm_.only_core_heals && !has_struck) {
        faults_.set_aside();
    }
}

std::int64_t World::rest_deadline_ns(std::int64_t healed_ns) {
    constexpr std::int64_t install_bound_ns = 60 * second;
    std::int64_t deadline_ns = healed_ns + rest_bound_ns;
    for (const auto& [id, store] : stores_) {
        deadline_ns = std::max(deadline_ns, observers_.of(id).last_chunk_ns() + install_bound_ns);
    }
    return std::min(deadline_ns, healed_ns + transfer_bound_ns);
}

void World::come_to_rest(std::int64_t healed_ns) {
    std::string unrest;
    do {
        require(queue_.now_ns() < rest_deadline_ns(healed_ns),
                "it does not come to rest: ", unrest);
        run_until(queue_.now_ns() + look_every_ns);
        faults_.bring_everybody_up();
        unrest = what_is_not_at_rest();
    } while (!unrest.empty());
}

server::test::Counts World::counts() const {
    const std::vector<raft::NodeId> members = cluster_.configuration().members();
    const auto is_aside = [this](raft::NodeId id) { return faults_.is_aside(id); };
    server::test::Counts all;
    for (const raft::NodeId id : members) {
        if (!is_aside(id)) {
            add_counts(*nodes_.at(id), std::ranges::none_of(members, is_aside), all);
        }
    }
    return all;
}

void World::run() {
    found_cluster();
    stores_.try_emplace(fsm::default_store_id, surroundings(), nodes_, faults_);
    if (overrides_.script) {
        overrides_.script({surroundings(), nodes_, *this, stores_,
                           [this](std::int64_t ns) { run_until(queue_.now_ns() + ns); }});
    } else {
        operator_.start();
        run_faults();
    }
    const std::int64_t healed_ns = queue_.now_ns();
    run_until(queue_.now_ns() + 2 * second);
    finishing_ = true;
    for (auto& [id, store] : stores_) {
        store.finish();
    }
    come_to_rest(healed_ns);
    for (IdleWatch watch(queue_.now_ns()); !watch.has_seen_zero(counts(), queue_.now_ns());) {
        come_to_rest(queue_.now_ns());
    }
    for (const auto& [id, store] : stores_) {
        in_store(id, [&store] { store.check_at_end(); });
    }
    for (const auto& [id, successor] : successors_) {
        require(stores_.at(id).reference().successor() == successor, "store ", id,
                " has thawed after its removal");
    }
    check_certificates();
}

void World::check_certificates() const {
    std::set<std::string> bound;
    for (const auto& [id, store] : stores_) {
        for (const fsm::Token* const token : store.reference().machine().tokens()->tokens()) {
            require(store.is_deleted() || token->certificate.empty() ||
                        bound.insert(token->certificate).second,
                    "two stores have the certificate ", token->certificate);
            const fsm::BoundCertificates& recorded = cluster_.machine().catalog()->certificates();
            require(store.is_deleted() || token->certificate.empty() || !recorded.is_complete ||
                        recorded.has(token->certificate),
                    "the catalog lacks the certificate ", token->certificate);
        }
    }
}

// The reference checks that a frozen store takes no write, and StoreOperator that only a forced
// deletion does without a freeze.
void World::check_removal(fsm::StoreId store) {
    raft::Index index = cluster_.last_index();
    while (cluster_.at(index - 1).catalog->find(store) == nullptr) {
        --index;
    }
    server::v1::Command command;
    (void)command.ParseFromString(std::string(cluster_.at(index).entry.payload.view()));
    const fsm::StoreId next = command.store().publish();
    if (command.store().has_remove()) {
        return;
    }
    const Reference& old = stores_.at(store).reference();
    successors_[store] = next != 0 ? next : fsm::Freeze::deletion;
    require(old.successor() == successors_[store], "store ", store,
            " still takes writes after entry ", index);
    if (next == 0) {
        return;
    }
    for (const fsm::Token* const token :
         observers_.of(next).reference().machine().tokens()->tokens()) {
        require(token->deadline_ns != 0 || old.machine().tokens()->find(token->id) != nullptr,
                "store ", next, " brings back a token that store ", store, " has revoked");
    }
}

void World::follow_catalog() {
    if (catalog_ == cluster_.machine().catalog()) {
        return;
    }
    const fsm::SharedCatalog before = std::exchange(catalog_, cluster_.machine().catalog());
    const raft::NodeId leaving = before->leaving_member();
    require(leaving == catalog_->leaving_member() || !cluster_.configuration().contains(leaving),
            "another member begins to leave before node ", leaving, " has left");
    for (const auto& [id, entry] : before->stores()) {
        if (catalog_->find(id) == nullptr) {
            trace_.note(0, "store gone", id);
            if (entry.is_published()) {
                check_removal(id);
                stores_.at(id).on_deleted();
            } else {
                trace_.sometimes("store abandoned");
            }
        }
    }
    for (const auto& [id, entry] : catalog_->stores()) {
        if (entry.is_published() && !stores_.contains(id)) {
            in_store(id, [&] { add_store(entry); });
        }
    }
}

void World::add_store(const fsm::StoreEntry& entry) {
    trace_.note(0, "store published", entry.id);
    if (queue_.now_ns() < swarm_.last_founder_delay_ns) {
        trace_.sometimes("store created before a founder started");
    }
    const Surroundings own{queue_,
                           trace_,
                           swarm_,
                           network_,
                           observers_,
                           random_.stream("store", entry.id),
                           observers_.of(entry.id)};
    SimStore& store = stores_.try_emplace(entry.id, own, nodes_, faults_).first->second;
    if (finishing_) {
        store.finish();
    }
    const raft::Index first = store.reference().first_index();
    require(first <= store.reference().last_index(), "it is published before a majority has it");
    if (const fsm::StoreId former = std::exchange(newest_by_name_[entry.name], entry.id)) {
        trace_.sometimes("store's name used again");
        // The first index comes from the wall clock, so it is higher only if that is right.
        const Reference& old = stores_.at(former).reference();
        require(first > old.last_index() ||
                    (swarm_.every.clock_jump_ns != 0 && first > server::index_leap),
                "it begins at index ", first, ", but store ", former,
                " with the same name has reached ", old.last_index());
    }
}

// Empty, or what is still to happen.
std::string World::what_is_not_at_rest() {
    std::ostringstream unrest;
    if (!catalog_->reservations().empty()) {
        unrest << "a reservation stays; ";
    }
    for (const auto& [id, store] : stores_) {
        if (const std::string text = store.what_is_not_at_rest(); !text.empty()) {
            unrest << "store " << id << ": " << text;
        }
    }
    for (const auto& [id, entry] : catalog_->stores()) {
        // A founder with a bad disk or connection may keep trying for minutes.
        if (!entry.is_published() &&
            (!faults_.is_aside(entry.founder) || !nodes_.at(entry.founder)->is_running() ||
             nodes_.at(entry.founder)->is_paused())) {
            unrest << "store " << id << " is neither published nor abandoned; ";
        }
    }
    for (const raft::NodeId id : cluster_.configuration().members()) {
        if (faults_.is_aside(id)) {
            continue;
        }
        if (id == catalog_->leaving_member()) {
            unrest << "node " << id << " is still leaving; ";
        }
        if (nodes_.at(id)->awaits_repair()) {
            unrest << "node " << id << " hasn't repaired its files; ";
        }
        for (const fsm::StoreId store : nodes_.at(id)->stores_on_disk()) {
            if (catalog_->find(store) == nullptr) {
                unrest << "node " << id << " still has files of store " << store << "; ";
            }
        }
    }
    return unrest.str();
}

// One line for each node, and for each of its other stores.
std::vector<std::string> World::describe_nodes() const {
    std::vector<std::string> lines;
    for (const auto& [id, node] : nodes_) {
        std::ostringstream line;
        line << "node " << id << " disk " << std::hex << node->disk_id() % 0x10000 << std::dec
             << (node->is_retired() ? " retired" : "") << (node->is_paused() ? " paused" : "");
        if (!node->is_running()) {
            lines.push_back(line.str() + " down");
            continue;
        }
        lines.push_back(line.str() + describe(node->replica()));
        for (const auto& [store, entry] : catalog_->stores()) {
            if (const server::Replica* const replica = node->replica_of(store)) {
                lines.push_back("  store " + std::to_string(store) + describe(*replica));
            }
        }
    }
    return lines;
}

void World::fill(Report& report) const {
    report.hash = trace_.hash();
    report.simulated_ns = queue_.now_ns();
    report.events = queue_.events();
    report.entries = cluster_.last_index();
    report.counters = trace_.counters();
    report.agreed_events = cluster_.events();
    report.streams = stores_.at(fsm::default_store_id).streams();
    report.keyed = cluster_.keyed();
    if (!report.violation.empty()) {
        report.last_events = trace_.last(1U << 16);
        report.nodes = describe_nodes();
    }
    for (const auto& [id, store] : stores_) {
        report.operations += store.answered();
        report.verdict = judge(store.history(), swarm_.drift_per_mille);
        // An undecided history has proved nothing.
        if (report.verdict.verdict != checker::Verdict::linearizable) {
            if (report.violation.empty()) {
                report.violation = "store " + std::to_string(id) + ": " + report.verdict.format();
            }
            return;
        }
    }
}

Report run(std::uint64_t seed, const Overrides& overrides) {
    Report report;
    report.seed = seed;
    fsm::set_hash_secret(overrides.hash_secret);
    World world(seed, overrides);
    try {
        world.run();
    } catch (const Violation& violation) {
        report.violation = violation.what();
    }
    world.fill(report);
    return report;
}

}  // namespace cairn::sim
