#include "tests/sim/user_model.h"

#include <algorithm>
#include <iterator>
#include <vector>

namespace cairn::sim {

namespace {

using authpb::Permission;
using server::v1::UserCommand;

// The names from `first` up to `end`, which isn't included.
struct NameSpan {
    static NameSpan of_prefix(const std::string& prefix) { return {prefix, prefix + '\xff'}; }
    // As in etcd. An empty range needs the right for its key.
    static NameSpan of_range(const std::string& key, const std::string& range_end = {}) {
        const std::string zero(1, '\0');
        return {key == zero ? "" : key, range_end == zero ? "\xff"
                                        : range_end > key ? range_end
                                                          : key + zero};
    }
    bool has(const std::string& name) const { return first <= name && name < end; }

    std::string first;
    std::string end;
};

// What a command reads and writes, or what a user may.
struct NameSpans {
    void add(const NameSpan& span, bool reads, bool writes) {
        if (reads) {
            read.push_back(span);
        }
        if (writes) {
            written.push_back(span);
        }
    }

    std::vector<NameSpan> read;
    std::vector<NameSpan> written;
};

// A gap can only begin at the first name, or where a grant ends.
bool spans_cover(const std::vector<NameSpan>& granted, const std::vector<NameSpan>& needed) {
    const auto is_granted = [&granted](const std::string& name) {
        return std::ranges::any_of(granted, [&](const NameSpan& span) { return span.has(name); });
    };
    return std::ranges::all_of(needed, [&](const NameSpan& span) {
        return is_granted(span.first) && std::ranges::all_of(granted, [&](const NameSpan& grant) {
                   return !span.has(grant.end) || is_granted(grant.end);
               });
    });
}

void add_needs(const etcdserverpb::TxnRequest& txn, NameSpans& needs) {
    const auto span_of = [](const auto& message) {
        return NameSpan::of_range(message.key(), message.range_end());
    };
    for (const etcdserverpb::Compare& compare : txn.compare()) {
        needs.add(span_of(compare), true, false);
    }
    for (const auto* const branch : {&txn.success(), &txn.failure()}) {
        for (const etcdserverpb::RequestOp& operation : *branch) {
            if (operation.has_request_range()) {
                needs.add(span_of(operation.request_range()), true, false);
            } else if (const auto& put = operation.request_put(); operation.has_request_put()) {
                needs.add(NameSpan::of_range(put.key()), put.prev_kv(), true);
            } else if (operation.has_request_delete_range()) {
                const auto& remove = operation.request_delete_range();
                needs.add(span_of(remove), remove.prev_kv(), true);
            } else {
                add_needs(operation.request_txn(), needs);
            }
        }
    }
}

// Outside the etcd API, every write also reads.
NameSpans needs_of(const server::v1::Command& command) {
    NameSpans needs;
    const auto add_name = [&needs](const std::string& name, bool writes) {
        if (!name.empty()) {
            needs.add(NameSpan::of_range(name), true, writes);
        }
    };
    add_name(command.value().name(), true);
    for (const auto& operation : command.transaction().transaction().operations()) {
        add_name(operation.get().name(), false);
        add_name(operation.check().name(), false);
        add_name(operation.put().name(), true);
        add_name(operation.put().lease(), true);
        add_name(operation.delete_().name(), true);
        add_name(operation.add().name(), true);
        add_name(operation.touch().name(), true);
        if (operation.has_delete_prefix()) {
            needs.add(NameSpan::of_prefix(operation.delete_prefix().prefix()), true, true);
        }
    }
    add_needs(command.etcd().txn(), needs);
    return needs;
}

}  // namespace

bool ModelUsers::run(const UserCommand& command) {
    const auto user = users.find(command.user());
    const auto role = roles.find(command.role());
    switch (command.action()) {
        case UserCommand::ENABLE:
            is_enabled = users.contains("root") && users.at("root").roles.contains("root");
            return is_enabled;
        case UserCommand::ADD_USER:
            return users.try_emplace(command.user(), command.user_id(), command.password_hash())
                .second;
        case UserCommand::REMOVE_USER:
            return users.erase(command.user()) > 0;
        case UserCommand::ADD_ROLE:
            return roles.try_emplace(command.role()).second;
        case UserCommand::REMOVE_ROLE:
        case UserCommand::GRANT_PERMISSION:
        case UserCommand::REVOKE_PERMISSION:
            return role != roles.end() && change_role(command, role->second);
        default:
            return user != users.end() && change_user(command, user->second);
    }
}

bool ModelUsers::change_user(const UserCommand& command, ModelUser& user) const {
    switch (command.action()) {
        case UserCommand::SET_PASSWORD:
            if (std::exchange(user.password_hash, command.password_hash()) !=
                command.password_hash()) {
                user.password_token = 0;
            }
            return true;
        case UserCommand::GRANT_ROLE:
            if (command.role() != "root" && !roles.contains(command.role())) {
                return false;
            }
            user.roles.insert(command.role());
            return true;
        case UserCommand::REVOKE_ROLE:
            return user.roles.erase(command.role()) > 0;
        default:  // a sign-in
            if (!is_enabled || user.password_hash != command.password_hash() ||
                user.password_token != 0) {
                return false;
            }
            user.password_token = fsm::token_id_of(command.token_hash());
            return true;
    }
}

bool ModelUsers::change_role(const UserCommand& command, Grants& grants) {
    const std::pair range(command.permission().key(), command.permission().range_end());
    if (command.action() == UserCommand::REVOKE_PERMISSION) {
        return grants.erase(range) > 0;
    }
    if (command.action() == UserCommand::GRANT_PERMISSION) {
        grants[range] = command.permission().permtype();
        return true;
    }
    roles.erase(command.role());
    for (auto& [name, user] : users) {
        user.roles.erase(command.role());
    }
    return true;
}

const std::pair<const std::string, ModelUser>* ModelUsers::owner_of(fsm::TokenId sender) const {
    const auto found = std::ranges::find_if(users, [sender](const auto& each) {
        return each.second.id == sender || each.second.password_token == sender;
    });
    return is_enabled && sender != 0 && found != users.end() ? &*found : nullptr;
}

fsm::Status ModelUsers::access_of(const server::v1::Command& command) const {
    const auto* const owner = owner_of(command.sender());
    if (owner == nullptr) {
        return fsm::Status::unauthorized;
    }
    if (owner->second.roles.contains("root")) {
        return fsm::Status::ok;
    }
    NameSpans granted;
    for (const std::string& role : owner->second.roles) {
        for (const auto& [range, type] : roles.at(role)) {
            granted.add(NameSpan::of_range(range.first, range.second), type != Permission::WRITE,
                        type != Permission::READ);
        }
    }
    const NameSpans needs = needs_of(command);
    return !command.has_users() && spans_cover(granted.read, needs.read) &&
                   spans_cover(granted.written, needs.written)
               ? fsm::Status::ok
               : fsm::Status::forbidden;
}

void UserModel::begin(const fsm::TokenTable& tokens, raft::Index index) {
    server::v1::UserTable table;
    tokens.users().encode(table);
    ModelUsers state;
    state.is_enabled = table.is_enabled();
    for (const authpb::Role& role : table.roles()) {
        ModelUsers::Grants& grants = state.roles[role.name()];
        for (const Permission& permission : role.keypermission()) {
            grants[{permission.key(), permission.range_end()}] = permission.permtype();
        }
    }
    for (const server::v1::UserTable::User& each : table.users()) {
        const authpb::User& user = each.user();
        const fsm::Token* const token = tokens.password_token_of(each.id());
        state.users[user.name()] = {.id = each.id(),
                                    .password_hash = user.password(),
                                    .roles = {user.roles().begin(), user.roles().end()},
                                    .password_token = token != nullptr ? token->id : 0};
    }
    ids_.clear();
    add(std::move(state), index);
}

bool UserModel::apply(const UserCommand& command, raft::Index index) {
    ModelUsers state = current();
    const bool succeeds = state.run(command);
    if (succeeds) {
        add(std::move(state), index);
    }
    return succeeds;
}

void UserModel::add(ModelUsers state, raft::Index index) {
    for (const auto& [name, user] : state.users) {
        ids_.insert({user.id, user.password_token});
    }
    ids_.erase(0);
    states_[index] = std::move(state);
}

const ModelUsers& UserModel::at(raft::Index index) const {
    return std::prev(states_.upper_bound(index))->second;
}

bool UserModel::has_just_allowed(const server::v1::Command& command) const {
    constexpr std::ptrdiff_t states_max = 4;
    const auto end = std::next(states_.rbegin(), std::min(states_max, std::ssize(states_)));
    return std::any_of(states_.rbegin(), end, [&command](const auto& each) {
        return each.second.access_of(command) == fsm::Status::ok;
    });
}

}  // namespace cairn::sim
