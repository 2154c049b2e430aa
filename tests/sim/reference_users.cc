// Reference: the commands for users and roles, and the writes of users.
#include "tests/sim/administrator.h"
#include "tests/sim/reference.h"

namespace cairn::sim {

void Reference::take_users(const server::v1::Command& command, const fsm::Output& output) {
    const raft::Index index = last_index();
    require(machine_.version() >= fsm::users_version, "entry ", index,
            " changes users in cluster version ", machine_.version());
    const bool is_trusted = command.users().action() == server::v1::UserCommand::SIGN_IN ||
                            command.sender() == (origin_index_ == 0 ? operator_token().id : 0);
    require(output.status == (is_trusted ? fsm::Status::ok : users_.current().access_of(command)),
            "the user command at ", index, " with token ", command.sender(), " ended with status ",
            static_cast<int>(output.status));
    if (output.status != fsm::Status::ok) {
        trace_.sometimes("user command refused, no administrator");
        return;
    }
    server::v1::EtcdOutput result;
    require(result.ParseFromString(std::string(*output.value->bytes)) &&
                users_.apply(command.users(), index) == (result.refusal() == 0),
            "the user command at ", index, " ended with refusal ", result.refusal(), ": ",
            command.users().ShortDebugString());
    trace_.sometimes(result.refusal() == 0 ? "users changed" : "user command refused");
}

void Reference::count_write_of_user(const server::v1::Command& command, fsm::Status access) const {
    if (access == fsm::Status::ok) {
        trace_.sometimes("user's write accepted");
    } else if (!users_.has_just_allowed(command)) {
        trace_.sometimes("user's write refused");
    } else {
        trace_.sometimes(access == fsm::Status::forbidden
                             ? "user's write refused, right just lost"
                             : "user's write refused, token just ended");
    }
}

bool Reference::is_stopped_by_suspension(const server::v1::UserCommand& command) {
    using server::v1::UserCommand;
    const UserCommand::Action action = command.action();
    return action == UserCommand::ENABLE || action == UserCommand::ADD_USER ||
           action == UserCommand::ADD_ROLE || action == UserCommand::GRANT_ROLE ||
           action == UserCommand::GRANT_PERMISSION || action == UserCommand::SIGN_IN;
}

}  // namespace cairn::sim
