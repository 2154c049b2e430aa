// `cairn token create`, `list`, `update` and `revoke`.
#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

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
        const auto parse_issuer = [](const std::string& text) {
            return checked_text(text, !text.empty(), "the name of an issuer");
        };
        add_option(app, "--issuer", "ISSUER", request_.issuer, parse_issuer,
                   "Create no secret, but give the rights to each identity of this\n"
                   "issuer that has all claims of --claim")
            .excludes("--certificate");
        add_repeated(app, "--claim", "NAME=VALUE", claims_,
                     "A claim that the identity must have, such as groups=ops. The NAME\n"
                     "of a nested claim is a JSON pointer. Can be repeated");
    }

    void check(const CLI::App& /*app*/) override {
        reject_if(!request_.admin && !request_.backup && request_.readable.empty() &&
                      request_.writable.empty(),
                  "the token would allow nothing; add --read, --write, --backup or --admin");
        reject_if(request_.issuer.empty() != claims_.empty(),
                  "--issuer and --claim need each other; give both");
        for (const std::string& claim : claims_) {
            const std::size_t equals = claim.find('=');
            if (equals == 0 || equals == std::string::npos || !fsm::is_valid_utf8(claim)) {
                throw CLI::ValidationError("--claim",
                                           server::in_quotes(claim) + " is not NAME=VALUE");
            }
            if (!request_.claims.emplace(claim.substr(0, equals), claim.substr(equals + 1))
                     .second) {
                throw CLI::ValidationError("--claim",
                                           server::in_quotes(claim.substr(0, equals)) +
                                               " is given twice; create a token for each value");
            }
        }
    }

    int run(Session& session) override {
        if (request_.issuer.empty()) {
            make_new_output_private();
        }
        auto [asked, token] = call(session.endpoints, request_);
        if (asked.reply.status == 409 && !request_.admin && request_.common_name.empty() &&
            request_.issuer.empty()) {
            asked.verdict.reason += " To create an administrator's token, use --admin.";
        }
        return report_response(session, asked,
                               request_.issuer.empty()
                                   ? token.secret + "\n"
                                   : "created token " + server::printable(token.id) + "\n");
    }

    std::vector<std::string> claims_;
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

