// `cairn backup`.
#include "server/client/backup/backup.h"

#include <charconv>
#include <cstdint>
#include <filesystem>

#include <spdlog/fmt/fmt.h>

#include "server/base/duration.h"
#include "server/base/endpoint.h"
#include "server/base/parse_result.h"
#include "server/base/printable.h"
#include "server/client/backup/follow_command.h"
#include "server/client/commands/command.h"
#include "server/settings/options.h"
#include "server/tools/remote_backup.h"

namespace cairn::client {
namespace {

server::Expected<std::int64_t> parse_backup_duration(const std::string& text) {
    const std::optional<std::int64_t> keep_ns = server::parse_duration(text);
    if (!keep_ns) {
        return server::parse_error(server::in_quotes(text) + " is not a duration such as 7d");
    }
    return server::Expected<std::int64_t>(*keep_ns);
}

// An empty command would succeed, and so confirm a copy that nobody has made.
server::Expected<std::string> parse_after_command(const std::string& text) {
    if (text.find_first_not_of(" \t\n") == std::string::npos) {
        return server::parse_error("the command is empty");
    }
    return server::Expected<std::string>(text);
}

server::Expected<std::string> parse_remote(const std::string& text) {
    return checked_text(text, !text.empty() && !text.starts_with('-'),
                        "a path of rclone, such as offsite:cairn");
}

server::Expected<std::uint64_t> parse_founding_id(const std::string& text) {
    std::uint64_t id = 0;
    std::from_chars(text.data(), text.data() + text.size(), id, 16);
    if (id == 0 || server::hexadecimal(id) != text) {
        return server::parse_error(server::in_quotes(text) +
                                   " is not a founding id; cairn status shows its 16 digits");
    }
    return id;
}

// Whether the remote is a local path in the directory, or the directory itself.
bool is_within(const std::string& remote, const std::string& directory) {
    const auto resolved = [](const std::string& path) {
        std::error_code unknown;  // the backup reports a path that it can't use
        return (std::filesystem::weakly_canonical(std::filesystem::absolute(path, unknown),
                                                  unknown) /
                "")
            .string();
    };
    return !remote.empty() && !remote.contains(':') && !resolved(directory).empty() &&
           resolved(remote).starts_with(resolved(directory));
}

// A path that was meant for a remote would get an unencrypted copy on this machine.
void refuse_remote_name(const std::string& label, const std::string& path, const std::string& name,
                        const std::string& advice) {
    if (!name.empty() && name != "." && name != ".." && server::has_rclone_remote(name)) {
        throw CLI::ValidationError(
            label, server::printable(fmt::format("{} is a local path, but rclone has the remote "
                                                 "{}:. {}, or write ./{} for the local path",
                                                 path, name, advice, path)));
    }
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
            "a device, or - for standard output. With --follow or --all-stores,\na directory")
            .required();
        add_details(
            app,
            "Without --store, each store but the default one goes to FILE.stores/NAME.backup.\n"
            "A file that has another store, or a later state, stays as FILE.ID-INDEX.\n"
            "The age in cairn status counts files and directories, but no pipes.\n\n"
            "A directory can be copied while it is written, within an hour or a shorter --keep.\n"
            "Among all stores, a store is covered from its first full backup to about a second\n"
            "before its deletion. While all stores are idle, the newest time to restore lags by "
            "up\n"
            "to a minute. Full backups are taken one by one, and are checked in memory.\n\n");
        add_consistency(app, options_.request.consistency);
        add_option(app, "--from-etcd", "URL", options_.from_etcd, server::parse_endpoint,
                   "Make the backup from the keys and leases of this etcd, to move to\n"
                   "Cairn. Uses --ca, --client-cert, --client-key and\nETCDCTL_USER=NAME:PASSWORD");
        app.add_flag("--allow-open", options_.allows_open,
                     "With --from-etcd: make the backup although etcd has users, which\n"
                     "it can't carry")
            ->needs("--from-etcd");
        app.add_flag("--follow", directory_.follows,
                     "Keep saving all changes in the directory until stopped, so that\n"
                     "cairn restore can return to any moment. It saves all stores,\n"
                     "unless --store or the token selects one")
            ->excludes("--from-etcd", "--consistency", "--min-index", "--curl");
        add_option(app, "--keep", "AGE", directory_.keep_ns, parse_backup_duration,
                   "Delete the files that only older moments need, such as 7d\n[default keep all]")
            .needs("--follow");
        app.add_flag("--all-stores", directory_.all_stores,
                     "Save every store with its quota and tokens in the directory, which\nkeeps "
                     "its earlier moments")
            ->excludes("--from-etcd", "--consistency", "--min-index", "--curl");
        add_option(app, "--accept-new-cluster", "ID", directory_.accepted_cluster,
                   parse_founding_id,
                   "Let the cluster with this founding id continue the directory, although\n"
                   "it wasn't restored or recovered from the cluster in there");
        add_option(app, "--copy-to", "REMOTE", directory_.copy_to, parse_remote,
                   "Keep a copy in this path of rclone, and fetch from it what the\n"
                   "directory lacks. The age of the backup then counts only the copy")
            .needs("--all-stores");
        add_option(app, "--after", "COMMAND", directory_.after, parse_after_command,
                   "Run this shell command when the directory has changed, one at a time.\nThe age "
                   "of the backup then counts only what was there when a\nsuccessful run began. "
                   "It runs once more when the backup stops")
            .needs("--follow")
            ->excludes("--copy-to");
        add_option(app, "--after-interval", "DURATION", directory_.after_interval_ns,
                   parse_backup_duration,
                   "Shortest time between two starts of --copy-to or --after\n[default 1m]");
        add_option(app, "--stamp-file", "FILE", directory_.stamp_file, server::parse_path,
                   "For health checks: set this file's time to the moment up to which all\n"
                   "stores are saved and copied. It is created when they first are")
            .needs("--follow");
    }

