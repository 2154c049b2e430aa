// `cairn whoami`: where commands go, and as whom.
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

std::string identity_text(const Json& identity) {
    const Json& token = member_of(identity, "token");
    const std::string expire = shown(token, "expire");
    Rows rows{{"context", identity["context"].is_null() ? "none" : shown(identity, "context")},
              {"endpoint", shown(identity, "endpoint")},
              {"cluster", cluster_label(identity)},
              {"store", shown(identity, "store")},
              {token.contains("roles")    ? "user"
               : token.contains("issuer") ? "identity"
                                          : "token",
               token.is_null() ? "none"
                               : shown(token, "name") +
                                     (token.contains("id") ? ", id " + shown(token, "id") : "") +
                                     (expire.empty() ? "" : ", expires " + expire)},
              {"access", token.is_null() ? "everything, because no token is required"
                         : member_of(token, "grants").empty() ? "nothing"
                                                              : access_text(token)}};
    if (token.contains("matches")) {
        rows.push_back({"tokens", or_dash(comma_list(member_of(token, "matches")))});
    }
    if (identity.contains("by") && string_of(identity, "by") != string_of(token, "name")) {
        rows.push_back({"author", shown(identity, "by")});
    }
    return table(rows);
}

class WhoamiCommand final : public RequestCommand<GetIdentity> {
    int run(Session& session) override {
        const std::string& context = session.connection.context;
        const auto found = call(session.endpoints, request_);
        if (!found) {
            complain((context.empty() ? "no context" : "context " + server::printable(context)) +
                     ", endpoint " + found.asked.endpoint.url());
            return fail(session, found.asked);
        }
        Json identity{{"context", context.empty() ? Json() : Json(context)},
                      {"endpoint", found.asked.endpoint.url()}};
        identity.update(found->all);
        return printed(session.json ? json_line(identity.dump()) : identity_text(identity));
    }
};

}  // namespace

void add_whoami_commands(CommandSet& commands) {
    commands.add<WhoamiCommand>("Shell", "whoami",
                                "Show the context, cluster, store and token in use");
}

}  // namespace cairn::client
