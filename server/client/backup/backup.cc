#include "server/client/backup/backup.h"

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <linux/magic.h>
#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "raft/base/crc32c.h"
#include "raft/base/descriptor.h"
#include "raft/disk/snapshot_format.h"
#include "server/backup/stores.h"
#include "server/base/atomic_file.h"
#include "server/base/clock.h"
#include "server/base/digest_field.h"
#include "server/base/file_access.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/api/encoding.h"
#include "server/client/api/reason.h"
#include "server/client/backup/confirmation.h"
#include "server/client/backup/etcd_source.h"
#include "server/client/session/members.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"
#include "server/client/terminal/text.h"
#include "server/store/snapshot/new_cluster.h"
#include "server/tools/private_directory.h"

namespace cairn::client {
namespace {

// The regular file, existing or not, to which `given` and its symbolic links lead. None: it is
// something else, or an open file such as /dev/fd/3.
std::optional<std::string> replaceable_file(const std::string& given) {
    struct stat status{};
    if (is_standard_output(given) ||
        (::stat(given.c_str(), &status) == 0 ? !S_ISREG(status.st_mode) : errno != ENOENT)) {
        return std::nullopt;
    }
    std::filesystem::path path = given;
    constexpr int links_max = 40;
    for (int links = 0; links < links_max; ++links) {
        std::error_code error;
        const std::filesystem::path target = std::filesystem::read_symlink(path, error);
        if (error) {
            return path;
        }
        struct statfs system{};
        if (::statfs((path.parent_path() / ".").c_str(), &system) == 0 &&
            system.f_type == PROC_SUPER_MAGIC) {
            break;
        }
        path = path.parent_path() / target;
    }
    return std::nullopt;
}

// Returns nullopt unless the file begins like a backup.
std::optional<raft::SnapshotMeta> read_backup_meta(const std::string& path) {
    std::string head(server::backup_head_bytes, '\0');
    std::ifstream(path, std::ios::binary).read(head.data(), std::ssize(head));
    head.resize(std::min(head.size(), raft::snapshot_header_bytes(head).value_or(0)));
    raft::SnapshotHeader header;
    return raft::decode_snapshot_header(head, header) == raft::SnapshotHeaderVerdict::valid
               ? std::optional(header.meta)
               : std::nullopt;
}

// Gives the backup at `path` a second name, unless `next` continues it. False, with errno, if that
// fails.
bool keep_other_backup(const std::string& path, const raft::SnapshotMeta& next) {
    const std::optional<raft::SnapshotMeta> old = read_backup_meta(path);
    if (!old || (old->cluster_id == next.cluster_id &&
                 old->configuration.founding_id == next.configuration.founding_id &&
                 old->last_included_index <= next.last_included_index)) {
        return true;
    }
    const std::uint64_t id = old->configuration.founding_id;
    const std::string kept = fmt::format("{}.{:016x}-{}", path, id != 0 ? id : old->cluster_id,
                                         old->last_included_index);
    if (::link(path.c_str(), kept.c_str()) != 0 && ::rename(path.c_str(), kept.c_str()) != 0) {
        return false;
    }
    complain(
        server::printable(fmt::format("warning: {} had the backup of another store or cluster, or "
                                      "of a later state; that one stays as {}",
                                      path, kept)));
    return true;
}

// Where the backup goes. Functions that return false set errno.
class BackupTarget {
 public:
    explicit BackupTarget(const std::string& given)
        : replaced_(replaceable_file(given)),
          path_(replaced_ ? *replaced_ + ".part" : given),
          file_(replaced_.value_or(given), path_) {}

    bool is_stream() const { return !replaced_; }
    const std::string& path() const { return path_; }
    // Identifies the store once finish() has stored a file; otherwise 0.
    std::uint64_t founding_id() const { return founding_id_; }
    int descriptor() const { return is_stream() ? stream_.get() : file_.descriptor(); }

    // Waits for the reader of a named pipe. A file starts empty each time.
    bool open() {
        if (!is_stream()) {
            // Only the owner may read the file, because it has all values and the tokens' hashes.
            return file_.open(0600);
        }
        stream_ = Descriptor(is_standard_output(path_)
                                 ? ::dup(STDOUT_FILENO)
                                 : ::open(path_.c_str(), O_WRONLY | O_APPEND | O_NOCTTY));
        return stream_.is_open();
    }

