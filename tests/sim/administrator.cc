#include "tests/sim/administrator.h"

#include <string>
#include <utility>

#include "fsm/command.h"

namespace cairn::sim {

namespace {

constexpr std::size_t remembered_max = 4;

fsm::Token token_of(std::uint64_t number) {
    fsm::Token token;
    token.hash.assign(fsm::token_hash_bytes, 'h');
    for (std::size_t i = 0; i < sizeof number; ++i) {
        token.hash[i] = static_cast<char>(number >> (8 * i));
    }
    token.id = fsm::token_id_of(token.hash);
    token.name = "team-" + std::to_string(number % 4);
    return token;
}

}  // namespace

fsm::Token operator_token() {
    fsm::Token token = token_of(1);
    token.grants = {{"", fsm::Access::admin}};
    return token;
}

fsm::TokenId operator_in(fsm::StoreId store) {
    return store == fsm::default_store_id ? operator_token().id : 0;
}

Administrator::Administrator(Surroundings surroundings, Nodes& nodes)
    : world_(surroundings),
      nodes_(nodes),
      random_(world_.random.stream("administrator")),
      users_(surroundings, nodes) {}

void Administrator::start() {
    act_later();
    users_.start();
}

void Administrator::act_later() {
    if (world_.swarm.tokens_every_ns != 0) {
        world_.queue.after(random_.around(world_.swarm.tokens_every_ns), [this] { act(); });
    }
}

void Administrator::act() {
    if (finishing_) {
        return;
    }
    SimNode& node = *std::next(nodes_.begin(), random_.between(0, std::ssize(nodes_) - 1))->second;
    server::Write change;
    if (created_.size() < remembered_max || random_.chance(5000)) {
        fsm::Token token = token_of(random_.next());
        token.grants = {{random_.chance(5000) ? "even/" : "", fsm::Access::write}};
        const bool expires = random_.chance(3000) && world_.swarm.has_deadlines;
        token.deadline_ns = expires ? random_.around(2 * second) + 1 : 0;
        if (world_.swarm.grant_bytes != 0 && random_.chance(5000)) {
            token.grants[0].max_bytes = random_.near(world_.swarm.grant_bytes);
        }
        // All stores compete for the same certificate, which changes every second.
        if (world_.swarm.binds_certificates && token.deadline_ns == 0 && random_.chance(5000)) {
            token.certificate = "host-" + std::to_string(world_.queue.now_ns() / second);
            change.spans_stores = true;
        }
        fsm::encode_create_tokens({&token, 1}, change.command);
        created_.push_back(token.id);
        if (created_.size() > remembered_max) {
            created_.erase(created_.begin());
        }
    } else {
        fsm::encode_revoke_token(random_.pick(created_), change.command);
    }
    fsm::append_sender(operator_in(world_.store()), change.command);
    (void)node.submit(make_asked(std::move(change), world_.store()));
    act_later();
}

fsm::TokenId Administrator::pick(Random& random) const {
    if (world_.swarm.tokens_every_ns == 0) {
        return 0;
    }
    if (const fsm::TokenId user = users_.pick(random); user != 0 && random.chance(6000)) {
        return user;
    }
    return created_.empty() || random.chance(6000) ? operator_in(world_.store())
                                                   : random.pick(created_);
}

}  // namespace cairn::sim
