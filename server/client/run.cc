#include "server/client/run.h"

#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>
#include <spdlog/fmt/fmt.h>

#include "server/base/printable.h"
#include "server/base/token_text.h"
#include "server/client/backup.h"
#include "server/client/batch_delete.h"
#include "server/client/batch_writer.h"
#include "server/client/completion.h"
#include "server/client/edit.h"
#include "server/client/endpoints.h"
#include "server/client/exec.h"
#include "server/client/expiry.h"
#include "server/client/failure.h"
#include "server/client/files/export_folder.h"
#include "server/client/files/sync.h"
#include "server/client/follow.h"
#include "server/client/history/changes.h"
#include "server/client/history/undo.h"
#include "server/client/import/import.h"
#include "server/client/listing.h"
#include "server/client/lock.h"
#include "server/client/member_address.h"
#include "server/client/name_hints.h"
#include "server/client/output.h"
#include "server/client/programs/run_program.h"
#include "server/client/reason.h"
#include "server/client/request.h"
#include "server/client/stores.h"
#include "server/client/text.h"
#include "server/client/top.h"
#include "server/client/usage.h"

namespace cairn::client {
namespace {

int deliver(const Options& options, std::string_view bytes) {
    if (!options.output.empty() && !is_standard_output(options.output)) {
        const std::string wrong = write_file(options.output, bytes);
        if (!wrong.empty()) {
            complain(wrong);
        }
        return wrong.empty() ? exit_done : exit_refused;
    }
    if (options.json || !is_terminal()) {
        return printed(bytes);
    }
    bool is_escaped = false;
    const std::string text = terminal_value(bytes, is_escaped);
    if (is_escaped) {
        complain(
            "the value is not plain text and is shown escaped; to get its bytes, use -o FILE or a "
            "pipe");
    }
    return printed(text);
}

// With several nodes it waits in short steps, to notice a node that hangs.
Asked ask_for_change(Options options, Endpoints& endpoints) {
    using std::chrono::milliseconds;
    const milliseconds step = endpoints.size() > 1 ? milliseconds(1'000) : options.wait;
    const auto end_at = Endpoints::Clock::now() + options.wait;
    while (true) {
        const auto left = std::chrono::ceil<milliseconds>(end_at - Endpoints::Clock::now());
        options.wait = std::clamp(left, milliseconds(1), step);
        Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless, options.wait);
        if (asked.reply.status != 304 || left <= step) {
            return asked;
        }
    }
}

int run_get(const Options& options, Endpoints& endpoints) {
    const bool waits = !options.after_index.empty();
    const bool is_for_people = options.output.empty() && is_terminal();
    Options asking = options;
    asking.json = options.json || waits || is_for_people;
    const Asked asked = waits ? ask_for_change(asking, endpoints)
                              : endpoints.ask(make_question(asking, {}), Repeat::harmless);
    if (asked.verdict.exit_status == exit_not_found) {
        return fail(options, asked, asked.verdict.reason + missing_name_hint(options, endpoints));
    }
    if (asked.verdict.exit_status != exit_done) {
        return fail(options, asked);
    }
    if (options.json) {
        return deliver(options, json_line(asked.reply.body));
    }
    if (!asking.json) {
        return deliver(options, asked.reply.body);
    }
    const Json value = parse_json(asked.reply.body);
    const std::optional<std::string> bytes = value_bytes(value);
    if (const std::string lease = name_of(value, "lease"); is_for_people && !lease.empty()) {
        complain("the value ends with its lease " + server::in_quotes(lease));
    }
    return bytes ? deliver(options, *bytes) : foreign_answer(asked);
}

// Adds the way out where the node can't know it.
int fail_write(const Options& options, Asked asked) {
    std::string& reason = asked.verdict.reason;
    if (options.verb == Verb::remove && options.is_prefix && asked.reply.status == 409) {
        reason += " To delete them in several steps, add --batches.";
    }
    if (options.max_bytes != 0 && is_too_old_for(asked.reply, "max_bytes")) {
        reason = asked.endpoint.text() + " is too old for --max-bytes; no token was created";
    }
    if (options.backup && is_too_old_for(asked.reply, "backup")) {
        reason = asked.endpoint.text() + " is too old for --backup; no token was created";
    }
    if (is_too_old_for(asked.reply, "certificate")) {
        reason = asked.endpoint.text() + " is too old for --certificate; no token was created";
    }
    return fail(options, asked);
}

int report_write(const Options& options, const Asked& asked) {
    if (asked.verdict.exit_status != exit_done) {
        return fail_write(options, asked);
    }
    const Json answer = parse_json(asked.reply.body);
    if (!answer.is_object()) {
        return foreign_answer(asked);
    }
    if (options.verb == Verb::remove && options.is_prefix && !options.json) {
        return printed(fmt::format("deleted {} values\n", number_of(answer, "deleted")));
    }
    return printed(options.json || options.verb == Verb::transact
                       ? json_line(asked.reply.body)
                       : written_text(options.verb, asked.reply.status, answer));
}

int run_write(Options options, std::string value, Endpoints& endpoints) {
    const bool is_value = takes_value(options.verb) || options.verb == Verb::remove;
    if (is_value && options.idempotency_key.empty()) {
        options.idempotency_key = new_idempotency_key();
    }
    const Asked asked = endpoints.ask(make_question(options, std::move(value)),
                                      is_value ? Repeat::keyed : Repeat::unsafe);
    return report_write(options, asked);
}

// Only if `newest` is still the newest version.
int restore_version(Options options, const Json& newest, const std::string& bytes,
                    Endpoints& endpoints) {
    const bool is_deleted = member_of(newest, "deleted") == true;
    if (is_deleted && options.keep_expiry) {
        complain("--keep-expiry: " + server::in_quotes(options.name) + " doesn't exist");
        return exit_not_found;
    }
    options.verb = is_deleted ? Verb::set : Verb::update;
    options.create = is_deleted;
    options.keep_expiry = false;
    options.if_match = is_deleted ? "" : std::to_string(number_of(newest, "index"));
    if (!options.ttl.empty()) {
        return run_write(options, bytes, endpoints);
    }
    if (!is_deleted) {
        return report_write(options, rewrite_value(options, bytes, endpoints));
    }
    const int status = run_write(options, bytes, endpoints);
    if (status == exit_done) {
        complain("the restored value has no expiry and no lease; --ttl would make it expire");
    }
    return status;
}

int run_history(const Options& options, Endpoints& endpoints) {
    const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done) {
        return fail(options, asked);
    }
    const Json history = parse_json(asked.reply.body);
    const Json& versions = member_of(history, "versions");
    if (!versions.is_array()) {
        return foreign_answer(asked);
    }
    if (options.restored_index == 0) {
        return printed(options.json ? json_lines(versions) : history_text(history));
    }
    const auto version = std::ranges::find_if(versions, [&options](const Json& each) {
        return number_of(each, "index") == options.restored_index;
    });
    const std::optional<std::string> bytes =
        version == versions.end() ? std::nullopt : value_bytes(*version);
    if (!bytes) {
        complain(fmt::format("there is no version with index {}", options.restored_index));
        return exit_not_found;
    }
    return restore_version(options, versions.front(), *bytes, endpoints);
}

int run_forget(const Options& options, Endpoints& endpoints) {
    // It needs no idempotency key: a second time, it erases nothing more.
    const Asked asked = endpoints.ask(make_question(options, {}), Repeat::keyed);
    if (asked.verdict.exit_status != exit_done || options.json) {
        return report_write(options, asked);
    }
    const Json answer = parse_json(asked.reply.body);
    return answer.contains("index") ? printed(fmt::format("erased the history up to index {}\n",
                                                          number_of(answer, "index")))
                                    : foreign_answer(asked);
}

std::string names_text(const Json& page) {
    std::string text;
    for (const Json& value : member_of(page, "values")) {
        const std::string name = name_of(value);
        // A script must not take one name for two, or for a shorter one.
        const bool is_one_line =
            name.find('\n') == std::string::npos && name.find('\0') == std::string::npos;
        text += (is_one_line && !is_terminal() ? name : server::printable(name)) + "\n";
    }
    return text;
}

std::string page_text(const Options& options, const Json& page, bool is_first) {
    if (!options.json && options.verb != Verb::export_values) {
        return options.keys_only ? names_text(page) : list_text(page, is_first);
    }
    return json_lines(member_of(page, "values"));
}

int run_list(const Options& options, Endpoints& endpoints) {
    return for_each_page(options, endpoints, [&options](const Json& page, bool is_first) {
        return print(page_text(options, page, is_first));
    });
}

int run_export(const Options& options, Endpoints& endpoints) {
    const int status = run_list(options, endpoints);
    if (status != exit_done) {
        return status;
    }
    // Reads show leases since the release that has `keep_expiry`.
    const server::HttpReply api = endpoints.client().ask(
        endpoints.current(), {.target = "/openapi.json"}, {.timeout = endpoints.attempt()});
    if (api.failure.empty() && api.status == 200 &&
        api.body.find("keep_expiry") == std::string::npos) {
        complain(endpoints.current().text() +
                 " is too old to export leases; tied values are exported without them");
    }
    return exit_done;
}

int run_list_tokens(const Options& options, Endpoints& endpoints) {
    const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done) {
        return fail(options, asked);
    }
    Json list = parse_json(asked.reply.body);
    if (!member_of(list, "tokens").is_array()) {
        return foreign_answer(asked);
    }
    add_last_used(options, endpoints, list["tokens"]);
    return printed(options.json ? json_lines(list["tokens"]) : tokens_text(list));
}