    void check(const CLI::App& app) override {
        reject_if(directory_.all_stores && app.count("--store") > 0,
                  "--all-stores excludes --store");
        reject_if(app.count("--after-interval") > 0 && directory_.after.empty() &&
                      directory_.copy_to.empty(),
                  "--after-interval requires --after or --copy-to");
        reject_if(directory_.accepted_cluster != 0 && !directory_.follows && !directory_.all_stores,
                  "--accept-new-cluster requires --follow or --all-stores");
        reject_if(is_within(directory_.copy_to, options_.output),
                  "--copy-to must be outside of the directory");
        if (const std::string& path = directory_.copy_to; !server::is_remote_path(path)) {
            const std::string name = path.substr(0, path.find('/'));
            refuse_remote_name(
                "--copy-to", path, name,
                "Write " + name + ":" + path.substr(std::min(name.size() + 1, path.size())));
            if (!path.empty() && name == path && name != "." && name != "..") {
                throw CLI::ValidationError(
                    "--copy-to", fmt::format("write {0}: for a remote of rclone, or ./{0} for a "
                                             "local folder, which isn't encrypted",
                                             server::printable(path)));
            }
        }
        if (const std::string& path = options_.output; server::is_remote_path(path)) {
            refuse_remote_name("FILE", server::shown_remote(path),
                               path.substr(0, path.find_first_of(":,")), "Pass it to --copy-to");
        }
        directory_.directory = options_.output;
    }

    std::optional<CurlRequest> curl_request() const override {
        if (options_.from_etcd) {
            return std::nullopt;
        }
        return CurlRequest{
            .http = options_.request.http(), .output_file = options_.output, .is_download = true};
    }

    int run(Session& session) override {
        return directory_.follows || directory_.all_stores ? follow_backup(directory_, session)
                                                           : save_backup(options_, session);
    }

    BackupOptions options_;
    server::FollowOptions directory_;
};

}  // namespace

void add_backup_commands(CommandSet& commands) {
    commands.add<BackupCommand>("Backups", "backup", "Download a backup of the cluster");
}

}  // namespace cairn::client
