#include "server/client/session/sign_in.h"

#include <algorithm>
#include <chrono>
#include <string>
#include <utility>

#include <fcntl.h>
#include <openssl/evp.h>
#include <unistd.h>

#include "fsm/text.h"
#include "raft/base/descriptor.h"
#include "server/base/printable.h"
#include "server/client/api/call.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/api/reason.h"
#include "server/client/session/inherited.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// Returns an empty string if there is no terminal. Standard input may be the command's value.
std::string ask_for_password(const std::string& user) {
    constexpr int typed_bytes_max = 1024;
    std::string password(typed_bytes_max, '\0');
    const std::string prompt = "Password of " + server::printable(user) + ": ";
    if (!Descriptor(::open("/dev/tty", O_RDWR | O_CLOEXEC)).is_open() ||
        EVP_read_pw_string(password.data(), typed_bytes_max - 1, prompt.c_str(), 0) != 0) {
        return {};
    }
    password.resize(password.find('\0'));
    return password;
}

// Retries would only prolong the wait after too many wrong passwords.
bool is_throttled(const Asked& asked) {
    return asked.reply.status == 429;
}

bool is_queued(const Asked& asked) {
    return problem_reason(asked.reply) == Reason::overloaded;
}

// Attempts are short, because a node may hang. But one that is checking other passwords gets all
// the remaining time: the sign-in keeps its place there, and would be the last on another node.
Response<PasswordToken> authenticate(Endpoints& endpoints, const Authenticate& request) {
    using std::chrono::milliseconds;
    const auto give_up_at = Endpoints::Clock::now() + endpoints.timeout();
    const auto is_last = [](const Asked& asked) { return is_throttled(asked) || is_queued(asked); };
    auto first = call(endpoints, request, {.is_last = is_last});
    const auto left = std::chrono::floor<milliseconds>(give_up_at - Endpoints::Clock::now());
    if (!is_queued(first.asked) || left.count() <= 0) {
        return first;
    }
    Endpoints patient = endpoints.copy(milliseconds(1), endpoints.stop());
    auto second = call(patient, request, {.wait = left, .is_last = is_throttled});
    // Without a response, the first one explains more.
    return second.asked.reply.status != 0 ? std::move(second) : std::move(first);
}

// Authentication can be enabled while a command runs. The password goes only to the user's
// endpoints, and names the store that the command began with.
server::HttpClient::SignIn late_sign_in(Session& session, const Authenticate& request) {
    return [request, client = session.endpoints.client(), nodes = session.connection.endpoints](
               const server::Endpoint& node, const server::HttpPatience& patience,
               server::HttpReply& refusal) {
        if (std::ranges::find(nodes, node) == nodes.end()) {
            return std::string();
        }
        const auto reply = server::HttpClient(client).ask(node, request.http(), patience);
        if (const Verdict verdict = judge(reply, Repeat::harmless, false); verdict.again) {
            refusal = {.failure = "can't sign in: " + verdict.reason};
        } else if (reply.status == 401) {
            refusal = reply;
        }
        PasswordToken found;
        return found.read(parse_json(reply.body)) ? found.token : "";
    };
}

}  // namespace

void sign_in(Session& session) {
    const Connection& connection = session.connection;
    if (connection.user.empty()) {
        return;
    }
    if (!connection.user_token.empty()) {
        session.endpoints.client().set_token(connection.user_token);
        return;
    }
    const Authenticate request{connection.user, connection.password.empty()
                                                    ? ask_for_password(connection.user)
                                                    : connection.password};
    if (request.password.empty() || !fsm::is_valid_utf8(request.password)) {
        throw Failure(request.password.empty() ? "--user: needs a password; set CAIRN_PASSWORD"
                                               : "--user: the password is not UTF-8",
                      exit_usage);
    }
    auto found = authenticate(session.endpoints, request);
    session.endpoints.client().set_sign_in(late_sign_in(session, request));
    if (found) {
        pass_on_user_token(found->token);
        session.endpoints.client().set_token(std::move(found->token));
        return;
    }
    if (problem_reason(found.asked.reply) == Reason::invalid_password) {
        throw Failure::reported(
            fail(session, found.asked,
                 "the user name or the password is wrong for the store " +
                     (connection.store.empty() ? "default" : connection.store)));
    }
    if (problem_reason(found.asked.reply) != Reason::wrong_state) {
        throw RequestFailure{found.asked, {}};
    }
    // Like etcdctl, the command continues if the cluster needs no credentials. So do its children.
    // They can sign in later only if they inherit the password.
    if (server::variable_text(server::process_environment(), "CAIRN_PASSWORD") ==
        request.password) {
        pass_on_user_token("");
        return;
    }
    Connection anonymous = connection;
    anonymous.user.clear();
    anonymous.token.clear();
    pass_on_connection(anonymous);
}

}  // namespace cairn::client