// A member's own view of the cluster. If it can't be reached, null.
Json view_of(const Json& member, Endpoints& endpoints) {
    constexpr std::chrono::milliseconds view_timeout_max{2'000};
    const std::optional<server::Endpoint> address = member_address(member, endpoints.current());
    if (string_of(member, "state") == "unreachable" || !address) {
        return nullptr;
    }
    const server::HttpReply reply =
        endpoints.client().ask(*address, {.target = "/v1/cluster"},
                               {.timeout = std::min(endpoints.attempt(), view_timeout_max)});
    Json seen = parse_json(reply.body);
    return reply.failure.empty() && reply.status == 200 && seen.is_object() ? seen : nullptr;
}

// The leader's view of the cluster, because only the leader knows how far each member is. If it
// can't be reached, `cluster`.
Json leaders_view(const Json& cluster, Endpoints& endpoints) {
    const std::uint64_t leader = number_of(cluster, "leader");
    for (const Json& member : member_of(cluster, "members")) {
        if (leader == 0 || leader == number_of(cluster, "node") ||
            number_of(member, "id") != leader) {
            continue;
        }
        if (Json seen = view_of(member, endpoints); member_of(seen, "members").is_array()) {
            return seen;
        }
    }
    return cluster;
}

// Adds what only each member itself knows.
void add_versions(Json& cluster, Endpoints& endpoints) {
    for (Json& member : cluster["members"]) {
        const bool is_asked = number_of(member, "id") == number_of(cluster, "node");
        const Json seen = is_asked ? Json() : view_of(member, endpoints);
        const Json& own = is_asked ? cluster : seen;
        member["version"] = string_of(own, "version");
        member["ready"] = member_of(own, "ready") == true;
        member["short_histories"] = number_of(own, "short_histories");
        for (const Json& self : member_of(seen, "members")) {
            if (number_of(self, "id") == number_of(member, "id") && self.contains("catching_up")) {
                member["catching_up"] = self["catching_up"];
            }
        }
    }
}

int run_status(const Options& options, Endpoints& endpoints) {
    const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
    if (asked.verdict.exit_status != exit_done) {
        return fail(options, asked);
    }
    const Json cluster = parse_json(asked.reply.body);
    if (number_of(cluster, "node") == 0 || !member_of(cluster, "members").is_array()) {
        return foreign_answer(asked);
    }
    const Json stores = options.verb == Verb::status ? stores_for_status(asked, endpoints) : Json();
    const auto has_leader = [](const Json& store) { return number_of(store, "leader") != 0; };
    const int status = has_leader(cluster) && std::all_of(stores.begin(), stores.end(), has_leader)
                           ? exit_done
                           : exit_unavailable;
    if (options.json) {
        Json all = cluster;
        all["stores"] = stores;
        return printed(json_line(stores.is_null() ? asked.reply.body : all.dump()), status);
    }
    Json seen = leaders_view(cluster, endpoints);
    if (options.verb == Verb::members) {
        return printed(members_text(seen), status);
    }
    add_versions(seen, endpoints);
    seen["stores"] = stores;
    return printed(status_text(seen), status);
}

// Prints names for a shell that completes words, or nothing. The shell shows them as they are.
int run_complete(Options options, Endpoints& endpoints) {
    options.verb = options.completes_store ? Verb::list_stores : Verb::list;
    const Asked asked = endpoints.ask(make_question(options, {}), Repeat::harmless);
    const Json page = parse_json(asked.reply.body);
    std::string text;
    for (const Json& value : member_of(page, options.completes_store ? "stores" : "values")) {
        const std::string name = name_of(value);
        text += is_plain_text(name, "") && name.starts_with(options.name) ? name + "\n" : "";
    }
    return asked.verdict.exit_status == exit_done ? printed(text) : exit_unavailable;
}

int run_verb(const Options& options, std::string value, Endpoints& endpoints) {
    if (manages_stores(options.verb)) {
        return manage_stores(options, endpoints);
    }
    switch (options.verb) {
        case Verb::get:
            return run_get(options, endpoints);
        case Verb::list:
            return run_list(options, endpoints);
        case Verb::usage:
            return show_usage(options, endpoints);
        case Verb::export_values:
            return options.directory.empty() ? run_export(options, endpoints)
                                             : export_folder(options, endpoints);
        case Verb::sync:
            return sync_folder(options, endpoints);
        case Verb::run:
            return run_program(options, endpoints);
        case Verb::lock:
        case Verb::elect:
            return run_with_lock(options, endpoints);
        case Verb::import_values:
            return import_values(options, endpoints);
        case Verb::edit:
            return edit_value(options, endpoints);
        case Verb::backup:
            return save_backup(options, endpoints);
        case Verb::watch:
        case Verb::events:
            return options.on_update.empty() ? follow(options, endpoints)
                                             : watch_and_exec(options, endpoints);
        case Verb::status:
        case Verb::members:
            return run_status(options, endpoints);
        case Verb::top:
            return show_top(options, endpoints);
        case Verb::history:
            return run_history(options, endpoints);
        case Verb::changes:
            return show_changes(options, endpoints);
        case Verb::undo:
            return undo_entry(options, endpoints);
        case Verb::revert:
            return revert_folder(options, endpoints);
        case Verb::forget:
            return run_forget(options, endpoints);
        case Verb::create_token:
            make_new_output_private();
            return run_write(options, {}, endpoints);
        case Verb::list_tokens:
            return run_list_tokens(options, endpoints);
        case Verb::complete:
            return run_complete(options, endpoints);
        default:
            return options.in_batches ? delete_in_batches(options, endpoints)
                                      : run_write(options, std::move(value), endpoints);
    }
}

}  // namespace

