// `cairn certificate list`, `reserve` and `release`.
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/client/api/certificate_requests.h"
#include "server/client/commands/command.h"
#include "server/client/terminal/cluster_text.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"

namespace cairn::client {
namespace {

std::string certificate_owner_text(const Json& certificate) {
    const std::string owner = string_of(certificate, "owner");
    const Json& token = member_of(certificate, "token");
    std::string text = owner == "token"  ? fmt::format("token {} ({})", string_of(token, "name"),
                                                       string_of(token, "id"))
                       : owner == "user" ? "user"
                                         : "nobody: reserved for tokens";
    if (member_of(certificate, "excludes_user") == true) {
        text += ", not the user with this name";
    }
    return server::printable(text);
}

class ListCertificatesCommand final : public RequestCommand<ListCertificates> {
    int run(Session& session) override {
        const auto list = call_or_throw(session, request_);
        if (!list->unknown_stores.empty()) {
            complain("the tokens of these stores are unknown, and missing from the list: " +
                     server::printable(comma_list(list->unknown_stores)));
        }
        if (list->unnamed_count > 0) {
            complain(
                fmt::format("reserved names that the cluster knows only by a hash: {}. Such a "
                            "name is listed once a user or a token has it",
                            list->unnamed_count));
        }
        Rows rows{{"NAME", "STORE", "OWNER"}};
        for (const Json& each : list->certificates) {
            const std::string store = server::printable(string_of(each, "store"));
            rows.push_back({server::printable(string_of(each, "name")), store.empty() ? "-" : store,
                            certificate_owner_text(each)});
        }
        return printed(session.json ? json_lines(list->certificates) : table(rows));
    }
};

template <bool Releases>
class ChangeCertificateCommand final : public RequestCommand<ChangeCertificate> {
    void add_flags(CLI::App& app) override {
        request_.releases = Releases;
        add_details(app,
                    Releases
                        ? "Every valid certificate with this name then has the rights of the user "
                          "with this name.\nThat includes the certificates that used its token.\n\n"
                        : "Certificates with this name then no longer have the rights of the user "
                          "with this name.\nThe user's password still works, and a token can get "
                          "the name.\n\n");
        add_option(app, "COMMON_NAME", "", request_.name, parse_common_name,
                   "Common name of the certificates")
            .required();
    }

    int run(Session& session) override {
        const auto changed = call(session.endpoints, request_);
        return report_response(
            session, changed.asked,
            fmt::format(Releases ? "released {}; it stands for the user with this name, if any\n"
                                 : "reserved {} for tokens; it stands for no user\n",
                        server::printable(request_.name)));
    }
};

}  // namespace

void add_certificate_commands(CommandSet& commands) {
    CLI::App& parent = commands.add_parent("Cluster", "certificate",
                                           "List, reserve or release names of client certificates");
    commands.add<ListCertificatesCommand>(parent, "list",
                                          "List the certificate names with their owners");
    commands.add<ChangeCertificateCommand<false>>(
        parent, "reserve", "Reserve a name for tokens, even if a user has it");
    commands.add<ChangeCertificateCommand<true>>(parent, "release",
                                                 "Let a reserved name stand for a user again");
}

}  // namespace cairn::client