bool is_token_id(const std::string& text) {
    return text.size() == 16 && text.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// Returns the entry of the list with this id or name. `verb` completes "so none was".
Json find_token(const auto& list, const std::string& wanted, const char* verb) {
    Json ids = Json::array();
    Json found;
    for (const Json& token : list->tokens) {
        if (string_of(token, is_token_id(wanted) ? "id" : "name") == wanted) {
            ids.push_back(string_of(token, "id"));
            found = token;
        }
    }
    if (ids.empty()) {
        throw Failure(
            "no token has the name or id " + server::in_quotes(wanted) + "; see cairn token list",
            exit_not_found);
    }
    if (ids.size() > 1) {
        throw Failure(fmt::format("{} tokens are named {}, so none was {}; use an id: {}",
                                  ids.size(), server::in_quotes(wanted), verb, comma_list(ids)));
    }
    if (!is_token_id(string_of(found, "id"))) {
        throw foreign_answer(list.asked);
    }
    return found;
}

class RevokeTokenCommand final : public RequestCommand<RevokeToken> {
    void add_flags(CLI::App& app) override {
        add_option(app, "ID", "", request_.id, parse_token_name,
                   "Id of the token, from the list, or its name if that is unique")
            .required();
    }

    std::optional<CurlRequest> curl_request() const override {
        return is_token_id(request_.id) ? RequestCommand::curl_request() : std::nullopt;
    }

    int run(Session& session) override {
        for (const std::string& id : ids_to_revoke(session)) {
            request_.id = id;
            const auto token = call(session.endpoints, request_);
            if (const int status = report_response(
                    session, token.asked, "revoked token " + server::printable(token->id) + "\n");
                status != exit_done) {
                return status;
            }
        }
        return exit_done;
    }

    // A person's name stands for all of that person's sign-ins.
    std::vector<std::string> ids_to_revoke(Session& session) const {
        if (is_token_id(request_.id)) {
            return {request_.id};
        }
        std::vector<std::string> ids;
        const auto list = call_or_throw(session, ListTokens());
        for (const Json& token : list->tokens) {
            if (string_of(token, "name") == request_.id && token.contains("signed_in") &&
                is_token_id(string_of(token, "id"))) {
                ids.push_back(string_of(token, "id"));
            }
        }
        return ids.empty() ? std::vector{string_of(find_token(list, request_.id, "revoked"), "id")}
                           : ids;
    }
};

// Returns the limit that all write grants have; 0: none. Throws if they differ.
std::uint64_t shared_write_limit(const Json& grants) {
    std::set<std::uint64_t> limits;
    for (const Json& grant : grants) {
        if (string_of(grant, "access") == "write") {
            limits.insert(number_of(grant, "max_bytes"));
        }
    }
    if (limits.size() > 1) {
        throw Failure(
            "the token's prefixes have different quotas, so the new one has none to inherit; add "
            "--max-bytes for all of them, or set each in the dashboard",
            exit_usage);
    }
    return limits.empty() ? 0 : *limits.begin();
}

// Returns false if there was none. A token can have a read and a write grant for one prefix.
bool erase_prefix_grants(Json& grants, const std::string& prefix) {
    return std::erase_if(grants.get_ref<Json::array_t&>(), [&](const Json& grant) {
               return bytes_of(grant, "prefix") == prefix;
           }) > 0;
}

class UpdateTokenCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "The secret stays, and so does everything that no option names:\n"
                    "  cairn token update shop --read shared/ --remove old/\n\n");
        add_option(app, "ID", "", token_, parse_token_name,
                   "Id of the token, from the list, or its name if that is unique")
            .required();
        add_repeated(app, "--read", "PREFIX", readable_,
                     "Allow reading names that start with PREFIX. This replaces a\n"
                     "--write for the same PREFIX. Can be repeated");
        add_repeated(app, "--write", "PREFIX", writable_, "Also allow changing them, as above");
        add_repeated(app, "--remove", "PREFIX", removed_,
                     "Remove the grant for exactly this PREFIX. Can be repeated");
        add_option(app, "--max-bytes", "SIZE", max_bytes_, parse_quota,
                   "New limit for each write prefix, such as 50MB, or none");
        const auto parse_new_ttl = [](const std::string& text) {
            return text == "never" ? any_text("") : parse_ttl(text);
        };
        add_option(app, "--ttl", "DURATION", ttl_, parse_new_ttl,
                   "Expire the token after this time from now, such as 90d, or never");
    }

    void check(const CLI::App& app) override {
        request_.max_bytes =
            app.count("--max-bytes") > 0 ? std::optional(max_bytes_) : std::nullopt;
        request_.ttl = app.count("--ttl") > 0 ? std::optional(ttl_) : std::nullopt;
        reject_if(!changes_grants() && !request_.max_bytes && !request_.ttl,
                  "nothing would change; add --read, --write, --remove, --max-bytes or --ttl");
        std::set<std::string> named;
        for (const auto* prefixes : {&readable_, &writable_, &removed_}) {
            for (const std::string& prefix : *prefixes) {
                if (!named.insert(prefix).second) {
                    throw CLI::ValidationError("the prefix " + server::in_quotes(prefix) +
                                               " is given twice; give it to only one option");
                }
            }
        }
    }

    bool writes() const override { return true; }

    // Each 412 means that another update has succeeded, so the next attempt starts from its result.
    int run(Session& session) override {
        constexpr int attempts_max = 30;
        for (int attempt = 1;; ++attempt) {
            const Json token = find_token(call_or_throw(session, ListTokens()), token_, "changed");
            token_ = request_.id = string_of(token, "id");
            request_.prev_revision = number_of(token, "revision");
            request_.grants = changes_grants() ? changed_grants(token) : Json();
            const auto updated = call(session.endpoints, request_);
            if (updated.asked.reply.status != 412 || attempt == attempts_max) {
                const std::string expire = shown(updated->all, "expire");
                return report_response(session, updated.asked,
                                       "updated token " + token_ + ": " +
                                           access_text(updated->all) +
                                           (expire.empty() ? "" : "; expires " + expire) + "\n");
            }
        }
    }

    bool changes_grants() const {
        return !readable_.empty() || !writable_.empty() || !removed_.empty();
    }

    Json changed_grants(const Json& token) const {
        const Json& old = member_of(token, "grants");
        Json grants = old.is_array() ? old : Json::array();
        for (const std::string& prefix : removed_) {
            if (!erase_prefix_grants(grants, prefix)) {
                throw Failure("--remove: the token has no grant for " + server::in_quotes(prefix) +
                                  "; it has " + access_text(token),
                              exit_not_found);
            }
        }
        for (const std::string& prefix : readable_) {
            erase_prefix_grants(grants, prefix);
            grants.emplace_back(with_bytes("prefix", prefix))["access"] = "read";
        }
        for (const std::string& prefix : writable_) {
            if (std::ranges::any_of(old, [&](const Json& grant) {
                    return bytes_of(grant, "prefix") == prefix &&
                           string_of(grant, "access") == "write";
                })) {
                continue;
            }
            erase_prefix_grants(grants, prefix);
            grants.emplace_back(with_bytes("prefix", prefix))["access"] = "write";
            // `token create --max-bytes` limits every prefix, so a new one must not escape that.
            if (const std::uint64_t limit = request_.max_bytes ? 0 : shared_write_limit(old);
                limit != 0) {
                grants.back()["max_bytes"] = limit;
            }
        }
        if (grants.empty()) {
            throw Failure("the token would allow nothing; use cairn token revoke");
        }
        return grants;
    }

    std::string token_;
    std::vector<std::string> readable_;
    std::vector<std::string> writable_;
    std::vector<std::string> removed_;
    std::uint64_t max_bytes_ = 0;
    std::string ttl_;
    UpdateToken request_;
};

}  // namespace

void add_token_commands(CommandSet& commands) {
    CLI::App& token =
        commands.add_parent("Cluster", "token", "Create, list, update or revoke access tokens");
    commands.add<CreateTokenCommand>(token, "create",
                                     "Create an access token and print it, this once");
    commands.add<ListTokensCommand>(token, "list", "List the access tokens, without their secrets");
    commands.add<UpdateTokenCommand>(token, "update",
                                     "Change the rights or expiry of an access token");
    commands.add<RevokeTokenCommand>(token, "revoke", "Revoke an access token");
}

}  // namespace cairn::client
