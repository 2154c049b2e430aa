// `cairn token create`, `list` and `revoke`.
#include <algorithm>
#include <map>

#include <spdlog/fmt/fmt.h>

#include "fsm/access/tokens.h"
#include "fsm/text.h"
#include "server/base/byte_size.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/session/members.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

server::Expected<std::string> parse_token_name(const std::string& text) {
    return checked_text(text, text.size() <= fsm::token_name_bytes_max && fsm::valid_name(text),
                        "a valid name; use 1 to 100 bytes of UTF-8 without control characters");
}

class CreateTokenCommand final : public RequestCommand<CreateToken> {
    void add_flags(CLI::App& app) override {
        add_details(
            app,
            "The first token must be an administrator's; from then on, clients need a token:\n"
            "  cairn token create admin --admin > admin.token\n"
            "A new file that takes the token is made private.\n\n");
        add_option(app, "TOKEN-NAME", "", request_.name, parse_token_name,
                   "For people, such as the name of its user")
            .required();
        add_repeated(app, "--read", "PREFIX", request_.readable,
                     "Allow reading names that start with PREFIX; '' allows all.\nCan be repeated");
        add_repeated(app, "--write", "PREFIX", request_.writable,
                     "Also allow changing them, as above");
        add_option(app, "--max-bytes", "SIZE", request_.max_bytes, parse_quota,
                   "Don't let the token grow the data under each --write prefix beyond\n"
                   "this size, such as 50MB\n[default no limit]")
            .needs("--write");
        app.add_flag("--backup", request_.backup,
                     "Allow downloading backups, which contain all values");
        app.add_flag("--admin", request_.admin, "Allow everything, including members and tokens");
        app.add_flag("--all-stores", request_.all_stores,
                     "With --backup: allow backups of every store, and nothing else")
            ->needs("--backup")
            ->excludes("--read", "--write", "--admin");
        add_option(app, "--certificate", "COMMON_NAME", request_.common_name, parse_common_name,
                   "Also give its rights to client certificates with this common name,\n"
                   "on nodes with --client-ca");
        add_option(app, "--ttl", "DURATION", request_.ttl, parse_ttl,
                   "Expire the token after this time, such as 12h or 90d\n[default never]");
    }

    void check(const CLI::App& /*app*/) override {
        reject_if(!request_.admin && !request_.backup && request_.readable.empty() &&
                      request_.writable.empty(),
                  "the token would allow nothing; add --read, --write, --backup or --admin");
    }

    int run(Session& session) override {
        make_new_output_private();
        auto [asked, token] = call(session.endpoints, request_);
        if (asked.reply.status == 409 && !request_.admin && request_.common_name.empty()) {
            asked.verdict.reason += " To create an administrator's token, use --admin.";
        }
        return report_response(session, asked, token.secret + "\n");
    }
};

// Adds "last_used" to the tokens that a node remembers. Complains about nodes that didn't say.
void add_last_used(Session& session, Json& tokens) {
    if (tokens.empty()) {
        return;
    }
    const auto members = call(session.endpoints, GetCluster());
    if (!members) {
        complain("the times of last use are missing: " + members.asked.verdict.reason);
        return;
    }
    const MemberReports survey = survey_clients(session, members);
    for (const auto& [node, failure] : survey.failures) {
        complain(fmt::format("the times of last use leave out node {}: {}", node, failure.reason));
    }
    std::map<std::string, std::string>
        latest;  // by id; the times have one format, and sort as text
    for (const auto& [node, report] : survey.reports) {
        for (const Json& token : member_of(report, "tokens")) {
            std::string& time = latest[string_of(token, "id")];
            time = std::max(time, string_of(token, "last_used"));
        }
    }
    for (Json& token : tokens) {
        if (const auto found = latest.find(string_of(token, "id"));
            found != latest.end() && token.is_object()) {
            token["last_used"] = found->second;
        }
    }
}

class ListTokensCommand final : public RequestCommand<ListTokens> {
    int run(Session& session) override {
        auto list = call_or_throw(session, request_);
        add_last_used(session, list->tokens);
        return printed(session.json ? json_lines(list->tokens) : tokens_text(list->tokens));
    }
};

class RevokeTokenCommand final : public RequestCommand<RevokeToken> {
    void add_flags(CLI::App& app) override {
        add_option(app, "ID", "", request_.id, parse_token_name,
                   "Id of the token, from the list, or its name if that is unique")
            .required();
    }

    std::optional<CurlRequest> curl_request() const override {
        return is_id() ? RequestCommand::curl_request() : std::nullopt;
    }

    int run(Session& session) override {
        if (!is_id()) {
            look_up_name(session);
        }
        const auto token = call(session.endpoints, request_);
        return report_response(session, token.asked,
                               "revoked token " + server::printable(token->id) + "\n");
    }

    bool is_id() const {
        return request_.id.size() == 16 &&
               request_.id.find_first_not_of("0123456789abcdef") == std::string::npos;
    }

    // Replaces the name in the request by the id.
    void look_up_name(Session& session) {
        const auto list = call_or_throw(session, ListTokens());
        Json ids = Json::array();
        for (const Json& token : list->tokens) {
            if (string_of(token, "name") == request_.id) {
                ids.push_back(string_of(token, "id"));
            }
        }
        if (ids.empty()) {
            throw Failure("no token has the name or id " + server::in_quotes(request_.id) +
                              "; see cairn token list",
                          exit_not_found);
        }
        if (ids.size() > 1) {
            throw Failure(fmt::format("{} tokens are named {}, so none was revoked; use an id: {}",
                                      ids.size(), server::in_quotes(request_.id), comma_list(ids)));
        }
        request_.id = ids.front();
        if (!is_id()) {
            throw foreign_answer(list.asked);
        }
    }
};

}  // namespace

void add_token_commands(CommandSet& commands) {
    CLI::App& token =
        commands.add_parent("Cluster", "token", "Create, list or revoke access tokens");
    commands.add<CreateTokenCommand>(token, "create",
                                     "Create an access token and print it, this once");
    commands.add<ListTokensCommand>(token, "list", "List the access tokens, without their secrets");
    commands.add<RevokeTokenCommand>(token, "revoke", "Revoke an access token");
}

}  // namespace cairn::client
