#include "tests/sim/pod.h"

#include <algorithm>
#include <utility>

namespace cairn::sim {

Pod::Pod(const Surroundings& world, Pods& pods, raft::NodeId id, raft::NodeId initial_count)
    : world_(world),
      pods_(pods),
      random_(world.random.stream("pod", id)),
      settings_{.id = id,
                .raft_address = raft_address_of(id),
                .cluster_id = sim_cluster_id,
                .has_own_address = true,
                .trusts_callers = true},
      node_(world, id, {}, *this) {
    for (raft::NodeId member = 1; member <= initial_count; ++member) {
        settings_.listed.push_back(server::members_of({{member, raft_address_of(member)}}).at(0));
    }
    settings_.initial_members = settings_.listed;
    set_rejoin(true);
    node_.on_open = std::bind_front(&Pod::check_settings, this);
}

void Pod::set_rejoin(bool rejoins) {
    settings_.rejoins = settings_.waits_for_init = rejoins;
    settings_.join = rejoins ? "service:8000" : "";
}

// The pod's own settings always fit its data. A list with as many strangers would make a second
// cluster possible.
void Pod::check_settings(const raft::Identity& identity, const raft::Configuration& newest) {
    using Action = server::LifeStep::Action;
    const server::LifeStep step = life_->on_open(identity, newest);
    require(step.action == Action::run, "node ", settings_.id, " exits: ", step.reason);
    server::LifeSettings grown = settings_;
    for (const server::InitialMember& member : settings_.listed) {
        grown.listed.push_back({member.id + 100, {"new-" + member.raft.host, member.raft.port}});
    }
    server::Lifecycle other(grown, identity, 0);
    require(identity.joined || other.start().action == Action::exit ||
                other.on_open(identity, newest).action == Action::exit,
            "node ", settings_.id, " runs with a list of which it knows no majority");
}

void Pod::start(const std::optional<server::Retirement>& retirement) {
    if (life_) {
        return;
    }
    settings_.disk_id = random_.next() | 1;
    inbox_ = {};
    node_.forget_retirement();
    life_ = std::make_unique<server::Lifecycle>(
        settings_, has_data_ ? std::optional(node_.identity()) : std::nullopt,
        world_.queue.now_ns());
    world_.network.attach(settings_.id, *this);
    take(life_->start(retirement));
}

void Pod::kill() {
    ++step_;
    life_ = nullptr;
    node_.crash(SimNode::End::killed);
    world_.network.detach(settings_.id, true);
}

void Pod::wipe() {
    kill();
    has_data_ = false;
}

void Pod::put_back(const SimNode::DirectoryCopy& copy) {
    kill();
    node_.put_back(copy);
    has_data_ = true;
}

void Pod::watch() {
    if (life_ && node_.is_retired() && !node_.is_running()) {
        kill();
        start(node_.retirement());
    }
}

void Pod::after(std::int64_t ns, std::function<void()> action) {
    world_.queue.after(ns, [this, step = step_, action = std::move(action)] {
        if (step == step_) {
            action();
        }
    });
}

void Pod::take(const server::LifeStep& step) {
    using Action = server::LifeStep::Action;
    ++step_;
    require(step.action != Action::exit, "node ", settings_.id, " exits: ", step.reason);
    if (step.action == Action::survey) {
        after(step.pause_ns, [this] { survey(); });
    } else if (step.action == Action::apply) {
        apply(step.member == settings_.join ? joined_through_ : node_of_address(step.member));
    } else if (step.action == Action::run) {
        if (step.identity && std::exchange(has_data_, true)) {
            on_set_aside(node_.disk_id());
        }
        if (step.identity) {
            node_.put_back({std::make_shared<raft::test::MemoryFileSystem>(), *step.identity});
        }
        world_.network.detach(settings_.id, true);
        node_.start();
        node_.stop_mischief();
    }
}

Pod* Pod::reach(raft::NodeId id) {
    const bool is_cut =
        world_.network.is_blocked(settings_.id, id) || world_.network.is_blocked(id, settings_.id);
    return is_cut || !pods_.contains(id) || random_.chance(1000) ? nullptr : pods_.at(id).get();
}

void Pod::survey() {
    server::Survey found{life_->probes(), {}, {}};
    for (server::PeerProbe& probe : found.probes) {
        if (Pod* const peer = reach(probe.target.id); peer != nullptr && peer->is_waiting()) {
            probe.reply = peer->life_->presence().reply_to(probe.hello, peer->inbox_);
        } else if (peer != nullptr && peer->node_.is_running()) {
            probe.reply = peer->node_.reply_to_probe(probe.hello);
        } else {
            probe.failure = "no response";
        }
    }
    joined_through_ = settings_.join.empty() ? 0 : 1 + random_.below(pods_.size());
    if (Pod* const peer = reach(joined_through_);
        peer != nullptr && peer->node_.is_running() && peer->node_.status().ready) {
        found.join = {server::JoinStatus::Kind::cluster,
                      {},
                      server::members_of(peer->node_.identity().members)};
    }
    after(random_.around(random_.chance(500) ? 2 * second : 5 * ms), [this, found]() mutable {
        found.inbox = std::exchange(inbox_, {});
        take(life_->on_survey(found, world_.queue.now_ns()));
    });
}

void Pod::apply(raft::NodeId member) {
    const auto request = make_asked(server::ChangeMember{
        .member = settings_.id, .address = settings_.raft_address, .disk_id = settings_.disk_id});
    request->timeout_ms = 3000;
    request->on_done = [this, step = step_, &asked = *request] {
        server::AdmissionReply reply{server::AdmissionReply::Kind::rejected, asked.error};
        if (asked.failure == server::Failure::none) {
            std::vector<raft::NodeId> members(asked.answer.cluster.members.size());
            std::ranges::transform(asked.answer.cluster.members, members.begin(),
                                   &server::MemberStatus::id);
            reply = {server::AdmissionReply::Kind::admitted,
                     {},
                     identity_of(settings_.id, members, true)};
            reply.identity.disk_id = asked.query.disk_id;
            reply.identity.rejoins = asked.answer.cluster.rejoins;
        }
        if (step == step_) {
            take(life_->on_admission(reply, world_.queue.now_ns()));
        }
    };
    Pod* const peer = reach(member);
    const bool is_sent = peer != nullptr && peer->node_.submit(request);
    after(is_sent ? 4 * second : 100 * ms,
          [this] { take(life_->on_admission({}, world_.queue.now_ns())); });
}

void Pod::on_bytes(ConnectionId connection, const std::string& bytes) {
    raft::HandshakeBuffer& buffer =
        handshakes_.try_emplace(connection, raft::HandshakeKind::hello).first->second;
    raft::HandshakeStatus status = raft::HandshakeStatus::incomplete;
    for (std::size_t at = 0; at < bytes.size() && status == raft::HandshakeStatus::incomplete;) {
        const std::size_t part = bytes.copy(buffer.space().data(), buffer.space().size(), at);
        at += part;
        status = buffer.commit(part);
    }
    if (status == raft::HandshakeStatus::incomplete) {
        return;
    }
    if (raft::Hello hello;
        status == raft::HandshakeStatus::complete && raft::decode_hello(buffer.body(), hello)) {
        life_->presence().reply_to(hello, inbox_);
    }
    handshakes_.erase(connection);
    world_.network.close(connection, settings_.id);
}

}  // namespace cairn::sim