int run(const Options& options) {
    reserve_standard_streams();
    if (options.verb == Verb::completion) {
        return printed(completion_script(options.shell));
    }
    std::ranges::for_each(options.notes, complain);
    if (options.curl) {
        server::HttpQuestion question = make_question(options, {});
        server::add_store(options.store, question);
        return printed(curl_line(options, options.endpoints.front(), question));
    }
    if (options.certificate.empty() && !options.key.empty()) {
        complain("--client-key: needs --client-cert, the certificate that it belongs to");
        return exit_usage;
    }
    server::HttpAccess access{.token = options.token,
                              .ca = options.ca,
                              .certificate = options.certificate,
                              .key = options.key,
                              .store = options.store};
    if (!options.token_file.empty()) {
        server::ParseResult<std::string> read = server::read_token_file(options.token_file);
        if (!read) {
            complain("--token-file: " + read.error().text);
            return exit_usage;
        }
        access.token = *std::move(read);
    }
    if (!access.token.empty() && !options.ambiguous_endpoint.empty()) {
        complain("--endpoint: write https:// before " + options.ambiguous_endpoint +
                 ", or http:// to send the token without encryption");
        return exit_usage;
    }
    std::string value;
    if (takes_value(options.verb)) {
        if (const Exit status = read_value(options, value); status != exit_done) {
            return status;
        }
    }
    Endpoints endpoints(options.endpoints, options.timeout, std::move(access));
    const int status = run_verb(options, std::move(value), endpoints);
    raise_deferred_signal();
    return status;
}

}  // namespace cairn::client
