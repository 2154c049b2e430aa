#include "server/client/stores.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>
#include <unistd.h>

#include "server/base/moment.h"
#include "server/base/printable.h"
#include "server/base/random_number.h"
#include "server/client/backup.h"
#include "server/client/etcd_source.h"
#include "server/client/failure.h"
#include "server/client/output.h"
#include "server/client/reason.h"
#include "server/client/request.h"
#include "server/tools/restore.h"
#include "server/tools/stores.h"
#include "server/tools/tools.h"

namespace cairn::client {
namespace {

// A backup without a trailer, which is the first `bytes` of `file`.
struct PlainBackup {
    std::unique_ptr<raft::FileSystem> piped;  // `file` may refer to it
    std::unique_ptr<raft::File> file;
    std::uint64_t bytes = 0;
};

int fail_store_request(const Options& options, Asked asked) {
    const Reason reason = problem_reason(asked.reply);
    if (asked.verdict.exit_status == exit_not_found) {
        fail(options, asked, asked.endpoint.text() + " is too old to have stores; upgrade it");
        return exit_refused;
    }
    if (reason == Reason::no_such_store && !asked.verdict.unknown) {
        asked.verdict.exit_status = exit_not_found;
    } else if (reason == Reason::store_not_empty) {
        asked.verdict.reason = "the store " + options.managed_store +
                               " has values; to delete it with them, add --force";
    }
    return fail(options, asked);
}

int report_store(const Options& options, const Asked& asked) {
    if (asked.verdict.exit_status != exit_done) {
        return fail_store_request(options, asked);
    }
    const Json answer = parse_json(asked.reply.body);
    const Json& stores = member_of(answer, "stores");
    if (options.verb == Verb::list_stores ? !stores.is_array() : !answer.contains("name")) {
        return foreign_answer(asked);
    }
    if (options.verb == Verb::list_stores) {
        return printed(options.json ? json_lines(stores) : stores_text(stores));
    }
    return printed(options.json ? json_line(asked.reply.body)
                                : written_text(options.verb, asked.reply.status, answer));
}

server::ParseResult<std::unique_ptr<raft::File>> open_backup(
    const Options& options, std::unique_ptr<raft::FileSystem>& piped) {
    if (options.from_etcd) {
        server::ParseResult<EtcdState> state = read_etcd(options);
        return state ? make_backup(state->machine, state->cluster_id, "") : state.error();
    }
    server::RestoreSource source =
        server::read_restore_source(options.backup_file, server::parse_moment(options.at, 0));
    if (!source.backup) {
        return server::parse_error(source.error);
    }
    fsm::StateMachine& state = source.backup->state;
    if (const auto names = server::store_names(*state.catalog()); !names.empty()) {
        complain(
            fmt::format("this is a backup of the default store; it doesn't contain the stores {}",
                        fmt::join(names, ", ")));
    }
    if (source.is_continuous) {
        std::fputs(source.text.c_str(), stderr);
        state.forget_history();
        return make_backup(state, source.backup->meta.cluster_id, "");
    }
    piped = std::move(source.piped);
    auto file = (piped ? *piped : raft::posix_file_system())
                    .open(options.backup_file, raft::FileSystem::OpenMode::read);
    if (!file) {
        return server::parse_error(options.backup_file + ": " + file.error().message());
    }
    return *std::move(file);
}

// None, after complain(), if it can't be read.
std::optional<PlainBackup> read_plain_backup(const Options& options) {
    PlainBackup backup;
    auto file = open_backup(options, backup.piped);
    if (!file) {
        complain(server::printable(file.error().text));
        return std::nullopt;
    }
    backup.file = *std::move(file);
    const raft::IoResult<std::uint64_t> size = backup.file->size();
    if (!size) {
        complain("can't read the backup: " + size.error().message());
        return std::nullopt;
    }
    backup.bytes = server::bytes_before_trailer(*backup.file).value_or(*size);
    return backup;
}

// Returns the request that failed, if any.
std::optional<Asked> upload_backup(const PlainBackup& backup, const std::string& id,
                                   Endpoints& node) {
    constexpr std::uint64_t piece_bytes_min = 256;
    const bool shows_progress = ::isatty(STDERR_FILENO) != 0;
    std::uint64_t piece_bytes = std::uint64_t{512} << 10U;
    server::HttpQuestion question{.method = "PUT",
                                  .headers = {{"Content-Type", "application/octet-stream"}}};
    for (std::uint64_t offset = 0; offset < backup.bytes;) {
        const std::uint64_t bytes = std::min(piece_bytes, backup.bytes - offset);
        if (const auto read = backup.file->read_at(offset, bytes, question.body); !read) {
            return Asked{.verdict = {.exit_status = exit_refused,
                                     .reason = "can't read the backup: " + read.error().message()}};
        }
        question.target = fmt::format("/v1/uploads/{}?offset={}", id, offset);
        Asked asked = node.ask(question, Repeat::harmless);
        if (asked.reply.status == 204) {
            offset += bytes;
        } else if (asked.reply.status == 413 && bytes > piece_bytes_min) {
            piece_bytes = bytes / 2;
        } else {
            return asked;
        }
        if (shows_progress && offset >> 20U != 0) {
            std::fputs(fmt::format("\r{} MiB{}", offset >> 20U, offset == backup.bytes ? "\n" : "")
                           .c_str(),
                       stderr);
        }
    }
    return std::nullopt;
}

Asked restore_on_node(const Options& options, const PlainBackup& backup, Endpoints node) {
    const std::string id = server::hexadecimal(server::random_number());
    if (std::optional<Asked> failed = upload_backup(backup, id, node)) {
        if (problem_reason(failed->reply) == Reason::wrong_state) {
            failed->verdict.reason +=
                " All parts of a backup must reach the same node; name one with --endpoint.";
        }
        return *std::move(failed);
    }
    // The request uses up the upload, so it is sent only once.
    constexpr std::chrono::minutes restore_time_max{10};
    return node.ask(make_question(options, id), Repeat::unsafe, restore_time_max,
                    [](const Asked& /*asked*/) { return true; });
}

int restore_store(const Options& options, Endpoints& endpoints) {
    // This finds a working node, and most mistakes, before the long steps.
    Asked asked = endpoints.ask(make_question({.verb = Verb::list_stores}, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done) {
        return fail_store_request(options, asked);
    }
    const Json list = parse_json(asked.reply.body);
    for (const Json& store : member_of(list, "stores")) {
        if (!options.replace && string_of(store, "name") == options.managed_store) {
            complain("the store " + options.managed_store +
                     " exists; choose another name, or add --replace");
            return exit_refused;
        }
    }
    const std::optional<PlainBackup> backup = read_plain_backup(options);
    if (!backup) {
        return exit_refused;
    }
    for (std::size_t tried = 1;; ++tried) {
        asked = restore_on_node(options, *backup, endpoints.only_current());
        endpoints.begin();
        if (!asked.verdict.again || tried == endpoints.size() || !endpoints.next(asked)) {
            return report_store(options, asked);
        }
    }
}

}  // namespace

int manage_stores(const Options& options, Endpoints& endpoints) {
    if (options.verb == Verb::restore_store) {
        return restore_store(options, endpoints);
    }
    // An update needs no idempotency key: a second time, it changes nothing more.
    const Repeat repeat = options.verb == Verb::list_stores    ? Repeat::harmless
                          : options.verb == Verb::update_store ? Repeat::keyed
                                                               : Repeat::unsafe;
    return report_store(options, endpoints.ask(make_question(options, {}), repeat));
}

Json stores_for_status(const Asked& cluster, Endpoints& endpoints) {
    if (!cluster.reply.has_stores || parse_json(cluster.reply.body).contains("store")) {
        return nullptr;
    }
    const Asked asked = endpoints.ask(
        make_question({.verb = Verb::list_stores, .consistency = "local"}, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done && asked.reply.status != 403) {
        complain("can't list the stores: " + asked.verdict.reason);
    }
    const Json list = parse_json(asked.reply.body);
    const Json& stores = member_of(list, "stores");
    return stores.is_array() && stores.size() > 1 ? stores : Json();
}

}  // namespace cairn::client
