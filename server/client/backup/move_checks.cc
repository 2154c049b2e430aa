#include "server/client/backup/move_checks.h"

#include <algorithm>
#include <set>
#include <vector>

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "fsm/stores/catalog.h"
#include "server/base/printable.h"
#include "server/client/api/certificate_requests.h"
#include "server/client/api/reason.h"
#include "server/client/backup/temporary_backup.h"
#include "server/client/terminal/failure.h"
#include "server/client/terminal/output.h"

namespace cairn::client {
namespace {

// `client_settings` describes one node, but `has_etcd` covers all members.
Json client_settings_of(const Json& cluster) {
    const Json& reported = member_of(cluster, "client_settings");
    Json settings = reported.is_object() ? reported : Json::object();
    settings["etcd"] = {{"at_least", member_of(cluster, "has_etcd")}};
    return settings;
}

// Returns the settings of the source that the target lacks, such as "--etcd". It skips the options
// that one of them doesn't report.
std::vector<std::string> missing_client_settings(const Json& source, const Json& target,
                                                 bool are_optional) {
    const Json needs = client_settings_of(source);
    const Json offers = client_settings_of(target);
    std::vector<std::string> missing;
    const auto add = [&missing](const std::string& text) {
        missing.push_back(server::printable(text));
    };
    for (const auto& [option, need] : needs.items()) {
        const bool must_equal = need.contains("equals");
        const char* const rule = must_equal ? "equals" : "at_least";
        const Json& needed = member_of(need, rule);
        const Json& offered = member_of(member_of(offers, option.c_str()), rule);
        if (offered.is_null() || offered == needed || need.contains("optional") != are_optional) {
            continue;
        }
        if (needed.is_array()) {
            for (const Json& item : needed) {
                if (item.is_string() && std::ranges::count(offered, item) == 0) {
                    add(fmt::format("--{} {}", option, item.get<std::string>()));
                }
            }
        } else if (needed == false && must_equal) {
            add(fmt::format("--{}=false", option));
        } else if (needed == true) {
            add("--" + option);
        } else if (must_equal || offered < needed) {
            add(fmt::format("--{} {} (it has {})", option, needed.dump(), offered.dump()));
        }
    }
    return missing;
}

void require_success(const MoveSide& side, const Asked& asked) {
    if (asked.verdict.exit_status != exit_done) {
        throw Failure::reported(side.report(asked));
    }
}

void check_move_capacity(const MoveSide& source, const MoveSide& target) {
    if (target.version() < source.version()) {
        throw Failure(fmt::format(
            "{} needs cluster version {}; upgrade its members, and run cairn upgrade finish",
            target.label, source.version()));
    }
    check_temporary_space(source.store.backup_bytes);
    const CreateStore dry_run{.name = source.store.name, .dry_run_bytes = source.store.bytes};
    require_success(target, call(target.session.endpoints, dry_run, {.is_harmless = true}).asked);
}

void check_move_settings(const MoveSide& source, const MoveSide& target, bool is_forced) {
    const auto doubtful = missing_client_settings(source.cluster.all, target.cluster.all, true);
    if (!doubtful.empty()) {
        complain(fmt::format(
            "warning: the target lacks the source's {}, which the store's clients may need",
            fmt::join(doubtful, ", ")));
    }
    const auto missing = missing_client_settings(source.cluster.all, target.cluster.all, false);
    if (!missing.empty() && !is_forced) {
        throw Failure(
            fmt::format("the target lacks the source's {}; set that on its nodes, or add "
                        "--force if the store's clients don't need it",
                        fmt::join(missing, ", ")));
    }
}

// Describes each token and certificate of the store.
std::set<std::string> credentials_of(const MoveSide& side, const std::string& store) {
    Endpoints endpoints = side.session.endpoints;
    endpoints.client().choose_store(store);
    const auto list = call(endpoints, ListTokens());
    if (problem_reason(list.asked.reply) != Reason::no_such_store) {
        require_success(side, list.asked);
    }
    std::set<std::string> credentials;
    for (const Json& token : list->tokens) {
        credentials.insert("the token " + string_of(token, "id"));
        if (token.contains("certificate")) {
            credentials.insert("the certificate " + string_of(token, "certificate"));
        }
    }
    return credentials;
}

UserList users_of(const MoveSide& side) {
    Endpoints endpoints = side.session.endpoints;
    endpoints.client().choose_store(std::string(fsm::default_store_name));
    const auto users = call(endpoints, ListUsers());
    require_success(side, users.asked);
    return users.result;
}

// `own` is from credentials_of().
void check_move_certificates(const MoveSide& target, const std::set<std::string>& own) {
    const auto list = call(target.session.endpoints, ListCertificates());
    require_success(target, list.asked);
    for (const Json& certificate : list->certificates) {
        const std::string name = string_of(certificate, "name");
        if (!own.contains("the certificate " + name)) {
            continue;
        }
        if (string_of(certificate, "owner") == "user") {
            throw Failure(
                fmt::format("the certificate {} stands for a user of the target, and a token of "
                            "the store has it too. Give one of them another certificate, or run "
                            "cairn certificate reserve on the target",
                            server::in_quotes(name)));
        }
        complain(
            fmt::format("warning: the target has reserved the certificate name {}; its "
                        "certificates with that name get access to the store",
                        server::in_quotes(name)));
    }
}

// The restore checks the same again, under a reservation.
void check_move_tokens(const MoveSide& source, const MoveSide& target, bool is_forced) {
    const std::set<std::string> own = credentials_of(source, source.store.name);
    const std::string cluster(fsm::default_store_name);
    const bool source_has_tokens = !credentials_of(source, cluster).empty();
    const bool target_has_tokens = !credentials_of(target, cluster).empty();
    const bool is_source_protected = users_of(source).is_enabled || source_has_tokens;
    const bool is_target_protected = users_of(target).is_enabled || target_has_tokens;
    if (is_source_protected && !is_target_protected) {
        throw Failure(
            "the target has no tokens, so anybody could use the store there; create a token "
            "for its administrator first");
    }
    if (own.empty()) {
        if (!is_source_protected && is_target_protected && !is_forced) {
            throw Failure(
                "the store's clients need no token now, but the target requires one; add "
                "--force, and then create tokens for them");
        }
        return;
    }
    const auto list = call(target.session.endpoints, ListStores());
    require_success(target, list.asked);
    for (const Json& store : list->stores) {
        const std::set<std::string> taken = credentials_of(target, string_of(store, "name"));
        const auto shared =
            std::ranges::find_if(own, [&](const auto& each) { return taken.contains(each); });
        if (shared != own.end()) {
            throw Failure(server::printable(
                fmt::format("the target's store {} already has {}; revoke it on one side",
                            string_of(store, "name"), *shared)));
        }
    }
    check_move_certificates(target, own);
}

}  // namespace

int MoveSide::report(const Asked& asked) const {
    const std::string node = asked.reply.failure.empty() ? "" : asked.endpoint.text() + ": ";
    return fail(session, asked, fmt::format("{}: {}{}", label, node, asked.verdict.reason));
}

void check_move_target(const MoveSide& source, const MoveSide& target, bool is_forced) {
    check_move_capacity(source, target);
    check_move_settings(source, target, is_forced);
    check_move_tokens(source, target, is_forced);
}

}  // namespace cairn::client
