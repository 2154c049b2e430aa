// `cairn export`.
#include <utility>

#include "server/client/api/value_requests.h"
#include "server/client/commands/command.h"
#include "server/client/files/export_folder.h"
#include "server/client/files/folder_options.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/client/values/listing.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

void warn_if_leases_are_missing(Endpoints& endpoints) {
    // Reads show leases since the release that has `keep_expiry`.
    const server::HttpReply api = endpoints.client().ask(
        endpoints.current(), {.target = "/openapi.json"}, {.timeout = endpoints.attempt()});
    if (api.failure.empty() && api.status == 200 &&
        api.body.find("keep_expiry") == std::string::npos) {
        complain(endpoints.current().text() +
                 " is too old to export leases; tied values are exported without them");
    }
}

class ExportCommand final : public ClusterCommand {
    void add_flags(CLI::App& app) override {
        add_prefix(app, request_.prefix, "Export only names that start with this");
        add_moment(app, "--at", request_.at, at_help);
        add_option(app, "--dir", "DIR", folder_.directory, server::parse_path,
                   "Write each value to a file in this folder, as cairn sync reads them");
        add_exclude(app, folder_);
        app.get_option("--exclude")->needs("--dir");
        app.add_flag("--prune", folder_.prune, "Also delete files that have no value")
            ->needs("--dir");
        app.add_flag("--allow-empty", folder_.allow_empty, "Prune even if there are no values")
            ->needs("--prune");
        app.add_flag("--dry-run", folder_.dry_run,
                     "Only show the changes; exit status 4 if there are any")
            ->needs("--dir");
    }

    void check(const CLI::App& /*app*/) override {
        if (!folder_.directory.empty()) {
            folder_.prefix = request_.prefix = as_folder(request_.prefix);
            check_exclude_patterns(folder_);
        }
    }

    std::optional<CurlRequest> curl_request() const override {
        if (!folder_.directory.empty()) {
            return std::nullopt;
        }
        return CurlRequest{request_.http()};
    }

    int run(Session& session) override {
        if (!folder_.directory.empty()) {
            StoredValues values;
            const int status = read_stored_values(request_, session, values);
            return status != exit_done ? status
                                       : export_folder(folder_, std::move(values), session);
        }
        const int status = for_each_page(
            request_, session, [](const Json& values, bool) { return print(json_lines(values)); });
        if (status == exit_done) {
            warn_if_leases_are_missing(session.endpoints);
        }
        return status;
    }

    ListValues request_;
    FolderOptions folder_;
};

}  // namespace

void add_export_commands(CommandSet& commands) {
    commands.add<ExportCommand>("Files and programs", "export",
                                "Print values for cairn import, or write them to files");
}

}  // namespace cairn::client
