#include "tests/sim/user_administrator.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "tests/sim/administrator.h"

namespace cairn::sim {

namespace {

using server::v1::UserCommand;

// It has the form of a bcrypt hash, or of its salt. No simulated node checks a password.
std::string made_up_bcrypt(std::uint64_t number, std::size_t bytes) {
    std::string text = "$2a$04$" + std::to_string(number);
    text.resize(bytes, '.');
    return text;
}

template <class Map>
const auto& pick_entry(const Map& map, Random& random) {
    return *std::next(map.begin(), random.between(0, std::ssize(map) - 1));
}

}  // namespace

UserAdministrator::UserAdministrator(Surroundings surroundings, Nodes& nodes)
    : world_(surroundings), nodes_(nodes), random_(world_.random.stream("users")) {}

void UserAdministrator::start() {
    if (world_.swarm.has_users()) {
        world_.queue.after(random_.around(world_.swarm.users_every_ns), [this] { act(); });
    }
}

void UserAdministrator::act() {
    if (is_finishing_) {
        return;
    }
    // Users that came before the operator's token would lock the operator out for a while.
    const fsm::TokenId operator_id = operator_in(world_.store());
    if (operator_id == 0 || world_.observer.reference().has_had_token(operator_id)) {
        submit(draw_command());
    }
    start();
}

UserCommand UserAdministrator::draw_command() {
    static const std::vector<std::string> users{"alice", "bob"};
    static const std::vector<std::string> roles{"app", "app", "ops", "ops", "ops", "root"};
    constexpr std::size_t recent_ids_max = 4;
    const ModelUsers& state = committed();
    const bool prepares = !state.is_enabled && random_.chance(7000);
    UserCommand command;
    command.set_user(prepares ? "root" : random_.pick(users));
    command.set_role(prepares ? "root" : random_.pick(roles));
    command.set_action(draw_action(command.user(), command.role()));
    // Some new passwords equal the old one.
    command.set_password_hash(made_up_bcrypt(random_.below(4), 60));
    if (command.action() == UserCommand::ADD_USER) {
        command.set_user_id(random_.next() | 1U);
        recent_ids_.push_back(command.user_id());
    } else if (command.action() == UserCommand::SIGN_IN) {
        command.set_password_hash(state.users.at(command.user()).password_hash);
        command.set_salt(made_up_bcrypt(0, 29));
        std::string& hash = *command.mutable_token_hash();
        std::generate_n(std::back_inserter(hash), fsm::token_hash_bytes,
                        [this] { return static_cast<char>(random_.next()); });
        recent_ids_.push_back(fsm::token_id_of(hash));
    } else if (command.action() == UserCommand::GRANT_PERMISSION ||
               command.action() == UserCommand::REVOKE_PERMISSION) {
        draw_permission(command);
    }
    if (recent_ids_.size() > recent_ids_max) {
        recent_ids_.erase(recent_ids_.begin());
    }
    return command;
}

// It first adds what is missing, so that most writes of users depend on their rights.
UserCommand::Action UserAdministrator::draw_action(const std::string& user,
                                                   const std::string& role) {
    const ModelUsers& state = committed();
    const auto found = state.users.find(user);
    if (found == state.users.end()) {
        return UserCommand::ADD_USER;
    }
    if (user == "root") {
        return found->second.roles.empty() ? UserCommand::GRANT_ROLE : UserCommand::ENABLE;
    }
    if (found->second.password_token == 0 && random_.chance(6000)) {
        return UserCommand::SIGN_IN;
    }
    if (role == "root") {
        return random_.chance(2000) ? UserCommand::GRANT_ROLE : UserCommand::REVOKE_ROLE;
    }
    if (!state.roles.contains(role)) {
        return UserCommand::ADD_ROLE;
    }
    const std::uint64_t percent = random_.below(100);
    return percent < 32   ? UserCommand::GRANT_PERMISSION
           : percent < 58 ? UserCommand::GRANT_ROLE
           : percent < 74 ? UserCommand::REVOKE_PERMISSION
           : percent < 86 ? UserCommand::REVOKE_ROLE
           : percent < 93 ? UserCommand::SET_PASSWORD
           : percent < 95 ? UserCommand::SIGN_IN
           : percent < 98 ? UserCommand::REMOVE_USER
                          : UserCommand::REMOVE_ROLE;
}

void UserAdministrator::draw_permission(UserCommand& command) {
    static const std::string zero(1, '\0');
    static const std::vector<std::pair<std::string, std::string>> ranges{
        {zero, zero},  {"even/", "even0"},  {"odd/", "odd0"},    {"even/0", ""},  {"odd/1", ""},
        {"even/", ""}, {"even/", "even/2"}, {"even/2", "odd/3"}, {"odd/3", zero}, {zero, "odd/"}};
    const ModelUsers::Grants& granted = committed().roles.at(command.role());
    const bool revokes = command.action() == UserCommand::REVOKE_PERMISSION && !granted.empty();
    const auto& [key, range_end] =
        revokes ? pick_entry(granted, random_).first : random_.pick(ranges);
    authpb::Permission& permission = *command.mutable_permission();
    permission.set_key(key);
    permission.set_range_end(range_end);
    permission.set_permtype(random_.chance(5000)   ? authpb::Permission::READWRITE
                            : random_.chance(5000) ? authpb::Permission::READ
                                                   : authpb::Permission::WRITE);
}

void UserAdministrator::submit(const UserCommand& change) {
    const bool is_sign_in = change.action() == UserCommand::SIGN_IN;
    const bool is_default = world_.store() == fsm::default_store_id;
    server::v1::Command command;
    *command.mutable_users() = change;
    if (!is_sign_in) {
        command.set_sender(random_.chance(1000) ? pick(random_) : operator_in(world_.store()));
    }
    const auto asked = make_asked(server::Write{.command = command.SerializeAsString(),
                                                .spans_stores = is_default && !is_sign_in},
                                  world_.store());
    (void)pick_entry(nodes_, random_).second->submit(asked);
}

fsm::TokenId UserAdministrator::pick(Random& random) const {
    const ModelUsers& state = committed();
    if (!state.is_enabled || recent_ids_.empty()) {
        return 0;
    }
    const auto user = state.users.find(random.chance(5000) ? "alice" : "bob");
    if (user == state.users.end() || random.chance(1500)) {
        return random.pick(recent_ids_);
    }
    // With a certificate, a user sends its own id.
    const bool has_token = user->second.password_token != 0 && random.chance(8000);
    return has_token ? user->second.password_token : user->second.id;
}

}  // namespace cairn::sim
