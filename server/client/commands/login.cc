// `cairn login` and `cairn logout`.
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/api/cluster_requests.h"
#include "server/client/commands/command.h"
#include "server/client/session/code_flow.h"
#include "server/client/session/logins.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

// Both commands choose their own token, whatever credentials the other commands would use.
class LoginBase : public ClusterCommand {
 protected:
    virtual int run_directly() const = 0;

    Session session_with(std::string token) const {
        const Connection& own = connection();
        if (!own.ambiguous_endpoint.empty()) {
            throw Failure("--endpoint: write https:// before " + own.ambiguous_endpoint +
                              ", or http:// to send the token without encryption",
                          exit_usage);
        }
        const server::HttpAccess access{.token = std::move(token),
                                        .ca = own.ca,
                                        .certificate = own.certificate,
                                        .key = own.key,
                                        .store = own.store};
        return {own, {own.endpoints, own.timeout, access}, is_json()};
    }

    std::string folder_;

 private:
    void read_environment(const server::Environment& environment) final {
        folder_ = logins_folder(environment);
        reject_if(folder_.empty(), "there is no folder for sign-ins; set HOME or XDG_CONFIG_HOME");
    }
    std::optional<int> run_locally() const final { return run_directly(); }
    int run(Session& /*session*/) final { return exit_done; }  // not reached
};

class LoginCommand final : public LoginBase {
    void add_flags(CLI::App& app) override {
        add_details(app,
                    "Later commands use the sign-in for these endpoints, unless they have other\n"
                    "credentials. The issuer must allow the redirect address\n"
                    "http://127.0.0.1:8250/callback.\n\n");
        add_option(app, "ISSUER", "", issuer_, any_text,
                   "Name of the issuer; required if the cluster has several for people");
        add_option(app, "--port", "PORT", port_, server::whole_number<std::uint16_t>(1, UINT16_MAX),
                   "Port on 127.0.0.1 to which the issuer redirects the browser\n[default 8250]");
        app.add_flag("--no-browser", has_no_browser_, "Only print the address to sign in at");
    }

    int run_directly() const override {
        Session session = session_with("");
        const RedeemCode request =
            authorize_in_browser(choose_issuer(session), port_, !has_no_browser_);
        // A code works only once, so the request goes to a node that has just responded.
        if (const auto list = call(session.endpoints, ListIssuers()); !list) {
            return fail(session, list.asked);
        }
        auto found = call(session.endpoints, request, {.wait = std::chrono::seconds(20)});
        if (!found) {
            found.asked.verdict.exit_status =
                found.asked.verdict.unknown ? exit_unavailable : found.status();
            const std::string detail = shown(parse_json(found.asked.reply.body), "detail");
            return fail(session, found.asked,
                        "can't sign in: " + (detail.empty() ? found.asked.verdict.reason : detail));
        }
        save_login(folder_, connection(), found->token);
        const Connection& own = connection();
        if (!own.is_login && own.has_token()) {
            complain(
                "warning: commands ignore the sign-in while an option, a variable or the "
                "context names other credentials");
        }
        return printed(is_json() ? json_line(found->details.dump())
                                 : "signed in as " + shown(found->details, "name") + " until " +
                                       shown(found->details, "expire") + "\n");
    }

    Json choose_issuer(Session& session) const {
        const auto list = call_or_throw(session, ListIssuers());
        Json names = Json::array();
        Json chosen;
        for (const Json& issuer : list->issuers) {
            if (!issuer.contains("client_id")) {
                continue;
            }
            names.push_back(string_of(issuer, "name"));
            chosen = issuer_.empty() || names.back() == issuer_ ? issuer : chosen;
        }
        if (names.empty()) {
            throw Failure(
                "the cluster has no issuer for people; give one a client-id in the file "
                "of cairn serve --issuers");
        }
        if (chosen.is_null() || (issuer_.empty() && names.size() > 1)) {
            throw Failure("ISSUER: choose one of " + comma_list(names), exit_usage);
        }
        if (!chosen.contains("authorization_endpoint")) {
            throw Failure(
                "the node can't reach the issuer " + shown(chosen, "name") + "; see cairn status",
                exit_unavailable);
        }
        return chosen;
    }

    std::string issuer_;
    std::uint16_t port_ = 8250;
    bool has_no_browser_ = false;
};

class LogoutCommand final : public LoginBase {
    int run_directly() const override {
        const std::string path = find_login(folder_, connection());
        if (path.empty()) {
            throw Failure("you are not signed in at these endpoints", exit_not_found);
        }
        const std::string token = value_or_throw(server::read_token_file(path));
        Session session = session_with(token);
        // Without a store, the node uses the token's own, which may be the default one.
        session.endpoints.client().choose_store("");
        const auto identity = call(session.endpoints, GetIdentity());
        const std::string id = string_of(member_of(identity->all, "token"), "id");
        const Asked asked =
            id.empty() ? identity.asked
                       : call(session.endpoints, RevokeToken{id}, {.is_harmless = true}).asked;
        // Somebody who leaves this machine must be able to remove the token without the cluster.
        remove_login(folder_, token);
        if (asked.verdict.exit_status != exit_done && asked.reply.status != 401) {
            return fail(session, asked,
                        "removed the sign-in from this machine, but couldn't revoke it: " +
                            asked.verdict.reason);
        }
        return printed(is_json() ? "{\"signed_out\":true}\n" : "signed out\n");
    }
};

}  // namespace

void add_login_commands(CommandSet& commands) {
    commands.add<LoginCommand>("Shell", "login", "Sign in with your company's account");
    commands.add<LogoutCommand>("Shell", "logout", "Revoke and remove the sign-in of cairn login");
}

}  // namespace cairn::client
