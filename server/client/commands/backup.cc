// `cairn backup`.
#include "server/client/backup/backup.h"

#include <cstdint>

#include "server/base/duration.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/backup/follower.h"
#include "server/client/commands/command.h"
#include "server/settings/options.h"

namespace cairn::client {
namespace {

server::ParseResult<std::int64_t> parse_keep_ns(const std::string& text) {
    const std::optional<std::int64_t> keep_ns = server::parse_duration(text);
    if (!keep_ns) {
        return server::parse_error(server::in_quotes(text) + " is not a duration such as 7d");
    }
    return server::ParseResult<std::int64_t>(*keep_ns);
}

class BackupCommand final : public ClusterCommand {
    Traits traits() const override {
        return {.timeout_help =
                    "Time until the download begins, including retries\n[default 10s to find a "
                    "node, and 5m for it to write the file]"};
    }

    void add_flags(CLI::App& app) override {
        add_option(
            app, "FILE", "", options_.output, server::parse_path,
            "File for cairn restore; replaced if it exists. The backup is streamed\nto a pipe, "
            "a device, or - for standard output. With --follow, a directory")
            .required();
        add_details(
            app,
            "Without --store, each store but the default one goes to FILE.stores/NAME.backup.\n\n");
        add_consistency(app, options_.request.consistency);
        add_option(app, "--from-etcd", "URL", options_.from_etcd, server::parse_endpoint,
                   "Make the backup from the keys and leases of this etcd, to move to\n"
                   "Cairn. Uses --ca, --client-cert, --client-key and\nETCDCTL_USER=NAME:PASSWORD");
        app.add_flag("--follow", follows_,
                     "Keep saving all changes in the directory until stopped, so that\n"
                     "cairn restore can return to any moment")
            ->excludes("--from-etcd", "--consistency", "--min-index", "--curl");
        add_option(app, "--keep", "AGE", keep_ns_, parse_keep_ns,
                   "Delete the files that only older moments need, such as 7d\n[default keep all]")
            .needs("--follow");
    }

    std::optional<CurlRequest> curl_request() const override {
        if (options_.from_etcd) {
            return std::nullopt;
        }
        return CurlRequest{
            .http = options_.request.http(), .output_file = options_.output, .is_download = true};
    }

    int run(Session& session) override {
        return follows_ ? follow_backup({options_.output, keep_ns_}, session)
                        : save_backup(options_, session);
    }

    BackupOptions options_;
    bool follows_ = false;
    std::optional<std::int64_t> keep_ns_;
};

}  // namespace

void add_backup_commands(CommandSet& commands) {
    commands.add<BackupCommand>("Cluster", "backup", "Download a backup of the cluster");
}

}  // namespace cairn::client