    bool finish() {
        if (!replaced_) {
            return (::fsync(stream_.get()) == 0 || errno == EINVAL || errno == EROFS) &&
                   stream_.close();
        }
        keep_access();
        if (!file_.close()) {
            return false;
        }
        const std::optional<raft::SnapshotMeta> meta = read_backup_meta(path_);
        if ((meta && !keep_other_backup(*replaced_, *meta)) || !file_.publish()) {
            return false;
        }
        founding_id_ = meta ? meta->configuration.founding_id : 0;
        return true;
    }

 private:
    // A backup that only its owner can read is better than none, so a failure is only a warning.
    void keep_access() const {
        const std::string path = replaced_.value_or(path_);
        const std::optional<server::FileAccess> old = server::FileAccess::of(path);
        if (old ? !old->without_public_access().apply_to(descriptor()) : errno != ENOENT) {
            complain("warning: " +
                     system_error(path + ": can't keep its owner, group and permissions"));
        }
    }

    std::optional<std::string> replaced_;
    std::string path_;         // the file that is being written
    server::AtomicFile file_;  // unused for a stream
    Descriptor stream_;
    std::uint64_t founding_id_ = 0;
};

// A response that isn't a backup, such as a proxy's login page, must never replace a good backup.
// The digest is optional, because a proxy may drop it.
void check_content(std::uint32_t crc, server::HttpReply& reply) {
    if (reply.status != 200 || !reply.failure.empty()) {
        return;
    }
    if (!reply.content_type.empty() &&
        !reply.content_type.starts_with("application/octet-stream")) {
        reply.failure = "the response is not from a Cairn node; check --endpoint";
        reply.is_final = true;
    } else if (!reply.digest.empty() && reply.digest != server::digest_field(crc)) {
        reply.failure = "the backup was damaged on its way";
    }
}

std::string way_out(const BackupOptions& options, const Asked& asked) {
    const bool lacks_majority = asked.reply.status == 503 || asked.reply.status == 504;
    return lacks_majority && options.request.consistency.level != "local"
               ? " Without a majority, --consistency local saves what one node has."
               : "";
}

int report_backup(const BackupOptions& options, const Session& session, std::uint64_t bytes,
                  bool is_stream) {
    Json summary{{"file", options.output}, {"bytes", bytes}};
    if (!session.connection.store.empty() && !options.from_etcd) {
        summary["store"] = session.connection.store;
    }
    const std::string text =
        session.json ? json_line(summary.dump(-1, ' ', false, Json::error_handler_t::replace))
                     : fmt::format("wrote {} bytes to {}\n", bytes,
                                   options.output == "-" ? "standard output"
                                                         : server::printable(options.output));
    if (is_stream) {
        std::fputs(text.c_str(), stderr);
        return exit_done;
    }
    return printed(text);
}

// Returns the size of the backup in bytes.
std::uint64_t write_etcd_backup(const server::Endpoint& etcd, bool may_drop_users,
                                const Session& session, BackupTarget& target) {
    EtcdState state = read_etcd(etcd, session.connection, may_drop_users);
    const auto file =
        make_backup(state.machine, state.cluster_id, target.is_stream() ? "" : target.path());
    constexpr std::size_t piece_bytes = std::size_t{1} << 20U;
    std::uint64_t bytes = 0;
    std::string piece;
    do {
        value_or_throw(server::with_path("can't read the temporary file",
                                         file->read_at(bytes, piece_bytes, piece)));
        if (!write_whole(target.descriptor(), piece)) {
            throw Failure(system_error(target.path()));
        }
        bytes += piece.size();
    } while (!piece.empty());
    if (!target.finish()) {
        throw Failure(system_error(target.path()));
    }
    return bytes;
}

// Returns the exit status. `got` is the last attempt.
int save_one_store(const BackupOptions& options, Session& session, Downloaded& got) {
    BackupTarget target(options.output);
    const auto refuse = [](const std::string& path) {
        complain(system_error(path == "-" ? "can't write to standard output" : path));
        return exit_refused;
    };
    if (!target.open()) {
        return refuse(target.path());
    }
    if (::isatty(target.descriptor()) != 0) {
        complain("a backup is binary and can't go to a terminal; name a file or use a pipe");
        return exit_usage;
    }
    if (options.from_etcd) {
        const std::uint64_t bytes =
            write_etcd_backup(*options.from_etcd, options.allows_open, session, target);
        return report_backup(options, session, bytes, target.is_stream());
    }
    session.endpoints.begin();
    while (true) {
        const std::int64_t began_ns = server::system_clock().steady_ns();
        got = download_backup(options.request, target.descriptor(), session);
        const Verdict& verdict = got.asked.verdict;
        errno = got.write_error;
        if (got.write_error != 0 || (verdict.exit_status == exit_done && !target.finish())) {
            return refuse(options.output);
        }
        if (verdict.exit_status == exit_done) {
            // A local read can be arbitrarily stale, so its backup isn't confirmed.
            if (target.founding_id() != 0 && options.request.consistency.level != "local") {
                const std::optional<std::string> warning =
                    confirm_backups({{target.founding_id(), began_ns}}, session.endpoints);
                if (warning) {
                    complain(*warning);
                }
            }
            return report_backup(options, session, got.bytes, target.is_stream());
        }
        // Bytes that were written to a stream can't be taken back, so a retry is impossible.
        const bool is_spoiled = target.is_stream() && got.bytes > 0;
        if (is_spoiled || !verdict.again || !session.endpoints.next(got.asked)) {
            const std::string reason =
                (is_spoiled ? "the backup is incomplete; discard it: " : "") +
                got.asked.endpoint.text() + ": " + verdict.reason + way_out(options, got.asked);
            if (!target.is_stream()) {
                return fail(session, got.asked, reason);
            }
            complain(reason);
            return verdict.exit_status;
        }
        if (got.bytes > 0 && !target.open()) {
            return refuse(target.path());
        }
    }
}

int report_left_out(const std::vector<std::string>& names, int status) {
    complain(fmt::format(
        "the backup leaves out these stores: {}; back up each with --store NAME or with a token of "
        "that store, and add --store default to back up only the default store",
        fmt::join(names, ", ")));
    return status;
}

int save_other_stores(BackupOptions options, Session session,
                      const std::vector<std::string>& names) {
    const std::string directory = options.output + ".stores";
    const bool is_new = ::mkdir(directory.c_str(), 0700) == 0;
    if (!is_new && errno != EEXIST) {
        complain(server::printable(system_error(directory)));
        return report_left_out(names, exit_refused);
    }
    options.request.consistency.min_index.clear();  // it is an index of the default store
    std::vector<std::string> left_out;
    int status = exit_done;
    Downloaded got;
    for (const std::string& name : names) {
        session.connection.store = name;
        options.output = fmt::format("{}/{}.backup", directory, name);
        session.endpoints.client().choose_store(name);
        // If the token is refused for one store, it would be refused for all the others.
        const int own = got.asked.reply.status == 403 ? exit_refused
                                                      : save_one_store(options, session, got = {});
        // A store that was deleted meanwhile needs no backup.
        if (own != exit_done && problem_reason(got.asked.reply) != Reason::no_such_store) {
            left_out.push_back(name);
            status = own;
        }
    }
    if (is_new && left_out == names) {
        ::rmdir(directory.c_str());
    }
    return left_out.empty() ? exit_done : report_left_out(left_out, status);
}

// The failed backup of the default store would have named the others. Stores without a leader
// aren't tried, because each would take the whole timeout.
void save_stores_after_failure(const BackupOptions& options, Session& session,
                               const Asked& failed) {
    std::vector<std::string> available;
    std::vector<std::string> left_out;
    for (const Json& store : stores_for_status(failed, session.endpoints)) {
        const std::string name = string_of(store, "name");
        const bool is_readable =
            number_of(store, "leader") != 0 || options.request.consistency.level == "local";
        if (fsm::is_store_name(name)) {
            (is_readable && name != fsm::default_store_name ? available : left_out).push_back(name);
        }
    }
    if (!available.empty()) {
        save_other_stores(options, session, available);
    }
    if (!left_out.empty()) {
        report_left_out(left_out, exit_unavailable);
    }
}

}  // namespace

Downloaded download_backup(const GetBackup& request, int file, Session& session,
                           const std::function<void()>& on_progress) {
    constexpr std::chrono::milliseconds silence{30'000};
    // A node responds when it has written and checked the whole file.
    constexpr std::chrono::milliseconds preparation_max{300'000};
    const bool shows_progress = ::isatty(STDERR_FILENO) != 0;
    Downloaded got{.asked = {.endpoint = session.endpoints.current()}};
    // That timeout is long, so a quick request first checks that the node responds.
    got.asked.reply = session.endpoints.client().ask(
        session.endpoints.current(), {.target = "/livez"},
        {.timeout = session.endpoints.attempt(), .stop = session.endpoints.stop()});
    if (got.asked.reply.status == 0) {
        got.asked.verdict = judge(got.asked.reply, Repeat::harmless, false);
        return got;
    }
    server::HttpQuestion question = request.http();
    add_max_version(question);
    add_deadline(server_deadline(session.endpoints.attempt()), question);
    std::uint64_t shown_mib = 0;
    std::uint32_t crc = 0;
    std::string head;
    got.asked.reply = session.endpoints.client().ask(
        session.endpoints.current(), question,
        {.timeout = session.connection.has_timeout ? session.connection.timeout : preparation_max,
         .silence = silence,
         .stop = session.endpoints.stop()},
        [&](std::string_view piece) {
            on_progress();
            head += piece.substr(0, server::backup_head_bytes - head.size());
            if (file < 0) {
                return head.size() < server::backup_head_bytes;
            }
            crc = raft::crc32c(piece, crc);
            got.write_error = write_whole(file, piece) ? 0 : errno;
            got.bytes += piece.size();
            if (shows_progress && got.bytes >> 20U != shown_mib) {
                shown_mib = got.bytes >> 20U;
                std::fputs(fmt::format("\r{} MiB", shown_mib).c_str(), stderr);
            }
            return got.write_error == 0;
        });
    if (shown_mib > 0) {
        std::fputs("\n", stderr);
    }
    got.catalog = server::catalog_in_head(head);
    if (file >= 0) {
        check_content(crc, got.asked.reply);
    }
    got.asked.verdict = judge(got.asked.reply, Repeat::harmless, false);
    return got;
}

// A backup is a snapshot, and the snapshot writer needs a directory.
std::unique_ptr<raft::File> make_backup(fsm::StateMachine& state, std::uint64_t cluster_id,
                                        const std::string& beside) {
    const auto temporary = value_or_throw(server::PrivateDirectory::create(
        beside.empty() ? "" : (std::filesystem::path(beside).parent_path() / ".").string()));
    const std::string& directory = temporary->path();
    server::ClusterBeginning beginning{.cluster_id = cluster_id,
                                       .last = {state.applied_index(), 1, state.time_ns()},
                                       .snapshot_salt = server::random_number()};
    beginning.configuration.voters = {1};
    raft::FileSystem& files = raft::posix_file_system();
    const std::string error = server::write_first_snapshot(files, directory, beginning, state);
    const raft::CommittedEntry last = server::inherited_entry(beginning.last);
    auto file = files.open(directory + "/" + raft::snapshot_name({last.index, last.term}),
                           raft::FileSystem::OpenMode::read);
    if (!error.empty() || !file) {
        throw Failure(
            server::printable(error.empty() ? directory + ": " + file.error().message() : error));
    }
    return *std::move(file);
}

int save_backup(const BackupOptions& options, Session& session) {
    Downloaded got;
    const int status = save_one_store(options, session, got);
    if (got.asked.reply.status >= 500 && session.connection.store.empty() &&
        replaceable_file(options.output)) {
        save_stores_after_failure(options, session, got.asked);
    }
    if (status != exit_done || options.from_etcd || !session.connection.store.empty()) {
        return status;
    }
    if (!got.catalog) {
        complain(
            "this version of Cairn can't tell which stores the backup leaves out; upgrade it, or "
            "choose a store with --store");
        return exit_refused;
    }
    const std::vector<std::string> others = server::store_names(*got.catalog);
    if (others.empty()) {
        return exit_done;
    }
    return replaceable_file(options.output) ? save_other_stores(options, session, others)
                                            : report_left_out(others, exit_refused);
}

}  // namespace cairn::client
